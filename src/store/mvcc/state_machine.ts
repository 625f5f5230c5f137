import { type Clock, sleep, type Timer } from "../../env/clock.ts";
import type { ConfState, Entry } from "../../raft/types.ts";
import type { StateHash } from "../cluster.ts";
import { Members } from "../membership/members.ts";
import { type Command, decodeProposal } from "../replication/command.ts";
import type { StatePoint } from "../replication/corruption_check.ts";
import type { SnapshotState } from "../snapshot/snapshot.ts";
import { StoreError, type TxnRequest, type TxnResponse } from "../store.ts";
import { Alarms, unknownFaultyMember } from "./alarms.ts";
import { type LeaseProposals, Leases } from "./lease.ts";
import { Mvcc, type Version } from "./mvcc.ts";
import { hashFrozenView } from "./state_hash.ts";
import { applyTxn, hasPut } from "./txn.ts";
import { WatchHub } from "./watch_hub.ts";

/** The result of applying an entry, returned to the client that proposed it. */
export type Outcome =
  | { readonly type: "txn"; readonly response: TxnResponse }
  | { readonly type: "done" }
  | { readonly type: "refused"; readonly error: StoreError };

/** The metadata that a snapshot stores in addition to the state. */
export interface SnapshotIdentity {
  readonly clusterId: bigint;
  /** 0n in a backup, which belongs to no member. */
  readonly memberId: bigint;
  readonly conf: ConfState;
}

/** A view of the state at one log index. Compaction frees no memory until `release` is called. */
export interface FrozenState {
  readonly state: SnapshotState;
  /** Returns the newest version of each key, in key order. */
  heads(): Iterable<Version>;
  release(): void;
}

/** The number of compacted versions to free per event-loop tick (about 2 ms of work). */
const versionsFreedPerTick = 5000;
/** The number of bytes to hash per event-loop tick (at most about 2 ms of work). */
const bytesHashedPerTick = 1024 * 1024;

/**
 * The replicated state machine: keys, leases, members and alarms, plus local watchers. `apply` is deterministic. It
 * depends only on the entry and the state, not on clocks, randomness or this member's settings.
 */
export class StateMachine {
  mvcc = new Mvcc();
  readonly leases: Leases;
  readonly watchHub: WatchHub;
  readonly members = new Members();
  readonly alarms = new Alarms();
  appliedIndex = 0;
  appliedTerm = 0;
  readonly #clock: Clock;
  readonly #onFreed: () => void;
  #freeTimer: Timer | undefined;

  /** `onFreed` is called after compaction has freed memory. */
  constructor(clock: Clock, proposals: LeaseProposals, onFreed: () => void = () => undefined) {
    this.#clock = clock;
    this.#onFreed = onFreed;
    this.leases = new Leases(clock, proposals);
    this.watchHub = new WatchHub(() => this.mvcc, clock);
  }

  /** Replaces the state with a snapshot's. Call `watchHub.resyncAfterRestore` afterwards to notify watchers. */
  restore(state: SnapshotState, versions: readonly Version[]): void {
    this.mvcc = Mvcc.restore(state.revision, state.compactRevision, versions);
    this.leases.restore(state.leases);
    this.mvcc.walk({ low: "", high: "\u{ffff}" }, (head) => {
      if (!head.deleted && head.lease !== 0n) this.leases.moveKey(head.name, 0n, head.lease);
      return true;
    });
    this.members.restore(state.members);
    this.alarms.restore(state.alarms);
    this.appliedIndex = state.index;
    this.appliedTerm = state.term;
  }

  /** Returns a point-in-time view for a snapshot or a backup. */
  freeze(identity: SnapshotIdentity): FrozenState {
    const frozen = this.mvcc.freeze();
    const { revision, compactRevision } = frozen;
    return {
      state: {
        ...identity,
        index: this.appliedIndex,
        term: this.appliedTerm,
        members: this.members.list(),
        revision,
        compactRevision,
        leases: this.leases.list(),
        alarms: this.alarms.list(),
      },
      heads: () => frozen.heads(),
      release: () => {
        frozen.release();
        this.#scheduleFreeing();
      },
    };
  }

  /** Implements `ClusterStore.hashKv`, yielding to the event loop as it goes. */
  async hashKv(revision: number): Promise<StateHash> {
    const { compactRevision } = this.mvcc;
    return this.hashAt({ revision: revision > 0 ? revision : this.mvcc.revision, compactRevision });
  }

  /**
   * Hashes the state at `point.revision`, ignoring the history that a compaction to `point.compactRevision` would
   * remove. Throws FutureRevision or Compacted if this member does not have those revisions. Sleeps for `pauseMs` after
   * each megabyte.
   */
  async hashAt(point: StatePoint, pauseMs = 0): Promise<StateHash> {
    this.mvcc.checkRevision(point.revision);
    this.mvcc.checkRevision(Math.max(1, point.compactRevision));
    const frozen = this.mvcc.freeze();
    try {
      const hashing = hashFrozenView(frozen, point, bytesHashedPerTick);
      while (true) {
        const step = hashing.next();
        if (step.done) return step.value;
        await sleep(this.#clock, pauseMs);
      }
    } finally {
      frozen.release();
      this.#scheduleFreeing();
    }
  }

  /** Frees compacted versions in slices, so that a large compaction does not block requests. */
  #scheduleFreeing(): void {
    if (!this.mvcc.hasGarbage) return;
    this.#freeTimer ??= this.#clock.schedule(0, () => {
      this.#freeTimer = undefined;
      this.mvcc.freeCompacted(versionsFreedPerTick);
      this.#onFreed();
      this.#scheduleFreeing();
    });
  }

  /**
   * Applies the next entry. The result includes the proposal's ID (`session` and `number`), so that the caller can pass
   * the outcome to the waiting client. Returns undefined for the empty entry that a new leader appends.
   */
  apply(entry: Entry): { readonly session: bigint; readonly number: number; readonly outcome: Outcome } | undefined {
    if (entry.index !== this.appliedIndex + 1)
      throw new Error(`Cannot apply entry ${entry.index} after entry ${this.appliedIndex}`);
    this.appliedIndex = entry.index;
    this.appliedTerm = entry.term;
    if (entry.data.length === 0) return undefined;
    const { session, number, command } = decodeProposal(entry.data);
    let outcome: Outcome;
    try {
      outcome = this.#execute(command, entry.term);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      outcome = { type: "refused", error };
    }
    const changes = this.mvcc.commit();
    if (changes.length > 0) this.watchHub.publish(this.mvcc.revision, changes);
    return { session, number, outcome };
  }

  /** Executes a read-only transaction, which bypasses the log. */
  readTxn(request: TxnRequest): TxnResponse {
    return applyTxn(this.mvcc, this.leases, request);
  }

  #execute(command: Command, term: number): Outcome {
    switch (command.type) {
      case "txn":
        checkTerm("A transaction", command.request.term, term);
        if (this.alarms.hasAny) this.alarms.check(hasPut(command.request));
        return { type: "txn", response: applyTxn(this.mvcc, this.leases, command.request) };
      case "compact":
        this.mvcc.compact(command.revision);
        this.#scheduleFreeing();
        return { type: "done" };
      case "leaseGrant":
        if (this.alarms.hasAny) this.alarms.check(/* addsData */ true);
        this.leases.grant(command.id, command.ttlSeconds);
        return { type: "done" };
      case "leaseRevoke":
        // Reject a revocation from an earlier term, because a later leader may have renewed the lease.
        checkTerm("A lease revocation", command.term, term);
        for (const name of this.leases.revoke(command.id)) this.mvcc.deleteRange({ low: name, high: undefined });
        return { type: "done" };
      case "leaseCheckpoint":
        checkTerm("A lease checkpoint", command.term, term);
        for (const { id, remainingSeconds } of command.leases) this.leases.checkpoint(id, remainingSeconds);
        return { type: "done" };
      case "memberAdd":
      case "memberPromote":
      case "memberRemove":
      case "memberReplace":
      case "memberUpdate":
        this.members.apply(command);
        if (command.type === "memberRemove" || command.type === "memberReplace")
          this.alarms.onMemberRemoved(command.id);
        return { type: "done" };
      case "alarm":
        // Ignore an alarm for a member that was removed or replaced while the corruption check was running.
        if (command.raised && command.alarm === "CORRUPT" && !this.#isValidAlarmTarget(command.member))
          return { type: "done" };
        this.alarms.apply(command);
        return { type: "done" };
    }
  }

  #isValidAlarmTarget(member: bigint): boolean {
    return member === unknownFaultyMember || this.members.get(member) !== undefined;
  }
}

function checkTerm(description: string, expectedTerm: number | undefined, term: number): void {
  if (expectedTerm !== undefined && expectedTerm !== term)
    throw new StoreError(
      "Unavailable",
      `${description} of term ${expectedTerm} reached the log in term ${term}: another leader has taken over, and nothing was changed`,
    );
}
