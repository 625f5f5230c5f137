/**
 * Converts PersistentVolumes to items of the backup inventory, and decides which PVC a volume is bound to. An "image
 * volume" is the storage that Wherry creates for a Dockerfile VOLUME of a Compose service.
 */
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isReplicated, replicaRecordOf } from "../../kinds/storage/replicated.ts";
import { imageVolumeOf, isSameService } from "../../wherry_api/storage/image_volumes.ts";
import { backupAnnotation } from "../../wherry_api/storage/volume_backup.ts";
import {
  type BackupCoverage,
  claimItemId,
  excludeAnnotation,
  parseAnnotationList,
  type UngroupedItem,
  whyInvalidExcludes,
} from "./item.ts";
import type { Workload } from "./workloads.ts";

type Volume = Observed<PersistentVolume>;
type Claim = Observed<PersistentVolumeClaim>;

/**
 * Whether the volume is bound to the claim, according to the volume's `claimRef`. The claim's `volumeName` is not used,
 * because a user can set it to any volume.
 */
export function isBoundTo({ metadata }: Claim, { spec: { claimRef } }: Volume): boolean {
  if (claimRef?.namespace !== metadata.namespace || claimRef?.name !== metadata.name) return false;
  return claimRef.uid === metadata.uid;
}

/** Whether the volume is not bound yet, but its `claimRef` reserves it for a PVC with this namespace and name. */
export function isReservedFor(
  { spec: { claimRef } }: Volume,
  { namespace, name }: { readonly namespace?: string | undefined; readonly name: string },
): boolean {
  return claimRef?.namespace === namespace && claimRef?.name === name && !claimRef.uid;
}

/**
 * Returns the volume that is bound to or reserved for the claim. The claim's `volumeName` is not trusted on its own,
 * because it could name another claim's volume.
 */
export function volumeOfClaim(claim: Claim, volumes: readonly Volume[]): Volume | undefined {
  const volume = volumes.find(({ metadata }) => metadata.name === claim.spec.volumeName);
  return volume !== undefined && (isBoundTo(claim, volume) || isReservedFor(volume, claim.metadata))
    ? volume
    : undefined;
}

/**
 * Returns the node that has the volume's data. For a replicated volume, that is its primary node (`holder`). For other
 * volumes, the node affinity must list exactly one node.
 */
export function nodeOfVolume(volume: Volume): string | undefined {
  const affinityNodes = (volume.spec.nodeAffinity?.required?.nodeSelectorTerms ?? [])
    .flatMap(({ matchExpressions = [], matchFields = [] }) => [...matchExpressions, ...matchFields])
    .filter(({ key, operator }) => operator === "In" && (key === "kubernetes.io/hostname" || key === "metadata.name"))
    .flatMap(({ values = [] }) => values);
  return replicaRecordOf(volume)?.holder ?? (affinityNodes.length === 1 ? affinityNodes[0] : undefined);
}

/** Whether the volume is being deleted, and so no longer needs a backup. */
function isBeingDeleted({ metadata, spec, status }: Volume): boolean {
  if (status.phase === "Released" && spec.persistentVolumeReclaimPolicy === "Delete") return true;
  return metadata.deletionTimestamp !== undefined && status.phase !== "Bound";
}

export function volumeItems(
  volumes: readonly Volume[],
  claims: readonly Claim[],
  workloads: readonly Workload[],
): UngroupedItem[] {
  const claimByUid = new Map(claims.map((claim) => [claim.metadata.uid, claim]));
  const boundClaimOf = (volume: Volume) => {
    const claim = claimByUid.get(volume.spec.claimRef?.uid ?? "");
    return claim !== undefined && isBoundTo(claim, volume) ? claim : undefined;
  };
  const byNamespace = Map.groupBy(workloads, ({ namespace }) => namespace);
  const liveVolumes = volumes.filter((volume) => !isBeingDeleted(volume));
  const claimedImageVolumes = liveVolumes.flatMap((volume) => (boundClaimOf(volume) && imageVolumeOf(volume)) ?? []);
  return liveVolumes.flatMap((volume): UngroupedItem[] => {
    const { metadata, spec } = volume;
    const claim = boundClaimOf(volume);
    const namespace = spec.claimRef?.namespace;
    const imageVolume = claim && imageVolumeOf(volume);
    const mountingWorkloads = (byNamespace.get(claim?.metadata.namespace ?? "") ?? []).filter(
      ({ claims: names, composeService, pod }) =>
        names.includes(claim?.metadata.name ?? "") ||
        // An image volume is used only by the service's replica on the same node. Replicas on other nodes have separate
        // image volumes.
        (imageVolume &&
          isSameService(composeService, imageVolume) &&
          (pod?.spec.nodeName || imageVolume.node) === imageVolume.node),
    );
    const node = nodeOfVolume(volume) ?? mountingWorkloads.find(({ pod }) => pod?.spec.nodeName)?.node;
    const annotations = { ...metadata.annotations, ...claim?.metadata.annotations };
    const excludes = parseAnnotationList(annotations[excludeAnnotation]);
    const coverage = coverageOf(volume, annotations[backupAnnotation] ?? "true", excludes, node);
    // Skip a statically provisioned volume that has neither a claim nor a node, because it has no data to lose.
    if (!spec.claimRef?.name && node === undefined) return [];
    const title = `volume ${spec.claimRef?.name ? `${namespace}/${spec.claimRef.name}` : metadata.name}`;
    const common = {
      title,
      namespace,
      node,
      coverage,
      excludes,
      workloads: mountingWorkloads,
      volume,
      claim,
      path: spec.local?.path,
    };
    if (claim === undefined) return [{ ...common, kind: "volume", id: `volume/${metadata.name}` }];
    if (imageVolume === undefined)
      return [{ ...common, kind: "claim", id: claimItemId(namespace ?? "", claim.metadata.name) }];
    // Each replica of a service has its own image volumes, so the item ID must tell the replicas apart. The oldest
    // replica gets no suffix, and the others get #1, #2 and so on. An older replica has a lower `slot`.
    const olderReplicaCount = claimedImageVolumes.filter(
      (other) => isSameService(other, imageVolume) && other.path === imageVolume.path && other.slot < imageVolume.slot,
    ).length;
    const id = `image-volume/${imageVolume.namespace}/${imageVolume.project}/${imageVolume.service}${olderReplicaCount === 0 ? "" : `#${olderReplicaCount}`}`;
    return [{ ...common, kind: "image-volume", id: `${id}${imageVolume.path}` }];
  });
}

function coverageOf(
  volume: Volume,
  annotationValue: string,
  excludes: readonly string[],
  node: string | undefined,
): BackupCoverage {
  if (annotationValue === "false")
    return { action: "excluded", reason: `its annotation ${backupAnnotation} is "false"` };
  if ((volume.spec.local === undefined && !isReplicated(volume)) || volume.spec.volumeMode === "Block")
    return { action: "unsupported", reason: "only local and replicated volumes are saved" };
  if (annotationValue !== "true")
    return {
      action: "invalid",
      reason: `its annotation ${backupAnnotation} is "${annotationValue}": use "true" or "false"`,
    };
  const unknownNode = "its node is unknown, because its node affinity does not name one node and no pod uses it";
  const reason = whyInvalidExcludes(excludes) ?? (node === undefined ? unknownNode : undefined);
  return reason === undefined ? { action: "save" } : { action: "invalid", reason };
}
