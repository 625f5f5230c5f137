/**
 * Detects whether a cluster restore has brought back a deleted PVC. A node needs this if it missed the restore and
 * still has the PVC's volume in its trash.
 */
import type { Client } from "../../../client/client.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import type { TrashEntry } from "./trash.ts";

/**
 * Whether a cluster restore has brought back the trashed volume's PVC. That is the case if a PVC with the same name
 * exists, and either has the original UID or is older than the volume. A PVC that a user re-created would have a new
 * UID and be newer than the volume.
 */
export async function isClaimRestored(client: Client, { volume }: TrashEntry): Promise<boolean> {
  const { namespace, name, uid } = volume.spec.claimRef ?? {};
  if (!namespace || !name) return false;
  try {
    const { metadata } = await client.get(persistentVolumeClaimKind, { namespace, name });
    const isOlderThanVolume =
      Date.parse(metadata.creationTimestamp ?? "") < Date.parse(volume.metadata.creationTimestamp ?? "");
    return metadata.deletionTimestamp === undefined && (metadata.uid === uid || isOlderThanVolume);
  } catch (error) {
    if (isNotFound(error)) return false;
    throw error;
  }
}
