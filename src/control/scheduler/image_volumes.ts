import { namespaceKind } from "../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import {
  composeServiceOf,
  imageVolumeOf,
  isClaimed,
  isFromDeletedNamespace,
  isSameService,
} from "../../wherry_api/storage/image_volumes.ts";
import type { PluginHost, SchedulerPlugin } from "./plugin.ts";

/**
 * Creates a plugin that keeps a Docker Compose service with its data. If an earlier pod of the service left image
 * volumes on a node, the new pod must run on that node. Here, "image volumes" are the volumes for a Dockerfile's VOLUME
 * paths, not Kubernetes' `image` volumes.
 */
export function createComposeImageVolumesPlugin(host: PluginHost): SchedulerPlugin {
  const volumes = host.informers.of(persistentVolumeKind);
  const namespaces = host.informers.of(namespaceKind);
  const retryIfImageVolume = (volume: Parameters<typeof imageVolumeOf>[0]) => {
    if (imageVolumeOf(volume) !== undefined) host.retry();
  };
  volumes.on({ update: retryIfImageVolume, delete: retryIfImageVolume });
  return {
    name: "ComposeImageVolumes",
    prepare(pod, nodes) {
      const service = composeServiceOf(pod);
      if (service === undefined || pod.metadata.ownerReferences?.some(({ kind }) => kind === "DaemonSet"))
        return undefined;
      const namespace = namespaces.get(undefined, service.namespace);
      const serviceVolumes = volumes.list().flatMap((volume) => {
        if (namespace !== undefined && isFromDeletedNamespace(volume, namespace)) return [];
        const record = imageVolumeOf(volume);
        const belongsToService = record !== undefined && isSameService(record, service) && isClaimed(volume);
        return belongsToService ? [{ ...record, claim: volume.spec.claimRef?.name }] : [];
      });
      // Find the nodes that have a replica's data but no pod that uses it, and collect their volumes. All image volumes
      // of one replica have the same `slot` ID, so a node has unused data if it has more distinct slots than running
      // replicas.
      const volumesOnNodesWithUnusedData = serviceVolumes.filter(({ node }) => {
        const slots = new Set(serviceVolumes.filter((other) => other.node === node).map(({ slot }) => slot));
        const runningReplicas = nodes
          .find((view) => view.node.metadata.name === node)
          ?.pods.filter(
            (other) => !other.metadata.deletionTimestamp && isSameService(composeServiceOf(other), service),
          );
        return slots.size > (runningReplicas?.length ?? 0);
      });
      if (volumesOnNodesWithUnusedData.length === 0) return undefined;
      const claimLocations = volumesOnNodesWithUnusedData.map(({ claim, node }) => `${claim} on ${node}`).join(", ");
      const reasons = [
        `node(s) didn't have the service's image volumes (delete the claims to start empty: ${claimLocations})`,
      ];
      return (view) =>
        volumesOnNodesWithUnusedData.some(({ node }) => node === view.node.metadata.name)
          ? undefined
          : { reasons, isResolvableByPreemption: false };
    },
  };
}
