/** Relates pods to the replicated volumes that they use. */
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";

/**
 * Returns the PVCs that a pod uses, as "NAMESPACE/NAME". A finished pod uses none, unless it is terminating. A
 * terminating pod still counts, because it stays terminating forever if its node is lost, and a StatefulSet cannot
 * replace the pod until it is gone.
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

/**
 * Returns the volume's PVC as "NAMESPACE/NAME". Returns undefined for a Released or Failed volume. Its PVC has been
 * deleted, so any PVC that now has that name is unrelated.
 */
export function claimKeyOfVolume({ spec: { claimRef }, status }: Observed<PersistentVolume>): string | undefined {
  if (claimRef === undefined || status.phase === "Released" || status.phase === "Failed") return undefined;
  return `${claimRef.namespace}/${claimRef.name}`;
}

/**
 * Whether the provisioner is moving the volume's data to the trash. That starts once the volume is deleted and no
 * longer bound.
 */
export function isBeingDeleted(volume: Observed<PersistentVolume>): boolean {
  return volume.metadata.deletionTimestamp !== undefined && claimKeyOfVolume(volume) === undefined;
}
