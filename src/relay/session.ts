import type { ControlChannel } from "./protocol/control_channel.ts";
import { frameTypes, type Greeting, type LinkKey, linkPingTicks } from "./protocol/link_frames.ts";
import type { Offer, RelayMessage } from "./protocol/messages.ts";
import type { ServerIdentity } from "./roster.ts";
import { type AcceptedSocket, ignoreEvents, send } from "./sockets.ts";

/** A connection that a server has dialled for one visitor. */
export interface Link extends LinkKey {
  readonly socket: AcceptedSocket;
  readonly session: Session;
  silentTicks: number;
}

const maxIdleLinks = 512;
/** Links may arrive out of order by this many numbers. */
const replayWindow = 2048;

/** One proxy process of a server, for as long as its control link lasts. */
export class Session {
  readonly id: string;
  readonly key: Uint8Array;
  readonly identity: ServerIdentity;
  readonly channel: ControlChannel<RelayMessage>;
  /** Set if there is a sign that the server is gone. Its next heartbeat clears this. */
  isSuspect = false;
  #offer: Offer;
  #domains: ReadonlySet<string>;
  #idleLinks: Link[] = [];
  /** For each remainder of a link's number, the highest number that was used. */
  readonly #usedNumbers = new Float64Array(replayWindow);

  constructor(options: Pick<Session, "id" | "key" | "identity" | "channel" | "offer">) {
    this.id = options.id;
    this.key = options.key;
    this.identity = options.identity;
    this.channel = options.channel;
    this.#offer = options.offer;
    this.#domains = new Set(options.offer.domains);
  }

  get offer(): Offer {
    return this.#offer;
  }

  set offer(offer: Offer) {
    this.#offer = offer;
    this.#domains = new Set(offer.domains);
  }

  /** How outdated the offer may be: 0 if the session is current, 1 on standby, and 2 if it is stale. */
  get staleness(): number {
    if (this.#offer.isStale) return 2;
    return this.#offer.isRetiring ? 1 : 0;
  }

  get isSilent(): boolean {
    return this.channel.silentTicks > 2;
  }

  /** Only the sessions with the lowest rank get visitors. */
  get rank(): number {
    return this.isSuspect || this.isSilent ? 3 : this.staleness;
  }

  get hasIdleLink(): boolean {
    return this.#idleLinks.length > 0;
  }

  serves(port: number, serverName: string): boolean {
    if (port === 443) return this.#domains.has(serverName);
    return port === 80 || this.#offer.ports.includes(port);
  }

  /** Returns false if the greeting is forged or replayed, or if the session has too many links. */
  addLink(socket: AcceptedSocket, greeting: Greeting): boolean {
    const { number } = greeting;
    const slot = number % replayWindow;
    if (!greeting.isSignedWith(this.key) || number <= (this.#usedNumbers[slot] ?? 0)) return false;
    this.#usedNumbers[slot] = number;
    if (this.#idleLinks.length >= maxIdleLinks) return false;
    const link: Link = { socket, session: this, key: this.key, number, silentTicks: 0 };
    const drop = () => {
      this.#idleLinks = this.#idleLinks.filter((other) => other !== link);
      socket.events = ignoreEvents;
      socket.reset();
    };
    socket.events = {
      data(chunk) {
        link.silentTicks = 0;
        // Only the relay closes an idle link, so a withdrawal cannot hit a visitor that is on its way.
        if (chunk.some((type) => type !== frameTypes.ping) || socket.unwrittenBytes > 0) drop();
        else send(socket, Uint8Array.of(frameTypes.ping));
      },
      drained() {},
      ended: drop,
      closed: drop,
    };
    this.#idleLinks.push(link);
    return true;
  }

  /** Takes the newest link, which is the most likely to be alive. */
  takeLink(): Link | undefined {
    return this.#idleLinks.pop();
  }

  tick(): void {
    for (const link of [...this.#idleLinks]) if (++link.silentTicks > 2 * linkPingTicks) link.socket.reset();
    this.channel.tick();
  }

  closeIdleLinks(): void {
    for (const { socket } of this.#idleLinks.splice(0)) socket.reset();
  }
}
