/**
 * Decides what a node should do next for a replicated volume, without any I/O. It compares the volume's replica record
 * in the cluster store with the contents of the node's pool (its btrfs file system).
 *
 * The holder is the node that serves the volume, and the standby stores its copy. The epoch increases whenever the
 * holder changes.
 */
import { formatTime } from "../../../kinds/meta/timestamp.ts";
import type { ReplicaRecord } from "../../../kinds/storage/replicated.ts";
import type { Lineage } from "./lineage.ts";
import { parseCopyName } from "./snapshot_names.ts";

export interface PoolState {
  /**
   * The last epoch that this node recorded for the volume. It is stored in the pool, in a file called the epoch marker.
   */
  readonly epoch?: number | undefined;
  readonly hasData: boolean;
  readonly copies: readonly unknown[];
}

export type NodeAction =
  | "nothing"
  /** Set the state to Conflict, because the cluster store and this node's pool disagree. */
  | "conflict"
  /** Turn this node's copy into the volume's live data. */
  | "take over"
  /** Take a snapshot and send it to the standby. */
  | "send"
  /** Preserve the data from an earlier epoch as a snapshot, and update the epoch marker. */
  | "step down"
  | "remove copies";

/**
 * Describes how the node's pool contradicts the record, or returns undefined if they agree. They can disagree only
 * after the cluster store was restored or recovered.
 */
export function describeDisagreement(record: ReplicaRecord, nodeName: string, pool: PoolState): string | undefined {
  const { epoch = 0, hasData } = pool;
  // Do not report a conflict that a user has already resolved by requesting a new holder. `afterEpoch` is the highest
  // epoch that any node had at the time of that request.
  if (epoch <= (record.requested?.afterEpoch ?? 0)) return undefined;
  if (epoch < record.epoch || (epoch === record.epoch && (!hasData || record.holder === nodeName))) return undefined;
  const roleText = hasData ? "held the volume" : "has a copy";
  return `the store names node ${record.holder} as the holder in epoch ${record.epoch}, but node ${nodeName} ${roleText} in epoch ${epoch}`;
}

/**
 * Returns a conflict message if another node's copy is newer than the holder's data, for example because the holder's
 * disk was restored from an older image.
 *
 * An older copy is never a conflict. Such a copy may have diverged and contain writes that the holder lacks, but those
 * writes are not lost, because they are preserved in a snapshot.
 */
export function describeNewerCopy(
  holder: {
    readonly epoch: number;
    readonly lineage: Lineage;
    readonly localCopies: readonly { readonly id: string }[];
  },
  nodeName: string,
  copies: readonly { readonly name: string; readonly id: string }[],
): string | undefined {
  const { epoch, lineage, localCopies } = holder;
  const newest = copies.at(-1);
  const copy = newest && parseCopyName(newest.name);
  if (copy?.epoch !== epoch || localCopies.some(({ id }) => id === newest?.id)) return undefined;
  // The lineage is the history of the holder's data. Each of its spans is an unbroken series of snapshots.
  const spanEndsMs = lineage.spans.filter((span) => span.epoch === epoch).map(({ toMs }) => toMs);
  if (copy.takenAtMs <= Math.max(lineage.restoredAtMs ?? 0, ...spanEndsMs)) return undefined;
  return `node ${nodeName} has a copy from ${formatTime(copy.takenAtMs)}, which is newer than the data on the holder`;
}

export function withConflict(record: ReplicaRecord, reason: string): ReplicaRecord {
  return { ...record, state: "Conflict", reason, requested: undefined, copiedAt: undefined };
}

export function nextNodeAction(record: ReplicaRecord, nodeName: string, pool: PoolState): NodeAction {
  if (record.state === "Conflict") return "nothing";
  if (describeDisagreement(record, nodeName, pool) !== undefined) return "conflict";
  if (record.holder === nodeName) return record.state === "Promoting" ? "take over" : "send";
  // Leave data without an epoch marker alone, because replication did not create it.
  if (pool.epoch === undefined || pool.epoch > record.epoch) return "nothing";
  const hasDataOrCopies = pool.hasData || pool.copies.length > 0;
  if (pool.epoch < record.epoch && hasDataOrCopies) return "step down";
  // A former standby may have the only copy, so keep that copy until the new standby is up to date. The record then has
  // the state Protected and no `copiedAt`. That field is written only when copying stalls, to record the time of the
  // last copy.
  const isReplacedAsStandby =
    record.standby !== nodeName && record.state === "Protected" && record.copiedAt === undefined;
  return isReplacedAsStandby && hasDataOrCopies ? "remove copies" : "nothing";
}
