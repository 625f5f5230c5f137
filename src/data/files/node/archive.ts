/** Packs a container's files into a tar archive. */
import { concatBytes } from "../../../lib/bytes.ts";
import { tarEnd, tarHeader, tarPadding } from "../../../lib/tar.ts";
import { chunksOf, type LayerFile, mapInBatches } from "./layers.ts";
import type { FoundFile, TreeEntry } from "./records.ts";

export type OpenFound = (file: FoundFile) => Promise<LayerFile | undefined>;

const secondsOf = (ms: number) => Math.min(Math.max(Math.floor(ms / 1000), 0), 8 ** 11 - 1);

/** The directories and links of `tree`, without an end. An archive would otherwise give new directories to root. */
export function* treeHeadersOf(tree: readonly TreeEntry[], nowMs: number): Generator<Uint8Array> {
  for (const { path, mode, uid, gid, target } of tree) {
    const type = target === undefined ? "directory" : "symlink";
    const modifiedAt = secondsOf(nowMs);
    yield tarHeader({ path: path.slice(1), type, size: 0, mode, uid, gid, modifiedAt, target: target ?? "" });
  }
}

/** This many files are read at once if they are small, and become one chunk. */
const filesPerChunk = 32;
const maxSmallFileBytes = 32 * 1024;

function headerOf({ path, mode, uid, gid, modifiedMs }: FoundFile, size: number): Uint8Array {
  return tarHeader({ path: path.slice(1), type: "file", size, mode, uid, gid, modifiedAt: secondsOf(modifiedMs) });
}

/** Leaves out a file that a running container has deleted since the scan. */
async function* entryOf(found: FoundFile, open: OpenFound): AsyncGenerator<Uint8Array> {
  const file = await open(found);
  if (file === undefined) return;
  try {
    yield headerOf(found, file.bytes);
    yield* chunksOf(file, found.path);
    yield tarPadding(file.bytes);
  } finally {
    await file.close();
  }
}

/** Returns undefined unless the file is small. A running container may have enlarged it since the scan. */
async function smallEntryOf(found: FoundFile, open: OpenFound): Promise<Uint8Array[] | undefined> {
  const file = found.bytes <= maxSmallFileBytes ? await open(found) : undefined;
  try {
    if (file === undefined || file.bytes > maxSmallFileBytes) return undefined;
    const content = await Array.fromAsync(chunksOf(file, found.path));
    return [headerOf(found, file.bytes), ...content, tarPadding(file.bytes)];
  } finally {
    await file?.close();
  }
}

export async function* archiveOf(files: readonly FoundFile[], open: OpenFound): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < files.length; at += filesPerChunk) {
    const batch = files.slice(at, at + filesPerChunk);
    const smallEntries = await mapInBatches(batch, (found) => smallEntryOf(found, open));
    const parts: Uint8Array[] = [];
    for (const [index, found] of batch.entries()) {
      const entry = smallEntries[index];
      if (entry !== undefined) parts.push(...entry);
      else {
        if (parts.length > 0) yield concatBytes(parts.splice(0));
        yield* entryOf(found, open);
      }
    }
    if (parts.length > 0) yield concatBytes(parts);
  }
  yield tarEnd;
}
