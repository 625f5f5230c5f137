import type { ByteDuplex, Http2Connection } from "../../../../protocols/http2/connection.ts";
import type { StreamEvents } from "../../relay/stream.ts";
import type { Wire } from "./wire.ts";

/** Adapts a `Wire` (a socket) to the byte stream interface that `Http2Connection` needs. */
export class Http2WireAdapter implements ByteDuplex, StreamEvents {
  readonly #wire: Wire;
  #http2: Http2Connection | undefined;
  #onClosed: (() => void) | undefined;

  constructor(wire: Wire) {
    this.#wire = wire;
  }

  /** Passes the wire's events to `http2` from now on. `onClosed` is called when the wire closes. */
  attach(http2: Http2Connection, onClosed: () => void): void {
    this.#http2 = http2;
    this.#onClosed = onClosed;
    this.#wire.events = this;
  }

  write(bytes: Uint8Array, onReleased?: () => void): void {
    this.#wire.write(bytes, 0, bytes.length);
    // `onReleased` lets the caller reuse `bytes`. Do not call it if writes are pending, because the wire's write queue
    // may still refer to `bytes`.
    if (onReleased !== undefined && this.#wire.unwrittenBytes === 0) onReleased();
  }

  end(): void {
    this.#wire.close();
  }

  pause(): void {
    this.#wire.pause();
  }

  resume(): void {
    this.#wire.resume();
  }

  get bufferedAmount(): number {
    return this.#wire.unwrittenBytes;
  }

  data(chunk: Uint8Array): void {
    this.#http2?.receive(chunk);
  }

  drained(): void {
    this.#http2?.drained();
  }

  ended(): void {
    this.#http2?.lost("closed by the peer");
  }

  closed(): void {
    this.#http2?.lost("closed");
    this.#onClosed?.();
  }
}
