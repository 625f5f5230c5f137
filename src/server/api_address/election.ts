/** Decides which server holds the floating API address. DESIGN.md has the rules. */
import { type Clock, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { FloatingAddressLink } from "./link.ts";

export interface ElectionOptions {
  readonly link: FloatingAddressLink;
  readonly clock: Clock;
  readonly log: Log;
  /** The IP addresses of this server and of the others. */
  readonly own: string;
  others(): readonly string[];
  /** False if this server is already known to be unable to serve writes. */
  isEligible(): boolean;
  /** Resolves when a quorum has confirmed a read of this server. */
  confirmOwnQuorum(): Promise<unknown>;
  /** Resolves when a quorum has confirmed a read of another server. */
  confirmOtherQuorum(): Promise<unknown>;
  /** Called on every poll that detects another host with the address. */
  onHolderDetected(mac: string): void;
}

const tickMs = 200;
const confirmEveryMs = 400;
const takeAfterMs = 600;
/** A server whose last confirmed read is older than this may be cut off. */
const doubtMs = 800;
/** Longer than an election. */
const unconfirmedLimitMs = 5000;
/** Neighbours may miss an announcement, so it is repeated after these numbers of ticks. */
const announceAt: ReadonlySet<number> = new Set([0, 1, 5, 25]);

interface ElectionState {
  readonly isHolding: boolean;
  readonly isEligible: boolean;
  /** This server's position among the `servers`. */
  readonly rank: number;
  readonly servers: number;
  /** The time since a quorum last confirmed a read. */
  readonly unconfirmedMs: number;
  /** The time for which no other host has had the address. */
  readonly silentMs: number;
  /** Whether the quorum or a neighbour responded during that time. */
  readonly isOnNetwork: boolean;
  /** The number of consecutive polls in which another host had the address too. */
  readonly conflicts: number;
}

function shouldHold(state: ElectionState): boolean {
  const { rank, servers, unconfirmedMs, conflicts } = state;
  if (!state.isEligible || unconfirmedMs > unconfirmedLimitMs) return false;
  if (!state.isHolding) return state.isOnNetwork && state.silentMs >= takeAfterMs + rank * tickMs;
  // Each server has a different limit, so one of them keeps the address even if neither can confirm a quorum.
  const byRank = 2 * (servers - 1 - rank);
  return conflicts <= (unconfirmedMs < doubtMs ? byRank + 2 * servers - 1 : byRank);
}

/** Repeats a check at a limited rate, without waiting for it, and records when the last successful one began. */
class RepeatedCheck {
  passedMs = Number.NEGATIVE_INFINITY;
  #startedMs = Number.NEGATIVE_INFINITY;
  readonly #check: () => Promise<unknown>;

  constructor(check: () => Promise<unknown>) {
    this.#check = check;
  }

  runIfDue(nowMs: number): void {
    if (nowMs - this.#startedMs < confirmEveryMs) return;
    this.#startedMs = nowMs;
    const passed = () => {
      this.passedMs = Math.max(this.passedMs, nowMs);
    };
    this.#check().then(passed, () => undefined);
  }
}

/** Runs until `signal` is aborted, and then releases the address. */
export async function runElection(options: ElectionOptions, signal: AbortSignal): Promise<void> {
  const { link, clock, own } = options;
  const ownQuorum = new RepeatedCheck(options.confirmOwnQuorum);
  const otherQuorum = new RepeatedCheck(options.confirmOtherQuorum);
  const holding = new Holding(options);
  let silentTicks = 0;
  let silentSinceMs = clock.monotonicMs();
  let neighbourMs = Number.NEGATIVE_INFINITY;
  let conflicts = 0;
  while (!signal.aborted) {
    const nowMs = clock.monotonicMs();
    const others = options.others();
    const isEligible = options.isEligible();
    const unconfirmedMs = nowMs - ownQuorum.passedMs;
    ownQuorum.runIfDue(nowMs);
    if (holding.isHeld && isEligible && unconfirmedMs >= doubtMs) otherQuorum.runIfDue(nowMs);
    const { holder, anyHost } = link.poll(!holding.isHeld && silentTicks > 0 ? others : []);
    if (anyHost) neighbourMs = nowMs;
    // Polls are counted, not time, so that a process that was paused listens before it takes the address.
    silentTicks = holder === undefined && !holding.isHeld ? silentTicks + 1 : 0;
    if (silentTicks === 0) silentSinceMs = nowMs;
    conflicts = holder !== undefined && holding.isHeld ? conflicts + 1 : 0;
    if (holder !== undefined) options.onHolderDetected(holder);
    const wanted = shouldHold({
      isHolding: holding.isHeld,
      isEligible: isEligible && otherQuorum.passedMs - ownQuorum.passedMs < doubtMs,
      rank: others.filter((other) => other < own).length,
      servers: others.length + 1,
      unconfirmedMs,
      silentMs: silentTicks * tickMs,
      isOnNetwork: Math.max(neighbourMs, ownQuorum.passedMs) > silentSinceMs,
      conflicts,
    });
    await holding.set(wanted, conflicts > 0);
    await sleep(clock, tickMs, signal);
  }
  await holding.set(false, false);
}

/** Applies decisions to the host. After a failure, the next call tries again. */
class Holding {
  readonly #options: Pick<ElectionOptions, "link" | "log">;
  /** Undefined while the address is not held. */
  #ticks: number | undefined;
  #failure = "";

  constructor(options: Pick<ElectionOptions, "link" | "log">) {
    this.#options = options;
  }

  get isHeld(): boolean {
    return this.#ticks !== undefined;
  }

  async set(wanted: boolean, isContested: boolean): Promise<void> {
    const { link, log } = this.#options;
    try {
      if (wanted) {
        await link.hold();
        if (!this.isHeld) log.info("this server now holds the API address");
        this.#ticks = this.#ticks === undefined || isContested ? 0 : this.#ticks + 1;
        if (announceAt.has(this.#ticks)) link.announce();
      } else if (this.isHeld) {
        await link.release();
        this.#ticks = undefined;
        log.info("this server has released the API address");
      }
      this.#failure = "";
    } catch (error) {
      const failure = describeError(error);
      if (failure !== this.#failure) log.error("cannot configure the API address; retrying", { error: failure });
      this.#failure = failure;
    }
  }
}
