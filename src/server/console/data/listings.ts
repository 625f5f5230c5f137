/**
 * Lists the volumes and the trash (deleted data that can still be recovered), limited to the namespaces that the user
 * may see.
 */

import { describeKeepReason } from "../../../cluster/inventory/gate.ts";
import { readBackupObjects } from "../../../data/volumes/backup/read_protection.ts";
import type { VolumeCluster } from "../../../data/volumes/cluster.ts";
import { readInventoryInput } from "../../../data/volumes/groups/read_inventory.ts";
import { listVolumes } from "../../../data/volumes/listing/list_volumes.ts";
import { listDeletions, oneEntryPerVolume } from "../../../data/volumes/trash/deletions.ts";
import { rfc3339 } from "../../../env/clock.ts";
import { listItemProtections } from "../../../health/diagnosis/storage/volume_protection.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import type { DataList, TrashItem, VolumeSummary } from "../../../wherry_api/storage/data_api.ts";

/**
 * Returns whether the user may see a namespace. Pass undefined to check for cluster-wide access, which is also required
 * to see a volume that has no PVC.
 */
export type CanSeeNamespace = (namespace: string | undefined) => boolean;

/**
 * Returns a predicate that tells whether the user may see an item, given the item's namespace and timestamp. An item
 * that is older than its namespace comes from a deleted namespace with the same name. Only users with cluster-wide
 * access may see such an item.
 */
async function createVisibilityCheck({ client }: VolumeCluster, canSeeNamespace: CanSeeNamespace) {
  const namespaces = canSeeNamespace(undefined) ? [] : (await client.listAll(namespaceKind)).items;
  const createdMs = new Map(namespaces.map(({ metadata }) => [metadata.name, Date.parse(metadata.creationTimestamp)]));
  return (namespace: string | undefined, atMs: number) =>
    canSeeNamespace(namespace) && atMs >= (createdMs.get(namespace ?? "") ?? 0);
}

/** With `project`, the list also has the writable bind mounts of that Compose project. */
export async function visibleVolumes(
  cluster: VolumeCluster,
  canSeeNamespace: CanSeeNamespace,
  namespace: string | undefined,
  project: string | undefined,
): Promise<DataList<VolumeSummary>> {
  const isVisibleAt = await createVisibilityCheck(cluster, canSeeNamespace);
  const { volumes, warnings } = await listVolumes(cluster, namespace, ({ metadata, spec, status }) =>
    // A bound volume has a live PVC, so it cannot come from a deleted namespace. Pass Infinity to skip the age check.
    isVisibleAt(spec.claimRef?.namespace, status.phase === "Bound" ? Infinity : Date.parse(metadata.creationTimestamp)),
  );
  const mounts =
    namespace && project && canSeeNamespace(namespace) ? await bindMountsOf(cluster, namespace, project) : [];
  return { items: [...volumes, ...mounts], warnings, isFiltered: !canSeeNamespace(undefined) };
}

async function bindMountsOf({ client }: VolumeCluster, namespace: string, project: string): Promise<VolumeSummary[]> {
  const { volumes, claims, pods, ...workloads } = await readInventoryInput(client, namespace);
  return listItemProtections({ volumes, claims, pods, backupObjects: await readBackupObjects(client, workloads) })
    .filter((item) => item.namespace === namespace && item.id.startsWith(`bind-mount/${namespace}/${project}/`))
    .map(({ path = "", node, backup, lastGoodMs }) => ({
      name: path,
      isBindMount: true,
      namespace,
      node,
      phase: "Bound",
      lastGoodBackup: lastGoodMs === undefined ? undefined : rfc3339(lastGoodMs),
      lastBackupResult: backup === "none" ? undefined : backup,
    }));
}

export async function visibleTrash(
  cluster: VolumeCluster,
  canSeeNamespace: CanSeeNamespace,
): Promise<DataList<TrashItem>> {
  const isFiltered = !canSeeNamespace(undefined);
  // Measuring sizes scans each node's entire trash, so do it only for users with cluster-wide access.
  const { deletions, savedFiles, unreachableNodes } = await listDeletions(cluster, { withSizes: !isFiltered });
  const isVisibleAt = await createVisibilityCheck(cluster, canSeeNamespace);
  const items: TrashItem[] = deletions
    .filter(({ namespace, deletedAtMs }) => isVisibleAt(namespace || undefined, deletedAtMs))
    .map(({ id, kind, namespace, name, reason, deletedAtMs, expiresAtMs, keptBecause, recordSummary, entries }) => {
      const sizes = entries.flatMap(({ bytes }) => bytes ?? []);
      return {
        id,
        kind,
        namespace,
        name,
        reason,
        deletedAt: rfc3339(deletedAtMs),
        expiresAt: rfc3339(expiresAtMs),
        objects: recordSummary?.objectCount ?? 0,
        // Why the data does not expire. Undefined if it expires normally.
        keptBecause: keptBecause && describeKeepReason(keptBecause),
        volumes: oneEntryPerVolume({ entries }).map(({ volume }) => volume.spec.claimRef?.name ?? volume.metadata.name),
        bytes: sizes.length === 0 ? undefined : sizes.reduce((sum, bytes) => sum + bytes),
      };
    });
  for (const { id, namespace, app, service, stoppedMs, expiresMs, count: fileCount, bytes } of savedFiles)
    if (isVisibleAt(namespace, stoppedMs))
      items.push({
        id,
        kind: "files",
        namespace,
        name: `${app}/${service}`,
        reason: "deleted",
        objects: 0,
        volumes: [],
        deletedAt: rfc3339(stoppedMs),
        expiresAt: rfc3339(expiresMs),
        fileCount,
        bytes,
      });
  const warnings = [...unreachableNodes].map(
    ([node, error]) => `cannot read the trash of ${isFiltered ? "a node" : `node ${node}: ${error}`}`,
  );
  return { items, warnings, isFiltered };
}
