import type { ConfState, Entry, HardState, MemberId } from "./types.ts";

/** Section numbers, such as §3.4, refer to Ongaro's Raft thesis. */
export interface RaftConfig {
  readonly id: MemberId;
  readonly conf: ConfState;
  readonly hardState: HardState;
  /** The snapshot from which the state was loaded. The index is 0 for a new member. */
  readonly snapshot: { readonly index: number; readonly term: number };
  /** The entries on disk after the snapshot. */
  readonly entries: readonly Entry[];
  /**
   * Raft hands work to its caller in batches of type `Ready`. This is the maximum size of the entries to write in one
   * batch. A batch always includes at least one entry, even if that entry is larger.
   */
  readonly maxReadyBytes: number;
  /** The maximum number of entries to apply in one batch. At least one entry is always included. */
  readonly maxEntriesPerApply: number;
  /** The maximum size of the entries to apply in one batch. At least one entry is always included. */
  readonly maxBytesPerApply: number;
  /** The election timeout before randomization. Must be the same on all members. */
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  /** Returns a uniform random number in [0, 1). Used to randomize the election timeouts (§3.4). */
  readonly random: () => number;
  readonly maxMessageBytes: number;
  readonly maxInflightMessages: number;
  readonly maxInflightBytes: number;
  /** Proposals are rejected while the leader's uncommitted entries hold more data than this. */
  readonly maxUncommittedBytes: number;
  /**
   * How reads are made linearizable:
   * - "readIndex" (the default, §6.4) consults a quorum, and does not rely on clocks.
   * - "lease" (§6.4.1) serves a read immediately if a quorum has recently acknowledged a heartbeat. Before each read,
   *   the caller must either bring Raft's clock up to date with `tick`, or call `dropLease`.
   *
   * Members may use different settings, because each heartbeat states whether the leader uses leases.
   */
  readonly reads?: "readIndex" | "lease";
  /**
   * A safety margin that shortens the leader's lease to `electionTicks - leaseMarginTicks` ticks. The default is a
   * third of `electionTicks`. The margin must be at least 1, because a follower may count its first tick right after a
   * heartbeat arrives, so its election timeout can expire almost one tick early.
   *
   * Leases are safe if the members' clock rates differ by at most a factor of (electionTicks - 1) / (electionTicks -
   * leaseMarginTicks). With 10 election ticks and the default margin, that factor is 1.5.
   */
  readonly leaseMarginTicks?: number;
  /**
   * Returns the membership after these pending confChange entries are applied in order. Called only if the cluster has
   * a witness (a voter without data).
   */
  readonly confAfter: (changes: readonly Entry[]) => ConfState;
}
