/**
 * Lists the images of recent releases in a ConfigMap, so that nodes do not garbage-collect them. The leader maintains
 * this list, because nodes are not allowed to read the deployment records that contain the releases.
 */
import type { Client } from "../../../client/client.ts";
import { Informer } from "../../../client/informer.ts";
import { type Clock, sleep } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { type ConfigMap, configMapKind } from "../../../kinds/core/config_map.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import { redactedName } from "../../../wherry_api/deploy/exact_images.ts";
import { keptImagesConfigMap, keptImagesKey } from "../../../wherry_api/deploy/kept_images.ts";
import { recordLabel, releasesKey } from "../../model/record/keys.ts";
import { keptImages, parseReleases } from "../../model/releases/release.ts";

export interface PublishOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
}

const maxBytes = 900_000;
/** Changes within `batchMs` are combined into one write. A failed write is retried after `retryMs`. */
const batchMs = 1000;
const retryMs = 10_000;

/**
 * Builds the list of images, up to `maxBytes`. Namespaces contribute in round-robin order, so that one namespace cannot
 * fill the list.
 */
export function imageList(records: readonly Pick<Observed<ConfigMap>, "metadata" | "data">[]): string {
  const ranked = [...Map.groupBy(records, ({ metadata }) => metadata.namespace).values()].flatMap((group) =>
    group
      .flatMap(({ data }) => keptImages(parseReleases(data?.[releasesKey])))
      .map(redactedName)
      .filter((image) => /^[!-~]+$/.test(image))
      .map((image, rank) => ({ image, rank })),
  );
  const images = new Set(ranked.sort((a, b) => a.rank - b.rank).map(({ image }) => image));
  let bytes = 0;
  const fits = (image: string) => {
    bytes += image.length + 1;
    return bytes <= maxBytes;
  };
  return [...images].filter(fits).sort().join("\n");
}

async function publish(client: Client, text: string): Promise<void> {
  const configMap = await client.get(configMapKind, keptImagesConfigMap).catch(ignoreNotFound);
  if (text === (configMap?.data?.[keptImagesKey] ?? "")) return;
  const data = { [keptImagesKey]: text };
  if (configMap) await client.patch(configMapKind, keptImagesConfigMap, "application/merge-patch+json", { data });
  else await client.create(configMapKind, { metadata: keptImagesConfigMap, data });
}

/** Creates an informer for the ConfigMaps of all deployment records. */
export const createRecordInformer = (options: PublishOptions): Informer<ConfigMap> =>
  new Informer(configMapKind, { ...options, select: { labelSelector: recordLabel } });

/** Runs the `records` informer, and republishes the list whenever a record changes, until `signal` is aborted. */
export async function publishKeptImages(
  options: PublishOptions,
  records: Informer<ConfigMap>,
  signal: AbortSignal,
): Promise<void> {
  const { client, clock, log } = options;
  let isOutdated = false;
  let publishing: Promise<void> | undefined;
  const publishChanges = async () => {
    await sleep(clock, batchMs, signal);
    while (isOutdated && !signal.aborted) {
      isOutdated = false;
      try {
        await publish(client, imageList(records.list()));
      } catch (error) {
        isOutdated = true;
        if (!signal.aborted) log.warn("cannot list the images of releases; retrying", { error: describeError(error) });
      }
      await sleep(clock, isOutdated ? retryMs : batchMs, signal);
    }
    publishing = undefined;
  };
  const onChange = () => {
    isOutdated = true;
    publishing ??= publishChanges();
  };
  records.on({ add: onChange, update: onChange, delete: onChange });
  await records.run(signal);
  await publishing;
}
