/** Restores the data of one claim into a running cluster: in place, or as a new claim with a new volume. */
import { createHash } from "node:crypto";
import type { Client } from "../../../client/client.ts";
import { isBoundTo, isReservedFor } from "../../../cluster/inventory/volume_items.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { type PersistentVolumeClaim, persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { isAlreadyExists } from "../../../kinds/meta/status_error.ts";
import { isReplicated, replicaRecordOf, whyNotMountable } from "../../../kinds/storage/replicated.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { imageVolumeKey, imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { BackupError } from "../../backup/backup_error.ts";
import type { VolumeCluster } from "../cluster.ts";
import type { Snapshot } from "../repository/restic.ts";
import { listTrash } from "../trash/operations.ts";
import { readyNodes } from "./group_node.ts";
import { inspectTarget } from "./operations.ts";
import { nodeOfVolume, restoreTargetOf, type Volume, withIdentity } from "./placement.ts";
import type { StagedMember } from "./restore_group.ts";
import {
  checkRestorable,
  getIfExists,
  nextEpoch,
  type RestoreListener,
  restoreHoldOf,
  stageVolume,
  type VolumeRestoreRequest,
  withDirectoryOnNode,
} from "./restore_volume.ts";

type Claim = Observed<PersistentVolumeClaim>;

export interface ClaimRestoreRequest {
  readonly snapshot: Snapshot;
  /** The claim and its volume as they are in the backup. */
  readonly claim: Claim;
  readonly volume: Volume;
  /** The claim to restore into. It is created if it does not exist. */
  readonly targetClaim: { readonly namespace: string; readonly name: string };
  readonly nodeName: string;
  readonly path?: string | undefined;
  /**
   * Applies only to an "image volume", which Wherry creates for a VOLUME instruction in a Compose service's image. If
   * true, the data is restored as an ordinary volume, which the service does not mount.
   */
  readonly isDetached: boolean;
  /** The ID of the service replica that mounts the restored image volume. Ignored if `isDetached` is true. */
  readonly slot?: string | undefined;
}

export interface PreparedClaim {
  readonly nodeName: string;
  stage(
    settings: Omit<VolumeRestoreRequest, keyof Placement | "snapshot" | "path">,
    listener: RestoreListener,
  ): Promise<StagedMember>;
}

interface Placement extends Pick<VolumeRestoreRequest, "volume" | "nodeName" | "epoch"> {
  /** Whether the volume still needs a directory on the node. */
  readonly needsDirectory?: boolean;
}

/** Runs every check that does not need the backup's data, and changes nothing. */
export async function prepareClaim(cluster: VolumeCluster, request: ClaimRestoreRequest): Promise<PreparedClaim> {
  const { client } = cluster;
  const { targetClaim, snapshot, path } = request;
  const label = `${targetClaim.namespace}/${targetClaim.name}`;
  const claim = await getIfExists(client, persistentVolumeClaimKind, targetClaim);
  if (claim?.metadata.deletionTimestamp !== undefined)
    throw new BackupError(`the claim ${label} is being deleted. Wait until it is gone, and restore again`);
  const volumeName = claim?.spec.volumeName;
  const claimedVolume = volumeName ? await getIfExists(client, persistentVolumeKind, { name: volumeName }) : undefined;
  if (
    claim !== undefined &&
    claimedVolume !== undefined &&
    !isBoundTo(claim, claimedVolume) &&
    !isReservedFor(claimedVolume, targetClaim)
  )
    throw new BackupError(
      `the claim ${label} names the volume ${volumeName}, but is not bound to it. Delete the claim first`,
    );
  // An interrupted run may have created the volume, but not the claim.
  const existingVolume = claimedVolume ?? (volumeName ? undefined : await findLeftoverVolume(client, targetClaim));
  const existingPlacement = existingVolume && (await existingVolumePlacement(cluster, request, existingVolume));
  return {
    nodeName: existingPlacement?.nodeName ?? request.nodeName,
    async stage(settings, listener) {
      const { needsDirectory, ...placement } =
        existingPlacement ??
        newVolumePlacement(request, claim, volumeName || (await generateVolumeName(cluster, request)));
      const volume = needsDirectory
        ? await withDirectoryOnNode(cluster, placement.volume, placement.nodeName)
        : placement.volume;
      const staged = await stageVolume(cluster, { ...settings, ...placement, volume, snapshot, path }, listener);
      const commit = async () => {
        const committed = await staged.commit();
        if (claimedVolume === undefined) await bindClaim(cluster, request, claim, volume);
        return committed;
      };
      return { ...staged, commit };
    },
  };
}

/**
 * Finds the volume that an interrupted restore created for the claim. Such a volume is pre-bound to the claim. It also
 * still has the annotation with which a restore locks a volume (the "restore hold"), with `isNew` set. Both conditions
 * are needed, because an administrator may have pre-bound a volume that contains other data.
 */
async function findLeftoverVolume(
  client: Client,
  targetClaim: ClaimRestoreRequest["targetClaim"],
): Promise<Volume | undefined> {
  const { items } = await client.listAll(persistentVolumeKind);
  return items.find((volume) => isReservedFor(volume, targetClaim) && restoreHoldOf(volume)?.isNew);
}

async function existingVolumePlacement(
  cluster: VolumeCluster,
  request: ClaimRestoreRequest,
  volume: Volume,
): Promise<Placement> {
  const { name } = volume.metadata;
  const oldNode = nodeOfVolume(volume);
  if (oldNode === undefined)
    throw new BackupError(
      `volume ${name} is not a local or replicated volume, so it cannot be restored in place. Restore with --new-name, and copy the files`,
    );
  await checkRestorable(cluster.client, volume, request.path);
  const oldNodeExists = (await getIfExists(cluster.client, nodeKind, { name: oldNode })) !== undefined;
  const nodeName = oldNodeExists && restoreHoldOf(volume)?.isNew ? oldNode : request.nodeName;
  const movesToOtherNode = nodeName !== oldNode;
  if (movesToOtherNode && oldNodeExists)
    throw new BackupError(
      `volume ${name} is on node ${oldNode}, which may still be using it. If that node is permanently lost, run "wherry delete node ${oldNode}" first. Otherwise, use "wherry volume move"`,
    );
  const record = replicaRecordOf(volume);
  // A replicated volume's epoch is a generation counter. Increasing it makes the restored data supersede other nodes'
  // copies.
  const needsNewEpoch = isReplicated(volume) && (movesToOtherNode || record?.state === "Conflict");
  if (request.path !== undefined && (movesToOtherNode || needsNewEpoch))
    throw new BackupError(`volume ${name} has no usable data to restore one path into. Restore the entire volume`);
  if (needsNewEpoch) {
    const { epoch } = await cluster.nodeRpc.call(nodeName, inspectTarget, { target: restoreTargetOf(volume) });
    return { volume, nodeName, epoch: nextEpoch(volume, epoch) };
  }
  const problem = record && whyNotMountable(record, nodeName);
  if (problem !== undefined) throw new BackupError(`volume ${name} cannot be restored now, because ${problem}`);
  return { volume, nodeName, needsDirectory: movesToOtherNode || imageVolumeOf(volume) !== undefined };
}

function newVolumePlacement(request: ClaimRestoreRequest, claim: Claim | undefined, volumeName: string): Placement {
  const { targetClaim, volume: old, nodeName, isDetached, slot } = request;
  const identity = {
    volumeName,
    namespace: targetClaim.namespace,
    claimName: targetClaim.name,
    claimUid: claim?.metadata.uid,
  };
  const volume = withIdentity(old, { ...identity, isDetached, slot });
  return { volume, nodeName, needsDirectory: true, epoch: isReplicated(old) ? 1 : undefined };
}

/**
 * Returns a volume name that is not in use in the cluster or in the trash. The name is deterministic, so that a retry
 * can find and remove the temporary files that an interrupted restore left behind.
 */
async function generateVolumeName(
  cluster: VolumeCluster,
  { snapshot, targetClaim }: ClaimRestoreRequest,
): Promise<string> {
  const { client, nodeRpc } = cluster;
  const { uid } = (await client.get(namespaceKind, { name: targetClaim.namespace })).metadata;
  const listings = (await readyNodes(cluster)).map((node) => nodeRpc.call(node, listTrash, { sizes: false }));
  const entries = (await Promise.allSettled(listings)).flatMap((each) => ("value" in each ? each.value.entries : []));
  const trashedNames = new Set(entries.map(({ volume }) => volume.metadata.name));
  for (let attempt = 0; ; attempt++) {
    const hash = createHash("sha256").update(`${snapshot.id}/${uid}/${targetClaim.name}/${attempt}`).digest("hex");
    const name = hash.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*/, "pvc-$1-$2-$3-$4-$5");
    if (!trashedNames.has(name) && (await getIfExists(client, persistentVolumeKind, { name })) === undefined)
      return name;
  }
}

/**
 * Creates or binds the claim. Call this after the volume exists, so that no empty volume is provisioned for the claim.
 */
async function bindClaim(
  { client }: VolumeCluster,
  request: ClaimRestoreRequest,
  claim: Claim | undefined,
  volume: Volume,
) {
  const { targetClaim } = request;
  const volumeName = volume.metadata.name;
  const boundAnnotation = { [volumeAnnotations.boundByController]: "yes" };
  if (claim !== undefined) {
    // This fails if the claim got another volume in the meantime, because volumeName is immutable.
    await client.patch(persistentVolumeClaimKind, targetClaim, "application/merge-patch+json", {
      spec: { volumeName },
    });
    return;
  }
  const { metadata, spec } = mutableCopy(request.claim);
  const { dataSource: _source, dataSourceRef: _reference, ...specWithoutSource } = spec;
  const keptAnnotations = Object.entries(metadata.annotations ?? {}).filter(
    ([key]) => key !== imageVolumeKey && !bindingAnnotationPattern.test(key),
  );
  const imageVolumeRecord = volume.metadata.annotations?.[imageVolumeKey];
  const annotations = {
    ...Object.fromEntries(keptAnnotations),
    ...boundAnnotation,
    ...(imageVolumeRecord && { [imageVolumeKey]: imageVolumeRecord }),
  };
  const becomesOrdinaryClaim = imageVolumeOf(request.claim) !== undefined && imageVolumeRecord === undefined;
  try {
    await client.create(persistentVolumeClaimKind, {
      metadata: { ...targetClaim, labels: becomesOrdinaryClaim ? {} : metadata.labels, annotations },
      spec: { ...specWithoutSource, volumeName },
    });
  } catch (error) {
    if (!isAlreadyExists(error)) throw error;
    throw new BackupError(
      `the claim ${targetClaim.namespace}/${targetClaim.name} was created during the restore. Restore again with --in-place, and then delete the unused volume ${volumeName}`,
    );
  }
}

const bindingAnnotationPattern = /^(pv\.kubernetes\.io|volume\.(beta\.)?kubernetes\.io)\//;
