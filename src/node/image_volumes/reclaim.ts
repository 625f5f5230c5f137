import { runController } from "../../client/controller.ts";
import { Informer } from "../../client/informer.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../kinds/kind.ts";
import { imageVolumeKey, imageVolumeOf } from "../../wherry_api/storage/image_volumes.ts";
import type { ImageVolumesOptions } from "./image_volumes.ts";

const inUseRetryMs = 5000;

/**
 * Reclaims the volumes that this node created for Dockerfile VOLUME instructions. A volume with the reclaim policy
 * Delete is reclaimed when its PVC is deleted. The data is moved to the trash, where Wherry keeps deleted volumes for a
 * while.
 */
export async function reclaimImageVolumes(options: ImageVolumesOptions, signal: AbortSignal): Promise<void> {
  const { client, clock, random, log, docker, nodeName } = options;
  const select = { labelSelector: imageVolumeKey };
  const volumes = new Informer(persistentVolumeKind, { client, clock, random, log, select });
  const queue = new WorkQueue(clock);
  const enqueue = ({ metadata }: { readonly metadata: { readonly name: string } }) => queue.add(metadata.name);
  volumes.on({ add: enqueue, update: enqueue });
  /** Docker volumes that still have to be removed, keyed by the name of their deleted PersistentVolume. */
  const pendingRemoval = new Map<
    string,
    { readonly volume: Observed<PersistentVolume>; readonly dockerVolume: string }
  >();

  const reconcile = async (name: string) => {
    const volume = volumes.byKey(name);
    const imageVolume = volume && imageVolumeOf(volume);
    if (volume !== undefined && imageVolume?.node === nodeName && !pendingRemoval.has(name)) {
      const { metadata, spec, status } = volume;
      const isReleased = status.phase === "Released" && Boolean(spec.claimRef?.uid);
      if (!isReleased || spec.persistentVolumeReclaimPolicy !== "Delete") return undefined;
      if ((await docker.containersUsing(imageVolume.dockerVolume)).length > 0) return { requeueAfterMs: inUseRetryMs };
      // Delete the PersistentVolume before its data. The preconditions make the deletion fail if a restore has just
      // bound the volume to a new claim.
      const { uid, resourceVersion } = metadata;
      await client.delete(persistentVolumeKind, { name }, { preconditions: { uid, resourceVersion } });
      pendingRemoval.set(name, { volume, dockerVolume: imageVolume.dockerVolume });
    }
    const deleted = pendingRemoval.get(name);
    if (deleted === undefined) return undefined;
    const { dockerVolume } = deleted;
    await options.moveToTrash(deleted.volume);
    await docker.remove(dockerVolume);
    pendingRemoval.delete(name);
    log.info("deleted an image volume whose claim is gone", { volume: name, dockerVolume });
    return undefined;
  };

  const controller = { name: "image-volumes", clock, log, queue, synced: [volumes.synced], reconcile };
  await Promise.all([volumes.run(signal), runController(controller, signal)]);
}
