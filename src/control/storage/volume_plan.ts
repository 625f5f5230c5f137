/**
 * Pure functions that decide the next action for a PersistentVolume, based on the claim that it refers to.
 * volume_binder.ts executes the action.
 */

import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import { deletableHostPath } from "../../wherry_api/storage/local_path.ts";
import { type Claim, hasAnnotation, hasSameVolumeMode, type StoredVolume } from "./volume_match.ts";

export type VolumePlan =
  | { readonly action: "setPhase"; readonly phase: "Available" | "Bound" | "Released" }
  /** The claim is not bound yet. Enqueue it, so that it is bound to this volume or to another. */
  | { readonly action: "enqueueClaim" }
  /** The volume modes differ. Report this on both objects. */
  | { readonly action: "mismatch" }
  /** The claim is bound to another volume, so this one becomes available again. */
  | { readonly action: "unbind" }
  /** The claim is gone, and the reclaim policy cannot be applied. */
  | { readonly action: "fail"; readonly reason: string; readonly message: string };

/**
 * Decides the next action for a volume. `claim` is the claim that the volume's claimRef names, or undefined if no claim
 * with that name and UID exists.
 */
export function planVolume(volume: StoredVolume, claim: Claim | undefined): VolumePlan {
  const { claimRef, persistentVolumeReclaimPolicy } = volume.spec;
  if (claimRef === undefined) return { action: "setPhase", phase: "Available" };
  if (!claimRef.uid) {
    // The volume is pre-bound to a claim that may not exist yet.
    if (claim === undefined || hasSameVolumeMode(claim, volume)) return { action: "setPhase", phase: "Available" };
    return { action: "mismatch" };
  }
  if (claim === undefined) return planReleased(volume);
  if (!claim.spec.volumeName) return { action: hasSameVolumeMode(claim, volume) ? "enqueueClaim" : "mismatch" };
  if (claim.spec.volumeName === volume.metadata.name) return { action: "setPhase", phase: "Bound" };
  // The claim is bound to another volume. If this volume was provisioned just for that claim, release it so that it is
  // deleted.
  if (hasAnnotation(volume, volumeAnnotations.provisionedBy) && persistentVolumeReclaimPolicy === "Delete")
    return planReleased(volume);
  return { action: "unbind" };
}

/**
 * Decides the next action for a volume whose claim no longer needs it. This controller only marks the volume as
 * Released or Failed. The provisioner deletes the data.
 */
function planReleased(volume: StoredVolume): VolumePlan {
  const { persistentVolumeReclaimPolicy: policy, hostPath } = volume.spec;
  const provisioner = volume.metadata.annotations?.[volumeAnnotations.provisionedBy] ?? "kubernetes.io/";
  if (policy === "Recycle")
    return {
      action: "fail",
      reason: "VolumeFailedRecycle",
      message: "the reclaim policy Recycle is not supported: the volume's data is retained",
    };
  const hasDeleter = !provisioner.startsWith("kubernetes.io/") || deletableHostPath(volume) !== undefined;
  if (policy !== "Delete" || hasDeleter) return { action: "setPhase", phase: "Released" };
  const message =
    hostPath !== undefined
      ? `host_path deleter only supports /tmp/.+ but received provided ${hostPath.path}`
      : `error getting deleter volume plugin for volume "${volume.metadata.name}": no volume plugin matched`;
  return { action: "fail", reason: "VolumeFailedDelete", message };
}
