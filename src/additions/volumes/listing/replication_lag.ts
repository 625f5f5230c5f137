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
   * Set if the node is a former holder and failed to move its old data out of the way. Gives the location of that data
   * and the cause of the failure.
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
      // The standby is unreachable, so estimate the lag from the volume's record. The holder sets `copiedAt` only after
      // replication has stalled for `copyStallTimeoutMs`. Without `copiedAt`, the lag is therefore at most that time,
      // plus the time spent waiting for the standby.
      return recordedMs !== undefined && record.copiedAt === undefined ? copyStallTimeoutMs + timeoutMs : recordedMs;
    },
  );
}

/**
 * Queries the node for its copy of each volume whose holder is not ready, or that has failed over from this node. The
 * node may have such a copy even if the volume's record does not list it. Returns undefined if the node does not
 * respond.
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
