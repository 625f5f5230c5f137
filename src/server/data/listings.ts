/** The volumes and the trash, limited to the namespaces that the caller may see. */
import { rfc3339 } from "../../env/clock.ts";
import { describeKeepReason } from "../../inventory/gate.ts";
import type { DataList, TrashItem, VolumeSummary } from "../../kinds/storage/data_api.ts";
import type { VolumeCluster } from "../../volumes/cluster.ts";
import { listVolumes } from "../../volumes/listing/list_volumes.ts";
import { listDeletions, volumesIn } from "../../volumes/trash/deletions.ts";

/** Undefined stands for all namespaces, and for a volume without a claim. */
export type IsVisible = (namespace: string | undefined) => boolean;

export async function visibleVolumes(
  cluster: VolumeCluster,
  isVisible: IsVisible,
  namespace: string | undefined,
): Promise<DataList<VolumeSummary>> {
  const { volumes, warnings } = await listVolumes(cluster, namespace, isVisible);
  return { items: volumes, warnings, isFiltered: !isVisible(undefined) };
}

export async function visibleTrash(cluster: VolumeCluster, isVisible: IsVisible): Promise<DataList<TrashItem>> {
  const isFiltered = !isVisible(undefined);
  // Sizes are measured for a node's entire trash, which a user of one namespace must not be able to cause.
  const { deletions, unreachable } = await listDeletions(cluster, !isFiltered);
  const items = deletions
    .filter(({ namespace }) => isVisible(namespace || undefined))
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
