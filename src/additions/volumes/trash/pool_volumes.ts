/** Moves a deleted replicated volume's data and snapshots from the node's pool (its btrfs file system) to the trash. */
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { type Pool, snapshotPrefixes } from "../pool/pool.ts";
import { copiesOf } from "../replication/snapshot_names.ts";
import { poolStorage, type Trash } from "./trash.ts";

/** Moves the volume to the trash. Does nothing if the pool has no data or snapshots of it. */
export async function trashPoolVolume(
  { pool, trash, nodeName }: { readonly pool: Pool; readonly trash: Pick<Trash, "put">; readonly nodeName: string },
  volume: Observed<PersistentVolume>,
): Promise<void> {
  const { name } = volume.metadata;
  const { user, kept } = snapshotPrefixes;
  // This check comes first because `pool.volumes` throws if the pool is missing. `trash.put` would mistake a missing
  // pool for a volume that is already gone.
  if (!(await pool.volumes()).includes(name)) return;
  const servesVolume = replicaRecordOf(volume)?.holder === nodeName;
  const snapshots = await pool.snapshots(name);
  const newest = snapshots.findLast((each) => each.name.startsWith(user) || each.name.startsWith(kept));
  await trash.put({
    path: pool.directoryOf(name),
    // Only the main copy of a volume gets the reason "deleted". Replicas on other nodes are stored as "replaced".
    reason: servesVolume ? "deleted" : "replaced",
    volume,
    storage: poolStorage,
    baseDirectory: pool.root,
    pool: {
      copies: (await copiesOf(pool, name)).filter(({ isDamaged }) => !isDamaged).map((copy) => copy.name),
      snapshot: newest && { name: newest.name, createdAtMs: newest.createdAtMs },
      // A node that used to serve the volume may still have its old data, which has not been turned into a "kept-"
      // snapshot yet. Both may have writes that no other node has, so `hasKeptData` stops the entry from expiring.
      hasKeptData:
        snapshots.some((each) => each.name.startsWith(kept)) || (!servesVolume && (await pool.hasData(name))),
    },
  });
}
