import type { Duplex } from "node:stream";
import type { Clock } from "../../env/clock.ts";
import type { ByteDuplex } from "./connection.ts";

/** How long a closing socket may take to flush its last bytes. */
const lingerMs = 1000;

/** What is told of a socket's bytes. */
export interface ByteReceiver {
  receive(chunk: Uint8Array): void;
  drained(): void;
  lost(reason: string): void;
}

/** Runs the callback when this turn of the event loop and the microtasks that it led to are done. */
export const afterTick = (callback: () => void): void => process.nextTick(callback);

/** A socket of TCP or TLS under an HTTP/2 connection. */
export class SocketDuplex implements ByteDuplex {
  readonly #socket: Duplex;
  readonly #clock: Clock;

  constructor(socket: Duplex, clock: Clock) {
    this.#socket = socket;
    this.#clock = clock;
  }

  /** From now on. `first` has been read already. */
  feed(receiver: ByteReceiver, first?: Uint8Array): void {
    const socket = this.#socket;
    if (first !== undefined) receiver.receive(first);
    socket.on("data", (chunk: Uint8Array) => receiver.receive(chunk));
    socket.on("drain", () => receiver.drained());
    socket.on("error", (error) => receiver.lost(error.message));
    socket.on("end", () => receiver.lost("closed by the peer"));
    socket.on("close", () => receiver.lost("closed"));
  }

  write(bytes: Uint8Array, taken?: () => void): void {
    if (this.#socket.destroyed) return;
    // Of a write that failed nobody knows whether it is over.
    if (taken) this.#socket.write(bytes, (error) => error ?? taken());
    else this.#socket.write(bytes);
  }

  end(): void {
    const socket = this.#socket;
    if (socket.destroyed) return;
    socket.end();
    const limit = this.#clock.schedule(lingerMs, () => socket.destroy());
    socket.once("close", () => limit.cancel());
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
