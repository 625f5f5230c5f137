import { type FileHandle, lstat, open, readdir, readlink } from "node:fs/promises";
import { openBeneath } from "../../../../env/real/fs/open_beneath.ts";
import { fieldOf } from "../../../../lib/record.ts";
import { type LayerEntry, type Layers, mapInBatches } from "../layers.ts";

/** Calls `use` with a path that keeps naming the same inode, whatever the container renames meanwhile. */
async function withPinned<T>(
  layer: string,
  path: string,
  use: (pinnedPath: string, handle: FileHandle) => Promise<T | undefined>,
): Promise<T | undefined> {
  const handle = await openBeneath(layer, path).catch((error: unknown) => {
    // The error for a link that leads out of the layer has no code.
    if (["ENOENT", "ENOTDIR", "undefined"].includes(String(fieldOf(error, "code")))) return undefined;
    throw error;
  });
  return handle && use(`/proc/self/fd/${handle.fd}`, handle).finally(() => handle.close());
}

async function entryOf(directory: string, name: string): Promise<LayerEntry | undefined> {
  try {
    const stats = await lstat(`${directory}/${name}`);
    const { size: bytes, mtimeMs: modifiedMs, ctimeMs: changedMs, mode, uid, gid } = stats;
    const type = stats.isFile() ? "file" : stats.isDirectory() ? "directory" : "other";
    const target = stats.isSymbolicLink() ? await readlink(`${directory}/${name}`) : undefined;
    return { name, type, target, bytes, modifiedMs, changedMs, mode: mode & 0o7777, uid, gid };
  } catch (error) {
    // A name that is not UTF-8 is listed with replacement characters, and so is not found either.
    if (fieldOf(error, "code") === "ENOENT" && !name.includes("\ufffd")) return undefined;
    return { name, type: "unreadable", bytes: 0, modifiedMs: 0, changedMs: 0, mode: 0, uid: 0, gid: 0 };
  }
}

export const realLayers: Layers = {
  list: (layer, path, maxCount) =>
    withPinned(layer, path, async (directory, handle) => {
      if (!(await handle.stat()).isDirectory()) return undefined;
      const names = (await readdir(directory)).sort().slice(0, maxCount);
      const entries = await mapInBatches(names, (name) => entryOf(directory, name));
      return entries.filter((entry) => entry !== undefined);
    }),
  changedMs: async (layer, path) => (await lstat(layer + path).catch(() => undefined))?.ctimeMs,
  open: (layer, path) =>
    withPinned(layer, path, async (pinnedPath, handle) => {
      const stats = await handle.stat();
      if (!stats.isFile()) return undefined;
      const file = await open(pinnedPath, "r");
      return {
        bytes: stats.size,
        async read(offset, length) {
          const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(length), 0, length, offset);
          return buffer.subarray(0, bytesRead);
        },
        close: () => file.close(),
      };
    }),
};
