/** Packs a container's files into a tar archive. */
import { tarEnd, tarHeader, tarPadding } from "../../../lib/tar.ts";
import { chunksOf, type LayerFile } from "./layers.ts";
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

/** Leaves out a file that a running container has deleted since the scan. */
export async function* archiveOf(files: readonly FoundFile[], open: OpenFound): AsyncGenerator<Uint8Array> {
  for (const found of files) {
    const file = await open(found);
    if (file === undefined) continue;
    const { path, mode, uid, gid, modifiedMs } = found;
    const modifiedAt = secondsOf(modifiedMs);
    try {
      yield tarHeader({ path: path.slice(1), type: "file", size: file.bytes, mode, uid, gid, modifiedAt });
      yield* chunksOf(file, path);
      yield tarPadding(file.bytes);
    } finally {
      await file.close();
    }
  }
  yield tarEnd;
}
