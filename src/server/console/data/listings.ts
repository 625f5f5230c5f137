/** The volumes and the trash, limited to the namespaces that the caller may see. */

import { describeKeepReason } from "../../../additions/inventory/gate.ts";
import type { VolumeCluster } from "../../../additions/volumes/cluster.ts";
import { listVolumes } from "../../../additions/volumes/listing/list_volumes.ts";
import { listDeletions, volumesIn } from "../../../additions/volumes/trash/deletions.ts";
import type { DataList, TrashItem, VolumeSummary } from "../../../additions/wherry_api/storage/data_api.ts";
import { rfc3339 } from "../../../env/clock.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";

/** `namespace` is undefined to check access to all namespaces, which a volume without a claim also requires. */
export type IsVisible = (namespace: string | undefined) => boolean;

/**
 * Returns a predicate for whether the caller may see an item from a given time. A user without cluster-wide access does
 * not see items that predate their namespace, because those belong to an earlier namespace of the same name.
 */
async function visibleSince({ client }: VolumeCluster, isVisible: IsVisible) {
  const namespaces = isVisible(undefined) ? [] : (await client.listAll(namespaceKind)).items;
  const createdMs = new Map(namespaces.map(({ metadata }) => [metadata.name, Date.parse(metadata.creationTimestamp)]));
  return (namespace: string | undefined, atMs: number) =>
    isVisible(namespace) && atMs >= (createdMs.get(namespace ?? "") ?? 0);
}

export async function visibleVolumes(
  cluster: VolumeCluster,
  isVisible: IsVisible,
  namespace: string | undefined,
): Promise<DataList<VolumeSummary>> {
  const isVisibleAt = await visibleSince(cluster, isVisible);
  const { volumes, warnings } = await listVolumes(cluster, namespace, ({ metadata, spec, status }) =>
    isVisibleAt(spec.claimRef?.namespace, status.phase === "Bound" ? Infinity : Date.parse(metadata.creationTimestamp)),
  );
  return { items: volumes, warnings, isFiltered: !isVisible(undefined) };
}

export async function visibleTrash(cluster: VolumeCluster, isVisible: IsVisible): Promise<DataList<TrashItem>> {
  const isFiltered = !isVisible(undefined);
  // Measure sizes only for users with cluster-wide access, because that scans each node's entire trash.
  const { deletions, unreachable } = await listDeletions(cluster, !isFiltered);
  const isVisibleAt = await visibleSince(cluster, isVisible);
  const items = deletions
    .filter(({ namespace, deletedAtMs }) => isVisibleAt(namespace || undefined, deletedAtMs))
    .map(({ id, kind, namespace, name, reason, deletedAtMs, expiresAtMs, keptBecause, kept, entries }) => {
      const sizes = entries.flatMap(({ bytes }) => bytes ?? []);
      return {
        ...{ id, kind, namespace, name, reason },
        deletedAt: rfc3339(deletedAtMs),
        expiresAt: rfc3339(expiresAtMs),
        objects: kept?.objectCount ?? 0,
        keptBecause: keptBecause && describeKeepReason(keptBecause),
        volumes: volumesIn({ entries }).map(({ volume }) => volume.spec.claimRef?.name ?? volume.metadata.name),
        bytes: sizes.length === 0 ? undefined : sizes.reduce((sum, bytes) => sum + bytes),
      };
    });
  const warnings = [...unreachable].map(
    ([node, error]) => `cannot read the trash of ${isFiltered ? "a node" : `node ${node}: ${error}`}`,
  );
  return { items, warnings, isFiltered };
}
