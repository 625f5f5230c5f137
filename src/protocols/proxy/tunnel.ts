/** The events of a socket. `closed` is always the last. */
export interface SocketEvents {
  data(chunk: Uint8Array): void;
  drained(): void;
  /** The peer sent FIN. It sends no more data, but may still read. */
  ended(): void;
  /** `error` is undefined after a clean close. */
  closed(error: Error | undefined): void;
}

/** The part of the proxy's `Wire` that a tunnel uses. */
export interface TunnelSocket {
  events: SocketEvents;
  write(bytes: Uint8Array, from: number, to: number): boolean;
  pause(): void;
  resume(): void;
  finish(): void;
  close(): void;
  keepAlive(): void;
  reset(): void;
}

export interface TunnelEnd {
  readonly wire: TunnelSocket;
  /** Bytes that have already been read from the socket. */
  readonly leftoverBytes: Uint8Array;
}

export interface TunnelOwner {
  /** Called when bytes pass in either direction. `isBuffered` is true if the receiver has not accepted them all. */
  onTunnelActivity(isBuffered: boolean): void;
  /** Called once, when either connection closes. */
  onTunnelClosed(): void;
}

/** Relays bytes between two connections in both directions, with back-pressure and half-close. */
export function startTunnel(first: TunnelEnd, second: TunnelEnd, owner: TunnelOwner): void {
  const tunnel: Tunnel = { owner, endedSides: 0, isClosed: false };
  first.wire.events = new TunnelDirection(first.wire, second.wire, tunnel);
  second.wire.events = new TunnelDirection(second.wire, first.wire, tunnel);
  for (const { wire } of [first, second]) {
    wire.keepAlive();
    wire.resume();
  }
  for (const { wire, leftoverBytes } of [first, second]) if (leftoverBytes.length > 0) wire.events.data(leftoverBytes);
}

interface Tunnel {
  readonly owner: TunnelOwner;
  endedSides: number;
  isClosed: boolean;
}

/** One direction of a tunnel. Forwards data, FIN and close events from the socket `from` to the socket `to`. */
class TunnelDirection implements SocketEvents {
  readonly #from: TunnelSocket;
  readonly #to: TunnelSocket;
  readonly #tunnel: Tunnel;

  constructor(from: TunnelSocket, to: TunnelSocket, tunnel: Tunnel) {
    this.#from = from;
    this.#to = to;
    this.#tunnel = tunnel;
  }

  data(chunk: Uint8Array): void {
    const canWriteMore = this.#to.write(chunk, 0, chunk.length);
    if (!canWriteMore) this.#from.pause();
    this.#tunnel.owner.onTunnelActivity(!canWriteMore);
  }

  /** `#from` can accept writes again, so resume the opposite direction, which reads from `#to`. */
  drained(): void {
    this.#to.resume();
  }

  ended(): void {
    this.#to.finish();
    if (++this.#tunnel.endedSides < 2) return;
    this.#from.close();
    this.#to.close();
  }

  closed(error: Error | undefined): void {
    if (error !== undefined) this.#to.reset();
    else this.#to.close();
    if (this.#tunnel.isClosed) return;
    this.#tunnel.isClosed = true;
    this.#tunnel.owner.onTunnelClosed();
  }
}
