import type { RaftLog } from "./log.ts";
import type { MemberId, Message } from "./types.ts";

/** A position in a log (§3.6.1). */
interface LogPoint {
  readonly term: number;
  readonly index: number;
}

const logStart: LogPoint = { term: 0, index: 0 };
/** The maximum number of messages held during recovery. Senders resend the ones that are dropped. */
const maxHeldMessages = 64;

/** Whether a log that ends at `end` is at least as up to date as one that ends at `point` (§3.6.1). */
function reaches(end: LogPoint, point: LogPoint): boolean {
  return end.term > point.term || (end.term === point.term && end.index >= point.index);
}

/** Whether a response proves that the member campaigned or acknowledged entries without its disk showing it (§3.8). */
export function provesLostWrites(
  { term, vote, match, matchTerm }: Extract<Message, { readonly type: "recoveryResponse" }>,
  member: { readonly id: MemberId; readonly term: number; readonly log: RaftLog },
): boolean {
  if (term > member.term) return vote === member.id || match > 0;
  if (term < member.term || match === 0) return false;
  const own = member.log.term(match);
  return match > member.log.lastIndex || (own !== undefined && matchTerm > 0 && own !== matchTerm);
}

/**
 * Collects the other members' responses after startup, which substitute for anything that this member's disk may have
 * lost (§3.8; DESIGN.md, "Startup recovery").
 */
export class Recovery {
  /** Identifies this startup, so that responses to an earlier one are ignored. */
  readonly context: number;
  readonly #electionTicks: number;
  readonly #responded = new Set<MemberId>();
  readonly #resending = new Set<MemberId>();
  #firstMessageAt: number | undefined;
  #overAt: number | undefined;
  /** The highest term that any member has reported. */
  term = 0;
  #committed = logStart;
  #longest = logStart;
  #held: Message[] = [];

  /**
   * A live member responds within `electionTicks`. `hasPromised` is false for a member that is still in term 0 (§3.4).
   */
  constructor(random: () => number, electionTicks: number, hasPromised: boolean) {
    this.context = hasPromised ? 1 + Math.floor(random() * 2 ** 48) : 0;
    this.#electionTicks = electionTicks;
    if (!hasPromised) this.#overAt = 0;
  }

  /** Whether recovery is complete. Until then, the member does not vote, campaign, acknowledge or confirm a leader. */
  get isOver(): boolean {
    return this.#overAt !== undefined;
  }

  hasResponded(id: MemberId): boolean {
    return this.#responded.has(id);
  }

  /**
   * Whether `id` is the other member of a pair. Its heartbeats may count acknowledgements from before this restart
   * (§3.8).
   */
  isResending(id: MemberId): boolean {
    return this.#resending.has(id);
  }

  /** Holds a message until recovery is complete (§3.8). */
  hold(message: Message, now: number): void {
    this.#firstMessageAt ??= now;
    if (this.#held.length < maxHeldMessages) this.#held.push(message);
  }

  /** Removes and returns the held messages (§3.8). */
  takeHeld(): Message[] {
    return this.#held.splice(0);
  }

  /** Records a response (§3.8). A witness reports its mark in place of a log (witness.ts). */
  heard(response: Extract<Message, { readonly type: "recoveryResponse" }>, now: number): void {
    this.#firstMessageAt ??= now;
    this.#responded.add(response.from);
    if (response.pair) this.#resending.add(response.from);
    this.term = Math.max(this.term, response.term);
    const committed = { term: response.commitTerm, index: response.commit };
    const end = { term: response.lastTerm, index: response.lastIndex };
    if (reaches(committed, this.#committed)) this.#committed = committed;
    if (reaches(end, this.#longest)) this.#longest = end;
  }

  /**
   * Completes recovery if all voters have responded, or an election timeout has passed since the first message from any
   * member (§3.8). Returns true only from the call that completes it.
   */
  end(others: readonly MemberId[], now: number): boolean {
    if (this.isOver) return false;
    const isLate = this.#firstMessageAt !== undefined && now - this.#firstMessageAt >= this.#electionTicks;
    if (!isLate && !others.every((id) => this.#responded.has(id))) return false;
    this.#overAt = now;
    return true;
  }

  /**
   * Whether this member may support a candidate whose log ends here (§3.6.1), whatever its own log has lost. The
   * reported commits are always required, because every valid leader has them. The tail of the longest reported log may
   * exist on only one disk, so it is required only for four election timeouts.
   */
  allows(lastTerm: number, lastIndex: number, now: number): boolean {
    const end = { term: lastTerm, index: lastIndex };
    if (!reaches(end, this.#committed)) return false;
    return reaches(end, this.#longest) || now - (this.#overAt ?? now) >= 4 * this.#electionTicks;
  }
}
