/** Decides, without I/O, what a node does with its part of a replicated volume. */
import type { ReplicaRecord } from "../../kinds/storage/replicated.ts";

export interface PoolState {
  /** The marker: the latest epoch in which this node was the holder or the standby, or stopped being one. */
  readonly epoch?: number | undefined;
  readonly hasData: boolean;
  readonly copies: readonly unknown[];
}

export type NodeAction =
  | "nothing"
  /** Record that the store and this pool disagree. */
  | "conflict"
  /** Turn the copy into the volume. */
  | "take over"
  /** Run a round of replication. */
  | "send"
  /** Set the data of an earlier epoch aside, and move the marker. */
  | "step down"
  | "remove copies";

/** Why a pool contradicts the record, which happens only if the store was restored or recovered. */
export function disagreement(record: ReplicaRecord, nodeName: string, pool: PoolState): string | undefined {
  const { epoch = 0, hasData } = pool;
  // A person has seen this pool, and has chosen.
  if (epoch <= (record.requested?.afterEpoch ?? 0)) return undefined;
  if (epoch < record.epoch || (epoch === record.epoch && (!hasData || record.holder === nodeName))) return undefined;
  const has = hasData ? "held the volume" : "has a copy";
  return `the store names node ${record.holder} as the holder in epoch ${record.epoch}, but node ${nodeName} ${has} in epoch ${epoch}`;
}

export function conflicted(record: ReplicaRecord, volume: string, why: string): ReplicaRecord {
  const reason = `${why}. Compare them with "wherry volume copies ${volume}", and choose one with "wherry volume promote ${volume} --to NODE"`;
  return { ...record, state: "Conflict", reason, requested: undefined, copiedAt: undefined };
}

export function planNode(record: ReplicaRecord, nodeName: string, pool: PoolState): NodeAction {
  if (record.state === "Conflict") return "nothing";
  if (disagreement(record, nodeName, pool) !== undefined) return "conflict";
  if (record.holder === nodeName) return record.state === "Promoting" ? "take over" : "send";
  // Data without a marker was not created by replication.
  if (pool.epoch === undefined || pool.epoch > record.epoch) return "nothing";
  const hasParts = pool.hasData || pool.copies.length > 0;
  if (pool.epoch < record.epoch && hasParts) return "step down";
  // A former standby's copy may be the only one until its successor has a complete copy.
  const isReplaced = record.standby !== nodeName && record.state === "Protected" && record.copiedAt === undefined;
  return isReplaced && hasParts ? "remove copies" : "nothing";
}
