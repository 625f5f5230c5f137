import type { ConfState, Entry, HardState, MemberId } from "./types.ts";

export interface RaftConfig {
  readonly id: MemberId;
  readonly conf: ConfState;
  readonly hardState: HardState;
  /** The snapshot from which the state was loaded. The index is 0 for a new member. */
  readonly snapshot: { readonly index: number; readonly term: number };
  /** The entries on disk after the snapshot. */
  readonly entries: readonly Entry[];
  /**
   * The maximum bytes of entry data that one `Ready` (a batch of work for the caller) asks to write. At least one entry
   * is always included.
   */
  readonly maxReadyBytes: number;
  /** The maximum number of entries that one `Ready` asks to apply. At least one entry is always included. */
  readonly maxAppliedEntries: number;
  /** The maximum bytes of entry data that one `Ready` asks to apply. At least one entry is always included. */
  readonly maxAppliedBytes: number;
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
   * How reads are made linearizable. "readIndex" (the default, §6.4) consults a quorum and does not rely on clocks.
   * "lease" (§6.4.1) responds immediately if a quorum has responded recently. Before a lease read, the driver must have
   * ticked for all elapsed time or called `dropLease`. Members may use different settings, because each heartbeat
   * states whether the leader uses leases.
   */
  readonly reads?: "readIndex" | "lease";
  /**
   * The number of ticks by which a lease is shorter than `electionTicks` (default: a third of `electionTicks`). Must be
   * at least 1, because a tick may immediately follow a message. Leases are safe if the members' clock rates differ by
   * at most a factor of (electionTicks - 1) / (electionTicks - leaseMarginTicks), which is 1.5 for 10 election ticks.
   */
  readonly leaseMarginTicks?: number;
  /** Returns the membership after these pending confChange entries are applied in order. Used only with a witness. */
  readonly confAfter: (changes: readonly Entry[]) => ConfState;
}
