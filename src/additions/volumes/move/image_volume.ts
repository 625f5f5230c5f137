/** Gives a Compose service a Docker volume for a VOLUME of its image, before the service has a pod. */
import type { Client } from "../../../client/client.ts";
import { labels } from "../../../node/container/names.ts";
import { createVolume, ensureClaim } from "../../../node/image_volumes/records.ts";
import type { ImageVolume } from "../../wherry_api/storage/image_volumes.ts";

/** On Docker volumes: the UID of the cluster that they belong to. */
export const clusterLabel = labels.cluster;

/** Resolves to the name of the claim. The service's next pod on that node mounts the volume. */
export async function recordImageVolume(
  client: Client,
  record: ImageVolume,
  volume: { readonly id: string; readonly hostPath: string },
): Promise<string> {
  const created = await createVolume(client, record, { ...volume, podUid: "" });
  await ensureClaim(client, created, record);
  return created.spec.claimRef?.name ?? "";
}
