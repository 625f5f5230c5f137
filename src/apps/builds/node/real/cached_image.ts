/**
 * Writes an archive of an image's upper layers from the files of a builder's Docker. `docker save` has no such form: it
 * copies every layer first. Docker keeps a layer as a directory, and as a "tar-split" file with the rest of its
 * archive.
 */
import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import { lstat, readFile, realpath } from "node:fs/promises";
import { pipeline } from "node:stream";
import { createGunzip } from "node:zlib";
import { z } from "zod";
import { readLines } from "../../../../client/rest/watch.ts";
import { blobPathOf, DiffIds } from "../../../../lib/images/layers.ts";
import { tarEnd, tarHeader, tarPadding } from "../../../../lib/tar.ts";

/** Type 1 stands for the content of a file. Type 2 has the bytes between two contents as its payload. */
const SplitEntry = z.object({
  type: z.literal([1, 2]),
  name: z.string().default(""),
  size: z.int().default(0),
  payload: z.string().nullish(),
});
const Config = z.object({ rootfs: z.object({ diff_ids: DiffIds }) });
const chunkBytes = 256 * 1024;

const sha256 = (data: string | Uint8Array) => `sha256:${createHash("sha256").update(data).digest("hex")}`;
const metadataPath = (root: string, database: string, digest: string) =>
  `${root}/image/overlay2/${database}/${digest.replace(":", "/")}`;

/** Returns undefined if the Docker in `root` does not use the overlay2 driver. */
export const readCachedConfig = (root: string, imageId: string): Promise<Uint8Array | undefined> =>
  readFile(metadataPath(root, "imagedb/content", imageId)).catch(() => undefined);

/** The layers are named by their digests, so the receiver notices if the cache has changed. */
export async function* cachedImageArchive(
  root: string,
  config: Uint8Array,
  skippedLayerCount: number,
): AsyncGenerator<Uint8Array> {
  const diffIds = Config.parse(JSON.parse(Buffer.from(config).toString())).rootfs.diff_ids;
  let chainId = "";
  for (const [index, diffId] of diffIds.entries()) {
    chainId = index === 0 ? diffId : sha256(`${chainId} ${diffId}`);
    if (index < skippedLayerCount || diffIds.lastIndexOf(diffId) > index) continue;
    const metadata = metadataPath(root, "layerdb", chainId);
    let size = 0;
    for await (const part of partsOf(metadata)) size += part instanceof Uint8Array ? part.length : part.size;
    yield tarHeader({ path: blobPathOf(diffId), type: "file", mode: 0o644, size });
    yield* inLargeChunks(layerContent(root, metadata));
    yield tarPadding(size);
  }
  const configPath = blobPathOf(sha256(config));
  const manifest = Buffer.from(JSON.stringify([{ Config: configPath, Layers: diffIds.map(blobPathOf) }]));
  for (const [path, bytes] of Object.entries({ [configPath]: config, "manifest.json": manifest }))
    yield* [tarHeader({ path, type: "file", mode: 0o644, size: bytes.length }), bytes, tarPadding(bytes.length)];
  yield tarEnd;
}

async function* partsOf(metadata: string): AsyncGenerator<Uint8Array | z.infer<typeof SplitEntry>> {
  // The pipeline's error is thrown by the loop below.
  const lines = readLines(pipeline(createReadStream(`${metadata}/tar-split.json.gz`), createGunzip(), () => {}));
  for await (const line of lines) {
    const entry = SplitEntry.parse(JSON.parse(line));
    if (entry.type === 2) yield Buffer.from(entry.payload ?? "", "base64");
    else if (entry.size > 0) yield entry;
  }
}

async function* layerContent(root: string, metadata: string): AsyncGenerator<Uint8Array> {
  const directory = await realpath(`${root}/overlay2/${await readFile(`${metadata}/cache-id`, "utf8")}/diff`);
  for await (const part of partsOf(metadata)) {
    if (part instanceof Uint8Array) {
      yield part;
      continue;
    }
    // A layer is untrusted: its links must not lead to the host's files, and a device must not be opened.
    const path = await realpath(`${directory}/${part.name}`);
    const stats = path.startsWith(`${directory}/`) ? await lstat(path) : undefined;
    if (!stats?.isFile() || stats.size !== part.size) throw new Error(`the cached layer lacks the file ${part.name}`);
    if (part.size <= chunkBytes) yield await readFile(path);
    else yield* createReadStream(path, { highWaterMark: chunkBytes });
  }
}

async function* inLargeChunks(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let pending: Uint8Array[] = [];
  let pendingBytes = 0;
  for await (const chunk of chunks) {
    pending.push(chunk);
    pendingBytes += chunk.length;
    if (pendingBytes < chunkBytes) continue;
    yield pending.length === 1 ? chunk : Buffer.concat(pending);
    [pending, pendingBytes] = [[], 0];
  }
  yield Buffer.concat(pending);
}
