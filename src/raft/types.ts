/**
 * Raft's types, named as in Ongaro's thesis, "Consensus: Bridging Theory and Practice". Section numbers refer to that
 * thesis.
 */

/** A member's ID. It is never reused, even by the same host after it has lost its log. */
export type MemberId = bigint;
export const noMember: MemberId = 0n;

export type EntryType = "normal" | "confChange";

export interface Entry {
  readonly index: number;
  readonly term: number;
  readonly type: EntryType;
  /** Opaque to Raft. Empty for the entry with which a new leader starts its term. */
  readonly data: Uint8Array;
}

/** The persistent state apart from the entries (§3.4). `commit` may lag behind the real commit index. */
export interface HardState {
  readonly term: number;
  readonly vote: MemberId;
  readonly commit: number;
}

/** The membership (§4). `votersOutgoing` is non-empty only in a joint configuration (§4.3). */
export interface ConfState {
  readonly voters: readonly MemberId[];
  readonly votersOutgoing: readonly MemberId[];
  /** Members that receive the log but do not vote (§4.2.1). */
  readonly learners: readonly MemberId[];
  /** The members of `votersOutgoing` that become learners when the joint configuration ends. */
  readonly learnersNext: readonly MemberId[];
  /** The members of `voters` or `votersOutgoing` that vote but store no data (witness.ts). */
  readonly witnesses: readonly MemberId[];
  /** Whether the leader leaves the joint configuration automatically. */
  readonly autoLeave: boolean;
}

/** The empty configuration of a member that has not joined yet. */
export const noConf: ConfState = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  witnesses: [],
  autoLeave: false,
};

/** Describes a snapshot that covers all entries up to `index` (§5). The store transfers the state itself. */
export interface SnapshotMeta {
  readonly index: number;
  readonly term: number;
  readonly conf: ConfState;
}

export type Role = "follower" | "preCandidate" | "candidate" | "leader";

/** A read can be served once `index` is applied (§6.4). */
export interface ReadState {
  readonly index: number;
  readonly context: number;
}

interface Envelope {
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: number;
}

export type Message = Envelope &
  (
    | {
        readonly type: "appendEntries";
        readonly prevIndex: number;
        readonly prevTerm: number;
        readonly entries: readonly Entry[];
        readonly commit: number;
      }
    | {
        readonly type: "appendEntriesResponse";
        readonly reject: boolean;
        /** On success, the last matching index. On rejection, the rejected prevIndex, or 0 to request a snapshot. */
        readonly index: number;
        /** On rejection, the position from which the leader should search for a match (§3.5). */
        readonly hintIndex: number;
        readonly hintTerm: number;
      }
    | {
        readonly type: "requestVote" | "requestPreVote";
        readonly lastIndex: number;
        readonly lastTerm: number;
        /**
         * Whether this election is a leadership transfer (§3.10). If so, members vote even if they have recently heard
         * from the leader.
         */
        readonly transfer: boolean;
        /** The sender's commit index. It lets the receiver learn that a membership change has been committed. */
        readonly commit: number;
        readonly commitTerm: number;
      }
    | {
        readonly type: "requestVoteResponse" | "requestPreVoteResponse";
        readonly reject: boolean;
        readonly commit: number;
        readonly commitTerm: number;
      }
    | {
        readonly type: "heartbeat";
        /** The leader's commit index, capped at the last index that the receiver has acknowledged. */
        readonly commit: number;
        /**
         * The number of the heartbeat round (§6.4), which the response echoes. It is 0 if the heartbeat only announces
         * a new commit index and needs no response.
         */
        readonly context: number;
        /**
         * Whether the leader uses lease reads (§6.4.1). If so, the receiver must not grant any vote until a full
         * election timeout has passed.
         */
        readonly lease: boolean;
      }
    | { readonly type: "heartbeatResponse"; readonly context: number }
    /**
     * Sent to a witness instead of appendEntries. `index` always refers to an entry of the current term. The witness
     * replies with an appendEntriesResponse.
     */
    | { readonly type: "witnessAppend"; readonly index: number }
    | { readonly type: "installSnapshot"; readonly snapshot: SnapshotMeta }
    | { readonly type: "timeoutNow" }
    | { readonly type: "propose"; readonly entries: readonly { readonly type: EntryType; readonly data: Uint8Array }[] }
    | { readonly type: "readIndex"; readonly context: number }
    | { readonly type: "readIndexResponse"; readonly context: number; readonly index: number }
    /** Sent by a member that is starting, to request the receiver's state (recovery.ts). */
    | { readonly type: "recovery"; readonly context: number }
    | {
        readonly type: "recoveryResponse";
        readonly context: number;
        /** The sender's vote in its current term. */
        readonly vote: MemberId;
        /**
         * The index of the sender's last entry. A witness has no log, so it sets both `lastIndex` and `commit` to the
         * last index that it acknowledged.
         */
        readonly lastIndex: number;
        readonly lastTerm: number;
        readonly commit: number;
        readonly commitTerm: number;
        /**
         * The highest index that the recovering member has acknowledged, according to the leader. It is 0 if nothing
         * was acknowledged, or if the responding member is not the leader.
         */
        readonly match: number;
        /** The term of the entry at `match`, or 0 if it is no longer known. */
        readonly matchTerm: number;
        /**
         * True if the responding member and the recovering member are the only two voters. The responding member then
         * resends any entries that the recovering member has lost.
         */
        readonly pair: boolean;
      }
  );

/**
 * A batch of work that Raft's caller must do now. The order matters:
 * - Persist `snapshot` first, and then `entries` and `hardState`. Afterwards, send `messagesAfterAppend` and call
 *   `advance()`. Raft issues only one write at a time: until `advance()` is called, further batches have nothing to
 *   persist and no `messagesAfterAppend`.
 * - `messages` may be sent in parallel with the write (§10.2.1), because they do not claim that anything is on this
 *   member's disk.
 * - `committedEntries` are already durable. Apply them immediately, once and in order.
 * - Respond to each of the `readStates` when its index is applied.
 */
export interface Ready {
  /** The hard state to persist. It is small, so it is included with every write, even if it is unchanged. */
  readonly hardState: HardState | undefined;
  readonly entries: readonly Entry[];
  readonly snapshot: SnapshotMeta | undefined;
  readonly messages: readonly Message[];
  readonly messagesAfterAppend: readonly Message[];
  readonly committedEntries: readonly Entry[];
  readonly readStates: readonly ReadState[];
}
