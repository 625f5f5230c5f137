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

/** Whether a log that ends at `end` is at least as up to date as a log that ends at `otherEnd` (§3.6.1). */
function isAtLeastAsUpToDate(end: LogPosition, otherEnd: LogPosition): boolean {
  return end.term > otherEnd.term || (end.term === otherEnd.term && end.index >= otherEnd.index);
}

/**
 * Whether a peer's recovery response proves that `member` has lost writes (§3.8). That is the case if the peer saw the
 * member campaign or acknowledge entries, and the member's disk has no record of having done so.
 */
export function provesLostWrites(
  { term, vote, match, matchTerm }: Extract<Message, { readonly type: "recoveryResponse" }>,
  member: { readonly id: MemberId; readonly term: number; readonly log: RaftLog },
): boolean {
  // `term` and `vote` are the peer's own. `match` is the last index that this member acknowledged to the peer, and
  // `matchTerm` is the term of that entry.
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
   * Whether the peer `id` resends entries that this member has lost, which a peer does if it is the only other voter.
   *
   * Normally, this member stops if a heartbeat's commit index is past the end of its log, because that proves that it
   * has lost acknowledged entries (§3.8). If the heartbeat's sender resends lost entries, this member can keep running.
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
   * Records a peer's recovery response (§3.8). A witness is a voter without a log, so instead of the end of its log it
   * reports the last entry that it acknowledged (see witness.ts).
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
  tryFinish(otherVoters: readonly MemberId[], now: number): boolean {
    if (this.isComplete) return false;
    const hasTimedOut = this.#firstMessageAt !== undefined && now - this.#firstMessageAt >= this.#electionTicks;
    if (!hasTimedOut && !otherVoters.every((id) => this.#responded.has(id))) return false;
    this.#completedAt = now;
    return true;
  }

  /**
   * Whether this member may vote for a candidate whose log ends at the given position (§3.6.1). This member's own log
   * may have lost entries, so the candidate's log is compared with what the other members reported:
   * - It must include the highest reported commit, as the log of every valid leader does.
   * - It must be as up to date as the longest reported log. This rule ends four election timeouts after recovery. The
   *   longest log might exist on a single member, and the failure of that member must not block elections forever.
   */
  allowsVoteFor(lastTerm: number, lastIndex: number, now: number): boolean {
    const end = { term: lastTerm, index: lastIndex };
    if (!isAtLeastAsUpToDate(end, this.#highestCommit)) return false;
    return isAtLeastAsUpToDate(end, this.#longestLogEnd) || now - (this.#completedAt ?? now) >= 4 * this.#electionTicks;
  }
}
