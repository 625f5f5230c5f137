/**
 * Decides how `wherry undelete` recovers a deleted claim's data from the nodes' trash. It does no I/O;
 * ../undelete/undelete_steps.ts applies the plans.
 *
 * Terms:
 * - Holder: the node that serves a replicated volume. Its standby is the node that receives periodic copies.
 * - Secondary copy: a trash entry with a volume's copies or snapshots, on a node other than the holder.
 * - Pool: the btrfs file system in which a node stores replicated volumes.
 * - Record: a volume's replication state, stored in an annotation of its PersistentVolume.
 * - Hold: a stored marker that keeps pods from using data during an operation such as a restore.
 */

import { nodeOfVolume } from "../../../cluster/inventory/volume_items.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { compareQuantities, parseQuantity } from "../../../kinds/machinery/quantity.ts";
import { formatTime } from "../../../kinds/meta/timestamp.ts";
import { type ReplicaRecord, replicaAnnotation, replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { holdAnnotation, holdOf } from "../../../kinds/storage/volume_hold.ts";
import { composeProjectLabel, imageVolumeKey, imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { localPathLocation } from "../../../wherry_api/storage/local_path.ts";
import { parentOf } from "../paths.ts";
import { parseCopyName, roundIdOf } from "../replication/snapshot_names.ts";
import type { Deletion, NodeTrashEntry, TrashContents } from "./deletions.ts";
import { dataKeyOf, isSecondaryCopy } from "./keep.ts";
import {
  type Origin,
  originAnnotation,
  originOf,
  type Recovery,
  recoveryAnnotation,
  recoveryOf,
  replacedAnnotation,
  undeleteOperation,
} from "./marks.ts";
import type { Claim } from "./undeleted_objects.ts";

export type Volume = Observed<PersistentVolume>;

/** A deleted claim that is to be restored. */
export interface DeletedClaim {
  readonly deletion: Deletion;
  /** The claim as it was when it was deleted. */
  readonly claim: Claim;
  /** The key that identifies the claim's data in the trash (see `dataKeyOf`). */
  readonly key: string;
  /** The claim's volume at the time of the deletion. */
  readonly oldVolume: Volume | undefined;
}

/** A copy or snapshot from which a replicated volume can be restored if its holder's data is lost. */
export interface FallbackCopy {
  readonly nodeName: string;
  readonly timeMs: number;
  /** The standby's copy to use (default: the newest). */
  readonly copy?: string | undefined;
  /** The snapshot to use. Set if the node has snapshots but no standby copy. */
  readonly snapshot?: string | undefined;
  /**
   * The copy's trash entry. Absent if the node was down during the deletion, and has not moved the copy to its trash.
   */
  readonly entry?: NodeTrashEntry | undefined;
}

export interface ClaimState extends DeletedClaim {
  /** The existing claim that has replaced the deleted claim, if any, and the volume that is bound to it. */
  readonly currentClaim: Claim | undefined;
  readonly currentVolume: Volume | undefined;
  /** The copies that are still in a node's pool instead of its trash, because the node was down during the deletion. */
  readonly untrashedCopies: readonly FallbackCopy[];
}

export interface PlanContext {
  readonly trash: TrashContents;
  readonly volumes: readonly Volume[];
  readonly nowMs: number;
  /** Whether older data may be used even though newer data may still exist on an unreachable node. */
  readonly allowPartial: boolean;
}

export type ClaimDataPlan =
  /** Create `volume`, and move its data out of the trash. */
  | {
      readonly action: "recover";
      readonly volume: PersistentVolume & { readonly metadata: { readonly name: string } };
      readonly recovery: Recovery | undefined;
      /** The other nodes' copies of a replicated volume. */
      readonly secondaryCopies: readonly Recovery[];
      /** The copy that replaces the holder's lost data, if one is used. */
      readonly fallbackCopy?: FallbackCopy | undefined;
    }
  /** Bind the claim to the existing PersistentVolume, which was retained or was created by an earlier undelete. */
  | { readonly action: "rebind"; readonly volume: Volume; readonly recovery: Recovery | undefined }
  /**
   * Keep the current claim and volume, and replace the volume's data with the data in `entry`. `entry` is undefined if
   * the data has already been replaced.
   */
  | { readonly action: "swap"; readonly volume: Volume; readonly entry: NodeTrashEntry | undefined }
  /** Wait, because the volume's data is still being moved to the trash. */
  | { readonly action: "wait"; readonly why: string }
  | { readonly action: "missing"; readonly why: string };

/**
 * Returns the node whose trash receives the volume's data on deletion, or undefined if the volume type has no trash.
 */
export const trashNodeOf = (volume: Volume) =>
  localPathLocation(volume)?.nodeName ?? replicaRecordOf(volume)?.holder ?? imageVolumeOf(volume)?.node;

export const createdAtMsOf = (volume: Volume | undefined): number =>
  Date.parse(volume?.metadata.creationTimestamp ?? "") || 0;

const maxOriginKeys = 8;

/** Builds the origin annotation for an undeleted volume. The annotation records where the volume's data came from. */
export function originFor({ key, oldVolume, deletion }: DeletedClaim): Origin {
  const earlierDataKeys = (oldVolume && originOf(oldVolume)?.keys) ?? [];
  const keys = [...new Set([key, ...earlierDataKeys])].slice(0, maxOriginKeys);
  return { keys, createdAtMs: createdAtMsOf(oldVolume), deletedAtMs: deletion.deletedAtMs };
}

/**
 * Whether the volume contains the deleted claim's data. Comparing volume names is not enough, because a restore may
 * create a volume with the same name but different data.
 */
export function hasDataOf(volume: Volume, { key, claim, oldVolume }: DeletedClaim): boolean {
  if (originOf(volume)?.keys[0] === key) return true;
  const hold = holdOf(volume);
  if (hold?.operation === undeleteOperation && hold.data?.key === key) return true;
  if (key === claim.metadata.uid && volume.metadata.uid === oldVolume?.metadata.uid) return true;
  if (volume.metadata.name !== claim.spec.volumeName || originOf(volume) !== undefined) return false;
  // The name matches, but the volume has no origin annotation to identify its data. Accept the volume in two cases:
  // - The data was retained, and an administrator re-created its PersistentVolume.
  // - A version before 0.2.1 began this undelete.
  const wasRetained = key === claim.metadata.uid && oldVolume?.spec.persistentVolumeReclaimPolicy === "Retain";
  return (wasRetained && !volume.spec.claimRef?.uid) || recoveryOf(volume) !== undefined;
}

const missingBecause = (why: string): ClaimDataPlan => ({ action: "missing", why });
const unreachablePlan = (nodeName: string) => missingBecause(`its data is on node ${nodeName}, which is unreachable`);

export function planClaimData(state: ClaimState, context: PlanContext): ClaimDataPlan {
  const { trash, volumes } = context;
  const { key, currentVolume } = state;
  const entries = trash.deletions.flatMap((each) => each.entries).filter((each) => dataKeyOf(each) === key);
  const entry = entries.find((each) => !isSecondaryCopy(each));
  const secondaryCopies = entries.filter(isSecondaryCopy);
  const existingVolume = volumes.find((volume) => hasDataOf(volume, state));
  if (existingVolume !== undefined && !isDeletionStuck(existingVolume, trash))
    return planForExistingVolume(state, existingVolume, entry, trash);
  if (entry === undefined) return planFromFallback(state, secondaryCopies, context) ?? planMissing(state, trash);
  const isLocalPathDirectory = entry.storage === undefined && localPathLocation(entry.volume) !== undefined;
  if (isLocalPathDirectory || replicaRecordOf(entry.volume) !== undefined)
    return planRecovery(state, entry, secondaryCopies, context);
  const isComposeImageVolume = imageVolumeOf(entry.volume) !== undefined && Boolean(entry.volume.spec.claimRef?.name);
  if (currentVolume !== undefined && (isComposeImageVolume || currentVolume.spec.local?.path === entry.originalPath))
    return planSwap(currentVolume, entry);
  if (isComposeImageVolume) return planRecovery(state, entry, secondaryCopies, context);
  return missingBecause(`this data cannot be bound again; copy it from ${entry.path} on node ${entry.nodeName}`);
}

/**
 * Whether a replicated volume is stuck in deletion because its holder does not respond. The PersistentVolume then
 * remains until the holder returns. A node that did not respond has no entry in `retentionMsByNode`.
 */
const isDeletionStuck = (volume: Volume, { retentionMsByNode }: TrashContents) =>
  volume.metadata.deletionTimestamp !== undefined &&
  replicaRecordOf(volume) !== undefined &&
  !retentionMsByNode.has(trashNodeOf(volume) ?? "");

function planForExistingVolume(
  state: ClaimState,
  existingVolume: Volume,
  entry: NodeTrashEntry | undefined,
  trash: TrashContents,
): ClaimDataPlan {
  const { claim, currentClaim, currentVolume, deletion } = state;
  const { name, uid, deletionTimestamp } = existingVolume.metadata;
  const { claimRef, persistentVolumeReclaimPolicy: policy } = existingVolume.spec;
  const recovery = recoveryOf(existingVolume);
  const nodeName = recovery?.nodeName ?? trashNodeOf(existingVolume) ?? nodeOfVolume(existingVolume) ?? "";
  // A later restore may have replaced the requested data and moved it to the trash. Look for such a trash entry. Its
  // `volume` is the PersistentVolume as it was before that restore.
  const replacedEntry = trash.deletions
    .flatMap((each) => each.entries)
    .filter(({ reason, trashedAtMs }) => reason === "restored" && trashedAtMs > deletion.deletedAtMs)
    .find(({ volume }) => volume.metadata.uid === uid && volume.spec.claimRef?.name && hasDataOf(volume, state));
  if (replacedEntry !== undefined)
    return missingBecause(
      `a restore has replaced the data in its volume ${name}; undelete that with --id ${replacedEntry.id}`,
    );
  const isSwapping = holdOf(existingVolume)?.data?.swap !== undefined;
  if (uid === currentVolume?.metadata.uid && (isSwapping || currentClaim?.metadata.name !== claim.metadata.name))
    return trash.unreachableNodes.has(nodeName)
      ? unreachablePlan(nodeName)
      : { action: "swap", volume: existingVolume, entry };
  if (
    claimRef !== undefined &&
    (claimRef.namespace !== claim.metadata.namespace || claimRef.name !== claim.metadata.name)
  )
    return missingBecause(`its volume ${name} now belongs to ${claimRef.namespace}/${claimRef.name}`);
  const isReleased = claimRef?.uid !== undefined && claimRef.uid !== "" && claimRef.uid !== currentClaim?.metadata.uid;
  // Normally, the plan waits for the holder to move a released volume's data to the trash. A lost holder cannot do
  // that, so rebind the volume instead, which lets the user promote the standby. This is safe even if the holder
  // returns, because the holder reads the PersistentVolume again before it deletes anything.
  const hasLostHolder = replicaRecordOf(existingVolume) !== undefined && !trash.retentionMsByNode.has(nodeName);
  const isBeingReclaimed =
    isReleased && policy === "Delete" && existingVolume.status.phase !== "Failed" && !hasLostHolder;
  if ((isBeingReclaimed || recovery !== undefined) && trash.unreachableNodes.has(nodeName))
    return unreachablePlan(nodeName);
  if (isBeingReclaimed || deletionTimestamp !== undefined)
    return { action: "wait", why: `its volume ${name} is still being deleted` };
  if (currentClaim?.spec.volumeName === name && currentClaim.metadata.deletionTimestamp !== undefined)
    return { action: "wait", why: "it is still being deleted, which finishes when no pod uses it" };
  // Check whether a cluster restore has re-created the claim. Only a cluster restore gives a new claim the deleted
  // claim's UID. Because the UIDs match, `hasDataOf` accepts the restored volume, although that volume contains the
  // backup's data. The deleted data may still be in the trash under the same UID, because a restore does not update
  // every trash entry (for example, entries on other nodes).
  const isFromClusterRestore = currentClaim?.metadata.uid === state.key;
  const leftoverEntry = entry ?? deletion.entries.find((each) => isFromClusterRestore && dataKeyOf(each) === state.key);
  if (leftoverEntry !== undefined && leftoverEntry.id !== recovery?.id)
    return missingBecause(
      `a cluster restore has given it other data. To use the deleted data, stop its pods, and copy the files from ${leftoverEntry.path} on node ${leftoverEntry.nodeName}`,
    );
  return { action: "rebind", volume: existingVolume, recovery };
}

function planMissing({ claim, oldVolume }: ClaimState, trash: TrashContents): ClaimDataPlan {
  const volume = `its volume ${claim.spec.volumeName}`;
  const nodeName = oldVolume && trashNodeOf(oldVolume);
  if (oldVolume?.spec.persistentVolumeReclaimPolicy === "Retain")
    return missingBecause(`${volume} was retained, but the PersistentVolume was deleted; create it again`);
  if (nodeName === undefined) {
    const unreachableNames = [...trash.unreachableNodes.keys()].join(", ");
    return missingBecause(
      `${volume} is not in the trash${unreachableNames === "" ? "" : ` of a reachable node (unreachable: ${unreachableNames})`}`,
    );
  }
  if (trash.unreachableNodes.has(nodeName)) return unreachablePlan(nodeName);
  if (!trash.retentionMsByNode.has(nodeName))
    return missingBecause(`its data was on node ${nodeName}, which was removed`);
  return missingBecause(
    `${volume} is not in the trash of node ${nodeName}: it expired, was purged or was removed under disk pressure`,
  );
}

function planSwap(volume: Volume, entry: NodeTrashEntry): ClaimDataPlan {
  const { nodeName } = entry;
  const node = nodeOfVolume(volume);
  const claim = volume.spec.claimRef;
  if (node !== nodeName)
    return missingBecause(
      `its data is on node ${nodeName}, but the volume that replaced it is on node ${node}. First run "wherry volume move ${claim?.name} -n ${claim?.namespace} --to ${nodeName}"`,
    );
  return { action: "swap", volume, entry };
}

function planRecovery(
  state: ClaimState,
  entry: NodeTrashEntry,
  secondaryCopies: readonly NodeTrashEntry[],
  context: PlanContext,
): ClaimDataPlan {
  const { id, nodeName, originalPath } = entry;
  const { namespace = "", name } = state.claim.metadata;
  const volumeName = chooseVolumeName(entry, context.volumes);
  const { spec } = mutableCopy(entry.volume);
  const record = replicaRecordOf(entry.volume);
  if (record !== undefined) {
    // Reset the replication state to "Copying", or to "Alone" if there is no standby. The standby's copy cannot be
    // trusted until the holder has confirmed it again.
    const canResetState = record.state !== "Conflict" && record.state !== "Promoting";
    const next = canResetState ? ({ state: record.standby ? "Copying" : "Alone", reason: undefined } as const) : {};
    const volume = volumeFor(state, entry.volume, volumeName, { ...record, ...next }, context.nowMs);
    return buildRecoverPlan(volume, entry, secondaryCopies);
  }
  let path = originalPath;
  if (localPathLocation(entry.volume) !== undefined) {
    path = `${parentOf(originalPath)}/${volumeName}_${namespace}_${name}`;
    spec.local = { ...spec.local, path };
    // Rewrite the node affinity, because the node may have been renamed since the deletion.
    const matchExpressions = [{ key: "kubernetes.io/hostname", operator: "In", values: [nodeName] }];
    spec.nodeAffinity = { required: { nodeSelectorTerms: [{ matchExpressions }] } };
  }
  const volume = volumeFor(state, { ...entry.volume, spec }, volumeName, undefined, context.nowMs);
  return { action: "recover", volume, recovery: { nodeName, id, path }, secondaryCopies: [] };
}

/** Recovers a replicated volume from a copy on a node other than its holder. Undefined if there is no copy. */
function planFromFallback(
  state: ClaimState,
  secondaryCopies: readonly NodeTrashEntry[],
  context: PlanContext,
): ClaimDataPlan | undefined {
  const { trash, nowMs, allowPartial } = context;
  const oldVolume = secondaryCopies[0]?.volume ?? state.oldVolume;
  const record = oldVolume && replicaRecordOf(oldVolume);
  const fallbacks = secondaryCopies.flatMap((entry): FallbackCopy[] => {
    const { nodeName, trashedAtMs, pool } = entry;
    // An entry without `pool` comes from a version before 0.2.1. Such an entry always contains the standby's copy.
    if (pool === undefined) return [{ nodeName, entry, timeMs: trashedAtMs }];
    const copy = newestConsistentCopy(entry, trash);
    if (copy !== undefined) return [{ nodeName, entry, copy, timeMs: parseCopyName(copy)?.takenAtMs ?? 0 }];
    return pool.snapshot ? [{ nodeName, entry, timeMs: pool.snapshot.createdAtMs, snapshot: pool.snapshot.name }] : [];
  });
  const [fallbackCopy] = [...fallbacks, ...state.untrashedCopies].sort((a, b) => b.timeMs - a.timeMs);
  if (oldVolume === undefined || record === undefined || fallbackCopy === undefined) return undefined;
  const { holder } = record;
  // `copiedAt` is set only if copying has stalled.
  const isProtected = record.state === "Protected" && record.copiedAt === undefined;
  const isFallbackUpToDate =
    fallbackCopy.snapshot === undefined && fallbackCopy.nodeName === record.standby && isProtected;
  if (!allowPartial && (trash.unreachableNodes.has(holder) || !isFallbackUpToDate)) {
    const problem = trash.unreachableNodes.has(holder)
      ? `its data is on node ${holder}, which is unreachable. Start that node, or`
      : `node ${holder} no longer has its data;`;
    return missingBecause(
      `${problem} add --partial to continue from ${describeFallback(fallbackCopy)}, which may lack later writes`,
    );
  }
  const { snapshot, copy, nodeName, entry } = fallbackCopy;
  // Increase the epoch (the counter of holder changes), so that the old holder preserves its data if it returns.
  const promotedRecord: ReplicaRecord = {
    ...record,
    epoch: record.epoch + 1,
    holder: nodeName,
    standby: undefined,
    state: "Promoting",
    reason: undefined,
    promotion: {
      from: holder,
      at: formatTime(nowMs),
      // "manual" promotes the standby's copy, and "chosen" promotes a specific snapshot.
      kind: snapshot === undefined ? "manual" : "chosen",
      snapshot: snapshot ?? copy,
    },
  };
  const name = entry === undefined ? oldVolume.metadata.name : chooseVolumeName(entry, context.volumes);
  const otherSecondaryCopies = secondaryCopies.filter((part) => part !== entry);
  return {
    ...buildRecoverPlan(volumeFor(state, oldVolume, name, promotedRecord, nowMs), entry, otherSecondaryCopies),
    fallbackCopy,
  };
}

/**
 * Chooses which of the entry's copies to recover, so that volumes that the same pods use (a group) stay consistent with
 * each other. A group's volumes are copied at the same instant, and each such set of copies is a "round". Prefers the
 * newest round from which the entry's node has a copy of every deleted volume in the group. If there is no such round,
 * returns the entry's newest copy.
 */
function newestConsistentCopy(
  { nodeName, volume, pool }: NodeTrashEntry,
  { deletions }: TrashContents,
): string | undefined {
  const group = replicaRecordOf(volume)?.group ?? [];
  const members = deletions
    .flatMap(({ entries }) => entries)
    .filter((each) => isSecondaryCopy(each) && each.nodeName === nodeName && group.includes(each.volume.metadata.name));
  const isFromCompleteRound = (name: string) =>
    roundIdOf(name) !== undefined &&
    members.every((each) => each.pool?.copies.some((copy) => roundIdOf(copy) === roundIdOf(name)));
  return pool?.copies.findLast(isFromCompleteRound) ?? pool?.copies.at(-1);
}

export const describeFallback = ({ nodeName, timeMs, snapshot }: FallbackCopy): string =>
  `${snapshot === undefined ? "the copy" : `the snapshot ${snapshot}`} of ${formatTime(timeMs)} on node ${nodeName}`;

type RecoverPlan = Extract<ClaimDataPlan, { action: "recover" }>;

/** Builds a "recover" plan. Each entry is recovered to a directory that is named after the new volume. */
function buildRecoverPlan(
  volume: RecoverPlan["volume"],
  entry: NodeTrashEntry | undefined,
  secondaryCopies: readonly NodeTrashEntry[],
): RecoverPlan {
  const recoveryFor = ({ nodeName, id, originalPath }: NodeTrashEntry) => ({
    nodeName,
    id,
    path: `${parentOf(originalPath)}/${volume.metadata.name}`,
  });
  return {
    action: "recover",
    volume,
    recovery: entry && recoveryFor(entry),
    secondaryCopies: secondaryCopies.map(recoveryFor),
  };
}

/**
 * Chooses the restored volume's name. It reuses the old name if that is free, because nodes that missed the deletion
 * still store the volume under that name.
 */
function chooseVolumeName(entry: NodeTrashEntry, volumes: readonly Volume[]): string {
  const { name } = entry.volume.metadata;
  const wasDeleted = entry.reason === "deleted" || isSecondaryCopy(entry);
  return wasDeleted && !volumes.some(({ metadata }) => metadata.name === name) ? name : `pvc-${entry.id}`;
}

/** The PersistentVolume to create, reserved for the claim's name. */
function volumeFor(
  deletedClaim: DeletedClaim,
  old: Volume,
  volumeName: string,
  record: ReplicaRecord | undefined,
  nowMs: number,
): RecoverPlan["volume"] {
  const { namespace = "", name } = deletedClaim.claim.metadata;
  const { metadata, spec } = mutableCopy(old);
  const staleAnnotations = [
    holdAnnotation,
    recoveryAnnotation,
    replacedAnnotation,
    volumeAnnotations.boundByController,
  ];
  const annotations = Object.fromEntries(
    Object.entries(metadata.annotations ?? {}).filter(([key]) => !staleAnnotations.includes(key)),
  );
  annotations[originAnnotation] = JSON.stringify(originFor({ ...deletedClaim, oldVolume: old }));
  if (record !== undefined && spec.csi !== undefined) {
    // Keep only these fields of the record. The rest describe a group and a standby that may no longer exist, and the
    // cluster leader and the holder will write them again. `armed: false` turns off automatic failover.
    const { version, sequence, epoch, holder, standby, state, reason } = record;
    const promotion = record.promotion && { ...record.promotion, followers: undefined };
    const retainedFields = { version, sequence, epoch, holder, standby, state, reason, promotion };
    annotations[replicaAnnotation] = JSON.stringify({ ...retainedFields, armed: false, since: formatTime(nowMs) });
    spec.csi.volumeHandle = volumeName;
  }
  return {
    metadata: { name: volumeName, labels: metadata.labels ?? {}, annotations, finalizers: metadata.finalizers ?? [] },
    spec: { ...spec, claimRef: { apiVersion: "v1", kind: "PersistentVolumeClaim", namespace, name } },
  };
}

/** Reconstructs the claim from its volume, for a deletion whose API objects were not saved. */
export function claimFor({ volume }: NodeTrashEntry): Claim {
  const { claimRef, accessModes, capacity, storageClassName = "", volumeMode } = volume.spec;
  const image = imageVolumeOf(volume);
  const imageVolumeMetadata = image && {
    labels: { [composeProjectLabel]: image.project, [imageVolumeKey]: "true" },
    annotations: { [imageVolumeKey]: JSON.stringify(image) },
  };
  const metadata = { namespace: claimRef?.namespace, name: claimRef?.name, uid: claimRef?.uid, ...imageVolumeMetadata };
  const resources = { requests: { storage: capacity?.storage } };
  const spec = { accessModes, resources, storageClassName, volumeMode, volumeName: volume.metadata.name };
  // Safe cast: only these fields of the claim are used.
  return { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata, spec, status: {} } as unknown as Claim;
}

/**
 * Whether the volume satisfies the size and modes that `currentClaim` requests. If it does not, the undelete fails. The
 * undelete cannot simply replace that claim, because a StatefulSet may re-create the claim with the same spec.
 */
export function wouldBind(currentClaim: Claim, { spec }: PersistentVolume | Volume): boolean {
  const requestedSize = parseQuantity(currentClaim.spec.resources?.requests?.storage ?? "0");
  return (
    compareQuantities(requestedSize, parseQuantity(spec?.capacity?.storage ?? "0")) <= 0 &&
    (currentClaim.spec.accessModes ?? []).every((mode) => spec?.accessModes?.includes(mode)) &&
    (currentClaim.spec.volumeMode ?? "Filesystem") === (spec?.volumeMode ?? "Filesystem")
  );
}
