/** Pulls, loads, saves, lists and removes Docker's images. */
import { Readable } from "node:stream";
import {
  type ArchiveContents,
  ArchiveError,
  copyAndVerifyArchive,
  findUnpackFailure,
  scanArchive,
  sourceRepositoriesOf,
  type VerifyOptions,
} from "../../../lib/images/archive.ts";
import { countCommonLayers, layerBlobsOf, skippedLayerPaths } from "../../../lib/images/layers.ts";
import {
  type LayeredImage,
  type ObservedImage,
  type RegistryCredentials,
  RuntimeError,
} from "../../container/runtime.ts";
import { repositoryOf } from "../../images/pull_secrets.ts";
import { isIdPrefixOf } from "../../images/reference.ts";
import { dockerError, isConcurrentChange, pullError, statusOf } from "../errors.ts";
import { imageStoreOf } from "../image_store.ts";
import { pauseArchive, pauseImage } from "../pause_image.ts";
import {
  ImageSummaries,
  Info,
  InspectedImage,
  observedImage,
  observedImageFromSummary,
  Progress,
} from "../responses.ts";
import { jsonLines } from "../streams.ts";
import { type DockerConnection, slowRequestTimeoutMs } from "./connection.ts";
import { isStandInName, StandIns } from "./stand_ins.ts";

/**
 * The timeout for loading an image. Docker responds only after it has received the entire archive, possibly over a slow
 * link.
 */
const loadTimeoutMs = 3_600_000;
const parallelInspections = 4;

export class DockerImages {
  readonly #connection: DockerConnection;
  /** The repositories that each image was pulled from, by image ID. */
  readonly #repositoriesByImageId = new Map<string, Promise<readonly string[]>>();

  readonly #standIns: StandIns;

  constructor(connection: DockerConnection) {
    this.#connection = connection;
    this.#standIns = new StandIns({
      architecture: () => connection.architecture(),
      inspect: (image) => this.#inspect(image),
      list: () => this.list(),
      scan: (imageId) => this.#scan(imageId),
      load: (archive) => this.#upload([archive], { timeoutMs: slowRequestTimeoutMs }),
      remove: (name) => this.#remove(name),
    });
  }

  async status(image: string): Promise<ObservedImage | undefined> {
    const inspected = await this.#inspect(image);
    if (inspected === undefined || inspected.RepoTags.some(isStandInName)) return undefined;
    if (isIdPrefixOf(image, observedImageFromSummary(inspected))) return undefined;
    const described = await this.#standIns.describe(inspected).catch((error: unknown) => {
      throw dockerError(`read the settings of the image ${image}`, error);
    });
    return observedImage(described, this.#connection.reportsImageSources);
  }

  async #inspect(image: string) {
    try {
      const query = { manifests: true };
      return InspectedImage.parse(await this.#connection.read(`/images/${image}/json`, isConcurrentChange, { query }));
    } catch (error) {
      if (statusOf(error) === 404) return undefined;
      throw dockerError(`inspect the image ${image}`, error);
    }
  }

  /**
   * Returns the repositories that an image was pulled from, by scanning its `docker save` archive. If Docker uses the
   * containerd image store and an API older than 1.53, the archive is the only place that lists them.
   */
  async sources(imageId: string): Promise<readonly string[] | undefined> {
    if (!this.#connection.archivesIncludeImageSources) return undefined;
    const reading = this.#repositoriesByImageId.get(imageId) ?? this.#readSources(imageId);
    this.#repositoriesByImageId.set(imageId, reading);
    try {
      return await reading;
    } catch (error) {
      this.#repositoriesByImageId.delete(imageId);
      throw dockerError(`find the origin of the image ${imageId}`, error);
    }
  }

  async #scan(imageId: string): Promise<ArchiveContents> {
    const requestOptions = { signal: AbortSignal.timeout(loadTimeoutMs), timeoutMs: slowRequestTimeoutMs };
    return scanArchive(await this.#connection.stream("GET", `/images/${imageId}/get`, requestOptions));
  }

  async #readSources(imageId: string): Promise<readonly string[]> {
    const contents = await this.#scan(imageId);
    if (!contents.documents.has("index.json")) throw new Error("its archive has no index");
    return sourceRepositoriesOf(contents);
  }

  async pull(image: string, signal?: AbortSignal, credentials?: RegistryCredentials): Promise<void> {
    // Without a tag Docker would pull every tag.
    const digestIndex = image.indexOf("@");
    const colonIndex = image.lastIndexOf(":");
    const hasTag = digestIndex < 0 && colonIndex > image.lastIndexOf("/");
    const query =
      digestIndex >= 0
        ? { fromImage: image }
        : {
            fromImage: hasTag ? image.slice(0, colonIndex) : image,
            tag: hasTag ? image.slice(colonIndex + 1) : "latest",
          };
    try {
      const stream = await this.#connection.stream("POST", "/images/create", {
        query,
        timeoutMs: slowRequestTimeoutMs,
        ...(signal ? { signal } : {}),
        ...(credentials ? { credentials } : {}),
      });
      for await (const line of jsonLines(stream)) {
        const { error, errorDetail } = Progress.parse(line);
        const problem = errorDetail?.message ?? error;
        if (problem !== undefined) throw pullError(image, problem);
      }
    } catch (error) {
      if (error instanceof RuntimeError) throw error;
      if (statusOf(error) === undefined) throw dockerError(`pull the image "${image}"`, error);
      throw pullError(image, dockerError("", error).message.replace(/^Cannot : /, ""), error);
    }
    // The image that has the skipped layers may be gone by the first backup. A failure does not keep this one from
    // running, and `save` reports it.
    const pulled = await this.#inspect(image);
    if (pulled !== undefined) await this.#standIns.complete(pulled).catch(() => undefined);
  }

  async save(tag: string, signal: AbortSignal, skippedLayerCount = 0): Promise<AsyncIterable<Uint8Array>> {
    try {
      const requestOptions = { signal, timeoutMs: slowRequestTimeoutMs };
      const inspected = await this.#inspect(tag);
      const standIn = inspected && (await this.#standIns.complete(inspected));
      const { Architecture, RootFS } = standIn ?? inspected ?? {};
      const archive = await this.#connection.stream("GET", `/images/${standIn?.Id ?? tag}/get`, requestOptions);
      return copyAndVerifyArchive(archive, {
        // The platform that Docker runs here, which is not the node's own if it is emulated.
        ...(Architecture && { architecture: Architecture }),
        ...(standIn && { renameTo: tag }),
        omittedLayers: skippedLayerPaths(RootFS?.Layers ?? [], skippedLayerCount),
      });
    } catch (error) {
      throw dockerError(`save the image ${tag}`, error);
    }
  }

  async loadMissingLayers(image: LayeredImage, signal: AbortSignal): Promise<void> {
    const [info, related] = await Promise.all([this.#connection.request("GET", "/info"), this.#relatedImages(image)]);
    const needsBlobs = imageStoreOf(Info.parse(info).DriverStatus) === "containerd";
    const base = closestImage(image, related, needsBlobs);
    const load = async (skippedLayerCount: number) => {
      const skippedBlobs = needsBlobs ? (base?.blobs.slice(0, skippedLayerCount) ?? []) : undefined;
      const options = { renameTo: image.name, skippedLayerCount, skippedBlobs };
      await this.load(await image.archive(skippedLayerCount), signal, options);
    };
    if (base === undefined) return load(0);
    try {
      await load(base.count);
      // The containerd store accepts an image with missing blobs, so the image that supplied them must still exist.
      if (!needsBlobs || (await this.#inspect(base.id)) !== undefined) return;
    } catch (error) {
      if (signal.aborted) throw error;
    }
    await load(0);
  }

  /** Inspects the images of the same repository, or all images if that is empty. */
  async #relatedImages({ name, layers }: LayeredImage): Promise<InspectedImage[]> {
    if (layers.length === 0) return [];
    // The containerd store takes long for each image that it lists.
    const siblings = await this.#summaries({ filters: { reference: [repositoryOf(name)] } });
    const unread = (siblings.length > 0 ? siblings : await this.list()).entries();
    const related: (InspectedImage | undefined)[] = [];
    const inspectRemaining = async () => {
      for (const [index, { id }] of unread) related[index] = await this.#inspect(id);
    };
    await Promise.all(Array.from({ length: parallelInspections }, inspectRemaining));
    return related.filter((one) => one !== undefined);
  }

  async load(archive: AsyncIterable<Uint8Array>, signal: AbortSignal, options: VerifyOptions = {}): Promise<void> {
    const cancelUpload = new AbortController();
    try {
      const verified = copyAndVerifyArchive(archive, {
        ...options,
        architecture: await this.#connection.architecture(),
      });
      await this.#upload(verified, {
        signal: AbortSignal.any([signal, cancelUpload.signal]),
        timeoutMs: loadTimeoutMs,
      });
    } catch (error) {
      cancelUpload.abort();
      if (error instanceof ArchiveError)
        throw new RuntimeError("InvalidArgument", `Cannot load the image: ${error.message}`);
      throw dockerError("load the image", error);
    }
  }

  /**
   * Uploads an archive to Docker. Throws as soon as reading the archive fails, because Docker would keep waiting for
   * more data.
   */
  async #upload(
    archive: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
    requestOptions: { readonly timeoutMs: number; readonly signal?: AbortSignal },
  ): Promise<void> {
    const file = Readable.from(archive, { objectMode: false });
    const readFailure = new Promise<never>((_, reject) => file.once("error", reject));
    const loading = this.#connection.stream("POST", "/images/load", {
      file,
      query: { quiet: true },
      ...requestOptions,
    });
    for await (const line of jsonLines(await Promise.race([loading, readFailure]))) {
      const { error, errorDetail, stream = "" } = Progress.parse(line);
      const problem = errorDetail?.message ?? error;
      if (problem !== undefined) throw new RuntimeError("Unknown", `Cannot load the image: ${problem}`);
      const failure = findUnpackFailure(stream);
      if (failure === undefined) continue;
      // Remove the image's tag. Otherwise the broken image would count as present and would never be pulled.
      await this.remove(failure.image);
      throw new RuntimeError("Unknown", `Cannot load the image: ${failure.message}`);
    }
  }

  async tag(imageId: string, name: string): Promise<void> {
    const [, repo = name, tag = "latest"] = /^(.*):([^:/]+)$/.exec(name) ?? [];
    try {
      await this.#connection.request("POST", `/images/${imageId}/tag`, { query: { repo, tag } });
    } catch (error) {
      throw dockerError(`tag the image ${imageId}`, error);
    }
  }

  async list(): Promise<readonly ObservedImage[]> {
    return this.#standIns.cleanUpAndOmit(await this.#summaries({}));
  }

  async #summaries(query: Readonly<Record<string, unknown>>): Promise<ObservedImage[]> {
    // The containerd store fails the whole list with 404 if an image is removed while it is being listed.
    const isTransient = (error: unknown) => statusOf(error) === 404 || isConcurrentChange(error);
    try {
      const images = ImageSummaries.parse(await this.#connection.read("/images/json", isTransient, { query }));
      return images.map(observedImageFromSummary);
    } catch (error) {
      throw dockerError("list the images", error);
    }
  }

  /** Removes an image. Returns false if Docker reports a conflict, for example because a container uses the image. */
  async remove(reference: string): Promise<boolean> {
    const isRemoved = await this.#remove(reference);
    // A stand-in would keep the image's layers on the disk.
    if (isRemoved && this.#standIns.mayExist) await this.list();
    return isRemoved;
  }

  async #remove(reference: string): Promise<boolean> {
    try {
      await this.#connection.request("DELETE", `/images/${reference}`);
    } catch (error) {
      if (statusOf(error) === 409) return false;
      if (statusOf(error) !== 404) throw dockerError(`remove the image ${reference}`, error);
    }
    return true;
  }

  async loadPauseImage(): Promise<void> {
    try {
      await this.#upload([Buffer.from(pauseArchive(await this.#connection.architecture()))], {
        timeoutMs: slowRequestTimeoutMs,
      });
    } catch (error) {
      throw dockerError(`load the image ${pauseImage}`, error);
    }
  }
}

/** Finds the image that shares the most layers. */
function closestImage({ layers }: LayeredImage, related: readonly InspectedImage[], needsBlobs: boolean) {
  const candidates = related.map(({ Id: id, RootFS, Descriptor }) => {
    const blobs = layerBlobsOf(Descriptor?.annotations);
    const count = countCommonLayers(layers, [RootFS?.Layers.slice(0, needsBlobs ? blobs.length : undefined) ?? []]);
    return { id, count, blobs };
  });
  return candidates.filter(({ count }) => count > 0).sort((a, b) => b.count - a.count)[0];
}
