/**
 * Decides which server holds the floating API address, a virtual IP that moves between the servers. The "holder" is the
 * host that has the address configured. DESIGN.md has the rules.
 */
import { type Clock, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { FloatingAddressLink } from "./link.ts";

export interface ElectionOptions {
  readonly link: FloatingAddressLink;
  readonly clock: Clock;
  readonly log: Log;
  /** The IP address of this server. */
  readonly ownAddress: string;
  /** Returns the IP addresses of the other servers. */
  otherAddresses(): readonly string[];
  /** Returns false if this server is known to be unable to serve writes, and true otherwise. */
  isEligible(): boolean;
  /** Resolves when this server has completed a linearizable read, which proves that it can reach a quorum. */
  confirmOwnQuorum(): Promise<unknown>;
  /** Resolves when another server has completed a linearizable read. */
  confirmOtherQuorum(): Promise<unknown>;
  /** Called on every poll that detects another host with the address. */
  onHolderDetected(mac: string): void;
}

const tickMs = 200;
const quorumCheckIntervalMs = 400;
/** How long the address must have no holder before the server with the highest priority (`rank` 0) takes it. */
const takeoverDelayMs = 600;
/** A server whose last quorum-confirmed read is older than this may be partitioned from the others. */
const staleQuorumMs = 800;
/**
 * A server releases the address after this long without a quorum-confirmed read. This is longer than a Raft election
 * takes.
 */
const quorumTimeoutMs = 5000;
/**
 * After taking the address, the server sends gratuitous ARP at these ticks. It does so several times, because a
 * neighbour may miss a packet.
 */
const announceAtTicks: ReadonlySet<number> = new Set([0, 1, 5, 25]);

interface ElectionState {
  readonly isHolding: boolean;
  readonly isEligible: boolean;
  /** This server's index when all servers are sorted by IP address. A lower rank takes the address sooner. */
  readonly rank: number;
  readonly serverCount: number;
  /** The time since a quorum last confirmed a read. */
  readonly sinceQuorumMs: number;
  /** How long no other host has been seen with the address. */
  readonly unclaimedMs: number;
  /**
   * Whether this host's network is known to work, because the quorum or a neighbour responded within the last
   * `unclaimedMs`. If not, this host may simply be unable to see the holder.
   */
  readonly isOnNetwork: boolean;
  /** The number of consecutive polls in which another host had the address too. */
  readonly conflictingPolls: number;
}

function shouldHold(state: ElectionState): boolean {
  const { rank, serverCount, sinceQuorumMs, conflictingPolls } = state;
  if (!state.isEligible || sinceQuorumMs > quorumTimeoutMs) return false;
  if (!state.isHolding) return state.isOnNetwork && state.unclaimedMs >= takeoverDelayMs + rank * tickMs;
  // Resolve a conflict between two holders so that only one of them releases the address. Each server tolerates a
  // different number of consecutive conflicts, and the server that tolerates more keeps the address. A server that has
  // recently reached a quorum wins over one that has not. Otherwise, the lower rank wins.
  const conflictsAllowedByRank = 2 * (serverCount - 1 - rank);
  return (
    conflictingPolls <=
    (sinceQuorumMs < staleQuorumMs ? conflictsAllowedByRank + 2 * serverCount - 1 : conflictsAllowedByRank)
  );
}

/** Repeats a check in the background at a limited rate, and records the start time of the last successful check. */
class RepeatedCheck {
  lastSuccessMs = Number.NEGATIVE_INFINITY;
  #startedMs = Number.NEGATIVE_INFINITY;
  readonly #check: () => Promise<unknown>;

  constructor(check: () => Promise<unknown>) {
    this.#check = check;
  }

  runIfDue(nowMs: number): void {
    if (nowMs - this.#startedMs < quorumCheckIntervalMs) return;
    this.#startedMs = nowMs;
    const recordSuccess = () => {
      this.lastSuccessMs = Math.max(this.lastSuccessMs, nowMs);
    };
    this.#check().then(recordSuccess, () => undefined);
  }
}

/** Runs until `signal` is aborted, and then releases the address. */
export async function runElection(options: ElectionOptions, signal: AbortSignal): Promise<void> {
  const { link, clock, ownAddress } = options;
  const ownQuorumCheck = new RepeatedCheck(options.confirmOwnQuorum);
  const otherQuorumCheck = new RepeatedCheck(options.confirmOtherQuorum);
  const floatingAddress = new LocalFloatingAddress(options);
  let unclaimedTicks = 0;
  let unclaimedSinceMs = clock.monotonicMs();
  let neighbourSeenMs = Number.NEGATIVE_INFINITY;
  let conflictingPolls = 0;
  while (!signal.aborted) {
    const nowMs = clock.monotonicMs();
    const otherAddresses = options.otherAddresses();
    const isEligible = options.isEligible();
    const sinceQuorumMs = nowMs - ownQuorumCheck.lastSuccessMs;
    ownQuorumCheck.runIfDue(nowMs);
    if (floatingAddress.isHeld && isEligible && sinceQuorumMs >= staleQuorumMs) otherQuorumCheck.runIfDue(nowMs);
    const { holderMac, sawOtherHost } = link.poll(!floatingAddress.isHeld && unclaimedTicks > 0 ? otherAddresses : []);
    if (sawOtherHost) neighbourSeenMs = nowMs;
    // Count polls instead of elapsed time. Otherwise, a process that resumes after a pause would take the address
    // without first listening for a holder.
    unclaimedTicks = holderMac === undefined && !floatingAddress.isHeld ? unclaimedTicks + 1 : 0;
    if (unclaimedTicks === 0) unclaimedSinceMs = nowMs;
    conflictingPolls = holderMac !== undefined && floatingAddress.isHeld ? conflictingPolls + 1 : 0;
    if (holderMac !== undefined) options.onHolderDetected(holderMac);
    const wantsAddress = shouldHold({
      isHolding: floatingAddress.isHeld,
      // This server is ineligible if it cannot reach a quorum but another server can.
      isEligible: isEligible && otherQuorumCheck.lastSuccessMs - ownQuorumCheck.lastSuccessMs < staleQuorumMs,
      rank: otherAddresses.filter((other) => other < ownAddress).length,
      serverCount: otherAddresses.length + 1,
      sinceQuorumMs,
      unclaimedMs: unclaimedTicks * tickMs,
      isOnNetwork: Math.max(neighbourSeenMs, ownQuorumCheck.lastSuccessMs) > unclaimedSinceMs,
      conflictingPolls,
    });
    await floatingAddress.setHeld(wantsAddress, conflictingPolls > 0);
    await sleep(clock, tickMs, signal);
  }
  await floatingAddress.setHeld(false, /* isContested */ false);
}

/** Adds the address to this host or removes it. After a failure, the next call to `setHeld` tries again. */
class LocalFloatingAddress {
  readonly #options: Pick<ElectionOptions, "link" | "log">;
  /** The ticks since the address was taken or last contested. Undefined while the address is not held. */
  #heldTicks: number | undefined;
  #lastError = "";

  constructor(options: Pick<ElectionOptions, "link" | "log">) {
    this.#options = options;
  }

  get isHeld(): boolean {
    return this.#heldTicks !== undefined;
  }

  async setHeld(wanted: boolean, isContested: boolean): Promise<void> {
    const { link, log } = this.#options;
    try {
      if (wanted) {
        await link.addOrRenew();
        if (!this.isHeld) log.info("this server now holds the API address");
        this.#heldTicks = this.#heldTicks === undefined || isContested ? 0 : this.#heldTicks + 1;
        if (announceAtTicks.has(this.#heldTicks)) link.announce();
      } else if (this.isHeld) {
        await link.release();
        this.#heldTicks = undefined;
        log.info("this server has released the API address");
      }
      this.#lastError = "";
    } catch (error) {
      const failure = describeError(error);
      if (failure !== this.#lastError) log.error("cannot configure the API address; retrying", { error: failure });
      this.#lastError = failure;
    }
  }
}
