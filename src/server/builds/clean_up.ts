/** Connects the removal of built images to the releases and the trash, which decide what is still needed. */
import { type RetentionOptions, removeUnneeded } from "../../apps/builds/cluster/retention.ts";
import { neededImagesOf } from "../../apps/model/releases/built_images.ts";
import { listDeletionRecords, readDeletionRecord } from "../../data/volumes/trash/deletion_records.ts";
import { describeError, type Log } from "../../env/log.ts";

export interface CleanUpOptions extends Pick<RetentionOptions, "client" | "nodeRpc"> {
  readonly log: Log;
}

export async function listTrashedObjects(client: CleanUpOptions["client"]): Promise<unknown[]> {
  const objects: unknown[] = [];
  for (const summary of (await listDeletionRecords(client)).summaries)
    objects.push(...(await readDeletionRecord(client, summary)).objects.map(({ object }) => object));
  return objects;
}

/** Returns false if it should be repeated later. Never throws. */
export async function cleanUpNamespace(options: CleanUpOptions, namespace: string, signal: AbortSignal) {
  const { client, log } = options;
  const trashedObjects = () => listTrashedObjects(client);
  return removeUnneeded({ ...options, neededImagesOf, trashedObjects }, namespace).catch((error: unknown) => {
    if (!signal.aborted)
      log.warn("cannot remove old images; retrying later", { namespace, error: describeError(error) });
    return false;
  });
}
