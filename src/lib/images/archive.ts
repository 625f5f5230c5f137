/**
 * Verifies the archives that `docker save` writes and `docker load` reads. Docker has two image stores, classic and
 * containerd, and neither checks an image's architecture. With the containerd store, both commands even succeed if
 * blobs are missing.
 *
 * An archive can describe its images in two files. The classic store reads `manifest.json`, which lists one platform
 * per image. The containerd store prefers the OCI layout's `index.json`, which can list several.
 */
import { createHash } from "node:crypto";
import { posix } from "node:path";
import { z } from "zod";
import { tryParseJsonAs } from "../json/try_parse.ts";
import {
  MalformedArchive,
  readTar,
  type StreamedTarEntry,
  TruncatedArchive,
  tarEnd,
  tarHeader,
  tarPadding,
} from "../tar.ts";
import { blobPathOf, describeDocument, type LayerBlob, ociFiles } from "./layers.ts";
import { canRunImage, goArchitecture, type Platform, platformProblem } from "./platform.ts";

export class ArchiveError extends Error {
  override readonly name = "ArchiveError";
  readonly reason: "invalid" | "incomplete" | "platform";

  constructor(reason: ArchiveError["reason"], message: string) {
    super(message);
    this.reason = reason;
  }
}

/** The files found in an archive. A blob that does not match its digest counts as absent. */
export interface ArchiveContents {
  readonly sizes: Map<string, number>;
  readonly links: Map<string, string>;
  /** The files that may be JSON documents. */
  readonly documents: Map<string, Uint8Array>;
}

/** An image in the archive, for a single platform. All of its files are present. */
export interface ArchivedImage {
  readonly names: readonly string[];
  readonly platform: Platform;
  /** The path of the image configuration in the archive. */
  readonly config: string;
  /** The paths of the layers in the archive, base layer first. */
  readonly layers: readonly string[];
  /** The digests of the uncompressed layers, as `docker image inspect` lists them. */
  readonly diffIds: readonly string[];
}

const Descriptor = z.object({ digest: z.string(), annotations: z.record(z.string(), z.string()).nullish() });
const Index = z.object({ manifests: z.array(Descriptor) });
const Manifest = z.object({ config: Descriptor, layers: z.array(Descriptor).nullish() });
const DockerManifest = z.array(
  z.object({ Config: z.string(), RepoTags: z.array(z.string()).nullish(), Layers: z.array(z.string()).nullish() }),
);
const Config = z.object({
  os: z.string().default(""),
  architecture: z.string().default(""),
  rootfs: z.object({ diff_ids: z.array(z.string()).nullish() }),
});

/** The top-level files that list an archive's images and their names. Without these files, Docker loads nothing. */
const indexFiles = ["oci-layout", "index.json", "repositories", "manifest.json"];
const maxDocumentBytes = 4 << 20;
const maxTotalDocumentBytes = 64 << 20;
const maxIndexDepth = 4;

const cleanPath = (path: string) => posix.join("/", path).slice(1);
const blobPath = ({ digest }: z.infer<typeof Descriptor>) => blobPathOf(digest);
const emptyContents = (): ArchiveContents => ({ sizes: new Map(), links: new Map(), documents: new Map() });

/** Yields the archive's entries, and adds each to `contents`. The caller must read each entry's content. */
async function* readAndRecordEntries(archive: AsyncIterable<Uint8Array>, contents: ArchiveContents) {
  let documentBytes = 0;
  async function* recordContent(path: string, { size, content }: StreamedTarEntry): AsyncGenerator<Uint8Array> {
    const digest = /^blobs\/sha256\/([0-9a-f]{64})$/.exec(path)?.[1];
    const hash = createHash("sha256");
    const chunks: Uint8Array[] = [];
    let isDocument: boolean | undefined;
    for await (const chunk of content) {
      isDocument ??= size <= maxDocumentBytes && /[[{\s]/.test(String.fromCharCode(chunk[0] ?? 0));
      if (isDocument) chunks.push(Uint8Array.from(chunk));
      if (digest !== undefined) hash.update(chunk);
      yield chunk;
    }
    if (digest !== undefined && hash.digest("hex") !== digest) return;
    contents.sizes.set(path, size);
    if (!isDocument) return;
    documentBytes += size;
    if (documentBytes > maxTotalDocumentBytes) throw new ArchiveError("invalid", "the archive has too much metadata");
    contents.documents.set(path, Buffer.concat(chunks));
  }
  for await (const entry of readTar(archive, { hardLinks: true })) {
    const path = cleanPath(entry.path);
    if (path === "") continue;
    if (entry.type === "file" && !entry.isHardLink) {
      yield { ...entry, path, content: recordContent(path, entry) };
      continue;
    }
    const directory = posix.dirname(`/${path}`);
    const target = posix.resolve(entry.isHardLink ? "/" : directory, entry.target ?? "");
    if (entry.type === "directory") yield { ...entry, path: path.replace(/\/$/, "") };
    else {
      contents.links.set(path, target.slice(1));
      yield { ...entry, path, type: "symlink" as const, target: posix.relative(directory, target) };
    }
  }
}

function asArchiveError(error: unknown): unknown {
  if (error instanceof TruncatedArchive)
    return new ArchiveError("incomplete", "the archive is truncated, or is not a tar archive");
  if (error instanceof MalformedArchive)
    return new ArchiveError("invalid", "this is not a tar archive. Create one with docker save");
  return error;
}

/** Reads an uncompressed archive to its end. `readEntry` gets each entry's content, and must read all of it. */
export async function scanArchive(
  archive: AsyncIterable<Uint8Array>,
  readEntry: (path: string, content: AsyncIterable<Uint8Array>) => Promise<void> = async (_, content) => {
    for await (const _chunk of content);
  },
): Promise<ArchiveContents> {
  const contents = emptyContents();
  try {
    for await (const { path, content } of readAndRecordEntries(archive, contents)) await readEntry(path, content);
  } catch (error) {
    throw asArchiveError(error);
  }
  return contents;
}

export function documentAt<T>(
  { documents, links }: ArchiveContents,
  path: string,
  schema: z.ZodType<T>,
): T | undefined {
  const bytes = documents.get(links.get(path) ?? path);
  return bytes && tryParseJsonAs(schema, new TextDecoder().decode(bytes));
}

/**
 * An image as the archive describes it, with one variant per platform. A variant is omitted if its manifest or
 * configuration is missing.
 */
interface DescribedImage {
  readonly names: readonly string[];
  readonly variants: readonly Omit<ArchivedImage, "names">[];
}

function variantAt(contents: ArchiveContents, config: string, layers: readonly string[]): DescribedImage["variants"] {
  const found = documentAt(contents, config, Config);
  // BuildKit's attestations are manifests for the platform unknown/unknown.
  if (found === undefined || found.architecture === "unknown") return [];
  const { os, architecture, rootfs } = found;
  return [{ platform: { os, architecture }, config, layers, diffIds: rootfs.diff_ids ?? [] }];
}

function collectVariants(contents: ArchiveContents, path: string, depth = 0): DescribedImage["variants"] {
  const manifest = documentAt(contents, path, Manifest);
  if (manifest) return variantAt(contents, blobPath(manifest.config), (manifest.layers ?? []).map(blobPath));
  const children = depth < maxIndexDepth ? (documentAt(contents, path, Index)?.manifests ?? []) : [];
  return children.flatMap((child) => collectVariants(contents, blobPath(child), depth + 1));
}

function ociImages(contents: ArchiveContents): DescribedImage[] {
  const indexEntries = contents.sizes.has("oci-layout")
    ? documentAt(contents, "index.json", Index)?.manifests
    : undefined;
  // Docker 29 also lists signatures and other referrers, which are not images.
  const images = (indexEntries ?? []).filter(({ annotations }) => !annotations?.["io.containerd.manifest.subject"]);
  return [...Map.groupBy(images, blobPath)].map(([path, descriptors]) => ({
    names: descriptors.flatMap(({ annotations }) => annotations?.["io.containerd.image.name"] ?? []),
    variants: collectVariants(contents, path),
  }));
}

function classicImages(contents: ArchiveContents): DescribedImage[] {
  return (documentAt(contents, "manifest.json", DockerManifest) ?? []).map(({ Config, RepoTags, Layers }) => ({
    names: RepoTags ?? [],
    variants: variantAt(contents, cleanPath(Config), (Layers ?? []).map(cleanPath)),
  }));
}

function selectVariant(
  { sizes, links }: ArchiveContents,
  image: DescribedImage,
  architecture: string | undefined,
  skippedLayerCount: number,
): ArchivedImage {
  const { names, variants } = image;
  const name = names[0]?.replace(/^docker\.io\/(library\/)?/, "") ?? "without a name";
  const isNative = ({ platform }: (typeof variants)[number]) =>
    goArchitecture(platform.architecture) === goArchitecture(architecture ?? "");
  const runnableVariants = variants
    .filter(({ platform }) => architecture === undefined || canRunImage(architecture, platform))
    .toSorted((a, b) => Number(isNative(b)) - Number(isNative(a)));
  if (architecture !== undefined && variants.length > 0) {
    const platforms = variants.map(({ platform }) => platform);
    const problem = platformProblem(name, platforms, architecture);
    if (problem !== undefined) throw new ArchiveError("platform", problem);
  }
  const missingLayerCount = ({ layers, diffIds }: (typeof variants)[number]) =>
    diffIds.filter((_, at) => at >= skippedLayerCount && !sizes.has(links.get(layers[at] ?? "") ?? layers[at] ?? ""))
      .length;
  // If the node's architecture is known, check only the variant that Docker will pick. For example, Docker on amd64
  // picks an incomplete amd64 variant even if the archive has a complete 386 variant.
  const completeVariant = (architecture === undefined ? runnableVariants : runnableVariants.slice(0, 1)).find(
    (entry) => missingLayerCount(entry) === 0,
  );
  if (completeVariant !== undefined) return { names, ...completeVariant };
  const [first] = runnableVariants;
  const missing = first ? `${missingLayerCount(first)} of its ${first.diffIds.length} layers` : "its configuration";
  throw new ArchiveError(
    "incomplete",
    `the archive of the image ${name} is incomplete: it lacks ${missing}. The archive is damaged, or the Docker that wrote it does not have all of the image's blobs. Remove the image there, then pull or build it again. If that does not help, upgrade Docker: its containerd store used to skip the layers that it had in another compression`,
  );
}

/**
 * Returns the images that a node with this architecture would load from the archive. Throws an ArchiveError unless
 * every image is complete and can run on the node. Without an architecture, any complete platform is accepted.
 */
export function archivedImages(
  contents: ArchiveContents,
  architecture?: string,
  skippedLayerCount = 0,
): ArchivedImage[] {
  const oci = ociImages(contents);
  const describedImages = oci.length > 0 ? oci : classicImages(contents);
  if (describedImages.length === 0)
    throw new ArchiveError("invalid", "the archive contains no image. Create it with docker save, not docker export");
  return describedImages.map((image) => selectVariant(contents, image, architecture, skippedLayerCount));
}

/**
 * Builds a `manifest.json` that makes the classic store load these images. Returns undefined if the existing
 * `manifest.json` already lists them.
 */
export function replacementManifest(contents: ArchiveContents, images: readonly ArchivedImage[]) {
  const key = ({ config, layers }: Omit<ArchivedImage, "names">) => [config, ...layers].join();
  const listed = new Set(classicImages(contents).flatMap(({ variants }) => variants.map(key)));
  if (images.every((image) => listed.has(key(image)))) return undefined;
  const manifest = images.map(({ config, names, layers }) => ({
    Config: config,
    RepoTags: names.filter((name) => !name.includes("@")),
    Layers: layers,
  }));
  return new TextEncoder().encode(JSON.stringify(manifest));
}

export interface VerifyOptions {
  /** The architecture of the node that loads the archive. */
  readonly architecture?: string;
  /**
   * The paths of layers to leave out of the copy, because the node already has them. The input archive must still
   * contain these layers.
   */
  readonly omittedLayers?: ReadonlySet<string>;
  /** Makes the copy contain only the first image, under this name. Use it for an archive from an untrusted source. */
  readonly renameTo?: string;
  /** How many of the lowest layers the input may lack, because the node already has them. */
  readonly skippedLayerCount?: number;
  /** The node's blobs of those layers. Set it together with `renameTo` if the node uses the containerd store. */
  readonly skippedBlobs?: readonly LayerBlob[] | undefined;
}

function ociFilesOf(contents: ArchiveContents, image: ArchivedImage, skippedBlobs: readonly LayerBlob[]) {
  const resolve = (path = "") => contents.links.get(path) ?? path;
  const blobs = image.diffIds.map((diffId, at) => {
    const path = resolve(image.layers[at]);
    // Before Docker 25, layers are uncompressed and are not named by their digest.
    const digest = path.startsWith("blobs/sha256/") ? `sha256:${posix.basename(path)}` : diffId;
    const mediaType = `application/vnd.oci.image.layer.v1.tar${digest === diffId ? "" : "+gzip"}`;
    return skippedBlobs[at] ?? { mediaType, digest, size: contents.sizes.get(path) ?? 0 };
  });
  const config = describeDocument("config", contents.documents.get(resolve(image.config)) ?? new Uint8Array());
  return ociFiles(image.names[0] ?? "", { config, layers: blobs });
}

/**
 * Copies an archive while verifying it. Throws an ArchiveError in the same cases as `archivedImages`. The files that
 * name the images are written last, so Docker does not change any tags if the copy fails.
 */
export async function* copyAndVerifyArchive(
  archive: AsyncIterable<Uint8Array>,
  { architecture, omittedLayers, renameTo, skippedLayerCount, skippedBlobs }: VerifyOptions = {},
): AsyncGenerator<Uint8Array> {
  const contents = emptyContents();
  try {
    for await (const { content, ...header } of readAndRecordEntries(archive, contents)) {
      if (indexFiles.includes(header.path) || omittedLayers?.has(header.path)) {
        for await (const _ of content);
        continue;
      }
      yield tarHeader(header);
      yield* content;
      if (header.size % 512 !== 0) yield tarPadding(header.size);
    }
  } catch (error) {
    throw asArchiveError(error);
  }
  const images = archivedImages(contents, architecture, skippedLayerCount);
  if (renameTo !== undefined) for (const path of indexFiles) contents.documents.delete(path);
  const listed = renameTo === undefined ? images : images.slice(0, 1).map((image) => ({ ...image, names: [renameTo] }));
  const manifest =
    architecture === undefined && renameTo === undefined ? undefined : replacementManifest(contents, listed);
  if (manifest !== undefined) contents.documents.set("manifest.json", manifest);
  const ociIndex = skippedBlobs && listed[0] && ociFilesOf(contents, listed[0], skippedBlobs);
  const trailingEntries = [...(ociIndex?.keys() ?? indexFiles)].flatMap((path) => {
    const bytes = (ociIndex ?? contents.documents).get(path);
    if (bytes === undefined) return [];
    return [tarHeader({ path, type: "file", mode: 0o644, size: bytes.length }), bytes, tarPadding(bytes.length)];
  });
  yield Buffer.concat([...trailingEntries, tarEnd]);
}

/** Returns the repositories that the images were pulled from, as recorded in the archive by the containerd store. */
export function sourceRepositoriesOf(contents: ArchiveContents): string[] {
  const annotations =
    documentAt(contents, "index.json", Index)?.manifests.map((entry) => entry.annotations ?? {}) ?? [];
  return annotations.flatMap(Object.entries<string>).flatMap(([key, paths]) => {
    const registry = /^containerd\.io\/distribution\.source\.(.+)$/.exec(key)?.[1];
    return registry === undefined ? [] : paths.split(",").map((path) => `${registry}/${path}`);
  });
}

/**
 * Finds an unpack error in the output of `docker load`. With the containerd store, the load still succeeds and keeps
 * the tag, so the output is the only sign of failure.
 */
export function findUnpackFailure(output: string): { readonly image: string; readonly message: string } | undefined {
  const [message, image] = /^Error unpacking image (\S+): .*/m.exec(output) ?? [];
  return message === undefined || image === undefined ? undefined : { image, message };
}
