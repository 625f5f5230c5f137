/** Moves a deleted replicated volume's data and snapshots from the node's pool (its btrfs file system) to the trash. */
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { type Pool, snapshotPrefixes } from "../pool/pool.ts";
import { keptInSync } from "../replication/kept_expiry.ts";
import { copiesOf } from "../replication/snapshot_names.ts";
import { poolStorageName, type Trash } from "./trash.ts";

/** Moves the volume to the trash. Does nothing if the pool has no data or snapshots of it. */
export async function trashPoolVolume(
  { pool, trash, nodeName }: { readonly pool: Pool; readonly trash: Pick<Trash, "put">; readonly nodeName: string },
  volume: Observed<PersistentVolume>,
): Promise<void> {
  const { name } = volume.metadata;
  const { user: userSnapshotPrefix, kept: replacedDataPrefix } = snapshotPrefixes;
  // Check the pool before calling `trash.put`. If the pool itself is missing, `pool.volumes` throws, whereas
  // `trash.put` would wrongly conclude that the volume is already gone.
  if (!(await pool.volumes()).includes(name)) return;
  const isPrimaryNode = replicaRecordOf(volume)?.holder === nodeName;
  const snapshots = await pool.snapshots(name);
  const expiring = await keptInSync(pool, name);
  const newest = snapshots.findLast(
    (each) => each.name.startsWith(userSnapshotPrefix) || each.name.startsWith(replacedDataPrefix),
  );
  await trash.put({
    path: pool.directoryOf(name),
    // The primary node's data goes to the trash with the reason "deleted". Replicas on other nodes get the reason
    // "replaced".
    reason: isPrimaryNode ? "deleted" : "replaced",
    volume,
    storage: poolStorageName,
    baseDirectory: pool.root,
    pool: {
      copies: (await copiesOf(pool, name)).filter(({ isDamaged }) => !isDamaged).map((copy) => copy.name),
      snapshot: newest && { name: newest.name, createdAtMs: newest.createdAtMs },
      // A trash entry with `hasKeptData` never expires. Set the flag if this node may have writes that no other node
      // has. There are two such cases: a snapshot preserves data that was replaced (for example by a failover), or this
      // node is a former primary and still has its old data.
      hasKeptData:
        snapshots.some((each) => each.name.startsWith(replacedDataPrefix) && !expiring.has(each.name)) ||
        (!isPrimaryNode && (await pool.hasData(name))),
    },
  });
}
