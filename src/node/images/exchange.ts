/**
 * Serves this node's images to other nodes, and fetches images from them. An image is "public" if it was pulled without
 * credentials. The sharing rules are in DESIGN.md.
 */

import type { Clock } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { canRunImage, type Platform } from "../../lib/images/platform.ts";
import { builtImagePrefix } from "../../wherry_api/deploy/built_images.ts";
import { isExactName } from "../../wherry_api/deploy/exact_images.ts";
import type { ContainerRuntime, ObservedImage } from "../container/runtime.ts";
import { isSameImage } from "./image_policy.ts";
import type { ImageOrigins } from "./origins.ts";
import type { ImageOffer, ImagePeers, PeerOffer } from "./peers.ts";
import { imageNameProblem, normalizedName } from "./reference.ts";

export interface ExchangeOptions {
  readonly runtime: ContainerRuntime;
  readonly origins: ImageOrigins;
  readonly peers: ImagePeers;
  readonly clock: Clock;
  /** This node's architecture as a GOARCH value. */
  readonly architecture: string;
}

export interface FetchedImage {
  readonly image: ObservedImage;
  readonly node: string;
}

/** The idle timeout of a transfer. It is long because Docker packs the entire image before it sends the first byte. */
const idleTimeoutMs = 120_000;

/** Normalises "nginx" to "docker.io/library/nginx:latest". Undefined if the reference is invalid or has a digest. */
export function normalizedTag(image: string): string | undefined {
  if (image.includes("@") || imageNameProblem(image) !== undefined) return undefined;
  return normalizedName(image);
}

const platformOf = ({ architecture = "amd64" }: ImageOffer): Platform => ({ os: "linux", architecture });

export class ImageExchange {
  readonly #options: ExchangeOptions;
  /** The transfers in flight, by image name. Pods that need the same image share a transfer. */
  readonly #inFlight = new Map<string, Promise<FetchedImage | undefined>>();
  /** Reads an image without its lowest layers, if that is possible without exporting all of it. Set by builds. */
  readUpperLayers: ((tag: string, skippedLayerCount: number) => AsyncIterable<Uint8Array> | undefined) | undefined;

  constructor(options: ExchangeOptions) {
    this.#options = options;
  }

  /**
   * Describes this node's copy of an image to a peer. Returns undefined if this node does not have the image or must
   * not share it.
   */
  async offer(image: string): Promise<(ImageOffer & { readonly tag: string }) | undefined> {
    const name = normalizedTag(image);
    if (name === undefined) return undefined;
    const found = await this.#options.runtime.imageStatus(image);
    const tag = found?.tags.find((one) => normalizedTag(one) === name);
    if (found === undefined || tag === undefined) return undefined;
    const { isShareable, isPublic, digest } = isExactName(name)
      ? { isShareable: true, isPublic: false, digest: undefined }
      : await this.#options.origins.policyWithSourceLookup(found, name);
    if (!isShareable) return undefined;
    const { id, content, architecture = this.#options.architecture } = found;
    // Loading only some layers writes a new manifest, which would change the ID of an image from a registry.
    const layers = name.startsWith(builtImagePrefix) ? found.layers : undefined;
    return { id, content, architecture, isPublic, digest: isPublic ? digest : undefined, layers, tag };
  }

  /**
   * Streams an offered image as a `docker save` archive. `image` is its name, and `id` is the image ID from the offer.
   * Returns undefined if the name no longer refers to that ID.
   */
  async archive(
    image: string,
    id: string,
    signal: AbortSignal,
    skippedLayerCount = 0,
  ): Promise<AsyncIterable<Uint8Array> | undefined> {
    const currentOffer = await this.offer(image);
    if (currentOffer?.id !== id) return undefined;
    const { tag } = currentOffer;
    return (
      this.readUpperLayers?.(tag, skippedLayerCount) ?? this.#options.runtime.saveImage(tag, signal, skippedLayerCount)
    );
  }

  /**
   * Fetches the image from another node. Returns undefined if no node served it. `onFailure` is called with the reason
   * if a node had the image, but that copy could not be used. `from` names the only node to ask.
   */
  async fetch(
    image: string,
    signal: AbortSignal,
    onFailure: (reason: string) => void,
    from?: string,
  ): Promise<FetchedImage | undefined> {
    const name = normalizedTag(image);
    if (name === undefined) return undefined;
    for (
      let otherTransfer = this.#inFlight.get(name);
      otherTransfer !== undefined;
      otherTransfer = this.#inFlight.get(name)
    ) {
      // Wait for the transfer that another pod started. If it fails, try again with a new transfer, because the first
      // one may have been aborted just because the other pod was deleted.
      const fetched = await otherTransfer;
      if (fetched !== undefined) return fetched;
    }
    const transfer = this.#fetchFromAny(image, name, signal, onFailure, from).finally(() =>
      this.#inFlight.delete(name),
    );
    this.#inFlight.set(name, transfer);
    return transfer;
  }

  async #fetchFromAny(
    image: string,
    name: string,
    signal: AbortSignal,
    onFailure: (reason: string) => void,
    from?: string,
  ) {
    const { peers, architecture } = this.#options;
    const allOffers = await peers.offers(image, from);
    const offers = allOffers.filter((offer) => canRunImage(architecture, platformOf(offer)));
    // Warn about a wrong architecture only for a non-public image. For a public image, this node can usually pull the
    // right architecture from the registry.
    const wrongArchitectureOffer = offers.length === 0 ? allOffers.find(({ isPublic }) => !isPublic) : undefined;
    if (wrongArchitectureOffer !== undefined)
      onFailure(
        `the node ${wrongArchitectureOffer.node} has it only for ${platformOf(wrongArchitectureOffer).architecture}, but this node is ${architecture}. Build it with --platform linux/${architecture}, or select nodes by the label kubernetes.io/arch`,
      );
    if (offers.some((one) => offers.some((other) => !isSameImage(one, other)))) {
      onFailure(`the nodes ${offers.map(({ node }) => node).join(" and ")} have different images with that name`);
      return undefined;
    }
    const isPublic = offers.some((offer) => offer.isPublic);
    const digest = offers.find((offer) => offer.digest !== undefined)?.digest;
    for (const offer of offers) {
      if (signal.aborted) break;
      try {
        return { image: await this.#fetchFrom({ ...offer, isPublic, digest }, image, name, signal), node: offer.node };
      } catch (error) {
        onFailure(`the transfer from the node ${offer.node} failed: ${describeError(error)}`);
      }
    }
    return undefined;
  }

  async #fetchFrom(offer: PeerOffer, image: string, name: string, signal: AbortSignal): Promise<ObservedImage> {
    const { runtime, origins, clock } = this.#options;
    const imagesBefore = await runtime.listImages();
    const { isPublic, digest } = offer;
    // Record the origin first. Otherwise, after a crash during the load, the image would appear to be locally built.
    if (isPublic) await origins.recordPull(name, offer, { isPublic, digest, isNewToNode: false });
    const controller = new AbortController();
    const abort = () => controller.abort();
    let idleTimer = clock.schedule(idleTimeoutMs, abort);
    signal.addEventListener("abort", abort);
    async function* withIdleTimeout(archive: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
      for await (const chunk of archive) {
        idleTimer.cancel();
        idleTimer = clock.schedule(idleTimeoutMs, abort);
        yield chunk;
      }
      // Docker now unpacks the image, which can take longer than the idle timeout.
      idleTimer.cancel();
    }
    const archive = async (skippedLayerCount: number) => {
      idleTimer.cancel();
      idleTimer = clock.schedule(idleTimeoutMs, abort);
      return withIdleTimeout(await offer.archive(controller.signal, skippedLayerCount));
    };
    try {
      if (offer.layers === undefined) await runtime.loadImage(await archive(0), controller.signal);
      else await runtime.loadMissingLayers({ name, layers: offer.layers, archive }, controller.signal);
    } finally {
      idleTimer.cancel();
      signal.removeEventListener("abort", abort);
      abort();
    }
    const loaded = await runtime.imageStatus(image);
    if (loaded === undefined) throw new Error("its archive contains no image with that name");
    // Record the origin again with the loaded image's ID. That ID differs from the offered ID if the two nodes use
    // different Docker image stores (classic or containerd).
    const isNewToNode = !imagesBefore.some(({ id }) => id === loaded.id);
    if (isPublic) await origins.recordPull(name, loaded, { isPublic, digest, isNewToNode });
    else if (isNewToNode) await origins.recordCopy(loaded);
    return loaded;
  }
}
