/** Decides which pulled images go with their last release. See "Removing" in apps/apply/images/DESIGN.md. */
import type { z } from "zod";
import { recordLabel, releasesKey } from "../../apps/model/record/keys.ts";
import { keptImages, parseReleases } from "../../apps/model/releases/release.ts";
import type { Client } from "../../client/client.ts";
import type { Informer } from "../../client/informer.ts";
import { callAll } from "../../cluster/rpc/call_all.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import type { Clock } from "../../env/clock.ts";
import { type ConfigMap, configMapKind } from "../../kinds/core/config_map.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { fieldOf } from "../../lib/record.ts";
import { comparableName } from "../../node/eviction/image_gc.ts";
import { imagesNamedByWorkloads } from "../../node/images/workload_images.ts";
import { exactImagesOf, exactNameOf, imageNamesOf, isExactName } from "../../wherry_api/deploy/exact_images.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import { removePulledImages } from "./operations.ts";

interface Options {
  readonly client: Client;
  readonly nodeRpc: NodeRpcClient;
  readonly clock: Clock;
}

type NodeImage = z.infer<typeof removePulledImages.result>[number];

/** How long a deploy may take from its pull to its release, as when a rehearsal waits for a backup. */
const maxDeployMs = 6 * 3_600_000;
/** How long a former release's images are remembered. That also covers the trash, for images without an exact name. */
const memoryMs = 30 * 86_400_000;
const timeoutMs = 120_000;

function imagesOfRecord(object: unknown): string[] {
  if (fieldOf(object, "metadata", "labels", recordLabel) === undefined) return [];
  const releases = parseReleases(fieldOf(object, "data", releasesKey));
  // A release that has failed its trial can still be restored by its number.
  const failed = releases.filter(({ failure }) => failure !== undefined).flatMap((one) => keptImages([one]));
  return [...keptImages(releases), ...failed].map(comparableName);
}

export class PulledImageRetention {
  readonly #options: Options;
  /** When this leader last saw each image among those that an app's releases need. */
  readonly #releasedAtMs = new Map<string, number>();

  /** `records` are the apps' deployment records. */
  constructor(options: Options, records: Informer<ConfigMap>) {
    this.#options = options;
    const remember = (...versions: readonly unknown[]) => {
      for (const name of versions.flatMap(imagesOfRecord)) this.#releasedAtMs.set(name, options.clock.monotonicMs());
    };
    records.on({ add: remember, update: remember, delete: remember });
  }

  /** Returns false if it should be repeated, because a node did not answer or keeps an image that has no release. */
  async removeUnneeded(signal: AbortSignal): Promise<boolean> {
    const { client, nodeRpc, clock } = this.#options;
    const startedAtMs = clock.monotonicMs();
    const limits = { timeoutMs, signal };
    for (const [name, atMs] of this.#releasedAtMs) if (startedAtMs - atMs > memoryMs) this.#releasedAtMs.delete(name);
    const nodes = (await client.listAll(nodeKind)).items.filter(isNodeReady).map(({ metadata }) => metadata.name);
    const found: (NodeImage & { readonly node: string; readonly mayBeAwaited: boolean })[] = [];
    let isDone = true;
    for await (const answer of callAll(nodeRpc, nodes, removePulledImages, { ids: [], decidedAgoMs: 0 }, limits)) {
      isDone &&= answer.ok;
      for (const image of answer.ok ? answer.result.filter((one) => this.#isOfApp(one)) : [])
        found.push({ ...image, node: answer.nodeName, mayBeAwaited: this.#mayBeAwaited(image) });
    }
    const withoutRelease = await without(found, () => this.#imagesOfReleases());
    // The trash is read before and after the live objects, so that an object is seen even if it moves either way.
    let unneeded = withoutRelease.filter(({ mayBeAwaited }) => !mayBeAwaited);
    const named = () => imagesNamedByWorkloads(client, [...new Set(unneeded.flatMap(({ names }) => names))]);
    const trashed = () => this.#imagesOfTrash();
    for (const needed of [trashed, named, () => this.#imagesOfReleases(), trashed])
      unneeded = await without(unneeded, needed);
    const remove = async ([node, images]: [string, NodeImage[]]) => {
      const request = { ids: images.map(({ id }) => id), decidedAgoMs: clock.monotonicMs() - startedAtMs };
      return (await nodeRpc.call(node, removePulledImages, request, limits)).every(
        ({ id }) => !request.ids.includes(id),
      );
    };
    const removals = await Promise.allSettled([...Map.groupBy(unneeded, ({ node }) => node)].map(remove));
    const areRemoved = removals.every((one) => one.status === "fulfilled" && one.value);
    return isDone && areRemoved && unneeded.length === withoutRelease.length;
  }

  /** The images of plain pods stay until the disk fills, as in Kubernetes. */
  #isOfApp({ names }: NodeImage): boolean {
    return names.some((name) => isExactName(name) || this.#releasedAtMs.has(comparableName(name)));
  }

  /** Whether a deploy or a restore has asked for the image, and has recorded no release with it since. */
  #mayBeAwaited({ names, requestedAgoMs = maxDeployMs }: NodeImage): boolean {
    const requestedAtMs = this.#options.clock.monotonicMs() - requestedAgoMs;
    const isReleasedSince = (name: string) =>
      (this.#releasedAtMs.get(comparableName(name)) ?? -Infinity) > requestedAtMs;
    return requestedAgoMs < maxDeployMs && !names.some(isReleasedSince);
  }

  async #imagesOfReleases(): Promise<string[]> {
    const { items } = await this.#options.client.listAll(configMapKind, { labelSelector: recordLabel });
    return items.flatMap(imagesOfRecord);
  }

  async #imagesOfTrash(): Promise<string[]> {
    const objects = await (await import("../builds/clean_up.ts")).listTrashedObjects(this.#options.client);
    return objects.flatMap((one) => [
      ...imagesOfRecord(one),
      ...imageNamesOf(one),
      ...exactImagesOf(one).map(exactNameOf),
    ]);
  }
}

/** Leaves out the images that `listNeeded` names. It is not called if there are none. */
async function without<T extends NodeImage>(images: readonly T[], listNeeded: () => Promise<readonly string[]>) {
  const needed = new Set(images.length === 0 ? [] : (await listNeeded()).map(comparableName));
  return images.filter(({ names }) => !names.some((name) => needed.has(comparableName(name))));
}
