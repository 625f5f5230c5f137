/** Lets a node that missed a cluster restore find the deleted claims that the restore brought back. */
import type { Client } from "../../../client/client.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import type { TrashEntry } from "./trash.ts";

/**
 * Whether the entry's deleted claim, or an earlier claim of the same name, exists again. Only a cluster restore can
 * cause that, because a claim that is created in any other way has a new UID and creation time.
 */
export async function isClaimRestored(client: Client, { volume }: TrashEntry): Promise<boolean> {
  const { namespace, name, uid } = volume.spec.claimRef ?? {};
  if (!namespace || !name) return false;
  try {
    const { metadata } = await client.get(persistentVolumeClaimKind, { namespace, name });
    const isEarlier =
      Date.parse(metadata.creationTimestamp ?? "") < Date.parse(volume.metadata.creationTimestamp ?? "");
    return metadata.deletionTimestamp === undefined && (metadata.uid === uid || isEarlier);
  } catch (error) {
    if (isNotFound(error)) return false;
    throw error;
  }
}
