/**
 * Image garbage collection. Removes unused images that Wherry pulled for pods. An image is removed when it exceeds the
 * maximum age, or when the disk is too full, in which case the least recently used images go first. The leader
 * uses the same steps to remove an app's images with their last release.
 */

import type { Clock } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { isExactName, redactedName } from "../../wherry_api/deploy/exact_images.ts";
import { type ContainerRuntime, type ObservedImage, RuntimeError } from "../container/runtime.ts";
import type { ImageOrigins } from "../images/origins.ts";
import { normalizedName } from "../images/reference.ts";
import type { FileSystemStats } from "../metrics/disk_stats.ts";

export interface ImageGcSettings {
  /** Collection starts when disk usage reaches `highPercent`, and frees space down to `lowPercent`. */
  readonly highPercent: number;
  readonly lowPercent: number;
  /** Caps the free space that each percentage stands for. Absent if the owner has set a percentage. */
  readonly maxFreeBytes?: { readonly atHigh: number; readonly atLow: number } | undefined;
  /** An image is not removed to free space until it is this old. */
  readonly minAgeMs: number;
  /** An image that is unused for this long is always removed. A value of 0 disables the limit. */
  readonly maxAgeMs: number;
}

export interface UnusedImage {
  readonly id: string;
  readonly sizeBytes: number;
  readonly firstSeenAtMs: number;
  readonly lastUsedAtMs: number;
}

/** Selects the images to remove, in order: enough to free `targetBytes`, plus those that exceed `maxAgeMs`. Pure. */
export function imagesToRemove(
  unused: readonly UnusedImage[],
  { minAgeMs, maxAgeMs }: Pick<ImageGcSettings, "minAgeMs" | "maxAgeMs">,
  targetBytes: number,
  nowMs: number,
): UnusedImage[] {
  let remainingBytes = targetBytes;
  return unused
    .toSorted((a, b) => a.lastUsedAtMs - b.lastUsedAtMs || a.firstSeenAtMs - b.firstSeenAtMs)
    .filter((image) => {
      const exceedsMaxAge = maxAgeMs > 0 && nowMs - image.lastUsedAtMs > maxAgeMs;
      if (!exceedsMaxAge && (remainingBytes <= 0 || nowMs - image.firstSeenAtMs < minAgeMs)) return false;
      remainingBytes -= image.sizeBytes;
      return true;
    });
}

/** The number of bytes to free, or 0 if usage is below the high threshold. Pure. */
export function bytesToFree({ highPercent, lowPercent, maxFreeBytes }: ImageGcSettings, disk: FileSystemStats): number {
  const { atHigh = disk.sizeBytes, atLow = disk.sizeBytes } = maxFreeBytes ?? {};
  const used = disk.sizeBytes - disk.availableBytes;
  if (disk.sizeBytes === 0 || (100 * used) / disk.sizeBytes < highPercent || disk.availableBytes > atHigh) return 0;
  return Math.ceil(Math.min(used - (disk.sizeBytes * lowPercent) / 100, atLow - disk.availableBytes));
}

export interface ImageGcOptions {
  readonly runtime: ContainerRuntime;
  /** The node's record of the images that Wherry pulled. */
  readonly origins: ImageOrigins;
  readonly settings: ImageGcSettings;
  /**
   * Lists the IDs, digests and names of the images that workloads and rollbacks need, at least those among `present`.
   * If the list cannot be read, this resolves to undefined and no image is removed.
   */
  listNeededImages(present: readonly string[]): Promise<readonly string[] | undefined>;
  readonly clock: Clock;
  readonly log: Log;
}

export class ImageGc {
  readonly #options: ImageGcOptions;
  readonly #timesById = new Map<string, { readonly firstSeenAtMs: number; lastUsedAtMs: number }>();

  constructor(options: ImageGcOptions) {
    this.#options = options;
  }

  /**
   * Runs one collection. `disk` is the image file system. Returns the number of bytes that needed to be freed, and the
   * number actually freed. Throws if Docker is unreachable.
   */
  async collect(
    disk: FileSystemStats | undefined,
  ): Promise<{ readonly targetBytes: number; readonly freedBytes: number }> {
    const { settings, clock } = this.#options;
    const targetBytes = disk === undefined ? 0 : bytesToFree(settings, disk);
    const unused = await this.#listUnused();
    const select = (images: readonly UnusedImage[]) =>
      imagesToRemove(images, settings, targetBytes, clock.monotonicMs());
    // Listing the images to keep needs an API request, so do it only if an image is due for removal.
    const selected = select(unused).length === 0 ? [] : select(await this.#excludeNeededImages(unused));
    return { targetBytes, freedBytes: await removeImages(this.#options, selected) };
  }

  /** Removes all unused images regardless of age, to avoid evicting pods. Returns the number of bytes freed. */
  async removeUnused(): Promise<number> {
    return removeImages(this.#options, await this.#excludeNeededImages(await this.#listUnused()));
  }

  async #excludeNeededImages(images: readonly UnusedImage[]): Promise<UnusedImage[]> {
    const { runtime, origins, listNeededImages } = this.#options;
    if (images.length === 0) return [];
    const namesById = new Map<string, string[]>();
    for (const image of await runtime.listImages()) namesById.set(image.id, await namesOf(image, origins));
    const references = await listNeededImages([...new Set([...namesById.values()].flat())]);
    if (references === undefined) return [];
    const kept = new Set(references.map(comparableName));
    return images.filter(({ id }) => !namesById.get(id)?.some((name) => kept.has(comparableName(name))));
  }

  async #listUnused(): Promise<UnusedImage[]> {
    const { runtime, origins, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    const { images, isUsed } = await listImages(runtime);
    const presentIds = new Set(images.map(({ id }) => id));
    for (const id of [...this.#timesById.keys()].filter((id) => !presentIds.has(id))) {
      this.#timesById.delete(id);
      // `forget` writes to disk. Ignore a failure, because collection must also work while the disk is full.
      await origins.forget(id).catch(() => {});
    }
    const found: UnusedImage[] = [];
    for (const image of images) {
      const times = this.#timesById.get(image.id) ?? { firstSeenAtMs: nowMs, lastUsedAtMs: nowMs };
      this.#timesById.set(image.id, times);
      const isOnlyOfRelease = image.tags.length > 0 && image.tags.every(isExactName);
      if (isUsed(image)) times.lastUsedAtMs = nowMs;
      else if (isOnlyOfRelease || (await isWherrys(image, origins)))
        found.push({ id: image.id, sizeBytes: image.sizeBytes, ...times });
    }
    return found;
  }
}

export type ImageStore = Pick<ImageGcOptions, "runtime" | "origins" | "log">;

/**
 * Removes those of the images `ids` that only Wherry has put on the node, unless a container uses one, or it was
 * requested after the caller decided, `decidedAgoMs` ago. Returns such images that remain.
 */
export async function removeReleasedImages(store: ImageStore, ids: readonly string[], decidedAgoMs: number) {
  const { runtime, origins } = store;
  const { images, isUsed } = await listImages(runtime);
  const remaining = [];
  for (const image of images) {
    if (!(await isWherrys(image, origins))) continue;
    const requestedAgoMs = origins.requestedAgoMs(image.id);
    const isDue = ids.includes(image.id) && !isUsed(image) && (requestedAgoMs ?? Infinity) > decidedAgoMs;
    if (isDue) await removeImages(store, [image]);
    if (await origins.wasAddedByPull(image.id))
      remaining.push({ id: image.id, names: await namesOf(image, origins), requestedAgoMs });
  }
  return remaining;
}

/** Whether Wherry has added the image, and nobody has tagged it since. */
const isWherrys = async (image: ObservedImage, origins: ImageOrigins) =>
  (await origins.wasAddedByPull(image.id)) && (await origins.policy(image)).isRemovable;

async function listImages(runtime: ContainerRuntime) {
  const [images, { containers }] = await Promise.all([runtime.listImages(), runtime.list()]);
  const used = new Set(containers.flatMap(({ image, imageId }) => [image, imageId]));
  return { images, isUsed: ({ id, tags }: ObservedImage) => used.has(id) || tags.some((tag) => used.has(tag)) };
}

/** Lists of needed images have only half of an exact name. */
export const comparableName = (name: string): string => normalizedName(redactedName(name));

async function namesOf(image: ObservedImage, origins: ImageOrigins): Promise<string[]> {
  // Docker knows no digest for an image that was copied from another node. Wherry records the digest in `origins`, so
  // check that digest too.
  const recordedDigests = await Promise.all(
    image.tags.map(async (tag) => (await origins.policy(image, tag)).digest ?? (await origins.digestOf(image)) ?? tag),
  );
  return [image.id, ...image.tags, ...(image.digests ?? []), ...recordedDigests];
}

/** Returns the number of bytes freed. */
async function removeImages(store: ImageStore, images: readonly Pick<UnusedImage, "id" | "sizeBytes">[]) {
  const { origins, log } = store;
  let freedBytes = 0;
  for (const { id, sizeBytes } of images) {
    try {
      if (!(await removeByTags(store, id))) continue;
      freedBytes += sizeBytes;
      log.info("removed an unused image", { image: id, sizeBytes });
      await origins.forget(id);
    } catch (error) {
      if (error instanceof RuntimeError && error.code === "Unavailable") throw error;
      log.warn("cannot remove an image", { image: id, error: describeError(error) });
    }
  }
  return freedBytes;
}

/**
 * Removes an image tag by tag, and returns true if it is gone. Removing by ID would also remove a tag that a user has
 * added since the image was listed.
 */
async function removeByTags({ runtime, origins }: ImageStore, id: string): Promise<boolean> {
  const image = await runtime.imageStatus(id);
  if (image === undefined || !(await origins.policy(image)).isRemovable) return false;
  // Docker keeps only the last tag of an image that is in use, so that must be the one that its user knows.
  const tags = image.tags.toSorted((a, b) => Number(isExactName(b)) - Number(isExactName(a)));
  for (const reference of [...tags, id]) {
    // A reference by digest keeps an image that has no tags.
    if (reference === id && (await runtime.imageStatus(id))?.tags.length !== 0) break;
    if (await runtime.removeImage(reference)) continue;
    // Docker rejected the removal, which means that a container outside the cluster uses the image. Exempt the image
    // from future collections.
    await origins.exemptFromGc(id);
    return false;
  }
  return (await runtime.imageStatus(id)) === undefined;
}
