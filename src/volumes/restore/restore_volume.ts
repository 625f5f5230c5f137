/** Restores one PersistentVolume: stage, hold, commit, point the object at the data, release. See DESIGN.md. */
import type { Client, ObjectName } from "../../client/client.ts";
import { rfc3339 } from "../../env/clock.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import type { Kind, KubeObject, Observed } from "../../kinds/kind.ts";
import { isConflict, isNotFound, StatusError } from "../../kinds/meta/status_error.ts";
import { imageVolumeKey, imageVolumeOf } from "../../kinds/storage/image_volumes.ts";
import {
  firstReplicaRecord,
  isReplicated,
  replicaAnnotation,
  replicaRecordOf,
  replicaRecordPatch,
} from "../../kinds/storage/replicated.ts";
import { storageClassKind } from "../../kinds/storage/storage_class.ts";
import { holdOf } from "../../kinds/storage/volume_hold.ts";
import type { Repository } from "../backup/repository.ts";
import type { Snapshot } from "../backup/restic.ts";
import { checkStoppable, heldError, releaseHold, stopPods, updateHold } from "../hold/hold.ts";
import type { VolumeCluster } from "../operations/cluster.ts";
import {
  type Committed,
  commitData,
  describeStorage,
  discardStage,
  ensureDockerVolume,
  type RestoreProgress,
  stageData,
} from "./operations.ts";
import { directoryName, manifestOfVolume, nodeOfVolume, relocated, targetOf, type Volume } from "./placement.ts";
import { unsafePathReason } from "./replace_path.ts";

export const restoreOperation = "restore";

export interface RestoreListener {
  readonly signal?: AbortSignal | undefined;
  readonly onProgress?: ((progress: RestoreProgress) => void) | undefined;
  /** Called with a line for the user, such as "stopping pod shop/db-0". */
  readonly report?: ((line: string) => void) | undefined;
}

export interface VolumeRestore {
  readonly repository: Repository;
  readonly snapshot: Snapshot;
  /** The volume as it will be. It need not exist yet. */
  readonly volume: Volume;
  readonly nodeName: string;
  /** Restore only this path. The rest of an existing volume is not changed, and the rest of a new one is empty. */
  readonly path?: string | undefined;
  /** Resets the record of a replicated volume, so that `nodeName` holds this epoch without a standby. */
  readonly epoch?: number | undefined;
  /** The command that finishes this restore if it is interrupted. */
  readonly finish: string;
}

export interface RestoredVolume extends Committed {
  readonly bytes: number;
}

export function find<T extends KubeObject>(
  client: Client,
  kind: Kind<T>,
  name: ObjectName,
): Promise<Observed<T> | undefined> {
  return client.get(kind, name).catch((error: unknown) => {
    if (isNotFound(error)) return undefined;
    throw error;
  });
}

/** If it rejects before the commit, the volume's data is unchanged. After that, the volume stays held. */
export async function restoreVolume(
  cluster: VolumeCluster,
  request: VolumeRestore,
  listener: RestoreListener,
): Promise<RestoredVolume> {
  const { client, caller } = cluster;
  const { repository, snapshot, volume, nodeName, path, epoch } = request;
  const { name } = volume.metadata;
  const { signal, onProgress, report } = listener;
  const target = targetOf(volume);
  const existing = await find(client, persistentVolumeKind, { name });
  if (existing !== undefined) {
    checkHold(existing, path);
    await checkStoppable(client, name);
  }
  const options = { ...(signal && { signal }), ...(onProgress && { onProgress }) };
  const { stageId, bytes } = await caller.call(nodeName, stageData, { repository, snapshot, target, path }, options);

  let isNewHold = false;
  let mayBeChanged = false;
  let committed: Committed;
  try {
    if (existing !== undefined) {
      isNewHold = await hold(cluster, request);
      await checkUnmoved(client, existing);
      await stopPods(cluster, name, { nodeName, signal, report });
    }
    mayBeChanged = true;
    const commit = { target, stageId, path: existing && path, volume, epoch };
    committed = await caller.call(nodeName, commitData, commit);
  } catch (error) {
    await caller.call(nodeName, discardStage, { target, stageId }).catch(() => undefined);
    const isUnchanged = !mayBeChanged || (error instanceof StatusError && error.reason === unsafePathReason);
    if (isNewHold && isUnchanged) await releaseHold(cluster, name, restoreOperation).catch(() => undefined);
    throw error;
  }
  await publishVolume(cluster, volume, epoch === undefined ? undefined : { holder: nodeName, epoch });
  await releaseHold(cluster, name, restoreOperation);
  return { ...committed, bytes };
}

/** A restore of the entire volume finishes any interrupted restore. A path finishes only a restore of that path. */
function checkHold(volume: Volume, path: string | undefined): void {
  const held = holdOf(volume);
  if (held === undefined) return;
  if (held.operation !== restoreOperation || (path !== undefined && held.data?.path !== path))
    throw heldError(volume.metadata.name, held);
}

/** Resolves to false if an earlier restore had left its hold. */
async function hold({ client, clock }: VolumeCluster, { volume, path, finish }: VolumeRestore): Promise<boolean> {
  const { name } = volume.metadata;
  let isNew = false;
  await updateHold(client, name, (held) => {
    isNew = held === undefined;
    if (held?.operation === restoreOperation && held.data?.path === path) return held;
    if (held !== undefined && (held.operation !== restoreOperation || path !== undefined)) throw heldError(name, held);
    const reason = `${path ?? "its data"} is being restored from a backup`;
    const own = { version: 1, operation: restoreOperation, reason, finish, since: rfc3339(clock.now()) } as const;
    return { ...own, data: path === undefined ? undefined : { path }, pods: held?.pods };
  });
  return isNew;
}

/** Staging can take hours, during which the volume is not held. */
async function checkUnmoved(client: Client, before: Volume): Promise<void> {
  const { name, uid } = before.metadata;
  const now = await client.get(persistentVolumeKind, { name });
  if (now.metadata.uid !== uid || nodeOfVolume(now) !== nodeOfVolume(before))
    throw new StatusError(409, "RestoreFailed", `volume ${name} was moved during the restore. Run the restore again`);
}

/**
 * The volume as it would be on a node. A `local` volume gets a directory in that node's storage, because another
 * node's path may hold unrelated data there.
 */
export async function placeVolume(
  { client, caller }: VolumeCluster,
  volume: Volume,
  nodeName: string,
): Promise<Volume> {
  if (isReplicated(volume)) return volume;
  const record = imageVolumeOf(volume);
  if (record !== undefined) {
    const { directory } = await caller.call(nodeName, ensureDockerVolume, { name: record.dockerVolume });
    return relocated(volume, nodeName, directory);
  }
  const name = volume.spec.storageClassName;
  const storageClass = name ? await find(client, storageClassKind, { name }) : undefined;
  const base = storageClass?.parameters?.nodePath ?? (await caller.call(nodeName, describeStorage, {})).baseDirectory;
  return relocated(volume, nodeName, `${base.replace(/\/+$/, "")}/${directoryName(volume)}`);
}

/** Makes the PersistentVolume describe data that is complete, in one write. An existing one must be held. */
export async function publishVolume(
  { client, clock }: VolumeCluster,
  volume: Volume,
  replica?: { readonly holder: string; readonly epoch: number },
): Promise<void> {
  const { name } = volume.metadata;
  const record = replica && { ...firstReplicaRecord(replica.holder, clock.now()), epoch: replica.epoch };
  if ((await find(client, persistentVolumeKind, { name })) === undefined) {
    const manifest = manifestOfVolume(volume);
    const annotations = {
      ...manifest.metadata?.annotations,
      ...(record && { [replicaAnnotation]: JSON.stringify(record) }),
    };
    await client.create(persistentVolumeKind, { ...manifest, metadata: { ...manifest.metadata, annotations } });
  } else if (record !== undefined)
    await changeVolume(client, name, (latest) => {
      // "chosen" makes every other node keep its copy as a snapshot, rather than overwrite it.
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

/** Sends a merge patch for the latest version of the volume, and repeats that after a conflict. */
export async function changeVolume(client: Client, name: string, patchOf: (volume: Volume) => unknown): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    const patch = patchOf(await client.get(persistentVolumeKind, { name }));
    try {
      await client.patch(persistentVolumeKind, { name }, "application/merge-patch+json", patch);
      return;
    } catch (error) {
      if (!isConflict(error) || attempt === maxAttempts) throw error;
    }
  }
}

/** The epoch that a person's choice of a backup starts. Every other copy is then older, and is kept as a snapshot. */
export const nextEpoch = (volume: Volume, poolEpoch = 0): number =>
  Math.max(replicaRecordOf(volume)?.epoch ?? 0, poolEpoch) + 1;
