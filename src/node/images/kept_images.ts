import type { Client } from "../../client/client.ts";
import { abortAfter, type Clock, sleep } from "../../env/clock.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { keptImagesConfigMap, keptImagesKey } from "../../wherry_api/deploy/kept_images.ts";

/** The timeout is short, because eviction waits for the result. */
const timeoutMs = 2000;
/** A late answer still serves the next collection. */
const requestTimeoutMs = 30_000;

/**
 * Returns a function that lists the images that garbage collection must keep for workloads and rollbacks, given the
 * references of the node's images. While the API is unreachable, the function returns its previous result and the
 * references that it has no answer for, or undefined if no read has succeeded yet.
 */
export function createKeptImagesReader(
  client: Client,
  imagesNamedByWorkloads: (images: readonly string[], signal: AbortSignal) => Promise<readonly string[]>,
  clock: Clock,
): (images: readonly string[]) => Promise<readonly string[] | undefined> {
  let last: { readonly asked: ReadonlySet<string>; readonly kept: readonly string[] } | undefined;
  const listRollbackImages = () =>
    client.get(configMapKind, keptImagesConfigMap).then(
      ({ data }) => (data?.[keptImagesKey] ?? "").split("\n").filter(Boolean),
      (error: unknown) => {
        if (isNotFound(error)) return [];
        throw error;
      },
    );
  const read = async (images: readonly string[]) => {
    const { signal, cancel } = abortAfter(clock, requestTimeoutMs);
    const lists = await Promise.all([listRollbackImages(), imagesNamedByWorkloads(images, signal)]).catch(
      () => undefined,
    );
    cancel();
    if (lists !== undefined) last = { asked: new Set(images), kept: lists.flat() };
  };
  return async (images) => {
    const done = new AbortController();
    await Promise.race([read(images), sleep(clock, timeoutMs, done.signal)]);
    done.abort();
    return last && [...last.kept, ...images.filter((image) => !last?.asked.has(image))];
  };
}
