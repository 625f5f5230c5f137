/**
 * Detects whether a cluster restore has brought back a deleted PVC. A node needs this if it missed the restore and
 * still has the PVC's volume in its trash.
 */
import type { Client } from "../../../client/client.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import type { TrashEntry } from "./trash.ts";

/**
 * Whether the trashed volume's PVC exists again, either with the same UID or as an older PVC of the same name. Both
 * cases imply a cluster restore, because a PVC that is re-created normally has a new UID and a later creation time.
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
