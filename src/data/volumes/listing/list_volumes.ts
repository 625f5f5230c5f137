/** Lists volumes with their disk usage. If a node does not respond, its volumes are listed without their usage. */

import { nodeOfVolume } from "../../../cluster/inventory/volume_items.ts";
import { abortAfter } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isReplicated } from "../../../kinds/storage/replicated.ts";
import type { VolumeSummary } from "../../../wherry_api/storage/data_api.ts";
import type { VolumeCluster } from "../cluster.ts";
import { readReplicationLagMs } from "./replication_lag.ts";
import { volumeRow } from "./volume_rows.ts";
import { volumeSizesOperation } from "./volume_sizes.ts";

export interface VolumeList {
  readonly volumes: readonly VolumeSummary[];
  /** One message for each node whose volumes could not be measured. */
  readonly warnings: readonly string[];
}

const timeoutMs = 15_000;

const isMeasurable = (volume: Observed<PersistentVolume>) => isReplicated(volume) || volume.spec.local !== undefined;

/** Lists the volumes whose claims are in `namespace`, or all volumes. */
export async function listVolumes(
  cluster: VolumeCluster,
  namespace: string | undefined,
  isVisible = (_volume: Observed<PersistentVolume>) => true,
): Promise<VolumeList> {
  const { client, nodeRpc, clock } = cluster;
  const { items } = await client.listAll(persistentVolumeKind);
  const volumes = items.filter(
    (volume) => (namespace === undefined || volume.spec.claimRef?.namespace === namespace) && isVisible(volume),
  );
  const sizes = new Map<string, number>();
  const warnings: string[] = [];
  const measure = async ([nodeName, nodeVolumes]: [string | undefined, Observed<PersistentVolume>[]]) => {
    if (nodeName === undefined) return;
    const timeout = abortAfter(clock, timeoutMs);
    try {
      const request = {
        volumes: nodeVolumes.map(({ metadata, spec }) => ({ name: metadata.name, path: spec.local?.path })),
      };
      const measuredSizes = await nodeRpc.call(nodeName, volumeSizesOperation, request, { signal: timeout.signal });
      for (const [name, bytes] of Object.entries(measuredSizes)) sizes.set(name, bytes);
    } catch (error) {
      const reason = timeout.signal.aborted ? `no result within ${timeoutMs / 1000} s` : describeError(error);
      warnings.push(`cannot measure the volumes on node ${nodeName}: ${reason}`);
    } finally {
      timeout.cancel();
    }
  };
  const [replicationLagsMs] = await Promise.all([
    Promise.all(volumes.map((volume) => readReplicationLagMs(cluster, volume))),
    ...[...Map.groupBy(volumes.filter(isMeasurable), nodeOfVolume)].map(measure),
  ]);
  const sortKey = (row: VolumeSummary) => `${row.namespace ?? ""} ${row.claim ?? ""} ${row.name}`;
  const rows = volumes
    .map((volume, index) => ({
      ...volumeRow(volume, replicationLagsMs[index]),
      usedBytes: sizes.get(volume.metadata.name),
    }))
    .sort((a, b) => (sortKey(a) < sortKey(b) ? -1 : 1));
  return { volumes: rows, warnings: warnings.sort() };
}
