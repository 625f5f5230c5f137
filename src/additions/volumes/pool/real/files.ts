/**
 * File helpers for the pool (the btrfs file system for replicated volumes). Writes are atomic and survive a power cut.
 */

import { lstat, open, readdir, readFile, rename } from "node:fs/promises";
import { dirname } from "node:path";
import { syncPath } from "../../../../env/real/fs/sync_path.ts";

/** Ignores ENOENT and rethrows other errors, so that an I/O error is never mistaken for a missing volume. */
function ignoreNotFound(error: unknown): undefined {
  if (error instanceof Error && "code" in error && error.code === "ENOENT") return undefined;
  throw error;
}

export const statIfExists = (path: string) => lstat(path).catch(ignoreNotFound);
export const exists = async (path: string) => (await statIfExists(path)) !== undefined;
export const readText = (path: string) => readFile(path, "utf8").catch(ignoreNotFound);
export const listNames = async (path: string) => ((await readdir(path).catch(ignoreNotFound)) ?? []).sort();

export async function writeAtomically(path: string, text: string): Promise<void> {
  const file = await open(`${path}.new`, "w", 0o600);
  try {
    await file.writeFile(text);
    await file.sync();
  } finally {
    await file.close();
  }
  await rename(`${path}.new`, path);
  await syncPath(dirname(path));
}
