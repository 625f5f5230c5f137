import net from "node:net";
import { startListening, watchConnect } from "./node_sockets.ts";
import type { Stream, StreamEvents, TcpSockets } from "./stream.ts";

const keepAliveMs = 60_000;

/** A stream on node:net, for Deno and Node. node:net buffers unwritten data, so this class needs no queue. */
class NodeStream implements Stream {
  readonly #socket: net.Socket;

  constructor(socket: net.Socket) {
    this.#socket = socket;
  }

  attachHandlers(events: StreamEvents): void {
    let failure: Error | undefined;
    this.#socket.on("data", (chunk: Buffer) => events.data(chunk));
    this.#socket.on("drain", () => events.drained());
    this.#socket.on("end", () => events.ended());
    this.#socket.on("error", (error) => {
      failure = error;
    });
    this.#socket.on("close", () => events.closed(failure));
  }

  write(chunk: Uint8Array): boolean {
    return this.#socket.destroyed || this.#socket.write(chunk);
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  halfClose(): void {
    this.#socket.end();
  }

  /** Closes the stream. Sending FIN is enough, because node:net destroys the socket once both directions have ended. */
  close(): void {
    this.#socket.end();
  }

  enableKeepAlive(): void {
    this.#socket.setKeepAlive(true, keepAliveMs);
  }

  reset(): void {
    this.#socket.resetAndDestroy();
  }
}

export const nodeTcp: TcpSockets = {
  listen(address, port, accept) {
    const server = net.createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
      const stream = new NodeStream(socket);
      stream.attachHandlers(
        accept(
          stream,
          () => socket.remoteAddress ?? "",
          () => socket.remotePort ?? 0,
        ),
      );
    });
    return startListening(server, { host: address, port });
  },

  connect(endpoint, callbacks) {
    const socket = net.connect({
      host: endpoint.address,
      port: endpoint.port,
      allowHalfOpen: true,
      noDelay: true,
    });
    return watchConnect(socket, "connect", {
      opened() {
        const stream = new NodeStream(socket);
        stream.attachHandlers(callbacks.opened(stream));
      },
      failed: (error) => callbacks.failed(error),
    });
  },
};
