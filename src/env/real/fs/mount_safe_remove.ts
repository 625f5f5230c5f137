/** Removes a directory tree, but never deletes data on a file system that is mounted inside the tree. */
import { lstat, readdir, rm, rmdir } from "node:fs/promises";
import { join } from "node:path";
import { mountsBelow } from "./mounts.ts";

const codeOf = (error: unknown) => (error instanceof Error && "code" in error ? error.code : undefined);

/**
 * Removes `path` and its contents. Throws, before deleting any file, if there is a mount at or below `path`. A missing
 * path is not an error, and symbolic links are not followed.
 *
 * `rm --one-file-system` is not enough, because a bind mount of the same file system has the same device number.
 */
export async function removeUnlessMounted(path: string): Promise<void> {
  const stats = await lstat(path).catch((error: unknown) => {
    if (codeOf(error) === "ENOENT" || codeOf(error) === "ENOTDIR") return undefined;
    throw error;
  });
  if (stats === undefined) return;
  if (stats.isDirectory()) {
    const mountPoint = (await mountsBelow(path))[0] ?? (await findMountPoint(path));
    if (mountPoint !== undefined) throw new Error(`Cannot remove ${path}: something is mounted at ${mountPoint}`);
  }
  await rm(path, { recursive: true, force: true });
}

/**
 * Finds a mount point at or below `directory` without using the mount table. The table is not reliable: a read can miss
 * an entry while other mounts are changing, and a mount may be listed under a different path.
 *
 * Instead, this function calls rmdir(2), which fails with EBUSY on a mount point and with ENOTEMPTY on other non-empty
 * directories. As a side effect, empty directories are removed.
 */
export async function findMountPoint(directory: string): Promise<string | undefined> {
  const code = await rmdir(directory).then(() => undefined, codeOf);
  if (code === "EBUSY") return directory;
  if (code !== "ENOTEMPTY" && code !== "EEXIST") return undefined;
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    const mountPoint = entry.isDirectory() ? await findMountPoint(join(directory, entry.name)) : undefined;
    if (mountPoint !== undefined) return mountPoint;
  }
  return undefined;
}
