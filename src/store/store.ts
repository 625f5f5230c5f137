/**
 * A key-value store with etcd's semantics. Keys and values are bytes, and nothing here is specific to Kubernetes. The
 * embedded store and the client for an external etcd both implement this interface and pass the same contract suite
 * (store_contract.ts).
 *
 * Guarantees:
 * - Strict serialisability: a txn or range that starts after another has finished sees its effect.
 * - `txn` resolves only after the change is durable (fdatasync has finished, on a quorum if there are several members)
 *   and applied. If it throws `Unavailable` or times out, the outcome is unknown. Any other error means that nothing
 *   changed.
 * - A revision is a safe integer. Each transaction that changes something increments it by one, and all changes of that
 *   transaction share it. A new store is at revision 1, as in etcd.
 * - A watcher sees every change in its range exactly once, in revision order, with all changes of a revision in one
 *   batch.
 */
export interface Store {
  range(request: RangeRequest): Promise<RangeResponse>;
  txn(request: TxnRequest): Promise<TxnResponse>;
  /** Delivers changes from `startRevision` on (default: the next one) until cancelled. */
  watch(request: WatchRequest, listener: WatchListener): Watch;
  /** Discards the versions that were superseded at or before `revision`. */
  compact(revision: number): Promise<void>;
  /** Creates a lease. If `id` is 0 or absent, the store chooses an ID. */
  leaseGrant(ttlSeconds: number, id?: bigint): Promise<{ readonly id: bigint; readonly ttlSeconds: number }>;
  /** Deletes the lease and every key attached to it, in one revision. */
  leaseRevoke(id: bigint): Promise<void>;
  leaseKeepAlive(id: bigint): Promise<{ readonly ttlSeconds: number }>;
  leaseTimeToLive(
    id: bigint,
  ): Promise<{ readonly grantedSeconds: number; readonly remainingSeconds: number; readonly keys: Uint8Array[] }>;
  /** The IDs of all leases, in ascending order. */
  leaseList(): Promise<bigint[]>;
  /**
   * Calls `listener` immediately and whenever leadership changes. The argument is the term if this member is the leader
   * and has applied all earlier entries, and undefined otherwise. Returns a function that unsubscribes.
   */
  onLeadership(listener: (term: number | undefined) => void): () => void;
  status(): StoreStatus;
  /** Stops the store. Acknowledged writes are kept, and pending requests are rejected with Unavailable. */
  close(): Promise<void>;
}

export interface KeyValue {
  readonly key: Uint8Array;
  /**
   * `key` decoded as a Latin-1 string. Set only if the store holds its keys as such strings. Prefer this field for
   * lookups, because reading `key` may allocate.
   */
  readonly name?: string;
  readonly value: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  /** 1 at creation, and incremented by each change until the key is deleted. */
  readonly version: number;
  /** The ID of the key's lease, or 0n if it has none. */
  readonly lease: bigint;
}

/**
 * The keys in the half-open range [key, end). If `end` is absent, the range contains only `key`. If `end` is a single
 * zero byte, the range has no upper bound.
 */
export interface KeyRange {
  readonly key: Uint8Array;
  readonly end?: Uint8Array;
}

export interface RangeRequest extends KeyRange {
  /**
   * The revision to read at. 0 or absent means the latest. A compacted revision fails with Compacted, and a future one
   * with FutureRevision.
   */
  readonly revision?: number;
  /** The maximum number of keys to return. 0 or absent means no limit. */
  readonly limit?: number;
  readonly keysOnly?: boolean;
  readonly countOnly?: boolean;
  /** Read this member's local state, which may be stale, without consulting a quorum. */
  readonly serializable?: boolean;
  readonly sort?: { readonly by: "key" | "version" | "create" | "mod" | "value"; readonly order: "ascend" | "descend" };
  readonly minModRevision?: number;
  readonly maxModRevision?: number;
  readonly minCreateRevision?: number;
  readonly maxCreateRevision?: number;
}

export interface RangeResponse {
  /** The store's revision at the time of the response. */
  readonly revision: number;
  readonly kvs: readonly KeyValue[];
  /** The number of keys in the range, ignoring the limit. */
  readonly count: number;
  readonly more: boolean;
}

export type Compare = KeyRange & { readonly result: "=" | "!=" | "<" | ">" } & (
    | { readonly target: "version" | "create" | "mod"; readonly operand: number }
    | { readonly target: "value"; readonly operand: Uint8Array }
    | { readonly target: "lease"; readonly operand: bigint }
  );

export type Operation =
  | { readonly type: "range"; readonly request: RangeRequest }
  | {
      readonly type: "put";
      readonly key: Uint8Array;
      readonly value: Uint8Array;
      readonly lease?: bigint;
      /** If true, the result includes the key's previous value. */
      readonly previous?: boolean;
      /** If true, the key keeps its current value. The key must exist. */
      readonly ignoreValue?: boolean;
      /** If true, the key keeps its current lease. The key must exist. */
      readonly ignoreLease?: boolean;
    }
  | ({ readonly type: "deleteRange"; readonly previous?: boolean } & KeyRange)
  | { readonly type: "txn"; readonly request: TxnRequest };

/** Runs `success` if all comparisons hold, and `failure` otherwise. A branch may put a key at most once. */
export interface TxnRequest {
  readonly compare: readonly Compare[];
  readonly success: readonly Operation[];
  readonly failure: readonly Operation[];
  /**
   * The leadership term in which the caller is acting. If it is set and is not the current term, the transaction fails
   * with Unavailable. This stops a former leader from writing.
   */
  readonly term?: number;
}

export type OperationResult =
  | ({ readonly type: "range" } & RangeResponse)
  | { readonly type: "put"; readonly previous?: KeyValue }
  | { readonly type: "deleteRange"; readonly deleted: number; readonly previous: readonly KeyValue[] }
  | ({ readonly type: "txn" } & TxnResponse);

export interface TxnResponse {
  readonly revision: number;
  readonly succeeded: boolean;
  readonly results: readonly OperationResult[];
}

export interface WatchRequest extends KeyRange {
  readonly startRevision?: number;
  /** If true, each event includes the key's previous value. */
  readonly previous?: boolean;
  readonly filter?: { readonly noPut?: boolean; readonly noDelete?: boolean };
}

export interface WatchEvent {
  readonly type: "put" | "delete";
  /** For a delete, only the key and `modRevision` (the deletion's revision) are set. */
  readonly kv: KeyValue;
  readonly previous?: KeyValue;
}

export interface WatchListener {
  /** Called synchronously, in revision order; must not throw and must return quickly. */
  events(revision: number, events: readonly WatchEvent[]): void;
  /** The response to `requestProgress`: all events up to and including `revision` have been delivered. */
  progress?(revision: number): void;
  /** The watch has ended, because its revision was compacted (see `compactRevision`) or the store was closed. */
  ended(reason: StoreError): void;
}

export interface Watch {
  /** Requests a call to the listener's `progress` once the watch has caught up with the current revision. */
  requestProgress(): void;
  cancel(): void;
}

export interface StoreStatus {
  readonly revision: number;
  readonly compactRevision: number;
  readonly term: number;
  /** Whether this member is the leader, which runs the controllers and the scheduler. */
  readonly isLeader: boolean;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** The leader's member ID, or 0n if no leader is known. */
  readonly leaderId: bigint;
  readonly appliedIndex: number;
  readonly commitIndex: number;
  /** The size of the keys and values. */
  readonly bytesInUse: number;
  /** The size of the log and snapshots. */
  readonly bytesOnDisk: number;
  /** Set while writes are rejected: "NOSPACE" (disk full or quota exceeded) or "CORRUPT". */
  readonly alarm?: "NOSPACE" | "CORRUPT";
}

/** The error codes. Peer messages encode them by index, so add new codes at the end. */
export const storeErrorCodes = [
  "Compacted",
  "FutureRevision",
  "NoSpace",
  "LeaseNotFound",
  "LeaseExists",
  "KeyNotFound",
  "DuplicateKey",
  "TooLarge",
  "Unavailable",
  "Corrupt",
  "InvalidArgument",
] as const;

export type StoreErrorCode = (typeof storeErrorCodes)[number];

export class StoreError extends Error {
  override readonly name = "StoreError";
  readonly code: StoreErrorCode;
  /** Set for Compacted: the oldest revision that can still be read or watched from, as in etcd. */
  readonly compactRevision: number | undefined;

  constructor(code: StoreErrorCode, message: string, options?: { cause?: unknown; compactRevision?: number }) {
    super(message, { cause: options?.cause });
    this.code = code;
    this.compactRevision = options?.compactRevision;
  }
}
