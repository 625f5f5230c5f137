/**
 * The provisioner for the `replicated` storage class. It creates, expands and deletes the volumes that this node
 * serves. Terms:
 * - Holder: the node that serves a volume.
 * - Pool: a node's btrfs file system for replicated volumes.
 * - Record: a volume's replication state, stored in an annotation of its PersistentVolume.
 * - Epoch: a counter that increases whenever a volume's holder changes.
 */

import type { Client } from "../../../client/client.ts";
import { runController } from "../../../client/controller.ts";
import type { EventRecorder } from "../../../client/events.ts";
import type { Informer } from "../../../client/informer.ts";
import { keyOf } from "../../../client/object.ts";
import { WorkQueue } from "../../../client/workqueue.ts";
import type { Clock } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import {
  type PersistentVolumeClaim,
  persistentVolumeClaimKind,
  storageClassAnnotation,
} from "../../../kinds/core/persistent_volume_claim.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { ignoreNotFound, isAlreadyExists } from "../../../kinds/meta/status_error.ts";
import {
  isReplicated,
  replicaRecordOf,
  replicatedDriver,
  replicatedFinalizer,
  replicatedVolume,
} from "../../../kinds/storage/replicated.ts";
import { storageClassKind } from "../../../kinds/storage/storage_class.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { isReleasedOrDeleting } from "../../../wherry_api/storage/local_path.ts";
import { trashPoolVolume } from "../trash/pool_volumes.ts";
import type { Trash } from "../trash/trash.ts";
import { bytesOf, capacityBytesOf, whyUnsupported } from "./claim_checks.ts";
import type { Pool } from "./pool.ts";

type Claim = Observed<PersistentVolumeClaim>;
type Volume = Observed<PersistentVolume>;

export interface ProvisionerOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly events: Pick<EventRecorder, "report">;
  readonly claims: Informer<PersistentVolumeClaim>;
  readonly volumes: Informer<PersistentVolume>;
  readonly pool: Pool;
  readonly trash: Pick<Trash, "put">;
  readonly nodeName: string;
  /** Throws if a node of the cluster runs a Wherry release that is too old for replicated volumes. */
  readonly checkClusterVersion?: (() => Promise<void>) | undefined;
  /** Whether a container on this node may still use the volume, even if its pod is gone from the API. */
  readonly isInUse: (volumeName: string) => Promise<boolean>;
}

const inUseRetryMs = 500;

/**
 * Runs the provisioner until `signal` is aborted. A volume's data is created before its PersistentVolume, and is moved
 * to the trash before the PersistentVolume disappears. Data without a PersistentVolume is never removed, because a
 * restore may have put it there.
 */
export function runProvisioner(options: ProvisionerOptions, signal: AbortSignal): Promise<void> {
  const { claims, volumes, nodeName } = options;
  // Claims and volumes share one queue. Their keys cannot collide, because only a claim's key contains a slash.
  const queue = new WorkQueue(options.clock);
  /** Volumes that are being deleted and whose holder is another node. This node may still have snapshots of them. */
  const deletedVolumesOfOtherHolders = new Map<string, Volume>();
  const onClaim = (claim: Claim) => {
    const volume = volumes.byKey(claim.spec.volumeName ?? "");
    if (awaitsProvisioningOnNode(claim, nodeName) || (volume !== undefined && isReplicated(volume)))
      queue.add(keyOf(claim));
  };
  const onVolume = (volume: Volume) => {
    const { metadata, spec } = volume;
    const record = replicaRecordOf(volume);
    if (record !== undefined && record.holder !== nodeName && isBeingDeleted(volume))
      deletedVolumesOfOtherHolders.set(metadata.name, volume);
    else if (record?.holder !== nodeName) return;
    queue.add(metadata.name);
    queue.add(`${spec.claimRef?.namespace}/${spec.claimRef?.name}`);
  };
  claims.on({ add: onClaim, update: onClaim });
  volumes.on({ add: onVolume, update: onVolume });

  const reconcile = async (key: string) => {
    const claim = claims.byKey(key);
    const volume = volumes.byKey(key);
    const deletedVolume = deletedVolumesOfOtherHolders.get(key);
    if (claim !== undefined) await (awaitsProvisioningOnNode(claim, nodeName) ? provision : expand)(options, claim);
    else if (deletedVolume !== undefined) {
      // If a PersistentVolume with the same name but a new UID exists, `wherry undelete` has re-created the volume.
      // This node's snapshots are then needed again, so do not move them to the trash.
      if (volume === undefined || volume.metadata.uid === deletedVolume.metadata.uid)
        await moveToTrash(options, deletedVolume);
      deletedVolumesOfOtherHolders.delete(key);
    } else if (volume !== undefined && isReleasedOrDeleting(volume) && replicaRecordOf(volume)?.holder === nodeName) {
      if (await options.isInUse(key)) return { requeueAfterMs: inUseRetryMs };
      await reclaim(options, volume);
    }
    return undefined;
  };
  const synced = [claims.synced, volumes.synced];
  return runController({ ...options, name: "replicated-provisioner", queue, synced, reconcile }, signal);
}

async function provision(
  { client, clock, events, pool, nodeName, checkClusterVersion }: ProvisionerOptions,
  cached: Claim,
): Promise<void> {
  const claim = await client.get(persistentVolumeClaimKind, cached.metadata);
  if (claim.metadata.uid !== cached.metadata.uid || !awaitsProvisioningOnNode(claim, nodeName)) return;
  const className = claim.metadata.annotations?.[storageClassAnnotation] ?? claim.spec.storageClassName ?? "";
  const storageClass = await client.get(storageClassKind, { name: className });
  const volume = replicatedVolume(claim, storageClass, nodeName, clock.now());
  const { name } = volume.metadata;
  if ((await findVolume(client, name)) !== undefined) return;
  const reportFailure = (why: string) =>
    events.report(
      claim,
      "Warning",
      "ProvisioningFailed",
      `failed to provision volume with StorageClass "${className}": ${why}`,
    );
  const unsupportedReason = whyUnsupported(claim, storageClass.parameters ?? {});
  if (unsupportedReason !== undefined) return reportFailure(unsupportedReason);
  await checkClusterVersion?.().catch((error: unknown) => {
    reportFailure(describeError(error));
    throw error;
  });

  let isNew: boolean;
  try {
    isNew = !(await pool.volumes()).includes(name);
    await pool.create(name, bytesOf(claim.spec.resources?.requests?.storage));
    if ((await pool.readEpoch(name)) === undefined) await pool.writeEpoch(name, 1);
  } catch (error) {
    reportFailure(`on node ${nodeName}, ${describeError(error)}`);
    // Remove the selected-node annotation, so that the scheduler chooses a node again.
    const copy = mutableCopy(claim);
    delete copy.metadata.annotations?.[volumeAnnotations.selectedNode];
    await client.update(persistentVolumeClaimKind, copy);
    return;
  }
  try {
    await client.create(persistentVolumeKind, volume);
  } catch (error) {
    if (!isAlreadyExists(error)) throw error;
    // If another node provisioned the volume first, remove the subvolume that this node created. No pod has used it.
    const record = replicaRecordOf(await client.get(persistentVolumeKind, { name }));
    if (isNew && record?.epoch === 1 && record.holder !== nodeName) await pool.remove(name);
    return;
  }
  events.report(claim, "Normal", "ProvisioningSucceeded", `Successfully provisioned volume ${name}`);
}

async function expand({ client, events, volumes, pool, nodeName }: ProvisionerOptions, claim: Claim): Promise<void> {
  const volume = volumes.byKey(claim.spec.volumeName ?? "");
  if (volume === undefined || replicaRecordOf(volume)?.holder !== nodeName) return;
  if (claim.status.phase !== "Bound" || volume.spec.claimRef?.uid !== claim.metadata.uid) return;
  const storage = claim.spec.resources?.requests?.storage ?? "0";
  if (bytesOf(storage) > capacityBytesOf(volume)) {
    await pool.setLimit(volume.metadata.name, bytesOf(storage)).catch((error: unknown) => {
      const message = `cannot resize volume ${volume.metadata.name} to ${storage}: ${describeError(error)}`;
      events.report(claim, "Warning", "VolumeResizeFailed", message);
      throw error;
    });
    const copy = mutableCopy(volume);
    copy.spec.capacity = { storage };
    await client.update(persistentVolumeKind, copy);
  }
  if (bytesOf(storage) <= bytesOf(claim.status.capacity?.storage)) return;
  const copy = mutableCopy(claim);
  copy.status.capacity = { storage };
  await client.updateStatus(persistentVolumeClaimKind, copy);
  events.report(claim, "Normal", "VolumeResizeSuccessful", "Resize volume succeeded");
}

async function reclaim(options: ProvisionerOptions, cached: Volume): Promise<void> {
  const { client, nodeName } = options;
  const { name, uid } = cached.metadata;
  // Read the volume again, because the cached reclaim policy and holder may be out of date.
  const volume = await findVolume(client, name);
  if (volume?.metadata.uid !== uid || !isReleasedOrDeleting(volume) || replicaRecordOf(volume)?.holder !== nodeName)
    return;
  const { deletionTimestamp, resourceVersion } = volume.metadata;
  if (volume.spec.persistentVolumeReclaimPolicy === "Delete") {
    if (deletionTimestamp === undefined)
      await client.delete(persistentVolumeKind, { name }, { preconditions: { uid, resourceVersion } });
    await moveToTrash(options, volume);
  } else if (deletionTimestamp === undefined) return;
  const latest = await findVolume(client, name);
  if (latest?.metadata.uid !== uid) return;
  const copy = mutableCopy(latest);
  copy.metadata.finalizers = copy.metadata.finalizers?.filter((each) => each !== replicatedFinalizer);
  await client.update(persistentVolumeKind, copy);
}

async function moveToTrash(options: ProvisionerOptions, volume: Volume): Promise<void> {
  await trashPoolVolume(options, volume).catch((error: unknown) => {
    options.events.report(volume, "Warning", "VolumeFailedDelete", describeError(error));
    throw error;
  });
}

function findVolume(client: Client, name: string): Promise<Volume | undefined> {
  return client.get(persistentVolumeKind, { name }).catch(ignoreNotFound);
}

function awaitsProvisioningOnNode(
  { metadata: { annotations, deletionTimestamp }, spec }: Claim,
  nodeName: string,
): boolean {
  const isForThisProvisioner = annotations?.[volumeAnnotations.provisioner] === replicatedDriver;
  return (
    isForThisProvisioner &&
    annotations?.[volumeAnnotations.selectedNode] === nodeName &&
    !spec.volumeName &&
    !deletionTimestamp
  );
}

function isBeingDeleted(volume: Volume): boolean {
  const { metadata, spec } = volume;
  return (
    metadata.deletionTimestamp !== undefined &&
    isReleasedOrDeleting(volume) &&
    spec.persistentVolumeReclaimPolicy === "Delete"
  );
}
