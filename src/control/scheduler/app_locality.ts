/**
 * Keeps the services of a Compose project on one node, because an app that is spread stops with the loss of any of its
 * nodes. This is a preference of the scheduler, not an affinity, so it changes no pod template and blocks no pod.
 */

import type { Informers } from "../../client/informers.ts";
import { nodeOfVolume } from "../../cluster/inventory/volume_items.ts";
import { pinnedNodeOf } from "../../cluster/inventory/workloads.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { isReplicated, replicaRecordOf } from "../../kinds/storage/replicated.ts";
import { appKeyOf } from "../../wherry_api/deploy/failover.ts";
import { composeServiceOf } from "../../wherry_api/storage/image_volumes.ts";
import { controllerOf } from "../ownership.ts";
import type { ObservedPod } from "../pod_state.ts";
import type { StoredVolume } from "../storage/volume_match.ts";
import type { NodeView } from "./node_view.ts";

/** Returns a function that narrows a pod's feasible nodes to those near its app. */
export function appLocality(informers: Informers) {
  const claims = informers.of(persistentVolumeClaimKind);
  const volumes = informers.of(persistentVolumeKind);
  return (pod: ObservedPod, feasible: readonly NodeView[], all: readonly NodeView[]): readonly NodeView[] => {
    const app = appKeyOf(pod);
    if (app === undefined || feasible.length < 2) return feasible;
    const own = claims.list(pod.metadata.namespace).filter((claim) => appKeyOf(claim) === app);
    return nodesNearApp(
      pod,
      feasible,
      all,
      own.flatMap(({ spec }) => volumes.byKey(spec.volumeName ?? "") ?? []),
    );
  };
}

export function nodesNearApp(
  pod: ObservedPod,
  feasible: readonly NodeView[],
  all: readonly NodeView[],
  volumes: readonly StoredVolume[],
): readonly NodeView[] {
  if (pod.spec.affinity !== undefined || pod.spec.topologySpreadConstraints?.length) return feasible;
  const isOtherService = (other: ObservedPod) =>
    appKeyOf(other) === appKeyOf(pod) &&
    composeServiceOf(other)?.service !== composeServiceOf(pod)?.service &&
    other.metadata.deletionTimestamp === undefined &&
    controllerOf(other)?.kind !== "DaemonSet";
  const nodesWith = (matches: (other: ObservedPod) => boolean) =>
    all.filter(({ pods }) => pods.some(matches)).map(({ node }) => node.metadata.name);
  const among = (views: readonly NodeView[], names: readonly (string | undefined)[]) =>
    views.filter(({ node }) => names.includes(node.metadata.name));
  const withLocalData = among(feasible, [
    ...volumes.filter((volume) => !isReplicated(volume)).map(nodeOfVolume),
    ...nodesWith((other) => isOtherService(other) && pinnedNodeOf(other.spec) !== undefined),
  ]);
  if (withLocalData.length > 0) return withLocalData;
  // An app that can outlive a node gains from replicas on different nodes.
  const owner = controllerOf(pod)?.uid;
  const open = feasible.filter(
    ({ node, pods }) =>
      !node.spec.taints?.some(({ effect }) => effect === "PreferNoSchedule") &&
      !pods.some((other) => owner !== undefined && controllerOf(other)?.uid === owner),
  );
  const records = volumes.flatMap((volume) => replicaRecordOf(volume) ?? []);
  // If the holder is lost or drained, the data goes to the standby.
  const choices = [
    records.map(({ holder }) => holder),
    records.map(({ standby }) => standby),
    nodesWith(isOtherService),
  ];
  return choices.map((names) => among(open, names)).find((views) => views.length > 0) ?? feasible;
}
