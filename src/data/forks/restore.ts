/** Fills one claim of a fork. No pod exists yet, so a volume needs no hold, and is committed once it is staged. */

import { describeError } from "../../env/log.ts";
import { uuid } from "../../env/random.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import { fieldOf } from "../../lib/record.ts";
import { imageVolumeKey, imageVolumeOf } from "../../wherry_api/storage/image_volumes.ts";
import { localPathClass, localPathVolume } from "../../wherry_api/storage/local_path.ts";
import { BackupError } from "../backup/backup_error.ts";
import type { AnyRecord } from "../backup/restored_objects.ts";
import type { Repository } from "../volumes/repository/repository.ts";
import { isHostPath } from "../volumes/restore/members.ts";
import {
  commitData,
  discardStage,
  forkVolumePrefix,
  type RestoreProgress,
  stageCopy,
  stageData,
} from "../volumes/restore/operations.ts";
import { restoreTargetOf, type Volume, withIdentity, withLocation } from "../volumes/restore/placement.ts";
import { describeProgress } from "../volumes/restore/progress.ts";
import { createOrUpdateVolume, withDirectoryOnNode } from "../volumes/restore/restore_volume.ts";
import { createIfMissing } from "../volumes/trash/create_objects.ts";
import { requireReplayed } from "../volumes/wal/replay/coordinator.ts";
import { type ForkContext, type ForkOutput, NoRoomForFork } from "./context.ts";
import { entryInClaim, type PlannedVolume } from "./volumes.ts";

export interface ClaimToFill extends PlannedVolume {
  readonly data: NonNullable<PlannedVolume["data"]>;
  readonly namespace: string;
  readonly node: string;
  readonly repository: Repository | undefined;
  /** The claim to create. An image's volume has none, and follows the original's. */
  readonly manifest: AnyRecord;
}

export async function fillClaim(context: ForkContext, request: ClaimToFill, output: ForkOutput) {
  const { nodeRpc, signal } = context;
  const { item, data, node, repository } = request;
  const volume = await withDirectoryOnNode(context, await createClaim(context, request), node);
  const target = restoreTargetOf(volume);
  const onProgress = (progress: RestoreProgress) =>
    output({
      type: "progress",
      text: `${item.title}: ${describeProgress(progress)}`,
      fraction: progress.doneBytes / (progress.totalBytes || 1),
    });
  const stage = async () => {
    const path = item.path ?? "";
    if (data === "kept") return nodeRpc.call(node, stageCopy, { target, path }, { signal });
    if (data === "node") return nodeRpc.call(node, stageCopy, { target, path, entry: entryInClaim }, { signal });
    if (repository === undefined) throw new BackupError("the destination has no volume data");
    const entry = isHostPath(item) ? entryInClaim : undefined;
    const { snapshot, replay } = data;
    if (replay !== undefined)
      output({ type: "line", text: `Restoring ${item.title}, and replaying its log to ${replay.time}` });
    const result = await nodeRpc.call(
      node,
      stageData,
      { repository, snapshot, target, entry, replay },
      { signal, onProgress },
    );
    await requireReplayed(context, replay, result, node, () =>
      nodeRpc.call(node, discardStage, { target, stageId: result.stageId }),
    );
    return result;
  };
  const staged = await stage().catch((cause: unknown) => {
    signal.throwIfAborted();
    const Failure = fieldOf(cause, "code") === 507 ? NoRoomForFork : BackupError;
    throw new Failure(`the ${item.title} cannot be restored: ${describeError(cause)}`, { cause });
  });
  // The volume comes first, because its deletion removes the directory.
  await createOrUpdateVolume(context, volume);
  await nodeRpc.call(node, commitData, { target, stageId: staged.stageId, volume });
  return { restoredBytes: typeof data === "object" ? staged.bytes : request.bytes, replayed: staged.replayed };
}

/** Returns the claim's volume. It names the claim's UID, so it is released whenever the fork is deleted. */
async function createClaim({ client, random }: ForkContext, request: ClaimToFill): Promise<Volume> {
  const { item, namespace, claim: claimName, node, manifest } = request;
  const identity = { volumeName: `${forkVolumePrefix}${uuid(random)}`, namespace, claimName, isDetached: false };
  const ofImage = item.volume && imageVolumeOf(item.volume) && withLocation(item.volume, node, "");
  const record =
    ofImage && withIdentity(ofImage, { ...identity, claimUid: undefined }).metadata.annotations?.[imageVolumeKey];
  const annotations = Object.assign(
    {},
    record ? { [imageVolumeKey]: record } : fieldOf(manifest, "metadata", "annotations"),
    {
      [volumeAnnotations.boundByController]: "yes",
    },
  );
  const metadata = { name: claimName, namespace, labels: fieldOf(manifest, "metadata", "labels"), annotations };
  const spec = Object.assign({}, manifest.spec, { volumeName: identity.volumeName });
  const object = { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata, spec };
  if ((await createIfMissing(client, { plural: "persistentvolumeclaims", object })) === undefined)
    throw new BackupError(`someone else has created the claim ${namespace}/${claimName}`);
  const claim = await client.get(persistentVolumeClaimKind, { namespace, name: claimName });
  // Safe cast: only the fields of a manifest are read from the new volume.
  const model = ofImage ?? (localPathVolume(claim, localPathClass, node, "") as Volume);
  const volume = withIdentity(model, { ...identity, claimUid: claim.metadata.uid });
  return { ...volume, spec: { ...volume.spec, persistentVolumeReclaimPolicy: "Delete" } };
}
