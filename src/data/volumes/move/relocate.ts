/**
 * Points a PersistentVolume at another node and directory, in a single update of that object. The caller must first put
 * a "hold" on the volume, which is an annotation that keeps pods from using it.
 */

import type { Client } from "../../../client/client.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { ignoreNotFound, StatusError } from "../../../kinds/meta/status_error.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { imageVolumeKey, imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { localPathFinalizer, localPathLocation } from "../../../wherry_api/storage/local_path.ts";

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
  // The local-path provisioner deletes only directories that still have their generated name. If the name changes, the
  // provisioner can no longer clean up the volume, so convert it to a statically provisioned volume.
  if (provisionedLocation !== undefined && lastSegment(provisionedLocation.path) !== lastSegment(path)) {
    delete copy.metadata.annotations?.[volumeAnnotations.provisionedBy];
    copy.metadata.finalizers = copy.metadata.finalizers?.filter((each) => each !== localPathFinalizer);
    copy.spec.persistentVolumeReclaimPolicy = "Retain";
  }
  return copy;
}

/**
 * Updates the volume's location. Before each write, `isStillHeldByCaller` checks that no other command has released or
 * changed the caller's hold. Throws if that check fails.
 */
export async function relocate(
  client: Client,
  volumeName: string,
  location: Location,
  isStillHeldByCaller: (volume: Volume) => boolean,
): Promise<void> {
  await retryOnConflict(async () => {
    const volume = await client.get(persistentVolumeKind, { name: volumeName });
    if (!isStillHeldByCaller(volume))
      throw new StatusError(409, "VolumeNotHeld", `another command changed the hold on volume "${volumeName}"`);
    const copy = withLocation(volume, location);
    await client.update(persistentVolumeKind, copy);
    const { namespace, name } = volume.spec.claimRef ?? {};
    const locationAnnotation = copy.metadata.annotations?.[imageVolumeKey];
    if (locationAnnotation === undefined || name === undefined) return;
    // A volume that was created for a Dockerfile's VOLUME path also records its node in an annotation, and its PVC
    // has a copy of that annotation. Update the copy too. The two writes need not be atomic, because only a restore
    // reads the node name from the PVC.
    const patch = { metadata: { annotations: { [imageVolumeKey]: locationAnnotation } } };
    await client
      .patch(persistentVolumeClaimKind, { namespace, name }, "application/merge-patch+json", patch)
      .catch(ignoreNotFound);
  }, maxUpdateAttempts);
}

export function findNode(client: Client, name: string) {
  return client.get(nodeKind, { name }).catch(ignoreNotFound);
}
