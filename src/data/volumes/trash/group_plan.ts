/**
 * Works out what else is affected when claims are undeleted, without any I/O:
 * - which existing claims have replaced the deleted claims;
 * - which other data must be restored too, because the same workloads used it.
 */

import { type InventoryInput, takeInventory } from "../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import { isBoundTo } from "../../../cluster/inventory/volume_items.ts";
import { type Workload, workloadsOf } from "../../../cluster/inventory/workloads.ts";
import { type ImageVolume, imageVolumeOf, isSameService } from "../../../wherry_api/storage/image_volumes.ts";
import { type ClaimState, createdAtMsOf, type DeletedClaim, hasDataOf, type Volume } from "./claim_plan.ts";
import { type Deletion, oneEntryPerVolume } from "./deletions.ts";
import { claimsUsedWith, originOf } from "./marks.ts";

/** The current state of one namespace. */
export interface NamespaceState {
  readonly input: InventoryInput;
  /** The namespace's stored data, such as its volumes and host paths. */
  readonly items: readonly Item[];
  readonly workloads: readonly Workload[];
}

export const namespaceStateOf = (input: InventoryInput): NamespaceState => ({
  input,
  items: takeInventory(input),
  workloads: workloadsOf(input),
});

/** The maximum time between the trash entries of claims that were deleted together. */
const sameDeletionWindowMs = 60_000;

/**
 * Returns the Compose service, mount path and replica ID (`slot`) that an image volume belongs to. Here, an "image
 * volume" is the anonymous volume for a VOLUME path in a Dockerfile. It is unrelated to Kubernetes' `image` volume
 * source.
 *
 * The values come from the PersistentVolume's annotation. The claim's annotation is not trusted, because ordinary users
 * can edit it.
 */
const imageVolumeInfoOf = (volume: Volume | undefined) => volume && imageVolumeOf(volume);
const isSamePath = (a: ImageVolume | undefined, b: ImageVolume) => isSameService(a, b) && a?.path === b.path;

/**
 * Pairs each deleted claim with the existing claim that replaced it. Ordinary claims are matched by name. Claims of
 * image volumes are matched by service and mount path.
 */
export function pairWithCurrentClaims(
  deletedClaims: readonly DeletedClaim[],
  namespaceState: NamespaceState,
): Omit<ClaimState, "untrashedCopies">[] {
  const { claims = [], volumes = [] } = namespaceState.input;
  const claimWithSameName = (deleted: DeletedClaim) =>
    claims.find(({ metadata }) => metadata.name === deleted.claim.metadata.name);
  const itemWithData = (deleted: DeletedClaim) =>
    namespaceState.items.find(({ volume, claim }) => claim && volume && hasDataOf(volume, deleted));
  const exactMatches = deletedClaims.map(
    (deleted) => (imageVolumeInfoOf(deleted.oldVolume) && itemWithData(deleted)?.claim) ?? claimWithSameName(deleted),
  );
  const pairedClaims = new Set(exactMatches);
  // Replicas are paired in the order of their slots, so that the volumes of one replica stay together.
  const slotOf = ({ oldVolume }: DeletedClaim) => imageVolumeInfoOf(oldVolume)?.slot ?? "";
  const successors = new Map(
    deletedClaims
      .filter((_, index) => exactMatches[index] === undefined)
      .sort((a, b) => slotOf(a).localeCompare(slotOf(b)))
      .map((deleted) => {
        const claim = successorsOf(deleted, namespaceState).find((item) => !pairedClaims.has(item.claim))?.claim;
        pairedClaims.add(claim);
        return [deleted, claim];
      }),
  );
  return deletedClaims.map((deleted, index) => {
    const currentClaim = exactMatches[index] ?? successors.get(deleted);
    return {
      ...deleted,
      currentClaim,
      currentVolume: currentClaim && volumes.find((volume) => isBoundTo(currentClaim, volume)),
    };
  });
}

/** The image volumes that may have taken the place of a deleted one, the most likely first. */
function successorsOf({ oldVolume, deletion }: DeletedClaim, { items, workloads }: NamespaceState): Item[] {
  const deletedImageVolume = imageVolumeInfoOf(oldVolume);
  if (deletedImageVolume === undefined) return [];
  const samePathVolumes = items.filter(
    ({ kind, volume }) => kind === "image-volume" && isSamePath(imageVolumeInfoOf(volume), deletedImageVolume),
  );
  const podCount = workloads.filter(
    ({ composeService, pod }) => pod !== undefined && isSameService(composeService, deletedImageVolume),
  ).length;
  /** Whether the volume belongs to another replica, and was in use at the same time as the deleted volume. */
  const isOfConcurrentReplica = ({ volume }: Item) =>
    volume !== undefined &&
    imageVolumeInfoOf(volume)?.slot !== deletedImageVolume.slot &&
    (originOf(volume)?.createdAtMs ?? createdAtMsOf(volume)) < deletion.deletedAtMs - 1000 &&
    (originOf(volume)?.deletedAtMs ?? Number.POSITIVE_INFINITY) > createdAtMsOf(oldVolume);
  const rank = (item: Item) =>
    imageVolumeInfoOf(item.volume)?.slot === deletedImageVolume.slot ? 0 : isOfConcurrentReplica(item) ? 2 : 1;
  // Exclude the volumes of other replicas, unless every pod already has a volume. In that case, the undeleted volume
  // has to replace an existing volume, or no pod would mount it until a restart.
  return samePathVolumes
    .filter((item) => (podCount > 0 && samePathVolumes.length >= podCount) || !isOfConcurrentReplica(item))
    .sort((a, b) => rank(a) - rank(b));
}

/** A deleted claim in the trash that is related to the claims being restored. */
export interface RelatedClaim {
  readonly deletion: Deletion;
  readonly name: string;
}

export interface GroupPlan {
  /** The claims that were deleted together with the requested data, and must be restored with it. */
  readonly additionalClaims: readonly RelatedClaim[];
  /**
   * Other claims that a pod needs, but that this undelete leaves in the trash. The pod waits until the user undeletes
   * them too.
   */
  readonly awaitedClaims: readonly RelatedClaim[];
  /** Existing volumes and paths that the same pods use. Their data is from a different time than the requested data. */
  readonly mismatchedItems: readonly Item[];
  /**
   * Other claims that were used with the requested data, but cannot be restored with it, because the trash has no data
   * for them from the same point in time.
   */
  readonly lostClaimNames: readonly string[];
  /** Other claims that were deleted at the same time. It is unknown whether the same pods used them. */
  readonly possiblyRelatedNames: readonly string[];
}

interface TrashedVolume extends RelatedClaim {
  readonly volume: Volume;
}

/** Finds the other data that belongs together with the claims and host paths that are being restored. */
export function planGroup(
  claimsToRestore: readonly Omit<ClaimState, "untrashedCopies">[],
  paths: readonly string[],
  namespaceState: NamespaceState,
  deletions: readonly Deletion[],
): GroupPlan {
  const { items, input } = namespaceState;
  // Include the deleted claims, because `workloadsOf` lists a StatefulSet replica only if its claim exists.
  const workloads = workloadsOf({
    ...input,
    claims: [...(input.claims ?? []), ...claimsToRestore.map(({ claim }) => claim)],
  });
  const isBeingRestored = ({ path, claim, volume }: Item) =>
    (volume === undefined && paths.includes(path ?? "")) ||
    claimsToRestore.some((state) => (claim && claim === state.currentClaim) || (volume && hasDataOf(volume, state)));
  const trashed = deletions
    .filter(({ kind }) => kind !== "path")
    .flatMap((deletion) =>
      [...oneEntryPerVolume(deletion).map(({ volume }) => volume), ...retainedVolumes(deletion, input)].map(
        (volume): TrashedVolume => ({ deletion, name: volume.spec.claimRef?.name ?? "", volume }),
      ),
    )
    .filter(({ name }) => name !== "" && !claimsToRestore.some(({ claim }) => claim.metadata.name === name));
  const otherItemsUsedBy = (consumers: readonly Workload[]) => {
    const names = new Set(consumers.map(({ name }) => name));
    const used = items.filter((item) => isGroupMember(item) && item.workloads.some(({ name }) => names.has(name)));
    return items.filter(
      (item) => isGroupMember(item) && !isBeingRestored(item) && used.some(({ group }) => group === item.group),
    );
  };
  const additionalClaims = new Set<TrashedVolume>();
  const awaitedClaims = new Set<TrashedVolume>();
  const lostClaimNames = new Set<string>();
  const possiblyRelatedNames = new Set<string>();
  const mismatchedItems = new Set(
    otherItemsUsedBy(items.filter((item) => !item.volume && isBeingRestored(item)).flatMap((item) => item.workloads)),
  );

  for (const state of claimsToRestore) {
    const { claim, oldVolume, currentVolume, deletion } = state;
    const imageVolume = imageVolumeInfoOf(oldVolume);
    const consumers = workloads.filter(
      ({ claims, composeService }) =>
        claims.includes(claim.metadata.name) || (imageVolume && isSameService(composeService, imageVolume)),
    );
    const timeApartMs = (other: TrashedVolume) => Math.abs(other.deletion.deletedAtMs - deletion.deletedAtMs);
    const trashedNearestInTime = trashed.toSorted((a, b) => timeApartMs(a) - timeApartMs(b));
    const successor = currentVolume && !hasDataOf(currentVolume, state) ? currentVolume : undefined;
    const hasDataFromSameTime = (other: TrashedVolume, otherSuccessor: Volume | undefined) => {
      if (other.deletion.reason !== deletion.reason || other.deletion.group !== deletion.group) return false;
      if (timeApartMs(other) <= sameDeletionWindowMs) return true;
      const [firstDeletionMs, lastDeletionMs] = [deletion.deletedAtMs, other.deletion.deletedAtMs].sort(
        (a, b) => a - b,
      ) as [number, number];
      const successorOfFirstDeleted = deletion.deletedAtMs === firstDeletionMs ? successor : otherSuccessor;
      // The volumes were deleted at different times. Their data still matches if no pod could run between the two
      // deletions. That is the case if both volumes existed at the first deletion, and the volume that was deleted
      // first stayed missing until the second deletion.
      const didCoexist = Math.max(createdAtMsOf(oldVolume), createdAtMsOf(other.volume)) <= firstDeletionMs;
      return (
        didCoexist &&
        (successorOfFirstDeleted === undefined ||
          createdAtMsOf(successorOfFirstDeleted) >= lastDeletionMs - sameDeletionWindowMs)
      );
    };

    for (const item of otherItemsUsedBy(consumers)) {
      const { volume } = item;
      const itemImageVolume = imageVolumeInfoOf(volume);
      const relatedClaim = trashedNearestInTime.find(
        (each) =>
          (itemImageVolume
            ? isSamePath(imageVolumeInfoOf(each.volume), itemImageVolume)
            : each.name === item.claim?.metadata.name) && hasDataFromSameTime(each, volume),
      );
      if (relatedClaim !== undefined) additionalClaims.add(relatedClaim);
      else if (successor !== undefined || (volume !== undefined && isFromAnotherTime(volume, state)))
        mismatchedItems.add(item);
    }
    // If no workload uses the claim any more, find the related claims through the old volume's annotation, which lists
    // the claims that were mounted together with that volume.
    const annotatedClaimNames = consumers.length === 0 ? oldVolume && claimsUsedWith(oldVolume) : undefined;
    for (const name of annotatedClaimNames ?? []) {
      if (claimsToRestore.some((each) => each.claim.metadata.name === name)) continue;
      const item = items.find((each) => each.claim?.metadata.name === name);
      const relatedClaim = trashedNearestInTime.find(
        (each) => each.name === name && hasDataFromSameTime(each, item?.volume),
      );
      if (relatedClaim !== undefined) additionalClaims.add(relatedClaim);
      else if (item?.volume === undefined) lostClaimNames.add(name);
      else if (!isBeingRestored(item) && (successor !== undefined || isFromAnotherTime(item.volume, state)))
        mismatchedItems.add(item);
    }
    for (const each of trashedNearestInTime) {
      const trashedImageVolume = imageVolumeInfoOf(each.volume);
      if (!hasDataFromSameTime(each, undefined) || input.claims?.some(({ metadata }) => metadata.name === each.name))
        continue;
      if (consumers.length === 0 && annotatedClaimNames === undefined && timeApartMs(each) <= sameDeletionWindowMs)
        possiblyRelatedNames.add(each.name);
      if (trashedImageVolume === undefined) {
        const isUsed = consumers.some(({ claims }) => claims.includes(each.name));
        if (!isUsed || [...additionalClaims, ...awaitedClaims].some(({ name }) => name === each.name)) continue;
        // Also restore a claim from a volumeClaimTemplate, because the StatefulSet would otherwise create an empty one.
        (isFromTemplate(each.name, input) ? additionalClaims : awaitedClaims).add(each);
        continue;
      }
      // Also restore an image volume, because the node would otherwise create an empty one.
      const pathHasVolume = [
        ...items,
        ...additionalClaims,
        ...claimsToRestore.map((deleted) => ({ volume: deleted.oldVolume })),
      ].some(({ volume }) => isSamePath(imageVolumeInfoOf(volume), trashedImageVolume));
      if (!pathHasVolume && consumers.some(({ composeService }) => isSameService(composeService, trashedImageVolume)))
        additionalClaims.add(each);
    }
  }
  return {
    additionalClaims: [...additionalClaims],
    awaitedClaims: [...awaitedClaims],
    mismatchedItems: [...mismatchedItems],
    lostClaimNames: [...lostClaimNames],
    possiblyRelatedNames: [...possiblyRelatedNames].sort(),
  };
}

/**
 * Returns the deletion's volumes with the Retain policy. Their data was not moved, so the trash has only their claims.
 */
function retainedVolumes({ recordSummary }: Deletion, { volumes = [] }: InventoryInput): Volume[] {
  return volumes.filter(
    ({ spec: { claimRef, persistentVolumeReclaimPolicy }, status }) =>
      persistentVolumeReclaimPolicy === "Retain" &&
      status.phase === "Released" &&
      recordSummary?.claims.some(({ uid }) => uid === claimRef?.uid),
  );
}

function isFromTemplate(claimName: string, { statefulSets = [] }: InventoryInput): boolean {
  return statefulSets.some(({ metadata, spec: { volumeClaimTemplates = [] } }) =>
    volumeClaimTemplates.some((each) => `${each.metadata?.name}-${metadata.name}` === claimName.replace(/-\d+$/, "")),
  );
}

/**
 * Whether the item is application data that must stay consistent with its workload's other data. `coverage.action` says
 * how backups treat the item.
 */
const isGroupMember = ({ kind, coverage: { action } }: Item) =>
  kind !== "dump" && kind !== "image" && action !== "system" && action !== "on-request" && action !== "unsupported";

/** Whether the volume was created after the deletion, and has data from a different period than the deleted volume. */
function isFromAnotherTime(volume: Volume, { oldVolume, deletion }: DeletedClaim): boolean {
  if (createdAtMsOf(volume) < deletion.deletedAtMs) return false;
  const origin = originOf(volume);
  return (
    origin === undefined || origin.createdAtMs > deletion.deletedAtMs || origin.deletedAtMs < createdAtMsOf(oldVolume)
  );
}
