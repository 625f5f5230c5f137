/**
 * Assigns an existing Docker volume to a Compose service, for a VOLUME path of its image, before the service has a pod.
 */
import type { Client } from "../../../client/client.ts";
import { labels } from "../../../node/container/names.ts";
import { createVolume, ensureClaim } from "../../../node/image_volumes/records.ts";
import type { ImageVolume } from "../../wherry_api/storage/image_volumes.ts";

/** The Docker volume label that holds the UID of the cluster that the volume belongs to. */
export const clusterLabel = labels.cluster;

/**
 * Creates the PersistentVolume and its PVC, and returns the PVC's name. The service's next pod on that node mounts the
 * volume.
 */
export async function recordImageVolume(
  client: Client,
  record: ImageVolume,
  volume: { readonly id: string; readonly hostPath: string },
): Promise<string> {
  const created = await createVolume(client, record, { ...volume, podUid: "" });
  await ensureClaim(client, created, record);
  return created.spec.claimRef?.name ?? "";
}
