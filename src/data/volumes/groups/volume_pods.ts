/** Relates pods to the replicated volumes that they use. */

import { pinnedNodeOf } from "../../../cluster/inventory/workloads.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { isSystemPath } from "../../../wherry_api/storage/host_paths.ts";

/**
 * Returns the PVCs that a pod uses, as "NAMESPACE/NAME". Returns none for a finished pod that is not being deleted.
 *
 * A pod that is being deleted always counts as using its PVCs, because it can block a failover. If its node is lost,
 * the pod stays Terminating forever, and a StatefulSet cannot create a replacement.
 */
export function claimKeysOfPod({ metadata, spec, status }: Observed<Pod>): string[] {
  const hasFinished = status.phase === "Succeeded" || status.phase === "Failed";
  if (hasFinished && metadata.deletionTimestamp === undefined) return [];
  const names = (spec.volumes ?? []).flatMap(
    ({ name, persistentVolumeClaim, ephemeral }) =>
      persistentVolumeClaim?.claimName ?? (ephemeral === undefined ? [] : `${metadata.name}-${name}`),
  );
  return [...new Set(names)].map((name) => `${metadata.namespace}/${name}`);
}

/** Whether a Compose service's pod would be replaced on another node, where it would miss no data. */
export function isMovableComposePod({ metadata, spec }: Observed<Pod>): boolean {
  return (
    metadata.labels?.[composeProjectLabel] !== undefined &&
    metadata.ownerReferences?.some(({ kind }) => kind === "ReplicaSet") === true &&
    pinnedNodeOf(spec) === undefined &&
    !spec.volumes?.some(
      ({ persistentVolumeClaim, ephemeral, hostPath }) =>
        persistentVolumeClaim ?? ephemeral ?? (hostPath && !isSystemPath(hostPath.path ?? "")),
    )
  );
}

/**
 * Returns the volume's PVC as "NAMESPACE/NAME". Returns undefined for a Released or Failed volume. Its PVC has been
 * deleted, so any PVC that now has that name is unrelated.
 */
export function claimKeyOfVolume({ spec: { claimRef }, status }: Observed<PersistentVolume>): string | undefined {
  if (claimRef === undefined || status.phase === "Released" || status.phase === "Failed") return undefined;
  return `${claimRef.namespace}/${claimRef.name}`;
}

/**
 * Whether the volume has a deletionTimestamp and is no longer bound. In that state, the provisioner moves the volume's
 * data to the trash.
 */
export function isBeingDeleted(volume: Observed<PersistentVolume>): boolean {
  return volume.metadata.deletionTimestamp !== undefined && claimKeyOfVolume(volume) === undefined;
}
