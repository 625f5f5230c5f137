/** Removes a directory tree without ever deleting data that is only mounted into it. */
import { lstat, readdir, rm, rmdir } from "node:fs/promises";
import { join } from "node:path";
import { mountsBelow } from "./mounts.ts";

const codeOf = (error: unknown) => (error instanceof Error && "code" in error ? error.code : undefined);

/**
 * Removes `path` and its contents. Rejects, before any file is deleted, if something is mounted at or below it. A
 * missing path is not an error, and symbolic links are not followed.
 *
 * `rm --one-file-system` is not enough, because a bind mount of the same file system has the same device number.
 */
export async function removeUnlessMounted(path: string): Promise<void> {
  const found = await lstat(path).catch((error: unknown) => {
    if (codeOf(error) === "ENOENT" || codeOf(error) === "ENOTDIR") return undefined;
    throw error;
  });
  if (found === undefined) return;
  if (found.isDirectory()) {
    const mounted = (await mountsBelow(path))[0] ?? (await findMountPoint(path));
    if (mounted !== undefined) throw new Error(`Cannot remove ${path}: something is mounted at ${mounted}`);
  }
  await rm(path, { recursive: true, force: true });
}

/**
 * Asks the kernel, because the mount table can miss an entry while it changes, or list it under another path:
 * rmdir(2) fails with EBUSY on a mount point and with ENOTEMPTY on other directories. Removes empty directories.
 */
export async function findMountPoint(directory: string): Promise<string | undefined> {
  const code = await rmdir(directory).then(() => undefined, codeOf);
  if (code === "EBUSY") return directory;
  if (code !== "ENOTEMPTY" && code !== "EEXIST") return undefined;
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    const mounted = entry.isDirectory() ? await findMountPoint(join(directory, entry.name)) : undefined;
    if (mounted !== undefined) return mounted;
  }
  return undefined;
}
