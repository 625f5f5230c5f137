/** Serves, copies and removes built and exact images on this node. Requests for any other image are rejected. */

import type { z } from "zod";
import type { NodeRpcClient } from "../../../cluster/rpc/operation.ts";
import type { Clock } from "../../../env/clock.ts";
import { badRequest } from "../../../kinds/meta/status_error.ts";
import type { ContainerRuntime } from "../../../node/container/runtime.ts";
import { contentOf } from "../../../node/images/exact_images.ts";
import { repositoryOf } from "../../../node/images/pull_secrets.ts";
import { isExactName } from "../../../wherry_api/deploy/exact_images.ts";
import { builtImagesIn } from "../image_name.ts";
import { type copyImage, downloadBuiltImage } from "../operations.ts";
import type { BuildFailed } from "../protocol.ts";
import type { UpperLayers } from "./builder.ts";

type Runtime = Pick<ContainerRuntime, "imageStatus" | "saveImage" | "loadMissingLayers" | "removeImage">;

/** Returns a failure if the node lacks the disk space for another `pendingBytes` of image data. */
type DiskCheck = (pendingBytes: number) => Promise<BuildFailed | undefined>;

const diskCheckIntervalBytes = 16 * 1024 ** 2;
/** How long an image is protected after it was stored. A server has recorded the build by then. */
const protectionMs = 10 * 60_000;

/**
 * Passes the archive through, and throws if disk space runs low. Docker stores the complete archive before it unpacks
 * the layers. Each check therefore requires enough free space to unpack all bytes received so far.
 */
async function* withDiskSpaceChecks(archive: AsyncIterable<Uint8Array>, check: DiskCheck): AsyncGenerator<Uint8Array> {
  let totalBytes = 0;
  let nextCheckBytes = 0;
  for await (const chunk of archive) {
    totalBytes += chunk.length;
    if (totalBytes >= nextCheckBytes) {
      nextCheckBytes = totalBytes + diskCheckIntervalBytes;
      const shortage = await check(totalBytes);
      if (shortage !== undefined) throw shortage;
    }
    yield chunk;
  }
}

function requireBuiltImageName(name: string): string {
  if (builtImagesIn(name)[0] !== name && !isExactName(name))
    throw badRequest(`"${name}" is not the name of a built image`);
  return name;
}

interface StoredImage {
  readonly image: string;
  readonly atMs: number;
  readonly upperLayers: UpperLayers | undefined;
}

export class BuiltImages {
  readonly #runtime: Runtime;
  readonly #nodeRpc: NodeRpcClient;
  readonly #clock: Clock;
  readonly #checkDisk: DiskCheck;
  /** The image that this node has built or copied last, by repository. */
  readonly #latest = new Map<string, StoredImage>();

  constructor(runtime: Runtime, nodeRpc: NodeRpcClient, clock: Clock, checkDisk: DiskCheck) {
    this.#runtime = runtime;
    this.#nodeRpc = nodeRpc;
    this.#clock = clock;
    this.#checkDisk = checkDisk;
  }

  /**
   * Records the image as the latest in its repository, which keeps `remove` from deleting it for a while. This prevents
   * a race. A server may request the removal of an old image just as a new build produces exactly the same image. The
   * request would then delete the new build's result.
   */
  markLatest(image: string, upperLayers?: UpperLayers): void {
    this.#latest.set(repositoryOf(image), { image, upperLayers, atMs: this.#clock.monotonicMs() });
  }

  #recent(image: string): StoredImage | undefined {
    const latest = this.#latest.get(repositoryOf(image));
    return latest?.image === image && this.#clock.monotonicMs() - latest.atMs < protectionMs ? latest : undefined;
  }

  async has(image: string): Promise<boolean> {
    return (await this.#runtime.imageStatus(requireBuiltImageName(image))) !== undefined;
  }

  /** Reads from the build cache if this node has just built the image, and the receiver has its lowest layers. */
  readUpperLayers(image: string, skippedLayerCount: number): AsyncIterable<Uint8Array> | undefined {
    return skippedLayerCount > 0 ? this.#recent(image)?.upperLayers?.(skippedLayerCount) : undefined;
  }

  async archive(image: string, skippedLayerCount: number, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> {
    return (
      this.readUpperLayers(image, skippedLayerCount) ??
      this.#runtime.saveImage(requireBuiltImageName(image), signal, skippedLayerCount)
    );
  }

  /**
   * Copies the missing layers from the node `from`. The archive is verified, and cannot set any tag other than `image`,
   * because the sending node may be an agent, which is less trusted than a server. Returns an exact image that
   * it has added.
   */
  async copy({ image, from, layers = [], content }: z.infer<typeof copyImage.request>, signal: AbortSignal) {
    this.markLatest(requireBuiltImageName(image));
    if (await this.has(image)) return undefined;
    const archive = async (skippedLayerCount: number) => {
      const chunks = await this.#nodeRpc.stream(from, downloadBuiltImage, { image, skippedLayerCount }, signal);
      return withDiskSpaceChecks(chunks, this.#checkDisk);
    };
    await this.#runtime.loadMissingLayers({ name: image, layers, archive }, signal);
    const loaded = isExactName(image) ? await this.#runtime.imageStatus(image) : undefined;
    if (loaded === undefined || contentOf(loaded) === (content ?? image.split(":")[1])) return loaded;
    await this.#runtime.removeImage(image);
    throw badRequest(`the node ${from} has sent another image than ${image}`);
  }

  /**
   * Removes the images, and returns those that were kept. An image is kept if it is in use, has just been stored, or
   * has an ID in `keptIds`.
   */
  async remove(images: readonly string[], keptIds: readonly string[], isNamespaceDeleted = false): Promise<string[]> {
    const keptImages: string[] = [];
    for (const image of images) {
      const found = await this.#runtime.imageStatus(requireBuiltImageName(image));
      const hasKeptId = found !== undefined && keptIds.includes(found.id);
      const isProtected = !isNamespaceDeleted && this.#recent(image) !== undefined;
      if (hasKeptId || isProtected || !(await this.#runtime.removeImage(image))) keptImages.push(image);
    }
    return keptImages;
  }
}
