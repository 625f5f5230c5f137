import type { RaftLog } from "./log.ts";
import type { MemberId, Message } from "./types.ts";

/** A position in a log (§3.6.1). */
interface LogPosition {
  readonly term: number;
  readonly index: number;
}

const logStart: LogPosition = { term: 0, index: 0 };
/** The maximum number of messages held during recovery. Senders resend the ones that are dropped. */
const maxHeldMessages = 64;

/** Whether a log that ends at `end` is at least as up to date as one that ends at `point` (§3.6.1). */
function isAtLeastAsUpToDate(end: LogPosition, point: LogPosition): boolean {
  return end.term > point.term || (end.term === point.term && end.index >= point.index);
}

/**
 * Whether a recovery response proves that `member` has lost writes: the peer has seen it campaign or acknowledge
 * entries, but its disk has no record of that (§3.8).
 */
export function provesLostWrites(
  { term, vote, match, matchTerm }: Extract<Message, { readonly type: "recoveryResponse" }>,
  member: { readonly id: MemberId; readonly term: number; readonly log: RaftLog },
): boolean {
  if (term > member.term) return vote === member.id || match > 0;
  if (term < member.term || match === 0) return false;
  const localTerm = member.log.term(match);
  return match > member.log.lastIndex || (localTerm !== undefined && matchTerm > 0 && localTerm !== matchTerm);
}

/**
 * Collects the other members' terms and log positions after startup. This member uses them in place of any state that
 * its disk may have lost (§3.8; see "Startup recovery" in DESIGN.md).
 */
export class Recovery {
  /** Identifies this startup, so that responses to an earlier one are ignored. */
  readonly context: number;
  readonly #electionTicks: number;
  readonly #responded = new Set<MemberId>();
  readonly #resendingPeers = new Set<MemberId>();
  #firstMessageAt: number | undefined;
  #completedAt: number | undefined;
  /** The highest term that any member has reported. */
  term = 0;
  #highestCommit = logStart;
  #longestLogEnd = logStart;
  #heldMessages: Message[] = [];

  /**
   * `electionTicks` is how long to wait for responses. A member that is still in term 0 has never voted or acknowledged
   * anything (§3.4), so it needs no recovery.
   */
  constructor(random: () => number, electionTicks: number, isPastTermZero: boolean) {
    this.context = isPastTermZero ? 1 + Math.floor(random() * 2 ** 48) : 0;
    this.#electionTicks = electionTicks;
    if (!isPastTermZero) this.#completedAt = 0;
  }

  /** Whether recovery is complete. Until then, the member does not vote, campaign, acknowledge or confirm a leader. */
  get isComplete(): boolean {
    return this.#completedAt !== undefined;
  }

  hasResponded(id: MemberId): boolean {
    return this.#responded.has(id);
  }

  /**
   * Whether the peer `id` resends any entries that this member has lost. A peer does so if it is the only other voter.
   * That peer's heartbeats may still be based on acknowledgements from before this member's restart (§3.8).
   */
  resendsLostEntries(id: MemberId): boolean {
    return this.#resendingPeers.has(id);
  }

  /** Holds a message until recovery is complete (§3.8). */
  hold(message: Message, now: number): void {
    this.#firstMessageAt ??= now;
    if (this.#heldMessages.length < maxHeldMessages) this.#heldMessages.push(message);
  }

  /** Removes and returns the held messages (§3.8). */
  takeHeld(): Message[] {
    return this.#heldMessages.splice(0);
  }

  /**
   * Records a response (§3.8). A witness (a voter without a log) reports the last entry that it acknowledged
   * (witness.ts).
   */
  recordResponse(response: Extract<Message, { readonly type: "recoveryResponse" }>, now: number): void {
    this.#firstMessageAt ??= now;
    this.#responded.add(response.from);
    // `pair` means that the sender is the only other voter.
    if (response.pair) this.#resendingPeers.add(response.from);
    this.term = Math.max(this.term, response.term);
    const committed = { term: response.commitTerm, index: response.commit };
    const end = { term: response.lastTerm, index: response.lastIndex };
    if (isAtLeastAsUpToDate(committed, this.#highestCommit)) this.#highestCommit = committed;
    if (isAtLeastAsUpToDate(end, this.#longestLogEnd)) this.#longestLogEnd = end;
  }

  /**
   * Completes recovery if all voters have responded, or an election timeout has passed since the first message from any
   * member (§3.8). Returns true only from the call that completes it.
   */
  tryFinish(others: readonly MemberId[], now: number): boolean {
    if (this.isComplete) return false;
    const hasTimedOut = this.#firstMessageAt !== undefined && now - this.#firstMessageAt >= this.#electionTicks;
    if (!hasTimedOut && !others.every((id) => this.#responded.has(id))) return false;
    this.#completedAt = now;
    return true;
  }

  /**
   * Whether this member may vote for a candidate with this last log position (§3.6.1). The check uses the other
   * members' reports, because this member's own log may have lost entries. The candidate must have all reported
   * commits, as every valid leader does. For the first four election timeouts, it must also match the longest reported
   * log. This second requirement expires, because only one member may have that log, and its failure must not block
   * elections forever.
   */
  allowsVoteFor(lastTerm: number, lastIndex: number, now: number): boolean {
    const end = { term: lastTerm, index: lastIndex };
    if (!isAtLeastAsUpToDate(end, this.#highestCommit)) return false;
    return isAtLeastAsUpToDate(end, this.#longestLogEnd) || now - (this.#completedAt ?? now) >= 4 * this.#electionTicks;
  }
}
