/**
 * Reads and exports the images that Docker's containerd store has pulled incompletely. See "Incomplete images" in
 * node/images/DESIGN.md.
 */
import { type ArchiveContents, documentAt } from "../../../lib/images/archive.ts";
import { blobPathOf, countCommonLayers, ImageManifest, layerBlobsOf, ociFiles } from "../../../lib/images/layers.ts";
import { builtImagePrefix } from "../../../wherry_api/deploy/built_images.ts";
import { type ObservedImage, RuntimeError } from "../../container/runtime.ts";
import { KeyedMutex } from "../../csi/keyed_mutex.ts";
import { tar } from "../image_archive.ts";
import type { InspectedImage } from "../responses.ts";

export interface StandInStore {
  architecture(): Promise<string>;
  inspect(image: string): Promise<InspectedImage | undefined>;
  list(): Promise<readonly ObservedImage[]>;
  scan(imageId: string): Promise<ArchiveContents>;
  load(archive: Uint8Array): Promise<void>;
  remove(name: string): Promise<unknown>;
}

/** No build has this prefix, because a namespace has no dot. */
const standInPrefix = `${builtImagePrefix}stand.ins/`;
const standInNameOf = (imageId: string) => `${standInPrefix}${imageId}`;
export const isStandInName = (name: string) => name.startsWith(standInPrefix);

const isEmpty = ({ Architecture, RootFS }: InspectedImage) => !Architecture && !RootFS?.Layers.length;
const blobsOf = ({ Descriptor }: InspectedImage) => layerBlobsOf(Descriptor?.annotations);

export class StandIns {
  readonly #store: StandInStore;
  readonly #locks = new KeyedMutex();
  /** False while this process has seen no stand-in. */
  mayExist = false;

  constructor(store: StandInStore) {
    this.#store = store;
  }

  /** Returns the inspection with the platform, layers and settings that a container would get. Never an empty one. */
  async describe(image: InspectedImage): Promise<InspectedImage> {
    const manifest = await this.#manifestThatRuns(image);
    // Docker 29.1.2 and later describe an incomplete image too. Earlier ones describe another platform, or nothing.
    const isOfOtherPlatform =
      manifest?.Available === false && manifest.ImageData?.Platform.architecture !== image.Architecture;
    if (!isEmpty(image) && !isOfOtherPlatform) return image;
    const standIn = await this.#locks.run(
      image.Id,
      async () =>
        (await this.#store.inspect(standInNameOf(image.Id))) ??
        this.#load(image, { ...(await this.#readManifest(image)), layers: [] }),
    );
    if (standIn === undefined || isEmpty(standIn)) throw unreadableError();
    const { Os, Architecture, RootFS, Config } = standIn;
    return { ...image, Os, Architecture, RootFS, Config };
  }

  /** Returns a stand-in with all layers, or undefined if the image has them itself. Throws if some are missing. */
  async complete(image: InspectedImage): Promise<InspectedImage | undefined> {
    if (!isEmpty(image) && (await this.#isComplete(image))) return undefined;
    const findComplete = async () => {
      const standIn = await this.#store.inspect(standInNameOf(image.Id));
      return standIn && blobsOf(standIn).length > 0 && (await this.#isComplete(standIn)) ? standIn : undefined;
    };
    const existing = await findComplete();
    if (existing !== undefined) return existing;
    const { config, layers } = await this.#readManifest(image);
    const borrowed = await this.#borrowLayers((await this.describe(image)).RootFS?.Layers ?? []);
    return this.#locks.run(image.Id, async () => {
      const standIn =
        (await findComplete()) ??
        (await this.#load(image, { config, layers: layers.map((own, at) => borrowed[at] ?? own) }));
      if (standIn !== undefined && (await this.#isComplete(standIn))) return standIn;
      await this.#store.remove(standInNameOf(image.Id));
      throw new RuntimeError(
        "Unknown",
        "Docker has skipped some of the image's layers when it pulled it, and no other image on this node has them. Upgrade Docker to 29.9 or later, and pull the image again",
      );
    });
  }

  /** Returns `images` without the stand-ins, and removes those whose image is gone. */
  async cleanUpAndOmit(images: readonly ObservedImage[]): Promise<ObservedImage[]> {
    const wanted = new Set(images.map(({ id }) => standInNameOf(id)));
    for (const name of images.flatMap(({ tags }) => tags.filter(isStandInName))) {
      this.mayExist = true;
      if (!wanted.has(name)) await this.#store.remove(name).catch(() => undefined);
    }
    return images.filter(({ tags }) => !tags.some(isStandInName));
  }

  /** Of the manifests that the store has, Docker runs the node's own platform, even if only another one is complete. */
  async #manifestThatRuns({ Manifests }: InspectedImage) {
    const architecture = await this.#store.architecture();
    const present = (Manifests ?? []).filter(({ ImageData, Size }) => ImageData && Size.Content > 0);
    const native = present.filter(({ ImageData }) => ImageData?.Platform.architecture === architecture);
    const candidates = native.length > 0 ? native : present;
    return candidates.find(({ Available }) => Available) ?? candidates[0];
  }

  async #isComplete(image: InspectedImage): Promise<boolean> {
    return (await this.#manifestThatRuns(image))?.Available ?? !isEmpty(image);
  }

  /** This is quick for an incomplete image, because its archive has no layers. */
  async #readManifest(image: InspectedImage): Promise<ImageManifest> {
    const digest = (await this.#manifestThatRuns(image))?.ID;
    const manifest = digest && documentAt(await this.#store.scan(image.Id), blobPathOf(digest), ImageManifest);
    if (!manifest) throw unreadableError();
    return manifest;
  }

  /** Returns blobs for as many of the lowest layers as another image or stand-in has. */
  async #borrowLayers(diffIds: readonly string[]): Promise<ImageManifest["layers"]> {
    const lenders = [];
    for (const { id } of await this.#store.list()) {
      const image = await this.#store.inspect(id);
      const isComplete = image !== undefined && (await this.#isComplete(image));
      const lender = isComplete ? image : await this.#store.inspect(standInNameOf(id));
      if (lender === undefined) continue;
      const layers = lender.RootFS?.Layers.slice(0, isComplete ? undefined : blobsOf(lender).length) ?? [];
      lenders.push({ lender, count: countCommonLayers(diffIds, [layers]), isListed: blobsOf(lender).length > 0 });
    }
    // An image that does not list its blobs has to be exported to find them.
    const [best] = lenders.sort(
      (a, b) => b.count - a.count || Number(b.isListed) - Number(a.isListed) || a.lender.Size - b.lender.Size,
    );
    if (!best?.count) return [];
    return (best.isListed ? blobsOf(best.lender) : (await this.#readManifest(best.lender)).layers).slice(0, best.count);
  }

  /** The archive has only a manifest, whose blobs are in the store. */
  async #load(image: InspectedImage, manifest: ImageManifest): Promise<InspectedImage | undefined> {
    const name = standInNameOf(image.Id);
    // The annotation gives the stand-in an ID that no other image has.
    const files = ociFiles(name, { ...manifest, annotations: { "io.wherry.stands-in-for": image.Id } });
    this.mayExist = true;
    // Docker would keep a replaced image, without a name.
    await this.#store.remove(name);
    await this.#store.load(tar([...files].map(([path, content]) => ({ path, type: "file", mode: 0o644, content }))));
    return this.#store.inspect(name);
  }
}

const unreadableError = () =>
  new RuntimeError(
    "Unknown",
    "Docker reports no settings for the image, so its volumes and its user are unknown. Remove the image from this node, and pull or load it again",
  );
