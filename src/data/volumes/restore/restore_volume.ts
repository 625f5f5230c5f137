/**
 * Restores one PersistentVolume in these steps (see DESIGN.md):
 * 1. Stage: write the data next to the volume.
 * 2. Put a hold on the volume. A hold is an annotation that keeps pods from using it.
 * 3. Commit: move the data into place, and point the PersistentVolume at it.
 * 4. Release the hold.
 */

import type { Client, ObjectName } from "../../../client/client.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { rfc3339 } from "../../../env/clock.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Kind, KubeObject, Observed } from "../../../kinds/kind.ts";
import { ignoreNotFound, StatusError } from "../../../kinds/meta/status_error.ts";
import {
  firstReplicaRecord,
  isReplicated,
  replicaAnnotation,
  replicaRecordOf,
  replicaRecordPatch,
} from "../../../kinds/storage/replicated.ts";
import { storageClassKind } from "../../../kinds/storage/storage_class.ts";
import { holdOf, type VolumeHold } from "../../../kinds/storage/volume_hold.ts";
import { isMarkedUnfinished, withoutSetupMark } from "../../../wherry_api/deploy/database_setup.ts";
import { imageVolumeKey, imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import type { VolumeCluster } from "../cluster.ts";
import {
  checkStoppable,
  type HoldRequest,
  holdAnnotations,
  releaseHold,
  stopPods,
  updateHold,
  volumeHeldError,
} from "../hold/hold.ts";
import type { Repository } from "../repository/repository.ts";
import type { Snapshot } from "../repository/restic.ts";
import type { Replay } from "../wal/operations.ts";
import { requireReplayed } from "../wal/replay/coordinator.ts";
import {
  commitData,
  describeStorage,
  discardStage,
  ensureDockerVolume,
  type RestoreProgress,
  stageData,
  stageTrashedFile,
} from "./operations.ts";
import {
  directoryName,
  manifestOfVolume,
  nodeOfVolume,
  restoreTargetOf,
  type Volume,
  withLocation,
} from "./placement.ts";
import type { StagedMember } from "./restore_group.ts";

export const restoreOperationName = "restore";

export interface RestoreListener {
  readonly signal?: AbortSignal | undefined;
  readonly onProgress?: ((progress: RestoreProgress) => void) | undefined;
  /** Called with a line for the user, such as "stopping pod shop/db-0". */
  readonly report?: ((line: string) => void) | undefined;
}

export interface VolumeRestoreRequest {
  readonly repository: Repository;
  readonly snapshot: Snapshot;
  readonly replay?: Replay | undefined;
  /** The PersistentVolume as it will be after the restore. It need not exist yet. */
  readonly volume: Volume;
  readonly nodeName: string;
  /** Restore only this path. An existing volume keeps its other files, and a new volume contains only this path. */
  readonly path?: string | undefined;
  /**
   * For a replicated volume, its new epoch: a counter that increases whenever the volume moves to another node. If this
   * is set, the restore also resets replication, so that `nodeName` serves the volume and there is no standby replica
   * yet.
   */
  readonly epoch?: number | undefined;
  /** The command that finishes this restore if it is interrupted. */
  readonly finishCommand: string;
  /** Patterns of the files that backups leave out. An existing volume keeps these files. */
  readonly excludes?: readonly string[] | undefined;
  /** The backup's time. It is recorded with the replaced data. */
  readonly backupTimeMs?: number | undefined;
  /** An ID shared by all volumes that are restored together. It is recorded with the replaced data. */
  readonly runId?: string | undefined;
}

/** Takes the data of `path` from a trash entry on the node. */
export interface TrashedFileRestoreRequest extends Omit<VolumeRestoreRequest, "repository" | "snapshot"> {
  readonly trashId: string;
}

type AnyRestoreRequest = VolumeRestoreRequest | TrashedFileRestoreRequest;

export function getIfExists<T extends KubeObject>(
  client: Client,
  kind: Kind<T>,
  name: ObjectName,
): Promise<Observed<T> | undefined> {
  return client.get(kind, name).catch(ignoreNotFound);
}

/** Throws if the volume has a hold that this restore cannot take over, or a pod that must not be stopped. */
export async function checkRestorable(client: Client, volume: Volume, path: string | undefined): Promise<void> {
  checkHold(volume.metadata.name, holdOf(volume), path);
  await checkStoppable(client, volume.metadata.name);
}

/** Writes the data to a staging location next to the volume, unless an interrupted restore has already committed it. */
export async function stageVolume(
  cluster: VolumeCluster,
  request: AnyRestoreRequest,
  listener: RestoreListener,
): Promise<StagedMember> {
  const { client, nodeRpc, clock } = cluster;
  const { replay, volume, nodeName, path, epoch, backupTimeMs, runId } = request;
  const sourceId = "trashId" in request ? request.trashId : request.snapshot.id;
  const { name } = volume.metadata;
  const { signal, onProgress, report } = listener;
  const target = restoreTargetOf(volume);
  const existing = await getIfExists(client, persistentVolumeKind, { name });
  if (existing !== undefined) await checkRestorable(client, existing, path);
  const earlierHoldData = existing && holdOf(existing)?.data;
  // After a commit, the hold's `committed` field is "SNAPSHOT@NODE", so that a repeated restore can skip the volume.
  const isCommitted =
    earlierHoldData?.committed === `${sourceId}@${nodeName}` &&
    earlierHoldData.path === path &&
    earlierHoldData.replay === replayTargetOf(request);
  const excludes = existing === undefined || request.excludes?.length === 0 ? undefined : request.excludes;
  const options = { ...(signal && { signal }), ...(onProgress && { onProgress }) };
  const writeStage = () => {
    if ("trashId" in request) return nodeRpc.call(nodeName, stageTrashedFile, { target, trashId: request.trashId });
    const { repository, snapshot } = request;
    return nodeRpc.call(nodeName, stageData, { repository, snapshot, target, path, excludes, replay }, options);
  };
  const stage = isCommitted ? undefined : await writeStage();
  const discard = async () => {
    if (stage !== undefined) await nodeRpc.call(nodeName, discardStage, { target, stageId: stage.stageId });
  };
  if (stage !== undefined) await requireReplayed(cluster, replay, stage, nodeName, discard);
  const bytes = stage?.bytes ?? Number(earlierHoldData?.bytes ?? 0);
  const commitMarker = { committed: `${sourceId}@${nodeName}`, bytes: String(bytes) };
  return {
    bytes,
    replayed: stage?.replayed,
    discard,
    takeHold: async () => existing !== undefined && putHold(cluster, request, isCommitted ? commitMarker : undefined),
    async stopPods() {
      if (existing === undefined) return;
      await checkUnmoved(client, existing);
      await stopPods(cluster, name, { nodeName, signal, report });
    },
    async commit() {
      if (stage === undefined) return {};
      const commitRequest = {
        target,
        stageId: stage.stageId,
        path: existing && path,
        volume,
        epoch,
        backupTimeMs,
        runId,
      };
      const committed = await nodeRpc.call(nodeName, commitData, commitRequest);
      const replica = epoch === undefined ? undefined : { holder: nodeName, epoch };
      if (existing === undefined) {
        // Put a hold on a new volume too, so that its pods wait until their other volumes are restored.
        const annotationsOfHold = holdAnnotations(
          holdRequest(request, { ...commitMarker, isNew: "true" }),
          clock.now(),
        );
        const metadata = { ...volume.metadata, annotations: { ...volume.metadata.annotations, ...annotationsOfHold } };
        await createOrUpdateVolume(cluster, { ...volume, metadata }, replica);
      } else {
        await createOrUpdateVolume(cluster, volume, replica);
        if (path === undefined) await clearSetupMark(client, existing);
        await updateHold(
          client,
          name,
          (existingHold) => existingHold && { ...existingHold, data: { ...existingHold.data, ...commitMarker } },
        );
      }
      return committed;
    },
    releaseHold: () => releaseHold(cluster, name, restoreOperationName),
  };
}

/**
 * Returns the details of the volume's hold, or undefined unless a restore owns the hold. `isNew` means that the restore
 * created the volume.
 */
export function restoreHoldOf(volume: Volume): { readonly isNew: boolean; readonly runId?: string } | undefined {
  const { operation, data: { isNew, runId } = {} } = holdOf(volume) ?? {};
  return operation === restoreOperationName ? { isNew: isNew !== undefined, ...(runId && { runId }) } : undefined;
}

/**
 * Throws unless this restore may take over the hold. A restore of the entire volume may take over from any interrupted
 * restore. A restore of one path may take over only from a restore of the same path.
 */
function checkHold(name: string, existingHold: VolumeHold | undefined, path: string | undefined): void {
  if (existingHold === undefined) return;
  if (existingHold.operation !== restoreOperationName || (path !== undefined && existingHold.data?.path !== path))
    throw volumeHeldError(name, existingHold);
}

/** The mark of an unfinished setup describes the data that the restore has replaced. */
async function clearSetupMark(client: Client, { spec: { claimRef: { namespace, name } = {} } }: Volume): Promise<void> {
  if (name && isMarkedUnfinished(await getIfExists(client, persistentVolumeClaimKind, { namespace, name })))
    await client.patch(
      persistentVolumeClaimKind,
      { namespace, name },
      "application/merge-patch+json",
      withoutSetupMark,
    );
}

const replayTargetOf = ({ replay }: AnyRestoreRequest) => replay && (replay.at ?? "end");

/** Whether an interrupted restore was replaying the volume's log to its end. */
export const wasReplayingToEnd = (volume: Volume): boolean => holdOf(volume)?.data?.replay === "end";

function holdRequest(request: AnyRestoreRequest, data: Readonly<Record<string, string>>): HoldRequest {
  const { path, finishCommand, runId } = request;
  const replay = replayTargetOf(request);
  const reason = `${path ?? "its data"} is being restored from ${"trashId" in request ? "the trash" : "a backup"}`;
  return {
    operation: restoreOperationName,
    reason,
    finish: finishCommand,
    data: { ...data, ...(path && { path }), ...(runId && { runId }), ...(replay && { replay }) },
  };
}

/**
 * Puts a hold on the volume. Returns true if the hold is new, and false if an interrupted restore had left one.
 * `commitMarker` is set if this restore reuses the data that the interrupted restore committed.
 */
async function putHold(
  { client, clock }: VolumeCluster,
  request: AnyRestoreRequest,
  commitMarker: { readonly committed: string } | undefined,
): Promise<boolean> {
  const { name } = request.volume.metadata;
  let isNewHold = false;
  await updateHold(client, name, (existingHold) => {
    isNewHold = existingHold === undefined;
    checkHold(name, existingHold, request.path);
    const { committed, path: _path, replay: _replay, ...data } = existingHold?.data ?? {};
    if (commitMarker !== undefined && committed !== commitMarker.committed)
      throw new StatusError(409, "RestoreFailed", `another restore has changed volume ${name}. Run the restore again`);
    const newHold = holdRequest(request, { ...data, ...commitMarker });
    return { version: 1, ...newHold, since: existingHold?.since ?? rfc3339(clock.now()), pods: existingHold?.pods };
  });
  return isNewHold;
}

/**
 * Throws if the volume was moved or converted while its data was being staged. That is possible because staging can
 * take hours, and the volume has no hold during that time.
 */
async function checkUnmoved(client: Client, before: Volume): Promise<void> {
  const { name, uid } = before.metadata;
  const latest = await client.get(persistentVolumeKind, { name });
  if (
    latest.metadata.uid !== uid ||
    nodeOfVolume(latest) !== nodeOfVolume(before) ||
    isReplicated(latest) !== isReplicated(before)
  )
    throw new StatusError(409, "RestoreFailed", `volume ${name} was moved during the restore. Run the restore again`);
}

/**
 * Returns the volume as it would be on the given node. A `local` volume gets a directory in that node's storage
 * directory, because its old path may contain unrelated data on that node.
 */
export async function withDirectoryOnNode(
  { client, nodeRpc }: VolumeCluster,
  volume: Volume,
  nodeName: string,
): Promise<Volume> {
  if (isReplicated(volume)) return volume;
  const record = imageVolumeOf(volume);
  if (record !== undefined) {
    const { directory } = await nodeRpc.call(nodeName, ensureDockerVolume, { name: record.dockerVolume });
    return withLocation(volume, nodeName, directory);
  }
  const name = volume.spec.storageClassName;
  const storageClass = name ? await getIfExists(client, storageClassKind, { name }) : undefined;
  const base = storageClass?.parameters?.nodePath ?? (await nodeRpc.call(nodeName, describeStorage, {})).baseDirectory;
  return withLocation(volume, nodeName, `${base.replace(/\/+$/, "")}/${directoryName(volume)}`);
}

/**
 * Creates or updates the PersistentVolume to point at the restored data, in one write. If the volume exists, the caller
 * must have put a hold on it.
 */
export async function createOrUpdateVolume(
  { client, clock }: VolumeCluster,
  volume: Volume,
  replica?: { readonly holder: string; readonly epoch: number },
): Promise<void> {
  const { name } = volume.metadata;
  const record = replica && { ...firstReplicaRecord(replica.holder, clock.now()), epoch: replica.epoch };
  if ((await getIfExists(client, persistentVolumeKind, { name })) === undefined) {
    const manifest = manifestOfVolume(volume);
    const annotations = {
      ...manifest.metadata?.annotations,
      ...(record && { [replicaAnnotation]: JSON.stringify(record) }),
    };
    await client.create(persistentVolumeKind, { ...manifest, metadata: { ...manifest.metadata, annotations } });
  } else if (record !== undefined)
    await changeVolume(client, name, (latest) => {
      // `promotion` records why this node now serves the volume. The kind "chosen" means that a user selected this
      // data, so it is not necessarily the newest. The other nodes therefore keep their replicas as snapshots.
      const promotion = { from: nodeOfVolume(latest) ?? record.holder, at: record.since, kind: "chosen" } as const;
      return replicaRecordPatch(latest, { ...record, promotion }, clock.now());
    });
  else if (!isReplicated(volume)) {
    const { local, nodeAffinity } = volume.spec;
    const imageVolume = volume.metadata.annotations?.[imageVolumeKey];
    const metadata = imageVolume === undefined ? {} : { annotations: { [imageVolumeKey]: imageVolume } };
    await changeVolume(client, name, () => structuredClone({ metadata, spec: { local, nodeAffinity } }));
  }
}

const maxAttempts = 50;

/** Applies a merge patch that is computed from the latest version of the volume, retrying on a conflict. */
export async function changeVolume(client: Client, name: string, patchOf: (volume: Volume) => unknown): Promise<void> {
  await retryOnConflict(async () => {
    const patch = patchOf(await client.get(persistentVolumeKind, { name }));
    await client.patch(persistentVolumeKind, { name }, "application/merge-patch+json", patch);
  }, maxAttempts);
}

/**
 * Returns the epoch for a replicated volume that is restored from a backup. `poolEpoch` is the epoch on the target
 * node's disk. The result exceeds all known epochs, so other nodes treat their copies as superseded and keep them as
 * snapshots.
 */
export const nextEpoch = (volume: Volume, poolEpoch = 0): number =>
  Math.max(replicaRecordOf(volume)?.epoch ?? 0, poolEpoch) + 1;
