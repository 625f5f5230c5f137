/**
 * Decides the next action for a PersistentVolume from the claim that it refers to. Pure; volume_binder.ts executes it.
 */
import { deletableHostPath } from "../../kinds/storage/local_path.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import { type Claim, has, type StoredVolume, sameMode } from "./volume_match.ts";

export type VolumePlan =
  | { readonly action: "phase"; readonly phase: "Available" | "Bound" | "Released" }
  /** The claim must be looked at: it binds, or finds another volume. */
  | { readonly action: "lookAtClaim" }
  /** They want different modes: both are told. */
  | { readonly action: "mismatch" }
  /** Its claim has another volume: it is free again. */
  | { readonly action: "unbind" }
  /** Its claim is gone, and nobody here can delete what it holds. */
  | { readonly action: "fail"; readonly reason: string; readonly message: string };

/** `claim`: the one that the volume names, with the same uid; undefined when the API has it no more. */
export function planVolume(volume: StoredVolume, claim: Claim | undefined): VolumePlan {
  const { claimRef, persistentVolumeReclaimPolicy } = volume.spec;
  if (claimRef === undefined) return { action: "phase", phase: "Available" };
  if (!claimRef.uid) {
    // It is promised to a claim that may not be there yet.
    if (claim === undefined || sameMode(claim, volume)) return { action: "phase", phase: "Available" };
    return { action: "mismatch" };
  }
  if (claim === undefined) return planReleased(volume);
  if (!claim.spec.volumeName) return { action: sameMode(claim, volume) ? "lookAtClaim" : "mismatch" };
  if (claim.spec.volumeName === volume.metadata.name) return { action: "phase", phase: "Bound" };
  // Made for a claim that has found another one meanwhile.
  if (has(volume, volumeAnnotations.provisionedBy) && persistentVolumeReclaimPolicy === "Delete")
    return planReleased(volume);
  return { action: "unbind" };
}

/** What it holds is deleted by whoever made it; this controller only says that the volume is released. */
function planReleased(volume: StoredVolume): VolumePlan {
  const { persistentVolumeReclaimPolicy: policy, hostPath } = volume.spec;
  const provisioner = volume.metadata.annotations?.[volumeAnnotations.provisionedBy] ?? "kubernetes.io/";
  if (policy === "Recycle")
    return {
      action: "fail",
      reason: "VolumeFailedRecycle",
      message: "the reclaim policy Recycle is not supported: the volume's data is retained",
    };
  const isOthers = !provisioner.startsWith("kubernetes.io/") || deletableHostPath(volume) !== undefined;
  if (policy !== "Delete" || isOthers) return { action: "phase", phase: "Released" };
  const message =
    hostPath !== undefined
      ? `host_path deleter only supports /tmp/.+ but received provided ${hostPath.path}`
      : `error getting deleter volume plugin for volume "${volume.metadata.name}": no volume plugin matched`;
  return { action: "fail", reason: "VolumeFailedDelete", message };
}
