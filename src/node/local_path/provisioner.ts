import type { Client } from "../../client/client.ts";
import { type ControllerOptions, runController } from "../../client/controller.ts";
import { EventRecorder } from "../../client/events.ts";
import { Informers } from "../../client/informers.ts";
import { keyOf } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import type { Clock } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import {
  type PersistentVolumeClaim,
  persistentVolumeClaimKind,
  storageClassAnnotation,
} from "../../kinds/core/persistent_volume_claim.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { compareQuantities, integerValue, parseQuantity } from "../../kinds/machinery/quantity.ts";
import { isAlreadyExists, isNotFound } from "../../kinds/meta/status_error.ts";
import { type StorageClass, storageClassKind } from "../../kinds/storage/storage_class.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import {
  deletableHostPath,
  isReleasedOrDeleting,
  localPathFinalizer,
  localPathLocation,
  localPathProvisioner,
  localPathVolume,
} from "../../wherry_api/storage/local_path.ts";
import { reportStorageCapacity } from "./storage_capacity.ts";
import type { StorageDirectories } from "./storage_directories.ts";

export interface LocalPathOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly directories: StorageDirectories;
  readonly nodeName: string;
  /** The parent directory of volumes whose StorageClass has no `nodePath` parameter. */
  readonly baseDirectory: string;
  /** Whether a pod on this node still uses the PersistentVolume, even if the pod is gone from the API. */
  readonly isInUse: (volumeName: string) => Promise<boolean>;
  /**
   * Moves the directory of a deleted volume to the trash, where Wherry keeps deleted data for a while. It is not an
   * error if the directory is absent.
   */
  readonly moveToTrash: (path: string, volume: Observed<PersistentVolume>) => Promise<unknown>;
}

type Claim = Observed<PersistentVolumeClaim>;
type Volume = Observed<PersistentVolume>;

/**
 * The queue key that triggers a report of free space. It cannot collide with other keys, because no claim or volume has
 * an empty name.
 */
const capacityKey = "";
const capacityIntervalMs = 3_600_000;
/**
 * How soon to recheck a released volume that is still in use. It is short because a terminated pod is cleaned up
 * quickly.
 */
const inUseRetryMs = 500;
/** The StorageClass parameter for the base directory, as in k3s's local-path provisioner. */
const directoryParameter = "nodePath";

/**
 * Runs the local-path provisioner, which creates and deletes this node's local volumes.
 *
 * A volume's directory is created before its PersistentVolume, and is removed before its PersistentVolume disappears.
 * Interrupted steps are retried, and empty orphaned directories are removed at the next start. Data is deleted only if
 * the volume is released, its reclaim policy is Delete at that moment, and no pod uses it.
 */
export async function runLocalPathProvisioner(options: LocalPathOptions, signal: AbortSignal): Promise<void> {
  const { client, clock, directories, nodeName, baseDirectory } = options;
  const log = options.log.with({ area: "local-path" });
  const informers = new Informers({ ...options, log });
  const claims = informers.of(persistentVolumeClaimKind);
  const volumes = informers.of(persistentVolumeKind);
  const classes = informers.of(storageClassKind);
  const events = new EventRecorder({ client, clock, log, component: `${localPathProvisioner}_${nodeName}` });
  // The queue holds claims as "namespace/name" and volumes as "name".
  const queue = new WorkQueue(clock);
  const enqueueClaim = (claim: Claim) => {
    if (needsProvisioning(claim, nodeName) || claim.spec.volumeName) queue.add(keyOf(claim));
  };
  const enqueueVolume = (volume: Volume) => {
    if (localPathLocation(volume)?.nodeName !== nodeName && deletableHostPath(volume) === undefined) return;
    queue.add(volume.metadata.name);
    const { namespace, name } = volume.spec.claimRef ?? {};
    queue.add(`${namespace}/${name}`);
  };
  claims.on({ add: enqueueClaim, update: enqueueClaim });
  volumes.on({ add: enqueueVolume, update: enqueueVolume });
  classes.on({
    add: (storageClass) => {
      if (isLocalPathClass(storageClass)) queue.add(capacityKey);
      for (const claim of claims.list()) enqueueClaim(claim);
    },
  });

  const baseDirectoryOf = ({ parameters }: Observed<StorageClass>) => parameters?.[directoryParameter] ?? baseDirectory;

  const volumeExists = (name: string) =>
    client.get(persistentVolumeKind, { name }).then(
      () => true,
      (error: unknown) => {
        if (isNotFound(error)) return false;
        throw error;
      },
    );

  const provision = async (cached: Claim) => {
    // Read the claim from the API, so that a stale cache does not provision a volume for a deleted claim.
    const claim = await client.get(persistentVolumeClaimKind, cached.metadata);
    const storageClass = classes.get(undefined, classOf(claim));
    if (storageClass === undefined || claim.metadata.uid !== cached.metadata.uid || !needsProvisioning(claim, nodeName))
      return;
    const reportFailure = (reason: string) => {
      const message = `failed to provision volume with StorageClass "${storageClass.metadata.name}": ${reason}`;
      events.report(claim, "Warning", "ProvisioningFailed", message);
    };
    const volume = localPathVolume(claim, storageClass, nodeName, baseDirectoryOf(storageClass));
    // The volume may exist already without being in the cache.
    if (await volumeExists(volume.metadata.name)) return;
    const problem = unsupportedReason(claim, storageClass);
    if (problem !== undefined) {
      reportFailure(problem);
      return;
    }
    events.report(
      claim,
      "Normal",
      "Provisioning",
      `External provisioner is provisioning volume for claim "${keyOf(claim)}"`,
    );
    const path = volume.spec?.local?.path ?? "";
    try {
      await directories.create(path);
      await directories.setQuota(path, integerValue(parseQuantity(volume.spec?.capacity?.storage ?? "0")));
    } catch (error) {
      reportFailure(describeError(error));
      // Remove the selected node, so that the scheduler can choose another one.
      const copy = mutableCopy(claim);
      delete copy.metadata.annotations?.[volumeAnnotations.selectedNode];
      await client.update(persistentVolumeClaimKind, copy);
      return;
    }
    try {
      await client.create(persistentVolumeKind, volume);
    } catch (error) {
      if (!isAlreadyExists(error)) throw error;
      const existing = await client.get(persistentVolumeKind, volume.metadata);
      if (localPathLocation(existing)?.path !== path || localPathLocation(existing)?.nodeName !== nodeName)
        await directories.removeEmpty(path);
    }
    queue.add(capacityKey);
    events.report(claim, "Normal", "ProvisioningSucceeded", `Successfully provisioned volume ${volume.metadata.name}`);
  };

  /** Expands a volume. A directory needs no resize, so only its quota and the reported capacity are updated. */
  const expand = async (claim: Claim) => {
    const volume = volumes.get(undefined, claim.spec.volumeName ?? "");
    const location = volume && localPathLocation(volume);
    if (
      location?.nodeName !== nodeName ||
      claim.status.phase !== "Bound" ||
      volume?.spec.claimRef?.uid !== claim.metadata.uid
    )
      return;
    const requestedSize = claim.spec.resources?.requests?.storage ?? "0";
    const isRequestLargerThan = (current: string | undefined) =>
      compareQuantities(parseQuantity(requestedSize), parseQuantity(current ?? "0")) > 0;
    if (isRequestLargerThan(volume.spec.capacity?.storage)) {
      events.report(claim, "Normal", "Resizing", `External resizer is resizing volume ${volume.metadata.name}`);
      try {
        await directories.setQuota(location.path, integerValue(parseQuantity(requestedSize)));
      } catch (error) {
        const message = `resize volume "${volume.metadata.name}" by resizer "${localPathProvisioner}" failed: ${describeError(error)}`;
        events.report(claim, "Warning", "VolumeResizeFailed", message);
        throw error;
      }
      const copy = mutableCopy(volume);
      copy.spec.capacity = { storage: requestedSize };
      await client.update(persistentVolumeKind, copy);
    }
    if (!isRequestLargerThan(claim.status.capacity?.storage)) return;
    const copy = mutableCopy(claim);
    copy.status.capacity = { storage: requestedSize };
    await client.updateStatus(persistentVolumeClaimKind, copy);
    events.report(claim, "Normal", "VolumeResizeSuccessful", "Resize volume succeeded");
  };

  const reclaim = async (cached: Volume): Promise<{ readonly requeueAfterMs: number } | undefined> => {
    if (!isReleasedOrDeleting(cached)) return undefined;
    const { name } = cached.metadata;
    if (await options.isInUse(name)) return { requeueAfterMs: inUseRetryMs };
    // Read the current reclaim policy from the API, not from the cache.
    const volume = await client.get(persistentVolumeKind, { name });
    if (volume.metadata.uid !== cached.metadata.uid || !isReleasedOrDeleting(volume)) return undefined;
    const { uid, resourceVersion } = volume.metadata;
    // As in Kubernetes, the data of a manually created hostPath volume is deleted only if it is under /tmp.
    const hostPathUnderTmp = deletableHostPath(volume);
    if (hostPathUnderTmp !== undefined) {
      await directories.remove(hostPathUnderTmp);
      await client.delete(persistentVolumeKind, { name }, { preconditions: { uid } });
      return undefined;
    }
    const location = localPathLocation(volume);
    if (location === undefined) return undefined;
    if (volume.spec.persistentVolumeReclaimPolicy === "Delete") {
      // The preconditions make the deletion fail if the volume has just changed, for example to another reclaim policy.
      // The finalizer keeps the PersistentVolume until its directory is gone.
      if (volume.metadata.deletionTimestamp === undefined)
        await client.delete(persistentVolumeKind, { name }, { preconditions: { uid, resourceVersion } });
      try {
        await options.moveToTrash(location.path, volume);
      } catch (error) {
        events.report(volume, "Warning", "VolumeFailedDelete", describeError(error));
        throw error;
      }
      queue.add(capacityKey);
      log.info("deleted a released volume because its reclaim policy is Delete", { volume: name, path: location.path });
    } else if (volume.metadata.deletionTimestamp === undefined) return undefined;
    const latest = mutableCopy(await client.get(persistentVolumeKind, { name }));
    latest.metadata.finalizers = latest.metadata.finalizers?.filter((each) => each !== localPathFinalizer);
    await client.update(persistentVolumeKind, latest);
    return undefined;
  };

  const reportFreeSpace = async () => {
    for (const storageClass of classes.list().filter(isLocalPathClass)) {
      const freeBytes = await directories.freeBytes(baseDirectoryOf(storageClass));
      await reportStorageCapacity(client, { className: storageClass.metadata.name, nodeName, freeBytes });
    }
    return { requeueAfterMs: capacityIntervalMs };
  };

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    if (key === capacityKey) return reportFreeSpace();
    if (!key.includes("/")) {
      const volume = volumes.byKey(key);
      return volume && reclaim(volume);
    }
    const claim = claims.byKey(key);
    if (claim === undefined) return undefined;
    await (needsProvisioning(claim, nodeName) ? provision(claim) : expand(claim));
    return undefined;
  };

  /**
   * Removes orphaned directories. A directory is orphaned if the claim was deleted before the PersistentVolume was
   * created. Such a directory is empty, because no pod has mounted it.
   */
  const removeOrphans = async () => {
    for (const base of new Set([baseDirectory, ...classes.list().filter(isLocalPathClass).map(baseDirectoryOf)]))
      for (const directory of await directories.list(base)) {
        const [volumeName = ""] = directory.split("_");
        const hasClaim = claims.list().some(({ metadata }) => volumeName === `pvc-${metadata.uid}`);
        if (!volumeName.startsWith("pvc-") || hasClaim || volumes.byKey(volumeName) !== undefined) continue;
        if (await directories.removeEmpty(`${base}/${directory}`))
          log.info("removed an empty directory that belongs to no volume", { directory });
      }
  };

  informers.start(signal);
  const synced = informers
    .synced()
    .then(() =>
      removeOrphans().catch((error: unknown) =>
        log.warn("cannot scan for orphaned volume directories", { error: describeError(error) }),
      ),
    );
  await runController({ ...options, log, name: "local-path", queue, synced: [synced], reconcile }, signal);
  await informers.stopped();
}

/** Whether the claim is waiting for a volume on this node. */
function needsProvisioning({ metadata, spec }: Claim, nodeName: string): boolean {
  const { [volumeAnnotations.provisioner]: provisioner, [volumeAnnotations.selectedNode]: node } =
    metadata.annotations ?? {};
  return (
    provisioner === localPathProvisioner &&
    node === nodeName &&
    !spec.volumeName &&
    metadata.deletionTimestamp === undefined
  );
}

const classOf = ({ metadata, spec }: Claim) =>
  metadata.annotations?.[storageClassAnnotation] ?? spec.storageClassName ?? "";

const isLocalPathClass = ({ provisioner }: Observed<StorageClass>) => provisioner === localPathProvisioner;

function unsupportedReason({ spec }: Claim, { parameters = {} }: Observed<StorageClass>): string | undefined {
  const modes = spec.accessModes ?? [];
  if (modes.some((mode) => mode !== "ReadWriteOnce" && mode !== "ReadWriteOncePod"))
    return `its volumes are directories on one node: use access mode ReadWriteOnce or ReadWriteOncePod, not ${modes.join(", ")}`;
  if (spec.volumeMode === "Block") return "its volumes are directories: use volumeMode Filesystem, not Block";
  if (spec.selector !== undefined) return "claim Selector is not supported";
  if (spec.dataSourceRef !== undefined) return `a ${spec.dataSourceRef.kind} is not supported as a data source`;
  const unknownParameter = Object.keys(parameters).find((name) => name !== directoryParameter);
  if (unknownParameter !== undefined)
    return `the class has an unknown parameter "${unknownParameter}"; the only supported parameter is ${directoryParameter}`;
  const directory = parameters[directoryParameter];
  if (directory !== undefined && (!directory.startsWith("/") || directory.split("/").includes("..")))
    return `the class's parameter ${directoryParameter} is "${directory}": it must be an absolute path`;
  return undefined;
}
