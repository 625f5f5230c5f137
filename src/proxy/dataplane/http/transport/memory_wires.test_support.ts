/**
 * In-memory connections for tests. They let a test control how bytes are split, and run thousands of connections per
 * second.
 */
import { type AcceptedWire, certificateNotRequested, noopHandlers, type SocketProvider } from "./wire.ts";

/** The proxy's end of an in-memory connection. `Wire` is the proxy's socket interface. */
export class MemoryWire implements AcceptedWire {
  events = noopHandlers;
  whenClosed: (() => void) | undefined;
  readonly protocol = "";
  readonly unwrittenBytes = 0;
  /** The bytes that the proxy has written. */
  output = "";
  isClosed = false;
  wasReset = false;
  readonly #network: MemoryNetwork;
  readonly #input: Uint8Array[] = [];
  #isPaused = false;

  constructor(network: MemoryNetwork) {
    this.#network = network;
  }

  get writtenBytes(): number {
    return this.output.length;
  }

  /**
   * Queues `text` for the proxy to read, split into chunks. For example, `sizes` of [1, 5] gives chunks of 1, 5, 1, 5,
   * ... bytes.
   */
  feed(text: string, sizes: readonly number[] = []): void {
    for (let at = 0, piece = 0; at < text.length; piece++) {
      const size = sizes[piece % sizes.length] ?? text.length;
      this.#input.push(Buffer.from(text.slice(at, at + size), "latin1"));
      at += size;
    }
  }

  /** Delivers the next queued chunk to the proxy. Returns false if the queue is empty or the proxy is not reading. */
  deliver(): boolean {
    const chunk = this.#isPaused || this.isClosed ? undefined : this.#input.shift();
    if (chunk !== undefined) this.events.data(chunk);
    return chunk !== undefined;
  }

  writeText(text: string): void {
    if (!this.isClosed) this.output += text;
  }

  write(bytes: Uint8Array, from: number, to: number): boolean {
    this.writeText(Buffer.from(bytes.subarray(from, to)).toString("latin1"));
    return true;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
  }

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#network.afterEvents(() => {
      this.events.closed(undefined);
      this.whenClosed?.();
    });
  }

  reset(): void {
    this.wasReset ||= !this.isClosed;
    this.close();
  }

  finish = () => this.close();
  address = () => "192.0.2.7";
  peerCertificate = () => certificateNotRequested;
  keepAlive(): void {}
  startTls(): void {}
}

export class MemoryNetwork implements SocketProvider {
  /** The connections that the proxy has opened. */
  backends: MemoryWire[] = [];
  #clients: MemoryWire[] = [];
  readonly #pending: (() => void)[] = [];
  #accept: ((wire: AcceptedWire) => void) | undefined;

  listen: SocketProvider["listen"] = async ({ tlsHost }, accept) => {
    if (tlsHost === undefined) this.#accept = accept;
    return { port: 80, stop() {} };
  };

  connect: SocketProvider["connect"] = (_options, callbacks) => {
    let isCancelled = false;
    this.afterEvents(() => {
      if (isCancelled) return;
      const wire = new MemoryWire(this);
      this.backends.push(wire);
      callbacks.opened(wire);
    });
    return {
      cancel() {
        isCancelled = true;
      },
    };
  };

  adopt(): AcceptedWire {
    throw new Error("the network in memory has no relay");
  }

  afterEvents = (callback: () => void) => void this.#pending.push(callback);
  onInternalError(): void {}

  dial(): MemoryWire {
    const wire = new MemoryWire(this);
    this.#clients.push(wire);
    this.#accept?.(wire);
    return wire;
  }

  /**
   * Delivers events until there is no more activity. `serve` is called for each backend connection and may feed it a
   * response. Errors thrown by the proxy propagate to the caller.
   */
  async settle(serve: (backend: MemoryWire) => void = () => {}): Promise<void> {
    for (let idleRounds = 0; idleRounds < 30; idleRounds++) {
      const callbacks = this.#pending.splice(0);
      for (const callback of callbacks) callback();
      for (const backend of this.backends) serve(backend);
      const delivered = [...this.backends, ...this.#clients].filter((wire) => wire.deliver());
      if (callbacks.length + delivered.length > 0) idleRounds = 0;
      // Nothing happened in this round, so yield to the proxy's asynchronous work, such as password checks.
      else await Promise.resolve();
    }
  }

  async closeAll(): Promise<void> {
    for (const wire of [...this.#clients, ...this.backends]) wire.close();
    await this.settle();
    this.backends = [];
    this.#clients = [];
  }
}
