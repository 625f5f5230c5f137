import type { RaftLog } from "./log.ts";
import type { MemberId, Message } from "./types.ts";

/** An entry's place, or the end of a log (§3.6.1). */
interface LogPoint {
  readonly term: number;
  readonly index: number;
}

const nowhere: LogPoint = { term: 0, index: 0 };
/** What comes meanwhile waits; more than this is lost, and sent again by those who need it. */
const mostHeld = 64;

/** §3.6.1: whether a log that ends at `end` has what one has that ends at `point`. */
function reaches(end: LogPoint, point: LogPoint): boolean {
  return end.term > point.term || (end.term === point.term && end.index >= point.index);
}

/** §3.8: whether a member has stood for election, or acknowledged something, of which its disk knows nothing. */
export function provesLostWrites(
  { term, vote, match, matchTerm }: Extract<Message, { readonly type: "recoveryResponse" }>,
  member: { readonly id: MemberId; readonly term: number; readonly log: RaftLog },
): boolean {
  if (term > member.term) return vote === member.id || match > 0;
  if (term < member.term || match === 0) return false;
  const own = member.log.term(match);
  return match > member.log.lastIndex || (own !== undefined && matchTerm > 0 && own !== matchTerm);
}

/** What the others have told a member since its start of what there is, and of what it may have forgotten (§3.8; DESIGN.md, "Startup recovery"). */
export class Recovery {
  /** Of this run: an answer to the run before speaks of an earlier time. */
  readonly context: number;
  readonly #electionTicks: number;
  readonly #answered = new Set<MemberId>();
  readonly #givingAgain = new Set<MemberId>();
  #firstWordAt: number | undefined;
  #overAt: number | undefined;
  /** The newest term that anybody is in. */
  term = 0;
  #committed = nowhere;
  #longest = nowhere;
  #held: Message[] = [];

  /** `electionTicks`: who is there has answered by then. `hasPromised`: false for a member that never was in any term (§3.4). */
  constructor(random: () => number, electionTicks: number, hasPromised: boolean) {
    this.context = hasPromised ? 1 + Math.floor(random() * 2 ** 48) : 0;
    this.#electionTicks = electionTicks;
    if (!hasPromised) this.#overAt = 0;
  }

  /** It takes part: until then it neither votes, stands, acknowledges nor confirms anything. */
  get isOver(): boolean {
    return this.#overAt !== undefined;
  }

  hasAnswered(id: MemberId): boolean {
    return this.#answered.has(id);
  }

  /** The other one of a pair: its word of what this member holds may be from before it heard of the start (§3.8). */
  isGivingAgain(id: MemberId): boolean {
    return this.#givingAgain.has(id);
  }

  /** §3.8: for later, when it is known what this member may say to it. */
  hold(message: Message, now: number): void {
    this.#firstWordAt ??= now;
    if (this.#held.length < mostHeld) this.#held.push(message);
  }

  /** What `hold` was given, once (§3.8). */
  takeHeld(): Message[] {
    return this.#held.splice(0);
  }

  /** §3.8, with what a witness does for a log in place of one that is not whole (witness.ts). */
  heard(answer: Extract<Message, { readonly type: "recoveryResponse" }>, now: number): void {
    this.#firstWordAt ??= now;
    this.#answered.add(answer.from);
    if (answer.pair) this.#givingAgain.add(answer.from);
    this.term = Math.max(this.term, answer.term);
    const committed = { term: answer.commitTerm, index: answer.commit };
    const end = { term: answer.lastTerm, index: answer.lastIndex };
    if (reaches(committed, this.#committed)) this.#committed = committed;
    if (reaches(end, this.#longest)) this.#longest = end;
  }

  /** All have answered, or who has not by an election time-out after the first word of anybody is away (§3.8). True: it is over as of now. */
  end(others: readonly MemberId[], now: number): boolean {
    if (this.isOver) return false;
    const isLate = this.#firstWordAt !== undefined && now - this.#firstWordAt >= this.#electionTicks;
    if (!isLate && !others.every((id) => this.#answered.has(id))) return false;
    this.#overAt = now;
    return true;
  }

  /**
   * Whether a log with this end may win an election with this member's help (§3.6.1), whatever its own log has lost. What is committed every
   * leader has, so that is asked for ever; the rest of the longest log may be on one disk only, and is waited for as long as elections take.
   */
  allows(lastTerm: number, lastIndex: number, now: number): boolean {
    const end = { term: lastTerm, index: lastIndex };
    if (!reaches(end, this.#committed)) return false;
    return reaches(end, this.#longest) || now - (this.#overAt ?? now) >= 4 * this.#electionTicks;
  }
}
