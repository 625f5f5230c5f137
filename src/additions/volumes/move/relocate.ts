/**
 * Points a PersistentVolume at another node and directory, in a single update of that object. The volume must have a
 * hold, the annotation that keeps pods from using it.
 */
import type { Client } from "../../../client/client.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { isConflict, isNotFound, StatusError } from "../../../kinds/meta/status_error.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { imageVolumeKey, imageVolumeOf } from "../../wherry_api/storage/image_volumes.ts";
import { localPathFinalizer, localPathLocation } from "../../wherry_api/storage/local_path.ts";

type Volume = Observed<PersistentVolume>;

const maxUpdateAttempts = 20;

export const lastSegment = (path: string): string => path.slice(path.lastIndexOf("/") + 1);

interface Location {
  readonly nodeName: string;
  readonly path: string;
}

/** Returns a copy of the PersistentVolume that points at the given node and directory. */
export function withLocation(volume: Volume, { nodeName, path }: Location) {
  const copy = mutableCopy(volume);
  const requirement = { key: "kubernetes.io/hostname", operator: "In", values: [nodeName] };
  copy.spec.nodeAffinity = { required: { nodeSelectorTerms: [{ matchExpressions: [requirement] }] } };
  copy.spec.local = { ...copy.spec.local, path };
  const imageVolume = imageVolumeOf(volume);
  const annotations = imageVolume && { [imageVolumeKey]: JSON.stringify({ ...imageVolume, node: nodeName }) };
  copy.metadata.annotations = { ...copy.metadata.annotations, ...annotations };
  const provisionedLocation = localPathLocation(volume);
  // If the directory's name changes, turn the volume into a statically provisioned one. The provisioner could not clean
  // it up, because the provisioner deletes a directory only if it still has its generated name.
  if (provisionedLocation !== undefined && lastSegment(provisionedLocation.path) !== lastSegment(path)) {
    delete copy.metadata.annotations?.[volumeAnnotations.provisionedBy];
    copy.metadata.finalizers = copy.metadata.finalizers?.filter((each) => each !== localPathFinalizer);
    copy.spec.persistentVolumeReclaimPolicy = "Retain";
  }
  return copy;
}

/**
 * Updates the volume's location. It throws if `isOwnHold` returns false for the stored volume, which means that another
 * command has released or changed the hold.
 */
export async function relocate(
  client: Client,
  volumeName: string,
  location: Location,
  isOwnHold: (volume: Volume) => boolean,
): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    const volume = await client.get(persistentVolumeKind, { name: volumeName });
    if (!isOwnHold(volume))
      throw new StatusError(409, "VolumeNotHeld", `another command changed the hold on volume "${volumeName}"`);
    const copy = withLocation(volume, location);
    try {
      await client.update(persistentVolumeKind, copy);
      const { namespace, name } = volume.spec.claimRef ?? {};
      const locationAnnotation = copy.metadata.annotations?.[imageVolumeKey];
      if (locationAnnotation === undefined || name === undefined) return;
      // Also update the PVC's copy of the location annotation. Only Docker volumes (created for an image's VOLUME
      // instruction) have this annotation. The two writes need not be atomic, because the node name on the PVC is used
      // only during a restore.
      const patch = { metadata: { annotations: { [imageVolumeKey]: locationAnnotation } } };
      await client
        .patch(persistentVolumeClaimKind, { namespace, name }, "application/merge-patch+json", patch)
        .catch((error: unknown) => {
          if (!isNotFound(error)) throw error;
        });
      return;
    } catch (error) {
      if (!isConflict(error) || attempt === maxUpdateAttempts) throw error;
    }
  }
}

export function findNode(client: Client, name: string) {
  return client.get(nodeKind, { name }).catch((error: unknown) => {
    if (isNotFound(error)) return undefined;
    throw error;
  });
}
