import { Buffer } from "node:buffer";
import {
  type Answer,
  encodeAnswer,
  encodeGreeting,
  frameTypes,
  type LinkKey,
  linkPingTicks,
  parseVisitor,
  type VisitorHeader,
  withoutIdleFrames,
} from "../../../relay/protocol/link_frames.ts";
import { send } from "../../../relay/sockets.ts";
import type { EndpointAddress } from "../../state.ts";
import { noopHandlers, type SocketProvider, type Wire } from "../http/transport/wire.ts";

/** A visitor that the relay has put on a link. The header is only the relay's claim. */
export interface OfferedVisitor extends VisitorHeader {
  readonly wire: Wire;
  readonly firstBytes: Uint8Array;
  /** After "accept", the caller owns the wire. After "decline", the pool closes it. */
  answer(answer: Answer): void;
}

export interface LinkPoolOptions {
  readonly sockets: SocketProvider;
  readonly relay: EndpointAddress;
  readonly session: string;
  readonly key: Uint8Array;
  onVisitor(visitor: OfferedVisitor): void;
}

interface PooledLink {
  /** Undefined while the link is being dialled. */
  wire: Wire | undefined;
  /** The ticks since the link was dialled, or since the relay last answered on it. */
  ticks: number;
  cancel(): void;
}

/** Enough for the connections that a browser opens at once. */
const minIdleLinks = 8;
const maxIdleLinks = 256;
/** The time for a dial, for the answer to a ping, and for the relay to close a link that is no longer needed. */
const maxWaitTicks = 5;

/** The links that one session keeps ready. The pool grows with the visitors of the last two ticks. */
export class LinkPool {
  readonly #options: LinkPoolOptions;
  readonly #links = new Set<PooledLink>();
  /** The links that were withdrawn or declined, and wait for the relay to close them. */
  readonly #leaving = new Set<PooledLink>();
  #nextNumber = 1;
  #visitorsInThisTick = 0;
  #visitorsInLastTick = 0;
  #isClosed = false;

  constructor(options: LinkPoolOptions) {
    this.#options = options;
    this.#fill();
  }

  get #targetSize(): number {
    return Math.min(maxIdleLinks, minIdleLinks + this.#visitorsInThisTick + this.#visitorsInLastTick);
  }

  /** A link that has failed is replaced only at the next tick or visitor, so a failure cannot cause a busy loop. */
  #fill(): void {
    while (!this.#isClosed && this.#links.size < this.#targetSize && this.#leaving.size < 2 * maxIdleLinks)
      this.#dial();
  }

  #dial(): void {
    const { sockets, relay, session, key } = this.#options;
    const attempt = sockets.connect(relay, {
      opened: (wire) => {
        const linkKey = { key, number: this.#nextNumber++ };
        link.wire = wire;
        link.cancel = () => wire.reset();
        this.#awaitVisitor(link, wire, linkKey);
        send(wire, encodeGreeting(session, linkKey));
      },
      failed: () => this.#forget(link),
    });
    const link: PooledLink = { wire: undefined, ticks: 0, cancel: () => attempt.cancel() };
    this.#links.add(link);
  }

  #awaitVisitor(link: PooledLink, wire: Wire, linkKey: LinkKey): void {
    let received: Buffer = Buffer.alloc(0);
    const closeEvents = { ...noopHandlers, ended: () => wire.reset(), closed: () => this.#forget(link) };
    const answer = (answer: Answer) => {
      send(wire, encodeAnswer(linkKey, answer));
      if (answer === "accept") return;
      // Closing with unread bytes would send RST, which could overtake the answer.
      wire.events = closeEvents;
      wire.resume();
      this.#letLeave(link);
    };
    const data = (chunk: Uint8Array) => {
      if (this.#links.has(link)) link.ticks = 0;
      received = withoutIdleFrames(Buffer.concat([received, chunk]));
      const parsed = parseVisitor(linkKey, received);
      if (parsed === "incomplete") return;
      if (parsed === "invalid") return wire.reset();
      this.#forget(link);
      wire.events = noopHandlers;
      this.#visitorsInThisTick++;
      this.#options.onVisitor({ ...parsed.frame, wire, firstBytes: parsed.rest, answer });
      this.#fill();
    };
    wire.events = { ...closeEvents, data };
  }

  #forget(link: PooledLink): void {
    this.#links.delete(link);
    this.#leaving.delete(link);
  }

  #letLeave(link: PooledLink): void {
    this.#links.delete(link);
    this.#leaving.add(link);
    link.ticks = 0;
  }

  #drop(link: PooledLink): void {
    this.#forget(link);
    link.cancel();
  }

  tick(): void {
    for (const link of this.#leaving) if (++link.ticks > maxWaitTicks) this.#drop(link);
    for (const link of this.#links) {
      const { wire } = link;
      if (++link.ticks > maxWaitTicks + (wire === undefined ? 0 : linkPingTicks)) this.#drop(link);
      else if (wire !== undefined && link.ticks === linkPingTicks) {
        const isSurplus = this.#links.size > this.#targetSize;
        if (isSurplus) this.#letLeave(link);
        send(wire, Uint8Array.of(isSurplus ? frameTypes.withdraw : frameTypes.ping));
      }
    }
    this.#visitorsInLastTick = this.#visitorsInThisTick;
    this.#visitorsInThisTick = 0;
    this.#fill();
  }

  /** Stops dialling. A visitor that is on its way still arrives, so call `tick` until the pool is empty. */
  close(): void {
    this.#isClosed = true;
    for (const link of this.#links)
      if (link.wire === undefined) this.#drop(link);
      else this.#letLeave(link);
  }

  get isFinished(): boolean {
    return this.#isClosed && this.#leaving.size === 0;
  }

  abort(): void {
    this.close();
    for (const link of this.#leaving) this.#drop(link);
  }
}
