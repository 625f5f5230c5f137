import type { Duplex } from "node:stream";
import type { Clock } from "../../env/clock.ts";
import type { ByteDuplex } from "./connection.ts";

/** How long a closing socket may take to flush its last bytes. */
const lingerMs = 1000;

/** Receives a socket's data and events. */
export interface ByteReceiver {
  receive(chunk: Uint8Array): void;
  drained(): void;
  /** Called when the socket has closed or failed. */
  lost(reason: string): void;
}

/** Runs the callback with `process.nextTick`, before the event loop continues. */
export const afterTick = (callback: () => void): void => process.nextTick(callback);

/** Adapts a TCP or TLS socket as the transport of an HTTP/2 connection. */
export class SocketDuplex implements ByteDuplex {
  readonly #socket: Duplex;
  readonly #clock: Clock;

  constructor(socket: Duplex, clock: Clock) {
    this.#socket = socket;
    this.#clock = clock;
  }

  /**
   * Starts passing the socket's data to `receiver`, beginning with `bufferedData`, which was already read from the
   * socket.
   */
  pipeTo(receiver: ByteReceiver, bufferedData?: Uint8Array): void {
    const socket = this.#socket;
    if (bufferedData !== undefined) receiver.receive(bufferedData);
    socket.on("data", (chunk: Uint8Array) => receiver.receive(chunk));
    socket.on("drain", () => receiver.drained());
    socket.on("error", (error) => receiver.lost(error.message));
    socket.on("end", () => receiver.lost("closed by the peer"));
    socket.on("close", () => receiver.lost("closed"));
  }

  write(bytes: Uint8Array, onReleased?: () => void): void {
    if (this.#socket.destroyed) return;
    // Do not release the buffer after a failed write, because it may still be in use.
    if (onReleased) this.#socket.write(bytes, (error) => error ?? onReleased());
    else this.#socket.write(bytes);
  }

  end(): void {
    const socket = this.#socket;
    if (socket.destroyed) return;
    socket.end();
    const lingerTimer = this.#clock.schedule(lingerMs, () => socket.destroy());
    socket.once("close", () => lingerTimer.cancel());
    socket.resume();
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  get bufferedAmount(): number {
    return this.#socket.writableLength;
  }
}
