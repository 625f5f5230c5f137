/**
 * Queries nodes for the age of their copies of replicated volumes. The "holder" node serves a volume, and replicates it
 * to the "standby" in "rounds": snapshots of a whole group of volumes, taken at one instant. A copy's age is the age of
 * the round that a failover would use.
 */
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { copyAgeMs, type ReplicaRecord, replicaRecordOf, stallMs } from "../../../kinds/storage/replicated.ts";
import { readGroupStatus, type StatusReader } from "../replication/copy_status.ts";
import { newestRound } from "../replication/rounds.ts";

type Volume = Observed<PersistentVolume>;

const timeoutMs = 3000;

/** The copy of a volume on a node other than the holder. */
export interface OtherCopy {
  readonly volume: string;
  /** The age of the newest round that is complete for the volume's group. Absent if there is none. */
  readonly ageMs?: number | undefined;
  /** The age of this volume's newest copy, which may differ from that of the rest of its group. */
  readonly ownAgeMs?: number | undefined;
  /** Set if the node has data from when it was the holder, and cannot move that data aside. */
  readonly stranded?: { readonly path: string; readonly reason: string } | undefined;
}

/** Reads the state of the node's copy. Throws if the node does not respond. */
async function readCopy(reader: StatusReader, node: string, volume: string, record: ReplicaRecord): Promise<OtherCopy> {
  const others = (record.group ?? []).filter((name) => name !== volume);
  const statuses = await readGroupStatus(reader, node, [volume, ...others], timeoutMs);
  // Do not use the record's `copiedAt`: a node that has come back with an older disk has an older copy than that.
  const [ageMs, ownAgeMs] = [statuses, statuses.slice(0, 1)].map((some) => newestRound(some)?.ageMs);
  return { volume, ageMs, ownAgeMs, stranded: statuses[0]?.stranded };
}

/** Returns the standby's replication lag: its copy has every write older than this. Undefined if there is no copy. */
export async function standbyAgeMs(reader: StatusReader, volume: Volume): Promise<number | undefined> {
  const record = replicaRecordOf(volume);
  if (record?.standby === undefined) return undefined;
  return readCopy(reader, record.standby, volume.metadata.name, record).then(
    ({ ageMs }) => ageMs,
    () => {
      const recordedMs = copyAgeMs(record, reader.clock.now());
      // The holder records the copy's time only once rounds have stalled. Until then, report the stall limit, which is
      // an upper bound.
      return recordedMs !== undefined && record.copiedAt === undefined ? stallMs + timeoutMs : recordedMs;
    },
  );
}

/**
 * Returns the node's copies of volumes whose holder is not ready, and of volumes that failed over from this node. The
 * volume's replica record does not list such copies. Undefined if the node does not respond.
 */
export async function readOtherCopies(
  reader: StatusReader,
  node: string,
  readyNodes: readonly string[],
  volumes: readonly Volume[],
): Promise<OtherCopy[] | undefined> {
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
