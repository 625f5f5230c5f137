import { replicaSetKind } from "../../kinds/apps/replica_set.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import { composeServiceOf, imageVolumeOf, isSameService } from "../../wherry_api/storage/image_volumes.ts";
import { filesNodeAnnotation } from "../../wherry_api/storage/kept_files.ts";
import type { PluginHost, SchedulerPlugin } from "./plugin.ts";

const failure = {
  reasons: ["node(s) didn't have the files that the service has written outside its volumes"],
  isResolvableByPreemption: false,
};

/** Starts a restarted Compose service on the node that has its files. It never delays a drain or a failover. */
export function createKeptFilesPlugin(host: PluginHost): SchedulerPlugin {
  const replicaSets = host.informers.of(replicaSetKind);
  const volumes = host.informers.of(persistentVolumeKind);
  return {
    name: "ComposeKeptFiles",
    prepare(pod, nodes) {
      const service = composeServiceOf(pod);
      const owner = pod.metadata.ownerReferences?.find(({ kind }) => kind === "ReplicaSet");
      if (service === undefined || owner === undefined) return undefined;
      const replicaSet = replicaSets.get(service.namespace, owner.name);
      const name = replicaSet?.metadata.annotations?.[filesNodeAnnotation];
      if (name === undefined || Number(replicaSet?.spec.replicas) > 1) return undefined;
      const node = nodes.find((view) => view.node.metadata.name === name)?.node;
      if (node === undefined) return undefined;
      const isClosed = node.spec.unschedulable || node.spec.taints?.some(({ effect }) => effect !== "PreferNoSchedule");
      if (isClosed || !isNodeReady(node)) return undefined;
      // A volume decides instead, because it may have moved.
      const hasClaim = pod.spec.volumes?.some(({ persistentVolumeClaim }) => persistentVolumeClaim !== undefined);
      if (hasClaim || volumes.list().some((one) => isSameService(imageVolumeOf(one), service))) return undefined;
      return (view) => (view.node === node ? undefined : failure);
    },
  };
}
