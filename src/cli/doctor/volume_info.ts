/** Reads the input of the volume findings, for `wherry doctor` and `wherry status`. */
import type { ClusterSnapshot } from "../../diagnosis/cluster_findings.ts";
import { isUnreachable } from "../../diagnosis/node_causes.ts";
import { abortAfter } from "../../env/clock.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { readNodeHealth } from "../../volumes/health/node_health.ts";
import type { Cli } from "../cli.ts";
import { volumeCluster } from "../volumes/volume_cluster.ts";

type Volumes = NonNullable<ClusterSnapshot["volumes"]>;

export async function readNodeStorage(cli: Cli, nodes: ClusterSnapshot["nodes"], volumes: Volumes) {
  const names = nodes.filter((node) => !isUnreachable(node)).map(({ metadata }) => metadata.name);
  return readNodeHealth(await volumeCluster(cli), names, volumes);
}

const lastKnownTimeoutMs = 2000;

/** The volumes as this server last saw them, which it can report without quorum. Empty if it does not. */
export async function readLastKnownVolumes(cli: Cli): Promise<Volumes> {
  const { client, clock } = await volumeCluster(cli);
  const { signal, cancel } = abortAfter(clock, lastKnownTimeoutMs);
  const timedOut = new Promise<Volumes>((resolve) => signal.addEventListener("abort", () => resolve([])));
  const listed = client.list(persistentVolumeKind, { resourceVersion: "0" }).then(
    ({ items }): Volumes => items,
    () => [],
  );
  return Promise.race([listed, timedOut]).finally(cancel);
}
