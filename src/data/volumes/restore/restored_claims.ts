/**
 * Decides which volume a claim gets when it is restored from a backup. It does no I/O; namespace_volumes.ts applies the
 * plans.
 */

import { isDeepStrictEqual } from "node:util";
import { isBoundTo, isReservedFor } from "../../../cluster/inventory/volume_items.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import { type PersistentVolumeClaim, storageClassAnnotation } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { localPathLocation } from "../../../wherry_api/storage/local_path.ts";

export type Claim = Observed<PersistentVolumeClaim>;
export type Volume = Observed<PersistentVolume>;

export type ClaimPlan =
  /** Restore the claim unchanged, because it had no volume. */
  | { readonly action: "keep" }
  /** Bind the claim to `volume`, which still exists in the cluster. */
  | { readonly action: "rebind"; readonly volume: Volume }
  /** Re-create `volume` from the backup. Its PersistentVolume was deleted, but its storage was retained. */
  | { readonly action: "recreate"; readonly volume: Volume }
  | { readonly action: "provision"; readonly why: string }
  /**
   * Leave the claim without a volume until the user decides what to do. If `volumeName` is absent, the restored claim
   * has the phase Lost.
   */
  | { readonly action: "leaveUnbound"; readonly why: string; readonly volumeName?: string };

export interface ClaimPlanInput {
  /** The volumes in the backup. */
  readonly backedUpVolumes: readonly Volume[];
  /** The volumes in the cluster. Undefined if the user may not list volumes. */
  readonly existingVolumes: readonly Volume[] | undefined;
  readonly nodes: readonly string[];
  /** Whether the backup is being restored into the cluster that it was taken from. */
  readonly isSameCluster: boolean;
}

const hasAnnotation = ({ metadata }: Claim | Volume, annotation: string) =>
  metadata.annotations?.[annotation] !== undefined;
const classOf = ({ metadata, spec }: Claim | Volume) =>
  metadata.annotations?.[storageClassAnnotation] ?? spec.storageClassName ?? "";

export function planRestoredClaim(claim: Claim, state: ClaimPlanInput): ClaimPlan {
  const { backedUpVolumes, existingVolumes } = state;
  // The claim may have been bound after the backup was taken.
  const laterBoundVolume = existingVolumes?.find(({ spec }) => spec.claimRef?.uid === claim.metadata.uid);
  const volumeName = claim.spec.volumeName || laterBoundVolume?.metadata.name;
  if (volumeName === undefined) return { action: "keep" };
  if (existingVolumes === undefined)
    return {
      action: "leaveUnbound",
      volumeName,
      why: `you may not list volumes, so ${volumeName} could not be checked`,
    };
  const wasBound = hasAnnotation(claim, volumeAnnotations.bindCompleted) || laterBoundVolume !== undefined;
  const backedUpVolume = backedUpVolumes.find(({ metadata }) => metadata.name === volumeName);
  const volume = existingVolumes.find(({ metadata }) => metadata.name === volumeName);
  // Use the volume's claimRef to find out which claim owned the volume. The claim's own volumeName and annotations
  // prove nothing, because the user who creates a claim can set them to any value.
  const belongedToOtherClaim =
    backedUpVolume?.spec.claimRef !== undefined &&
    !isBoundTo(claim, backedUpVolume) &&
    !isReservedFor(backedUpVolume, claim.metadata);
  if (belongedToOtherClaim && laterBoundVolume === undefined) return { action: "keep" };
  if (!wasBound && (volume === undefined || !refersToClaim(volume, claim))) return { action: "keep" };
  if (volume === undefined) return planWithoutVolume(claim, volumeName, backedUpVolume, { ...state, existingVolumes });
  if (volume.metadata.deletionTimestamp !== undefined)
    return (
      planNewVolume(claim, volume, `its volume ${volumeName} is being deleted`, existingVolumes) ?? {
        action: "leaveUnbound",
        volumeName,
        why: `its volume ${volumeName} is being deleted`,
      }
    );
  if (
    backedUpVolume !== undefined &&
    backedUpVolume.metadata.uid !== volume.metadata.uid &&
    !isSameStorage(backedUpVolume, volume)
  )
    return {
      action: "leaveUnbound",
      why: `${volumeName} is now a different volume; the original was ${describeLocation(backedUpVolume)}`,
    };
  const { claimRef } = volume.spec;
  if (claimRef !== undefined && !refersToClaim(volume, claim))
    return {
      action: "leaveUnbound",
      volumeName,
      why: `its volume ${volumeName} was taken by the claim ${claimRef.namespace}/${claimRef.name}`,
    };
  return { action: "rebind", volume };
}

function planWithoutVolume(
  claim: Claim,
  volumeName: string,
  backedUpVolume: Volume | undefined,
  { existingVolumes, nodes, isSameCluster }: ClaimPlanInput & { readonly existingVolumes: readonly Volume[] },
): ClaimPlan {
  const goneMessage = `its volume ${volumeName} no longer exists`;
  if (backedUpVolume === undefined) return { action: "leaveUnbound", volumeName, why: goneMessage };
  const sameStorageVolume = existingVolumes.find((volume) => isSameStorage(backedUpVolume, volume));
  if (sameStorageVolume !== undefined)
    return {
      action: "leaveUnbound",
      why: `${goneMessage}, and its storage now belongs to the volume ${sameStorageVolume.metadata.name}`,
    };
  const node = localPathLocation(backedUpVolume)?.nodeName ?? imageVolumeOf(backedUpVolume)?.node;
  const isNodeInCluster = node === undefined || nodes.includes(node);
  const isRetained = backedUpVolume.spec.persistentVolumeReclaimPolicy === "Retain";
  // Re-create the volume only in the same cluster. Elsewhere, the original cluster may still use the storage.
  if (isRetained && isSameCluster && isNodeInCluster) return { action: "recreate", volume: backedUpVolume };
  const why = `${isSameCluster ? goneMessage : `its volume ${volumeName} is not in this cluster`} (it was ${describeLocation(backedUpVolume)})`;
  return planNewVolume(claim, backedUpVolume, why, existingVolumes) ?? { action: "leaveUnbound", volumeName, why };
}

/**
 * Plans a new, empty volume for the claim. Returns undefined if `oldVolume` was not dynamically provisioned for the
 * claim.
 */
function planNewVolume(
  claim: Claim,
  oldVolume: Volume,
  why: string,
  existingVolumes: readonly Volume[],
): ClaimPlan | undefined {
  // An "image volume" backs a Dockerfile's VOLUME path. Such volumes are always dynamically provisioned, so the checks
  // below are not needed.
  if (imageVolumeOf(claim) !== undefined) return { action: "provision", why };
  if (
    !hasAnnotation(oldVolume, volumeAnnotations.provisionedBy) ||
    !hasAnnotation(claim, volumeAnnotations.boundByController)
  )
    return undefined;
  // Do not request a new volume if an unbound volume of the same class exists. The PV controller would bind the claim
  // to that volume instead, and it may contain unrelated data.
  const unboundVolume = existingVolumes.find(
    (volume) => volume.spec.claimRef === undefined && classOf(volume) === classOf(claim),
  );
  if (unboundVolume === undefined) return { action: "provision", why };
  return {
    action: "leaveUnbound",
    why: `${why}, and a new claim could bind to the unrelated volume ${unboundVolume.metadata.name}`,
  };
}

function refersToClaim({ spec: { claimRef } }: Volume, { metadata }: Claim): boolean {
  return claimRef?.namespace === metadata.namespace && claimRef?.name === metadata.name;
}

/** The fields that say where a volume's data is. */
function storageOf({ spec }: Volume): unknown {
  const { csi, nfs, hostPath, local, nodeAffinity } = spec;
  if (csi !== undefined) return { driver: csi.driver, handle: csi.volumeHandle };
  if (nfs !== undefined) return { server: nfs.server, path: nfs.path };
  if (hostPath !== undefined || local !== undefined) return { path: (hostPath ?? local)?.path, nodeAffinity };
  const nonStorageFields = /^(claimRef|capacity|accessModes|mountOptions|persistentVolumeReclaimPolicy|\w+ClassName)$/;
  return Object.fromEntries(Object.entries(spec).filter(([field]) => !nonStorageFields.test(field)));
}

const isSameStorage = (a: Volume, b: Volume) => isDeepStrictEqual(storageOf(a), storageOf(b));

export function describeLocation(volume: Volume): string {
  const { csi, nfs, hostPath, local } = volume.spec;
  const location = localPathLocation(volume);
  if (location !== undefined) return `${location.path} on node ${location.nodeName}`;
  if (csi !== undefined) return `${csi.volumeHandle} of ${csi.driver}`;
  if (nfs !== undefined) return `${nfs.server}:${nfs.path}`;
  return (hostPath ?? local)?.path ?? "on external storage";
}
