import { Buffer } from "node:buffer";
import type { Clock, Timer } from "../../../env/clock.ts";
import type { BufferingConnection } from "../../../protocols/proxy/client_limits.ts";
import { startTunnel, type TunnelOwner } from "../../../protocols/proxy/tunnel.ts";
import { noBytes } from "../../../relay/sockets.ts";
import { noopHandlers, type SocketProvider, type Wire, type WireConnectOptions } from "../http/transport/wire.ts";
import type { OfferedVisitor } from "./link_pool.ts";

export interface PortConnectionOptions {
  readonly sockets: SocketProvider;
  readonly clock: Clock;
  /** A Unix socket is the API server's, which gets the visitor's address in a PROXY header. */
  readonly target: WireConnectOptions;
  /** Reports a change of the buffered bytes. */
  charge(bytes: number): void;
  /** Called once, and never from the constructor. */
  onClosed(): void;
}

const connectTimeoutMs = 2000;

/** A visitor of a published TCP port. It is accepted once the target is connected, so another server can be tried. */
export class PortConnection implements BufferingConnection, TunnelOwner {
  bufferedBytes = 0;
  readonly #options: PortConnectionOptions;
  readonly #offered: OfferedVisitor;
  readonly #attempt: { cancel(): void };
  readonly #timer: Timer;
  #earlyBytes: Uint8Array;
  #hasEnded = false;
  #target: Wire | undefined;
  #isClosed = false;

  constructor(offered: OfferedVisitor, options: PortConnectionOptions) {
    const { sockets, clock, target } = options;
    const { wire } = offered;
    this.#options = options;
    this.#offered = offered;
    this.#earlyBytes = offered.firstBytes;
    wire.events = {
      ...noopHandlers,
      data: (chunk) => {
        this.#earlyBytes = Buffer.concat([this.#earlyBytes, chunk]);
        wire.pause();
      },
      ended: () => {
        this.#hasEnded = true;
      },
      closed: () => this.#release(),
    };
    const decline = () => {
      this.#release();
      offered.answer("decline");
    };
    this.#attempt = sockets.connect(target, { opened: (opened) => this.#startRelaying(opened), failed: decline });
    this.#timer = clock.schedule(connectTimeoutMs, decline);
  }

  #startRelaying(target: Wire): void {
    const { wire, address, port, answer } = this.#offered;
    this.#timer.cancel();
    this.#target = target;
    answer("accept");
    if (this.#options.target.unixPath !== undefined) {
      const [family, local] = address.includes(":") ? ["TCP6", "::"] : ["TCP4", "0.0.0.0"];
      target.writeText(`PROXY ${family} ${address} ${local} 0 ${port}\r\n`);
    }
    // The connection counts until the link is closed, so that a retiring proxy sends its last bytes before it exits.
    const link = this.#options.sockets.adopt(wire, undefined);
    link.whenClosed = () => this.#release();
    startTunnel({ wire: link, leftoverBytes: this.#earlyBytes }, { wire: target, leftoverBytes: noBytes }, this);
    this.#earlyBytes = noBytes;
    if (this.#hasEnded) link.events.ended();
  }

  #release(): void {
    if (this.#isClosed) return;
    this.#setBufferedBytes(0);
    this.#isClosed = true;
    this.#timer.cancel();
    if (this.#target === undefined) this.#attempt.cancel();
    this.#options.onClosed();
  }

  evict(): void {
    this.#release();
    this.#offered.wire.reset();
    this.#target?.reset();
  }

  reportBufferedBytes(): void {
    this.#setBufferedBytes(this.#offered.wire.unwrittenBytes + (this.#target?.unwrittenBytes ?? 0));
  }

  #setBufferedBytes(bytes: number): void {
    const change = bytes - this.bufferedBytes;
    if (change === 0 || this.#isClosed) return;
    this.bufferedBytes = bytes;
    this.#options.charge(change);
  }

  onTunnelActivity(isBuffered: boolean): void {
    if (isBuffered) this.reportBufferedBytes();
  }

  onTunnelClosed(): void {}
}
