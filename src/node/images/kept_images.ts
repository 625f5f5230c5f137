import type { Client } from "../../client/client.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { isForbidden, isNotFound } from "../../kinds/meta/status_error.ts";
import { keptImagesConfigMap, keptImagesKey } from "../../wherry_api/deploy/kept_images.ts";

/** The timeout is short, because eviction waits for the result. */
const timeoutMs = 2000;

/**
 * Returns a function that lists the images that garbage collection must keep for workloads and rollbacks. While the API
 * is unreachable, the function returns its previous result, or undefined if no read has succeeded yet.
 */
export function createKeptImagesReader(
  client: Client,
  listWorkloadImages: () => Promise<readonly string[]>,
  clock: Clock,
): () => Promise<readonly string[] | undefined> {
  let lastList: readonly string[] | undefined;
  const listRollbackImages = () =>
    client.get(configMapKind, keptImagesConfigMap).then(
      ({ data }) => (data?.[keptImagesKey] ?? "").split("\n").filter(Boolean),
      (error: unknown) => {
        // Treat Forbidden like a missing ConfigMap, because servers with an older Wherry version deny this request.
        if (isNotFound(error) || isForbidden(error)) return [];
        throw error;
      },
    );
  const read = async () => {
    const lists = await Promise.all([listRollbackImages(), listWorkloadImages()]).catch(() => undefined);
    lastList = lists?.flat() ?? lastList;
  };
  return async () => {
    const done = new AbortController();
    await Promise.race([read(), sleep(clock, timeoutMs, done.signal)]);
    done.abort();
    return lastList;
  };
}
