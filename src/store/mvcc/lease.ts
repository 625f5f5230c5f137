import type { Clock, Timer } from "../../env/clock.ts";
import { StoreError } from "../store.ts";
import { DeadlineHeap } from "./deadline_heap.ts";
import type { TxnLeases } from "./txn.ts";

interface Lease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  readonly keys: Set<string>;
  /**
   * The time that the lease had left at its last checkpoint, or 0 if there is no checkpoint. A checkpoint saves the
   * remaining time in the Raft log, so that a new leader continues the countdown instead of restarting it from the full
   * TTL. This field is replicated.
   */
  remainingSeconds: number;
  /** When the lease expires, on this member's monotonic clock. Valid only while this member is the leader. */
  expiresAtMs: number;
  /** When the next checkpoint of the remaining time is due. */
  checkpointAtMs: number;
  /**
   * When the lease is next checked. If `#checkHeap` has an entry for this lease with a different time, that entry is
   * stale.
   */
  checkAtMs: number;
  isRevoking: boolean;
  /**
   * The most recent checkpoint proposal. The promise also resolves if the proposal fails, so the checkpoint may or may
   * not be in the log.
   */
  checkpointProposal: Promise<void> | undefined;
  /** The in-flight proposal that clears the checkpoint after a keep-alive. */
  checkpointResetProposal: Promise<void> | undefined;
}

/** Functions that the lease timers call to propose Raft entries. Failed proposals are retried later. */
export interface LeaseProposals {
  revoke(id: bigint): Promise<void>;
  checkpoint(leases: readonly { readonly id: bigint; readonly remainingSeconds: number }[]): Promise<void>;
}

/**
 * A checkpoint is scheduled only if the lease has at least this much time left. The checkpoint is written when half of
 * the remaining time has passed. The threshold is high so that an idle store rarely writes.
 */
const minRemainingSecondsForCheckpoint = 600;
const retryMs = 1000;
/**
 * The minimum interval between expiry checks. Together with `maxRevocationsPerCheck`, it limits revocations to about
 * 1,000 per second, as in etcd. Without a limit, thousands of leases expiring at once, such as after a partition, would
 * delay all other requests.
 */
const minCheckIntervalMs = 50;
const maxRevocationsPerCheck = 50;
const maxCheckpointsPerCheck = 1000;

/**
 * The lease table. The leases and their keys are replicated state, so only the state machine calls `grant`, `revoke`,
 * `checkpoint`, `moveKey` and `restore`. The leader times the leases on its monotonic clock and proposes their
 * revocation. A new leader gives each lease its full TTL, or the time remaining at its last checkpoint.
 */
export class Leases implements TxnLeases {
  readonly #clock: Clock;
  readonly #proposals: LeaseProposals;
  readonly #leases = new Map<bigint, Lease>();
  #isLeader = false;
  readonly #checkHeap = new DeadlineHeap<Lease>();
  #timer: Timer | undefined;
  #wakesAtMs = Number.POSITIVE_INFINITY;
  #lastCheckMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, proposals: LeaseProposals) {
    this.#clock = clock;
    this.#proposals = proposals;
  }

  has(id: bigint): boolean {
    return this.#leases.has(id);
  }

  /** Moves a key from one lease to another. 0n means no lease. */
  moveKey(key: string, from: bigint, to: bigint): void {
    this.#leases.get(from)?.keys.delete(key);
    this.#leases.get(to)?.keys.add(key);
  }

  grant(id: bigint, ttlSeconds: number, remainingSeconds = 0): void {
    if (this.#leases.has(id)) throw new StoreError("LeaseExists", `Cannot grant lease ${id}: it already exists`);
    const lease: Lease = {
      id,
      ttlSeconds,
      keys: new Set(),
      remainingSeconds,
      expiresAtMs: Number.POSITIVE_INFINITY,
      checkpointAtMs: Number.POSITIVE_INFINITY,
      checkAtMs: Number.POSITIVE_INFINITY,
      isRevoking: false,
      checkpointProposal: undefined,
      checkpointResetProposal: undefined,
    };
    this.#leases.set(id, lease);
    if (this.#isLeader) this.#startCountdown(lease, this.#clock.monotonicMs());
  }

  /** Replaces all leases with those of a snapshot. */
  restore(
    leases: readonly { readonly id: bigint; readonly ttlSeconds: number; readonly remainingSeconds: number }[],
  ): void {
    this.#leases.clear();
    this.#checkHeap.clear();
    for (const { id, ttlSeconds, remainingSeconds } of leases) this.grant(id, ttlSeconds, remainingSeconds);
  }

  /** Removes a lease and returns its keys, sorted, for the caller to delete. */
  revoke(id: bigint): string[] {
    const lease = this.#get(id);
    this.#leases.delete(id);
    return [...lease.keys].sort();
  }

  checkpoint(id: bigint, remainingSeconds: number): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    lease.remainingSeconds = remainingSeconds;
  }

  #get(id: bigint): Lease {
    const lease = this.#leases.get(id);
    if (lease === undefined)
      throw new StoreError("LeaseNotFound", `There is no lease ${id}: it has expired or was revoked`);
    return lease;
  }

  /** Starts timing the leases when this member becomes the leader. */
  startTimers(): void {
    this.#isLeader = true;
    const now = this.#clock.monotonicMs();
    for (const lease of this.#leases.values()) this.#startCountdown(lease, now);
  }

  /** Stops the timers when this member loses leadership or shuts down. */
  stopTimers(): void {
    this.#isLeader = false;
    this.#checkHeap.clear();
    for (const lease of this.#leases.values()) lease.checkAtMs = Number.POSITIVE_INFINITY;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#wakesAtMs = Number.POSITIVE_INFINITY;
  }

  #startCountdown(lease: Lease, now: number): void {
    const seconds = lease.remainingSeconds > 0 ? lease.remainingSeconds : lease.ttlSeconds;
    lease.expiresAtMs = now + seconds * 1000;
    lease.isRevoking = false;
    lease.checkpointProposal = undefined;
    lease.checkpointResetProposal = undefined;
    this.#scheduleCheckpoint(lease, now);
  }

  #scheduleCheckpoint(lease: Lease, now: number): void {
    const remainingMs = lease.expiresAtMs - now;
    lease.checkpointAtMs =
      remainingMs >= minRemainingSecondsForCheckpoint * 1000 ? now + remainingMs / 2 : Number.POSITIVE_INFINITY;
    this.#scheduleCheck(lease, Math.min(lease.expiresAtMs, lease.checkpointAtMs));
  }

  /**
   * Schedules a check of the lease, unless an earlier check is already scheduled. In that case, the earlier check
   * schedules the next one when it runs. Keep-alives therefore do not grow the heap, because they only postpone the
   * deadline.
   */
  #scheduleCheck(lease: Lease, atMs: number): void {
    if (!this.#isLeader || atMs >= lease.checkAtMs) return;
    lease.checkAtMs = atMs;
    this.#checkHeap.add(atMs, lease);
    this.#armTimer();
  }

  #armTimer(): void {
    const atMs = Math.max(this.#checkHeap.nextDeadlineMs, this.#lastCheckMs + minCheckIntervalMs);
    if (!this.#isLeader || atMs >= this.#wakesAtMs || this.#checkHeap.size === 0) return;
    this.#timer?.cancel();
    this.#wakesAtMs = atMs;
    const delayMs = Math.max(0, atMs - this.#clock.monotonicMs());
    // The runtime's timers are limited to 2^31 - 1 ms.
    this.#timer = this.#clock.schedule(Math.min(delayMs, 0x7fff_ffff), () => this.#checkDue());
  }

  #checkDue(): void {
    this.#timer = undefined;
    this.#wakesAtMs = Number.POSITIVE_INFINITY;
    const now = this.#clock.monotonicMs();
    this.#lastCheckMs = now;
    const checkpointedLeases: Lease[] = [];
    const checkpoints: { id: bigint; remainingSeconds: number }[] = [];
    let revocations = 0;
    while (revocations < maxRevocationsPerCheck && checkpoints.length < maxCheckpointsPerCheck) {
      const lease = this.#checkHeap.takeIfDue(now);
      if (lease === undefined) break;
      if (this.#leases.get(lease.id) !== lease) continue;
      // This heap entry is stale, because the lease has been rescheduled.
      if (lease.checkAtMs > now) continue;
      lease.checkAtMs = Number.POSITIVE_INFINITY;
      if (lease.expiresAtMs <= now) {
        if (lease.isRevoking) continue;
        revocations++;
        this.#expire(lease);
      } else if (lease.checkpointAtMs <= now) {
        checkpoints.push({ id: lease.id, remainingSeconds: Math.max(1, Math.ceil((lease.expiresAtMs - now) / 1000)) });
        checkpointedLeases.push(lease);
        this.#scheduleCheckpoint(lease, now);
      } else this.#scheduleCheck(lease, Math.min(lease.expiresAtMs, lease.checkpointAtMs));
    }
    if (checkpoints.length > 0) {
      const checkpointProposal = this.#proposals.checkpoint(checkpoints).catch(() => undefined);
      for (const lease of checkpointedLeases) lease.checkpointProposal = checkpointProposal;
    }
    this.#armTimer();
  }

  #expire(lease: Lease): void {
    lease.isRevoking = true;
    this.#proposals.revoke(lease.id).catch(() => {
      // The disk may be full, or leadership may have been lost. Retry while the lease exists.
      lease.isRevoking = false;
      if (this.#leases.get(lease.id) === lease) this.#scheduleCheck(lease, this.#clock.monotonicMs() + retryMs);
    });
  }

  /**
   * Renews the lease on the leader, and resolves once the renewal would survive a leader change. Without a checkpoint,
   * that is immediately, because a new leader gives the lease its full TTL. A checkpoint must be cleared first, because
   * a new leader would continue from the shorter time that it saved.
   */
  async keepAlive(id: bigint): Promise<number> {
    const lease = this.#get(id);
    const now = this.#clock.monotonicMs();
    if (lease.expiresAtMs <= now) throw new StoreError("LeaseNotFound", `Lease ${id} has expired`);
    lease.expiresAtMs = now + lease.ttlSeconds * 1000;
    this.#scheduleCheckpoint(lease, now);
    if (lease.remainingSeconds > 0 || lease.checkpointProposal !== undefined) {
      lease.checkpointResetProposal ??= this.#clearCheckpoint(lease).finally(() => {
        lease.checkpointResetProposal = undefined;
      });
      await lease.checkpointResetProposal;
    }
    return lease.ttlSeconds;
  }

  /**
   * Clears the lease's checkpoint by proposing a remaining time of 0. If another checkpoint is still being proposed,
   * this waits for it first. Otherwise, that checkpoint could reach the log last and overwrite the 0.
   */
  async #clearCheckpoint(lease: Lease): Promise<void> {
    const { checkpointProposal } = lease;
    await checkpointProposal;
    await this.#proposals.checkpoint([{ id: lease.id, remainingSeconds: 0 }]);
    if (lease.checkpointProposal === checkpointProposal) lease.checkpointProposal = undefined;
  }

  timeToLive(id: bigint): { grantedSeconds: number; remainingSeconds: number; keys: string[] } {
    const lease = this.#get(id);
    const remainingMs = lease.expiresAtMs - this.#clock.monotonicMs();
    if (remainingMs <= 0) throw new StoreError("LeaseNotFound", `Lease ${id} has expired`);
    const remaining = Number.isFinite(remainingMs) ? Math.floor(remainingMs / 1000) : lease.ttlSeconds;
    return { grantedSeconds: lease.ttlSeconds, remainingSeconds: remaining, keys: [...lease.keys].sort() };
  }

  /** Returns the replicated state of each lease, for a snapshot. */
  list(): { id: bigint; ttlSeconds: number; remainingSeconds: number }[] {
    return [...this.#leases.values()].map(({ id, ttlSeconds, remainingSeconds }) => ({
      id,
      ttlSeconds,
      remainingSeconds,
    }));
  }
}
