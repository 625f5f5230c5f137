/**
 * Deletes replication snapshots when this node's volumes need more space in the pool (the node's btrfs file system for
 * replicated volumes). The last good copy of a volume is never deleted.
 *
 * A volume's "holder" is the node that serves it, and its "standby" is the node that it is replicated to. A "copy" is a
 * replication snapshot on either node. A "record" is a volume's replication state, which is stored in an annotation of
 * its PersistentVolume. The record's "epoch" increases whenever the holder changes.
 */
import type { Client } from "../../../client/client.ts";
import type { Informer } from "../../../client/informer.ts";
import { describeError, type Log } from "../../../env/log.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import { type ReplicaRecord, replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { changeRecord } from "../replication/change_record.ts";
import { readCopyStatus, type StatusReader } from "../replication/copy_status.ts";
import { type Copy, copiesOf } from "../replication/snapshot_names.ts";
import type { Pool } from "./pool.ts";

export interface CopyDeletionOptions extends StatusReader {
  readonly client: Client;
  readonly log: Log;
  readonly volumes: Informer<PersistentVolume>;
  readonly pool: Pool;
  readonly nodeName: string;
}

/** A volume whose replication snapshots could be deleted, and the bytes that this would free. */
interface Candidate {
  readonly volume: string;
  readonly record: ReplicaRecord;
  readonly copies: readonly Copy[];
  readonly bytes: number;
}

/** Snapshots younger than this are not deleted, because they may be about to be sent to the standby. */
const minAgeMs = 30_000;

/**
 * Whether the volume is in a stable state: it is not changing nodes, and the nodes agree on which of them has the
 * current data.
 */
const isStable = ({ state, requested }: ReplicaRecord) =>
  requested === undefined && ["Alone", "Copying", "Protected", "Behind"].includes(state);

/** Deletes replication snapshots of at most one volume. Returns whether it deleted any. */
export async function deleteRedundantCopy(options: CopyDeletionOptions, minBytes: number): Promise<boolean> {
  const { pool, volumes, nodeName, log } = options;
  const candidates: Candidate[] = [];
  const logFailure = (volume: string) => (error: unknown) =>
    void log.debug("cannot release a copy", { volume, error: describeError(error) });
  for (const volume of await pool.volumes()) {
    const object = volumes.byKey(volume);
    const record = object && replicaRecordOf(object);
    if (record === undefined || !isStable(record)) continue;
    const candidate = await candidateOf(options, volume, record).catch(logFailure(volume));
    if (candidate !== undefined) candidates.push(candidate);
  }
  // Try the volumes that this node holds first, because deleting a holder's snapshot does the least harm. At worst the
  // next transfer must send the full volume, and the standby keeps its copy meanwhile.
  const isHeldByThisNode = ({ record }: Candidate) => record.holder === nodeName;
  candidates.sort((a, b) => Number(isHeldByThisNode(b)) - Number(isHeldByThisNode(a)) || b.bytes - a.bytes);
  for (const candidate of candidates) {
    const deleteSnapshots = isHeldByThisNode(candidate) ? deleteHolderSnapshot : deleteStandbyCopy;
    if (await deleteSnapshots(options, candidate, minBytes).catch(logFailure(candidate.volume))) return true;
  }
  return false;
}

async function candidateOf({ pool, nodeName }: CopyDeletionOptions, volume: string, record: ReplicaRecord) {
  const copies = await copiesOf(pool, volume);
  const isHolder = record.holder === nodeName;
  const measuredCopy = isHolder ? copies[0] : copies.at(-1);
  if (measuredCopy === undefined || (await pool.hasData(volume)) !== isHolder) return undefined;
  const { totalBytes, exclusiveBytes } = await pool.snapshotBytes(volume, measuredCopy.name);
  return { volume, record, copies, bytes: isHolder ? exclusiveBytes : totalBytes };
}

/**
 * Deletes one replication snapshot of a volume that this node serves. While replication is stalled, these snapshots
 * grow, because they retain every block that the pods overwrite.
 */
async function deleteHolderSnapshot({ pool, clock, log }: CopyDeletionOptions, candidate: Candidate, minBytes: number) {
  const { volume, record, copies, bytes } = candidate;
  // Keep the snapshots while replication is working: the state is "Protected", and copying has not stalled. The record
  // stores the time of the last copy (`copiedAt`) only during a stall.
  if (record.state === "Protected" && record.copiedAt === undefined) return false;
  // Delete the newest snapshot first, because the oldest is the base for the next incremental transfer. Apply
  // `minBytes` only if a single snapshot is left. With several snapshots, `bytes` underestimates the space that can be
  // freed, because it counts only the blocks that are exclusive to the oldest snapshot.
  const snapshotToDelete = copies.length > 1 || bytes >= minBytes ? copies.at(-1) : undefined;
  if (snapshotToDelete === undefined || clock.now() - snapshotToDelete.takenAtMs < minAgeMs) return false;
  await pool.deleteSnapshot(volume, snapshotToDelete.name);
  if (copies.length === 1)
    log.warn("deleted a volume's replication snapshot to free space; its next copy will be a full one", { volume });
  return true;
}

/** Deletes this node's standby copy of a volume. Returns whether it did. */
async function deleteStandbyCopy(
  options: CopyDeletionOptions,
  candidate: Candidate,
  minBytes: number,
): Promise<boolean> {
  const { client, clock, pool, log, nodeName } = options;
  const { volume, record, copies, bytes } = candidate;
  if (bytes < minBytes) return false;
  // Delete this node's snapshots only if the holder responds, reports no damage, and has the newest of these snapshots
  // too. Otherwise they may contain data that exists nowhere else.
  const holderStatus = await readCopyStatus(options, record.holder, volume);
  const isRedundant =
    holderStatus.damage === undefined && holderStatus.copies.some(({ id }) => id === copies.at(-1)?.id);
  if (!holderStatus.hasData || holderStatus.epoch !== record.epoch || !isRedundant) return false;
  const reason = `node ${nodeName} has deleted its copy, because it has not enough space in the pool for its own volumes`;
  const markBehind = () =>
    changeRecord(client, volume, clock.now(), (current) => {
      if (current.epoch !== record.epoch || !isStable(current)) return undefined;
      return current.standby === nodeName ? { ...current, state: "Behind", reason, copiedAt: undefined } : current;
    });
  // Set the replication state to Behind (the standby has no current copy) before deleting, so that no failover begins.
  // Set it again afterwards, because the holder may have marked the copy as current in between.
  if ((await markBehind()) === undefined) return false;
  for (const { name } of copies) await pool.deleteSnapshot(volume, name);
  log.warn("deleted a standby copy to free space", { volume, holder: record.holder });
  await markBehind().catch(() => undefined);
  return true;
}
