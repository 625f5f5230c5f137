/**
 * Updates this node's files for replicated volumes that were deleted or undeleted without the node noticing, for
 * example while it was down. The files of a deleted volume go to the node's trash, and an undelete brings them back.
 */
import { describeError } from "../../../env/log.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { dataKeyOf } from "../trash/keep.ts";
import { originOf } from "../trash/marks.ts";
import { readTrashOf } from "../trash/operations.ts";
import { trashPoolVolume } from "../trash/pool_volumes.ts";
import { poolStorageName } from "../trash/trash.ts";
import type { NodeContext } from "./node_context.ts";

/**
 * Handles a volume whose PersistentVolume is missing. If another node has the volume in its trash, the volume was
 * really deleted, so this node's standby copy moves to the trash too. Otherwise the copy stays, because the cluster
 * store may have been restored or re-created, and this copy may be the last one.
 *
 * Returns false if the copy stays and the caller should check again later. Returns true if nothing is left to do.
 */
export async function trashIfDeleted(context: NodeContext, name: string): Promise<boolean> {
  const { pool, client, nodeName } = context;
  // Nothing is trashed if this node has no files of the volume, or has the writable data rather than a standby copy.
  if (!(await pool.volumes()).includes(name) || (await pool.hasData(name))) return true;
  // The "epoch" is a counter that increases whenever the volume changes nodes. A trash entry with a lower epoch is
  // older than this node's copy, and is ignored.
  const poolEpoch = (await pool.readEpoch(name)) ?? 0;
  const otherNodes = (await client.list(nodeKind)).items.filter(({ metadata }) => metadata.name !== nodeName);
  const listings = await Promise.all(
    otherNodes.map(({ metadata }) => readTrashOf(context, metadata.name).catch(() => [])),
  );
  const entry = listings
    .flat()
    .findLast(
      ({ storage, volume }) =>
        storage === poolStorageName &&
        volume.metadata.name === name &&
        (replicaRecordOf(volume)?.epoch ?? 0) >= poolEpoch,
    );
  if (entry !== undefined) await trashPoolVolume(context, entry.volume);
  return entry !== undefined;
}

/**
 * Moves this node's data and snapshots of an undeleted volume out of the trash. Call this before anything else creates
 * the volume's directory. Never throws: on failure, the files stay in the trash and are still listed there.
 */
export async function recoverUndeletedVolume(
  context: NodeContext,
  volume: Observed<PersistentVolume> | undefined,
): Promise<void> {
  const { pool, trash, log } = context;
  // An undeleted volume has an annotation with the keys that identify its data in the trash.
  const trashKeys = volume && originOf(volume)?.keys;
  if (volume === undefined || trashKeys === undefined) return;
  const { name } = volume.metadata;
  try {
    if ((await pool.volumes()).includes(name)) return;
    const entry = (await trash.list()).findLast(
      (each) => each.storage === poolStorageName && trashKeys.includes(dataKeyOf(each)),
    );
    if (entry !== undefined) await trash.recover(entry.id, pool.directoryOf(name));
  } catch (error) {
    log.warn("cannot take the snapshots of an undeleted volume out of the trash", {
      volume: name,
      error: describeError(error),
    });
  }
}
