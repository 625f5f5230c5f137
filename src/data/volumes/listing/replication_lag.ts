/**
 * Queries nodes for the age of their copies of replicated volumes.
 *
 * The "holder" is the node that serves a volume, and the "standby" is the node that it replicates to. Volumes that are
 * used together form a "group". A "round" is a set of snapshots, one for each volume of a group, taken at the same
 * instant. A failover uses the newest complete round, so that round determines the age of a copy. A "record" is a
 * volume's replication state, which is stored in an annotation of its PersistentVolume.
 */
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import {
  copyStallTimeoutMs,
  estimateReplicationLagMs,
  type ReplicaRecord,
  replicaRecordOf,
} from "../../../kinds/storage/replicated.ts";
import { readGroupStatus, type StatusReader } from "../replication/copy_status.ts";
import { newestRound } from "../replication/rounds.ts";

type Volume = Observed<PersistentVolume>;

const timeoutMs = 3000;

/** The copy of a volume on a node other than the holder. */
export interface NonHolderCopy {
  readonly volume: string;
  /** The age of the newest complete round on the node. Absent if the node has no complete round. */
  readonly ageMs?: number | undefined;
  /** The age of the node's newest snapshot of this volume alone, regardless of the other volumes in the group. */
  readonly ownAgeMs?: number | undefined;
  /**
   * Set if the node used to be the holder and then failed to move its old files into a snapshot. `path` is where the
   * files still are, and `reason` is the cause of the failure.
   */
  readonly stranded?: { readonly path: string; readonly reason: string } | undefined;
}

/** Reads the state of the node's copy. Throws if the node does not respond. */
async function readCopy(
  reader: StatusReader,
  node: string,
  volume: string,
  record: ReplicaRecord,
): Promise<NonHolderCopy> {
  const otherVolumeNames = (record.group ?? []).filter((name) => name !== volume);
  const statuses = await readGroupStatus(reader, node, [volume, ...otherVolumeNames], timeoutMs);
  // Use the ages that the node reports instead of the record's `copiedAt`. If the node's disk was restored from an
  // older image, its copy is older than the record states.
  const [ageMs, ownAgeMs] = [statuses, statuses.slice(0, 1)].map((subset) => newestRound(subset)?.ageMs);
  return { volume, ageMs, ownAgeMs, stranded: statuses[0]?.stranded };
}

/**
 * Returns the standby's replication lag. All writes older than the lag have reached the standby. Returns undefined if
 * the standby has no copy.
 */
export async function readReplicationLagMs(reader: StatusReader, volume: Volume): Promise<number | undefined> {
  const record = replicaRecordOf(volume);
  if (record?.standby === undefined) return undefined;
  return readCopy(reader, record.standby, volume.metadata.name, record).then(
    ({ ageMs }) => ageMs,
    () => {
      const recordedMs = estimateReplicationLagMs(record, reader.clock.now());
      // The standby is unreachable, so estimate the lag from the volume's record. The holder does not write `copiedAt`
      // (the time of the last copy) until replication has stalled for `copyStallTimeoutMs`. If the field is absent, the
      // lag is therefore at most `copyStallTimeoutMs`, plus the `timeoutMs` that this query may have taken.
      return recordedMs !== undefined && record.copiedAt === undefined ? copyStallTimeoutMs + timeoutMs : recordedMs;
    },
  );
}

/**
 * Asks `node` which copies it has of these volumes:
 * - Volumes whose holder is not ready.
 * - Volumes that have failed over from `node` to another node.
 *
 * The node is asked even if a volume's record does not mention it, because it may still have a copy. Returns undefined
 * if the node does not respond.
 */
export async function readNonHolderCopies(
  reader: StatusReader,
  node: string,
  readyNodes: readonly string[],
  volumes: readonly Volume[],
): Promise<NonHolderCopy[] | undefined> {
  const reads = volumes.flatMap((volume) => {
    const record = replicaRecordOf(volume);
    if (record === undefined || record.holder === node) return [];
    const wasHolder = record.promotion?.from === node && record.promotion.kind !== "switchover";
    return wasHolder || !readyNodes.includes(record.holder)
      ? [readCopy(reader, node, volume.metadata.name, record)]
      : [];
  });
  return Promise.all(reads).catch(() => undefined);
}
