/**
 * Assigns an existing Docker volume to a Compose service that has no pod yet. The volume backs a path that the
 * service's image declares with a VOLUME instruction.
 */
import type { Client } from "../../../client/client.ts";
import { labels } from "../../../node/container/names.ts";
import { createVolume, ensureClaim } from "../../../node/image_volumes/records.ts";
import type { ImageVolume } from "../../../wherry_api/storage/image_volumes.ts";

/** The label that marks a Docker volume as owned by a cluster. Its value is the cluster's UID. */
export const clusterLabel = labels.cluster;

/**
 * Creates a PersistentVolume and a PVC for the Docker volume, and returns the PVC's name. The volume is mounted the
 * next time the service starts a pod on that node.
 */
export async function recordImageVolume(
  client: Client,
  imageVolume: ImageVolume,
  volume: { readonly id: string; readonly hostPath: string },
): Promise<string> {
  const persistentVolume = await createVolume(client, imageVolume, { ...volume, podUid: "" });
  await ensureClaim(client, persistentVolume, imageVolume);
  return persistentVolume.spec.claimRef?.name ?? "";
}
