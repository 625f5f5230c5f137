import { Buffer } from "node:buffer";
import type { Clock, Timer } from "../env/clock.ts";
import type { BufferingConnection, ClientLimits, Usage } from "../protocols/proxy/client_limits.ts";
import { type SocketEvents, startTunnel, type TunnelOwner } from "../protocols/proxy/tunnel.ts";
import { encodeVisitor, parseAnswer, type VisitorHeader, withoutIdleFrames } from "./protocol/link_frames.ts";
import type { ServerIdentity } from "./roster.ts";
import type { Link, Session } from "./session.ts";
import { type AcceptedSocket, ignoreEvents, noBytes, send } from "./sockets.ts";

export interface Arrival extends VisitorHeader {
  readonly socket: AcceptedSocket;
  /** The TLS server name on port 443, and "" on other ports. */
  readonly serverName: string;
  readonly firstBytes: Uint8Array;
}

export interface VisitorOwner {
  readonly clock: Clock;
  readonly limits: ClientLimits;
  needsLink(visitor: Visitor): void;
  visitorClosed(visitor: Visitor): void;
}

/** How long a visitor waits until a server has accepted it. */
const maxWaitTicks = 15;
/** The time for a server's answer. It doubles with each attempt, because a busy uplink can delay packets that long. */
const firstAnswerTimeoutMs = 1500;
const maxAttempts = 6;
/** Reading pauses beyond this, until a server has accepted the visitor. */
const maxEarlyBytes = 16 << 10;
/** How long either side may leave bytes unread. */
const maxStalledTicks = 300;

/** One visitor's connection: it waits for a link, is offered on it, and is then relayed. */
export class Visitor implements SocketEvents, BufferingConnection, TunnelOwner {
  readonly port: number;
  readonly serverName: string;
  readonly usage: Usage;
  bufferedBytes = 0;
  readonly #owner: VisitorOwner;
  readonly #address: string;
  readonly #socket: AcceptedSocket;
  #link: Link | undefined;
  #declinedBy: readonly Session[] = [];
  /** All that the visitor has sent, kept for another attempt. Undefined once a server has accepted the visitor. */
  #earlyBytes: Uint8Array | undefined;
  #hasEnded = false;
  #attempts = 0;
  #answerTimer: Timer | undefined;
  #isClosed = false;
  #openSockets = 1;
  #ticksWithoutProgress = 0;
  #lastWrittenBytes = 0;

  constructor({ socket, address, port, serverName, firstBytes }: Arrival, usage: Usage, owner: VisitorOwner) {
    this.port = port;
    this.serverName = serverName;
    this.usage = usage;
    this.#owner = owner;
    this.#address = address;
    this.#socket = socket;
    this.#earlyBytes = firstBytes;
    socket.events = this;
    socket.whenClosed = () => this.#socketClosed();
  }

  /** The server that has this visitor, or is being offered it. */
  get server(): ServerIdentity | undefined {
    return this.#link?.session.identity;
  }

  /** False if `session` has declined the visitor, or a fresher one has, perhaps because of a newer allow-list. */
  mayGoTo(session: Session): boolean {
    return !this.#declinedBy.some((other) => other === session || other.staleness < session.staleness);
  }

  /** Sends the header and the first bytes together, so that the answer costs no round trip. */
  offerOn(link: Link): void {
    this.#link = link;
    let received: Buffer = Buffer.alloc(0);
    const onLost = () => this.#retry(this.#isRepeatable);
    link.socket.events = {
      data: (chunk) => {
        received = withoutIdleFrames(Buffer.concat([received, chunk]));
        const answer = parseAnswer(link, received);
        if (answer === "incomplete") return;
        if (answer === "invalid") onLost();
        else if (answer.frame === "accept") this.#startRelaying(link, answer.rest);
        else {
          this.#declinedBy = [...this.#declinedBy, link.session];
          this.#retry(true);
        }
      },
      drained() {},
      ended: onLost,
      closed: onLost,
    };
    const header = encodeVisitor(link, { address: this.#address, port: this.port });
    send(link.socket, Buffer.concat([header, this.#earlyBytes ?? noBytes]));
    this.#answerTimer = this.#owner.clock.schedule(firstAnswerTimeoutMs * 2 ** this.#attempts++, () => {
      link.session.isSuspect = true;
      if (this.#isRepeatable) this.#retry(true);
    });
  }

  /**
   * Whether it does no harm if two servers get the first bytes. That is true of a ClientHello, and of port 80, which
   * reaches no app. On another port, the bytes may be a command.
   */
  get #isRepeatable(): boolean {
    const [first, second] = this.#earlyBytes ?? noBytes;
    const isTlsHandshake = first === 0x16 && second === 0x03;
    return this.port === 80 || first === undefined || isTlsHandshake;
  }

  #retry(isSafe: boolean): void {
    this.#answerTimer?.cancel();
    const socket = this.#link?.socket;
    this.#link = undefined;
    if (socket !== undefined) {
      socket.events = ignoreEvents;
      socket.reset();
    }
    if (isSafe && this.#attempts < maxAttempts) this.#owner.needsLink(this);
    else this.evict();
  }

  #startRelaying({ socket }: Link, leftoverBytes: Uint8Array): void {
    this.#answerTimer?.cancel();
    this.#answerTimer = undefined;
    this.#earlyBytes = undefined;
    this.#ticksWithoutProgress = 0;
    this.#openSockets++;
    socket.whenClosed = () => this.#socketClosed();
    startTunnel({ wire: this.#socket, leftoverBytes: noBytes }, { wire: socket, leftoverBytes }, this);
    if (this.#hasEnded) this.#socket.events.ended();
  }

  #socketClosed(): void {
    if (--this.#openSockets === 0) this.#release();
  }

  #release(): void {
    if (this.#isClosed) return;
    this.#setBufferedBytes(0);
    this.#isClosed = true;
    this.#answerTimer?.cancel();
    this.#owner.limits.release(this.usage);
    this.#owner.visitorClosed(this);
  }

  /** Resets both connections. */
  evict(): void {
    this.#release();
    for (const socket of [this.#socket, this.#link?.socket]) {
      if (socket === undefined) continue;
      socket.events = ignoreEvents;
      socket.reset();
    }
  }

  reportBufferedBytes(): void {
    const unwrittenBytes = this.#socket.unwrittenBytes + (this.#link?.socket.unwrittenBytes ?? 0);
    this.#setBufferedBytes(unwrittenBytes + (this.#earlyBytes?.length ?? 0));
  }

  #setBufferedBytes(bytes: number): void {
    const change = bytes - this.bufferedBytes;
    if (change === 0 || this.#isClosed) return;
    this.bufferedBytes = bytes;
    this.#owner.limits.charge(this.usage, this, change);
  }

  tick(): void {
    this.reportBufferedBytes();
    const isWaiting = this.#earlyBytes !== undefined;
    const writtenBytes = this.#socket.writtenBytes + (this.#link?.socket.writtenBytes ?? 0);
    if (!isWaiting && (this.bufferedBytes === 0 || writtenBytes !== this.#lastWrittenBytes))
      this.#ticksWithoutProgress = 0;
    this.#lastWrittenBytes = writtenBytes;
    if (++this.#ticksWithoutProgress > (isWaiting ? maxWaitTicks : maxStalledTicks)) this.evict();
  }

  onTunnelActivity(isBuffered: boolean): void {
    if (isBuffered) this.reportBufferedBytes();
  }

  onTunnelClosed(): void {}

  // The visitor's events, until a server has accepted it.

  data(chunk: Uint8Array): void {
    this.#earlyBytes = Buffer.concat([this.#earlyBytes ?? noBytes, chunk]);
    if (this.#link !== undefined) send(this.#link.socket, chunk);
    if (this.#earlyBytes.length > maxEarlyBytes) this.#socket.pause();
    this.reportBufferedBytes();
  }

  drained(): void {}

  ended(): void {
    this.#hasEnded = true;
  }

  closed(): void {
    this.evict();
  }
}
