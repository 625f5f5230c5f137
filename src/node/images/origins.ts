/**
 * The node's on-disk record of the images that Wherry pulled. If the record is lost, Wherry assumes that every tagged
 * image exists only on this node, so the image is backed up and never garbage-collected.
 */
import { z } from "zod";
import type { Clock } from "../../env/clock.ts";
import { isExactName } from "../../wherry_api/deploy/exact_images.ts";
import type { ContainerRuntime, ObservedImage } from "../container/runtime.ts";
import type { PodFiles } from "../host.ts";
import { type ImageForPolicy, type ImagePolicy, imagePolicy, isSameImage, type PullRecord } from "./image_policy.ts";
import { repositoryOf } from "./pull_secrets.ts";
import { normalizedName } from "./reference.ts";

const optionalString = z.string().optional();
/** The format of pulled-images.json. Versions before 0.2.1 wrote only `version` and `images`. */
const PulledImagesFile = z.object({
  version: z.literal(1),
  /** The IDs of the images that a pull added to the node. Garbage collection considers only these images. */
  images: z.array(z.string()),
  pulls: z
    .array(
      z.object({
        id: z.string(),
        // A digest of the image's layers and config. Unlike `id`, it is the same in both of Docker's image stores.
        content: optionalString,
        name: optionalString,
        digest: optionalString,
        isPublic: z.boolean(),
      }),
    )
    .optional(),
  settled: z.record(z.string(), z.string()).optional(),
});
/** The format of public-images.json, in which versions before 0.2.1 mapped the name of each public image to its ID. */
const LegacyPublicImagesFile = z.object({ version: z.literal(1), images: z.record(z.string(), z.string()) });

/** The maximum number of recorded pulls. It keeps the file below 1 MiB, the most that 0.6.0 can read. */
const maxPulls = 1500;
const maxFileBytes = 4 << 20;

interface State {
  pulls: readonly PullRecord[];
  /** The IDs of the images that a pull added to the node. Garbage collection considers only these images. */
  readonly addedImageIds: Set<string>;
  /** The image ID of each settled tag. See "Exact images" in DESIGN.md. */
  readonly settled: Map<string, string>;
}

export interface NewPull {
  readonly isPublic: boolean;
  readonly digest: string | undefined;
  /** True if the node did not have the image before this pull. */
  readonly isNewToNode: boolean;
}

export class ImageOrigins {
  readonly #files: Pick<PodFiles, "readFile" | "writeFile">;
  readonly #dataDir: string;
  readonly #runtime: Pick<ContainerRuntime, "imageSources">;
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** When each image arrived, or was last described to a deploy. A restart forgets that. */
  readonly #requestedAtMs = new Map<string, number>();
  #state: Promise<State> | undefined;
  #lastWrite: Promise<unknown> = Promise.resolve();

  constructor(
    files: Pick<PodFiles, "readFile" | "writeFile">,
    dataDir: string,
    runtime: Pick<ContainerRuntime, "imageSources">,
    clock: Pick<Clock, "monotonicMs">,
  ) {
    this.#clock = clock;
    this.#files = files;
    this.#dataDir = dataDir;
    this.#runtime = runtime;
  }

  /**
   * Returns the image's policy, which states for example whether the image can be pulled again. Does not call Docker:
   * the policy is derived from the recorded pulls and `image.sources` (the repositories that Docker pulled the image
   * from).
   */
  async policy(image: ImageForPolicy, name?: string): Promise<ImagePolicy> {
    return imagePolicy((await this.#load()).pulls, image, name);
  }

  /**
   * Like `policy`, but also looks up `image.sources` in Docker if that field is missing and no pull of `name` is
   * recorded. The lookup can be slow, because it may read the entire image.
   */
  async policyWithSourceLookup(image: ObservedImage, name: string): Promise<ImagePolicy> {
    const policy = await this.policy(image, name);
    if (policy.isPullable || image.sources !== undefined) return policy;
    const sources = await this.#runtime.imageSources(image.id);
    return sources === undefined ? policy : this.policy({ ...image, sources }, name);
  }

  /**
   * Returns the ID of the image with this registry digest. Unlike a lookup in Docker, this also finds images that were
   * copied from another node, for which Docker has no digest.
   */
  async imageIdForDigest(digest: string): Promise<string | undefined> {
    return (await this.#load()).pulls.findLast((pull) => pull.digest === digest)?.id;
  }

  /** Matches only what was pulled under this very name, because a restored `digest` can come from an editor. */
  async imageIdForName(name: string): Promise<string | undefined> {
    return (await this.#load()).pulls.findLast((pull) => pull.name === normalizedName(name))?.id;
  }

  /**
   * Returns the digest of the image's last recorded pull. Docker may no longer have this digest, because the containerd
   * image store drops it when the image loses its tag.
   */
  async digestOf(image: Pick<PullRecord, "id" | "content">): Promise<string | undefined> {
    return (await this.#load()).pulls.findLast((pull) => pull.digest !== undefined && isSameImage(pull, image))?.digest;
  }

  /** Returns where the image came from in the repository of `name`, even if that tag has moved since. */
  async originOf(image: ObservedImage, name: string): Promise<Pick<ImagePolicy, "digest" | "isPublic">> {
    const pull = (await this.#load()).pulls.findLast(
      (one) => isSameImage(one, image) && one.digest !== undefined && repositoryOf(one.digest) === repositoryOf(name),
    );
    return pull ? { digest: pull.digest, isPublic: pull.isPublic } : this.policy(image, name);
  }

  /** Records that the tag asks for no update while it refers to `id`. Without an ID, that ends. */
  async settle(tag: string, id: string | undefined): Promise<void> {
    const name = normalizedName(tag);
    // On a full disk, the record lasts until a restart.
    await this.#updateAndSave(({ settled }) => void (id ? settled.set(name, id) : settled.delete(name))).catch(
      () => {},
    );
  }

  /** `id` is the tag's current image. Once the tag has moved, a move back counts as the owner's too. */
  async isSettled(tag: string, id: string): Promise<boolean> {
    const settledId = (await this.#load()).settled.get(normalizedName(tag));
    if (settledId !== undefined && settledId !== id) await this.settle(tag, undefined);
    return settledId === id;
  }

  async wasAddedByPull(id: string): Promise<boolean> {
    return (await this.#load()).addedImageIds.has(id);
  }

  /**
   * Records a pull, and waits until it is on disk. If the write fails, the pull is still remembered until a restart.
   */
  recordPull(reference: string, image: Pick<PullRecord, "id" | "content">, { isPublic, digest, isNewToNode }: NewPull) {
    const name = normalizedName(reference);
    const { id, content } = image;
    this.markRequested(id);
    return this.#updateAndSave((state) => {
      const isReplaced = (pull: PullRecord) => pull.name === name && isSameImage(pull, image);
      const replacedPull = state.pulls.find(isReplaced);
      // In the registry, the name now refers to this image. Remove the name from the pull records of all other images.
      const others = state.pulls
        .filter((pull) => !isReplaced(pull))
        .map((pull) => (pull.name === name ? { ...pull, name: undefined } : pull));
      const pull = {
        id,
        content,
        name,
        digest: digest ?? replacedPull?.digest,
        isPublic: isPublic || !!replacedPull?.isPublic,
      };
      state.pulls = [...others, pull].slice(-maxPulls);
      if (isNewToNode) state.addedImageIds.add(id);
    });
  }

  /** Records that Wherry has added the image under its exact name, from another node or a backup. */
  async recordCopy({ id, tags }: ObservedImage): Promise<void> {
    this.markRequested(id);
    // With another tag, the node had the image already. An unrecorded copy stays until the disk fills.
    if (tags.length === 1 && tags.every(isExactName))
      await this.#updateAndSave(({ addedImageIds }) => void addedImageIds.add(id)).catch(() => {});
  }

  /** Notes that a deploy or a restore may need the image, although no object names it yet. */
  markRequested(id: string): void {
    this.#requestedAtMs.set(id, this.#clock.monotonicMs());
  }

  requestedAgoMs(id: string): number | undefined {
    const atMs = this.#requestedAtMs.get(id);
    return atMs === undefined ? undefined : this.#clock.monotonicMs() - atMs;
  }

  /** Exempts the image from garbage collection. */
  exemptFromGc(id: string): Promise<void> {
    return this.#updateAndSave(({ addedImageIds }) => void addedImageIds.delete(id));
  }

  /**
   * Drops the record of a removed image. Otherwise, if a user later loaded the same image manually, Wherry would assume
   * that it can still be pulled from a registry.
   */
  forget(id: string): Promise<void> {
    this.#requestedAtMs.delete(id);
    return this.#updateAndSave((state) => {
      state.pulls = state.pulls.filter((pull) => pull.id !== id);
      state.addedImageIds.delete(id);
      for (const [name, settledId] of state.settled) if (settledId === id) state.settled.delete(name);
    });
  }

  async #updateAndSave(change: (state: State) => void): Promise<void> {
    const state = await this.#load();
    const serialize = () =>
      JSON.stringify({
        version: 1,
        images: [...state.addedImageIds],
        pulls: state.pulls,
        settled: Object.fromEntries(state.settled),
      });
    const before = serialize();
    change(state);
    const write = this.#lastWrite.then(
      () => (serialize() === before ? undefined : this.#write(serialize())),
      () => this.#write(serialize()),
    );
    this.#lastWrite = write;
    await write;
  }

  #write(text: string): Promise<void> {
    return this.#files.writeFile(`${this.#dataDir}/pulled-images.json`, new TextEncoder().encode(text), 0o600);
  }

  #load(): Promise<State> {
    this.#state ??= this.#read();
    return this.#state;
  }

  async #read(): Promise<State> {
    const stored = await this.#parse("pulled-images.json", PulledImagesFile);
    const addedImageIds = new Set(stored?.images);
    const settled = new Map(Object.entries(stored?.settled ?? {}));
    if (stored?.pulls !== undefined) return { pulls: stored.pulls, addedImageIds, settled };
    const legacyFile = await this.#parse("public-images.json", LegacyPublicImagesFile);
    const publicPulls = Object.entries(legacyFile?.images ?? {}).map(
      ([name, id]): PullRecord => ({ id, name, isPublic: true }),
    );
    const otherIds = [...addedImageIds].filter((id) => !publicPulls.some((pull) => pull.id === id));
    return { pulls: [...otherIds.map((id) => ({ id, isPublic: false })), ...publicPulls], addedImageIds, settled };
  }

  async #parse<T>(file: string, schema: z.ZodType<T>): Promise<T | undefined> {
    try {
      const bytes = await this.#files.readFile(`${this.#dataDir}/${file}`, maxFileBytes);
      return bytes && schema.parse(JSON.parse(new TextDecoder().decode(bytes)));
    } catch {
      return undefined; // Without a record, images are kept and backed up.
    }
  }
}
