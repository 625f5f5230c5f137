import type { Socket } from "bun";
import type { Stream, StreamEvents, TcpSockets } from "./stream.ts";

/** The idle time after which the kernel sends TCP keepalive probes, in milliseconds. */
const keepAliveMs = 60_000;

/**
 * A stream on Bun.listen or Bun.connect, which have these quirks (Bun 1.4.5):
 * - `end()` discards any data that the peer sends afterwards, so this class half-closes with `shutdown()`.
 * - After both FINs, Bun closes the socket by itself. If this side sent FIN first, Bun emits `close` without `end`.
 * - `terminate()` sends RST. A received RST is reported as `close` with an error.
 * - Each chunk is a copy that may be retained.
 */
class BunStream implements Stream {
  socket: Socket<BunStream> | undefined;
  events: StreamEvents | undefined;
  readonly #queue: Uint8Array[] = [];
  #isHalfCloseRequested = false;
  #isCloseRequested = false;
  #isClosed = false;

  write(chunk: Uint8Array): boolean {
    if (this.#isClosed || this.socket === undefined) return true;
    if (this.#queue.length > 0) {
      this.#queue.push(chunk);
      return false;
    }
    const written = Math.max(0, this.socket.write(chunk));
    if (written >= chunk.length) return true;
    this.#queue.push(unwrittenPart(chunk, written));
    return false;
  }

  pause(): void {
    if (!this.#isClosed) this.socket?.pause();
  }

  resume(): void {
    if (!this.#isClosed) this.socket?.resume();
  }

  halfClose(): void {
    this.#isHalfCloseRequested = true;
    if (this.#queue.length === 0 && !this.#isClosed) this.socket?.shutdown();
  }

  close(): void {
    this.#isCloseRequested = true;
    if (this.#queue.length === 0 && !this.#isClosed) this.socket?.end();
  }

  enableKeepAlive(): void {
    if (!this.#isClosed) this.socket?.setKeepAlive(true, keepAliveMs);
  }

  reset(): void {
    this.#queue.length = 0;
    if (!this.#isClosed) this.socket?.terminate();
  }

  /** Writes the queued chunks. */
  flush(): void {
    if (this.#queue.length === 0) return;
    while (this.#queue.length > 0) {
      const chunk = this.#queue[0];
      if (chunk === undefined || this.socket === undefined || this.#isClosed) return;
      const written = Math.max(0, this.socket.write(chunk));
      if (written < chunk.length) {
        this.#queue[0] = unwrittenPart(chunk, written);
        return;
      }
      this.#queue.shift();
    }
    if (this.#isCloseRequested) this.socket?.end();
    else if (this.#isHalfCloseRequested) this.socket?.shutdown();
    this.events?.drained();
  }

  handleClose(error: Error | undefined): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    const dataLossError = this.#queue.length > 0 ? new Error("closed before all data was written") : undefined;
    this.#queue.length = 0;
    this.events?.closed(error ?? dataLossError);
  }
}

/**
 * Returns the unwritten part of a chunk. A small remainder is copied, so that a slow reader does not keep the entire
 * chunk (up to 512 KiB) in memory.
 */
export function unwrittenPart(chunk: Uint8Array, written: number): Uint8Array {
  return written * 2 > chunk.length ? new Uint8Array(chunk.subarray(written)) : chunk.subarray(written);
}

/** All sockets share these handlers. The per-socket state is in socket.data. */
const handlers = {
  data(socket: Socket<BunStream>, chunk: Uint8Array) {
    socket.data.events?.data(chunk);
  },
  drain(socket: Socket<BunStream>) {
    socket.data.flush();
  },
  end(socket: Socket<BunStream>) {
    socket.data.events?.ended();
  },
  close(socket: Socket<BunStream>, error?: Error) {
    socket.data?.handleClose(error);
  },
  error(socket: Socket<BunStream>, error: Error) {
    socket.data?.handleClose(error);
    socket.terminate();
  },
};

export const bunTcp: TcpSockets = {
  async listen(address, port, accept) {
    const server = Bun.listen<BunStream>({
      hostname: address,
      port,
      allowHalfOpen: true,
      socket: {
        ...handlers,
        open(socket) {
          // Bun starts an accepted socket with a timeout of 120 s.
          socket.timeout(0);
          const stream = new BunStream();
          stream.socket = socket;
          socket.data = stream;
          stream.events = accept(
            stream,
            () => socket.remoteAddress,
            () => socket.remotePort,
          );
        },
      },
    });
    return { port: server.port, stop: () => server.stop(false) };
  },

  connect(endpoint, callbacks) {
    const stream = new BunStream();
    let isSettled = false;
    Bun.connect<BunStream>({
      hostname: endpoint.address,
      port: endpoint.port,
      allowHalfOpen: true,
      data: stream,
      socket: {
        ...handlers,
        open(socket) {
          // Bun cannot abort a connection attempt. If the caller has cancelled it, close the connection as soon as it
          // opens.
          if (isSettled) {
            socket.terminate();
            return;
          }
          isSettled = true;
          stream.socket = socket;
          stream.events = callbacks.opened(stream);
        },
        connectError() {},
      },
    }).catch((error: unknown) => {
      if (isSettled) return;
      isSettled = true;
      callbacks.failed(error instanceof Error ? error : new Error(String(error)));
    });
    return {
      cancel() {
        isSettled = true;
      },
    };
  },
};
