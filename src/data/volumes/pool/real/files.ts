/**
 * File helpers for the pool (the btrfs file system for replicated volumes). Writes are atomic and survive a power cut.
 * Use these instead of node:fs, because --volume-pool-path is another disk, which may hang.
 */

import * as fs from "node:fs/promises";
import { dirname } from "node:path";
import { isolate } from "../../../../env/real/fs/isolation/isolate.ts";
import { removeUnlessMounted } from "../../../../env/real/fs/mount_safe_remove.ts";
import { syncPath } from "../../../../env/real/fs/sync_path.ts";

/** Ignores ENOENT and rethrows other errors, so that an I/O error is never mistaken for a missing volume. */
function ignoreNotFound(error: unknown): undefined {
  if (error instanceof Error && "code" in error && error.code === "ENOENT") return undefined;
  throw error;
}

async function writeAndRename(path: string, text: string): Promise<void> {
  const file = await fs.open(`${path}.new`, "w", 0o600);
  try {
    await file.writeFile(text);
    await file.sync();
  } finally {
    await file.close();
  }
  await fs.rename(`${path}.new`, path);
  await syncPath(dirname(path));
}

const lookups = {
  async statIfExists(path: string) {
    const stats = await fs.lstat(path).catch(ignoreNotFound);
    return stats && { ino: stats.ino, ctimeMs: stats.ctimeMs, isDirectory: stats.isDirectory() };
  },
  async statfs(path: string) {
    const { type, blocks, bavail, bsize } = await fs.statfs(path);
    return { type, blocks, bavail, bsize };
  },
  deviceOf: async (path: string) => (await fs.stat(path)).dev,
  readText: (path: string) => fs.readFile(path, "utf8").catch(ignoreNotFound),
  listNames: async (path: string) => ((await fs.readdir(path).catch(ignoreNotFound)) ?? []).sort(),
};
const changes = { chmod: fs.chmod, mkdir: fs.mkdir, rename: fs.rename, rmdir: fs.rmdir };

const isolated = isolate(
  "poolFiles",
  { ...lookups, ...changes, writeAtomically: writeAndRename, removeTree: removeUnlessMounted },
  { lookups: ["statIfExists", "statfs", "deviceOf", "readText", "listNames"], statistics: ["statfs"], isPolled: true },
);
export const { statIfExists, statfs, deviceOf, readText, listNames } = isolated;
export const { chmod, mkdir, rename, rmdir, writeAtomically, removeTree } = isolated;
export const exists = async (path: string) => (await statIfExists(path)) !== undefined;
