/** Reads the storage state that `wherry doctor` and `wherry status` check for volume problems. */

import { describeKeepReason } from "../../cluster/inventory/gate.ts";
import { readNodeHealth } from "../../data/volumes/health/node_health.ts";
import { listDeletions } from "../../data/volumes/trash/deletions.ts";
import { abortAfter } from "../../env/clock.ts";
import { isUnreachable } from "../../health/diagnosis/causes/node_causes.ts";
import type { ClusterSnapshot } from "../../health/diagnosis/findings/cluster_findings.ts";
import type { KeptData } from "../../health/diagnosis/storage/kept_data_findings.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import type { Cli } from "../cli.ts";
import { connectVolumeCluster } from "../volumes/volume_cluster.ts";

type Volumes = NonNullable<ClusterSnapshot["volumes"]>;

export async function readNodeStorage(cli: Cli, nodes: ClusterSnapshot["nodes"], volumes: Volumes) {
  const names = nodes.filter((node) => !isUnreachable(node)).map(({ metadata }) => metadata.name);
  return readNodeHealth(await connectVolumeCluster(cli), names, volumes);
}

const trashTimeoutMs = 3000;

/**
 * Lists the deleted volumes that never expire from the trash, for example because they are the last good copy of their
 * data. Measuring sizes is slow, so sizes are requested in a second call, and only if there are such volumes.
 */
export async function readNonExpiringTrash(cli: Cli): Promise<KeptData[]> {
  const cluster = await connectVolumeCluster(cli);
  const read = async (withSizes: boolean, timeoutMs: number) => {
    const { signal, cancel } = abortAfter(cluster.clock, timeoutMs);
    const { deletions } = await listDeletions(cluster, { withSizes, signal }).finally(cancel);
    return deletions.flatMap(({ id, kind, namespace, name, entries }) =>
      entries.flatMap(({ keptBecause, nodeName: node, bytes, disk }) => {
        const subject = kind === "pvc" ? `${namespace}/${name}` : name;
        return keptBecause ? [{ id, subject, node, reason: describeKeepReason(keptBecause), bytes, disk }] : [];
      }),
    );
  };
  return (await read(/* withSizes */ false, trashTimeoutMs)).length === 0
    ? []
    : read(/* withSizes */ true, 10 * trashTimeoutMs);
}

const cachedListTimeoutMs = 2000;

/** Reads the volumes from the server's cache, which works without quorum. Empty if the request fails or times out. */
export async function readLastKnownVolumes(cli: Cli): Promise<Volumes> {
  const { client, clock } = await connectVolumeCluster(cli);
  const { signal, cancel } = abortAfter(clock, cachedListTimeoutMs);
  const timedOut = new Promise<Volumes>((resolve) => signal.addEventListener("abort", () => resolve([])));
  const listing = client.list(persistentVolumeKind, { resourceVersion: "0" }).then(
    ({ items }): Volumes => items,
    () => [],
  );
  return Promise.race([listing, timedOut]).finally(cancel);
}
