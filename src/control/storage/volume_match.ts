/**
 * Pure functions that match a claim to a PersistentVolume by Kubernetes' rules. Used by the binder and the scheduler.
 */
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import { type PersistentVolumeClaim, storageClassAnnotation } from "../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../kinds/kind.ts";
import { compareQuantities, parseQuantity } from "../../kinds/machinery/quantity.ts";
import { matchesSelector } from "../../kinds/meta/label_selector.ts";

export type Claim = Observed<PersistentVolumeClaim>;
export type StoredVolume = Observed<PersistentVolume>;

export function hasAnnotation({ metadata }: Pick<Claim, "metadata">, annotation: string): boolean {
  return metadata.annotations?.[annotation] !== undefined;
}

/** The storage class name, or "" for none. */
export function storageClassNameOf({ metadata, spec }: Claim | StoredVolume): string {
  return metadata.annotations?.[storageClassAnnotation] ?? spec.storageClassName ?? "";
}

export const requestedStorageOf = ({ spec }: Claim) => parseQuantity(spec.resources?.requests?.storage ?? "0");
export const capacityOf = ({ spec }: StoredVolume) => parseQuantity(spec.capacity?.storage ?? "0");

/** Whether the volume is bound or pre-bound to the claim. */
export function isBoundOrPreBoundTo({ spec: { claimRef } }: StoredVolume, { metadata }: Claim): boolean {
  if (claimRef === undefined || claimRef.name !== metadata.name || claimRef.namespace !== metadata.namespace)
    return false;
  return !claimRef.uid || claimRef.uid === metadata.uid;
}

export function hasSameVolumeMode({ spec: claim }: Claim, { spec: volume }: StoredVolume): boolean {
  return (claim.volumeMode ?? "Filesystem") === (volume.volumeMode ?? "Filesystem");
}

const supportsAccessModes = ({ spec: volume }: StoredVolume, { spec: claim }: Claim) =>
  (claim.accessModes ?? []).every((mode) => volume.accessModes?.includes(mode));

/**
 * For a claim that requests a volume by name, returns why that volume cannot satisfy the claim, or undefined if it can.
 */
export function whyVolumeMismatches(volume: StoredVolume, claim: Claim): string | undefined {
  if (compareQuantities(requestedStorageOf(claim), capacityOf(volume)) > 0) return "requested PV is too small";
  if (storageClassNameOf(volume) !== storageClassNameOf(claim)) return "storageClassName does not match";
  if ((volume.spec.volumeAttributesClassName ?? "") !== (claim.spec.volumeAttributesClassName ?? ""))
    return "volumeAttributesClassName does not match";
  if (!hasSameVolumeMode(claim, volume)) return "incompatible volumeMode";
  return supportsAccessModes(volume, claim) ? undefined : "incompatible accessMode";
}

export interface VolumeSearch {
  /**
   * If true, only a volume that is pre-bound to the claim can match. The binder sets this for a WaitForFirstConsumer
   * claim, because choosing an unbound volume for such a claim is up to the scheduler.
   */
  readonly onlyPreBound?: boolean;
  /** Whether the volume is accessible from the node. */
  readonly isAccessible?: (volume: StoredVolume) => boolean;
  /** The names of volumes that are tentatively assigned to other claims. */
  readonly excludedVolumeNames?: ReadonlySet<string>;
}

/**
 * The volume that is pre-bound to the claim, or else the best available match: fewest access modes first, then smallest
 * capacity.
 */
export function bestVolume(
  claim: Claim,
  volumes: readonly StoredVolume[],
  search: VolumeSearch = {},
): StoredVolume | undefined {
  const { onlyPreBound = false, isAccessible = () => true, excludedVolumeNames } = search;
  const requested = requestedStorageOf(claim);
  const candidates = volumes.filter(
    (volume) =>
      !excludedVolumeNames?.has(volume.metadata.name) &&
      volume.metadata.deletionTimestamp === undefined &&
      supportsAccessModes(volume, claim) &&
      hasSameVolumeMode(claim, volume) &&
      (volume.spec.volumeAttributesClassName ?? "") === (claim.spec.volumeAttributesClassName ?? "") &&
      compareQuantities(capacityOf(volume), requested) >= 0,
  );
  const preBound = candidates.find((volume) => isBoundOrPreBoundTo(volume, claim));
  if (preBound !== undefined) return isAccessible(preBound) ? preBound : undefined;
  if (onlyPreBound) return undefined;
  const availableVolumes = candidates.filter(
    (volume) =>
      volume.spec.claimRef === undefined &&
      volume.status.phase === "Available" &&
      storageClassNameOf(volume) === storageClassNameOf(claim) &&
      (claim.spec.selector === undefined || matchesSelector(claim.spec.selector, volume.metadata.labels)) &&
      isAccessible(volume),
  );
  const [best] = availableVolumes.sort(
    (a, b) =>
      (a.spec.accessModes?.length ?? 0) - (b.spec.accessModes?.length ?? 0) ||
      compareQuantities(capacityOf(a), capacityOf(b)) ||
      (a.metadata.name < b.metadata.name ? -1 : 1),
  );
  return best;
}
