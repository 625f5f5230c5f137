import type { Clock } from "../env/clock.ts";
import { clientKey } from "../lib/cidr/cidr_set.ts";
import type { ClientLimits } from "../protocols/proxy/client_limits.ts";
import type { Session } from "./session.ts";
import type { Sessions } from "./sessions.ts";
import { type Arrival, Visitor, type VisitorOwner } from "./visitor.ts";

/** Admits visitors, and gives each a link. Addresses take turns, so that a flood from one delays no other. */
export class Visitors implements VisitorOwner {
  readonly clock: Clock;
  readonly limits: ClientLimits;
  readonly #sessions: Sessions;
  readonly #all = new Set<Visitor>();
  /** The visitors without a link, by address. The first address is next. */
  readonly #waiting = new Map<string, Set<Visitor>>();

  constructor(sessions: Sessions, limits: ClientLimits, clock: Clock) {
    this.#sessions = sessions;
    this.limits = limits;
    this.clock = clock;
  }

  add(arrival: Arrival): void {
    const usage = this.limits.admit(clientKey(arrival.address));
    if (usage === undefined) {
      arrival.socket.reset();
      return;
    }
    const visitor = new Visitor(arrival, usage, this);
    this.#all.add(visitor);
    this.needsLink(visitor);
    visitor.reportBufferedBytes();
  }

  needsLink(visitor: Visitor): void {
    if (this.#isUnwanted(visitor)) {
      visitor.evict();
      return;
    }
    const { key } = visitor.usage;
    this.#waiting.set(key, (this.#waiting.get(key) ?? new Set<Visitor>()).add(visitor));
    this.assignLinks();
  }

  /** Call this when a session has a new link, or its rank may have changed. */
  assignLinks(): void {
    // An address that is served moves to the end of the map, where this loop meets it again.
    for (const [key, queue] of this.#waiting) {
      if (!this.#sessions.all.some(({ hasIdleLink }) => hasIdleLink)) return;
      const [visitor] = queue;
      const link = visitor && this.#bestSessionFor(visitor)?.takeLink();
      if (visitor === undefined || link === undefined) continue;
      this.#sessions.markUsed(link.session);
      queue.delete(visitor);
      this.#waiting.delete(key);
      if (queue.size > 0) this.#waiting.set(key, queue);
      visitor.offerOn(link);
    }
  }

  #sessionsFor(visitor: Visitor): Session[] {
    const { port, serverName } = visitor;
    if (!this.#sessions.isPublished(port, serverName)) return [];
    if (!this.#sessions.freshest.some((session) => session.serves(port, serverName))) return [];
    return this.#sessions.all.filter((session) => session.serves(port, serverName) && visitor.mayGoTo(session));
  }

  #bestSessionFor(visitor: Visitor): Session | undefined {
    const { isGathering } = this.#sessions;
    const sessions = this.#sessionsFor(visitor).filter(({ offer }) => !(isGathering && offer.isStale));
    const bestRank = Math.min(...sessions.map(({ rank }) => rank));
    return sessions.find(({ rank, hasIdleLink }) => rank === bestRank && hasIdleLink);
  }

  /** While no server is connected, or only stale ones have connected so far, every visitor waits. */
  #isUnwanted(visitor: Visitor): boolean {
    const { all, isGathering } = this.#sessions;
    const isWaitingForServer = all.every(({ offer }) => isGathering && offer.isStale);
    return !isWaitingForServer && this.#sessionsFor(visitor).length === 0;
  }

  sessionsChanged(): void {
    for (const queue of this.#waiting.values())
      for (const visitor of queue) if (this.#isUnwanted(visitor)) visitor.evict();
    this.assignLinks();
  }

  /** Closes the visitors of the servers that may no longer dial, and those of what has been withdrawn. */
  membershipChanged(): void {
    for (const visitor of this.#all) {
      const { server, port, serverName } = visitor;
      if (server === undefined) continue;
      if (this.#sessions.refusalOf(server) !== undefined || !this.#sessions.isPublished(port, serverName))
        visitor.evict();
    }
  }

  visitorClosed(visitor: Visitor): void {
    this.#all.delete(visitor);
    const queue = this.#waiting.get(visitor.usage.key);
    if (queue?.delete(visitor) && queue.size === 0) this.#waiting.delete(visitor.usage.key);
  }

  tick(): void {
    for (const visitor of this.#all) visitor.tick();
    this.sessionsChanged();
  }

  closeAll(): void {
    for (const visitor of this.#all) visitor.evict();
  }
}
