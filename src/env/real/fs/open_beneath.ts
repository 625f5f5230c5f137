/**
 * Resolves a path below a directory that another process may modify concurrently. The result is always inside the
 * directory, whatever symbolic links that process creates.
 */
import { chmod, chown, type FileHandle, mkdir, open, readlink } from "node:fs/promises";
import { abi } from "../linux_abi.ts";

/** Flags that open a path only as a reference (O_PATH), without following a symbolic link. */
const pathOnlyFlags = abi.O_PATH | abi.O_NOFOLLOW;
/** The kernel's limit on symbolic links in one path. */
const maxLinks = 40;

const pathOfDescriptor = ({ fd }: FileHandle) => `/proc/self/fd/${fd}`;

/** The mode and group of directories that have to be created. */
export interface NewDirectoryOptions {
  readonly mode: number;
  readonly group?: number | undefined;
}

/**
 * Opens `path` below `base`, and creates missing directories if `newDirectoryOptions` is given. Each component is
 * opened relative to its parent's descriptor, so another process cannot swap in a symbolic link for a component that
 * was already checked. Links that stay below `base` are followed. Throws if a link points outside `base`.
 */
export async function openBeneath(
  base: string,
  path: string,
  newDirectoryOptions?: NewDirectoryOptions,
): Promise<FileHandle> {
  // `base` itself may be a link, such as a hostPath that points to another disk. A mount of it follows the link too.
  const handleStack: FileHandle[] = [await open(base, abi.O_PATH)];
  const escapeError = () => new Error(`the path ${JSON.stringify(path)} leaves the volume`);
  const components = path.split("/");
  let linksFollowed = 0;
  try {
    for (let part = components.shift(); part !== undefined; part = components.shift()) {
      if (part === "" || part === ".") continue;
      if (part === "..") {
        if (handleStack.length === 1) throw escapeError();
        await handleStack.pop()?.close();
        continue;
      }
      const [parent] = handleStack.slice(-1);
      if (parent === undefined) throw escapeError();
      const entryPath = `${pathOfDescriptor(parent)}/${part}`;
      const entry = await (newDirectoryOptions
        ? openOrCreate(entryPath, newDirectoryOptions)
        : open(entryPath, pathOnlyFlags));
      if (!(await entry.stat()).isSymbolicLink()) {
        handleStack.push(entry);
        continue;
      }
      await entry.close();
      const target = await readlink(entryPath);
      // Reject an absolute link target, because it refers to a path in the container's file system, which is not known
      // here.
      if (target.startsWith("/") || ++linksFollowed > maxLinks) throw escapeError();
      components.unshift(...target.split("/"));
    }
    const last = handleStack.pop();
    if (last === undefined) throw escapeError();
    return last;
  } finally {
    await Promise.all(handleStack.map((handle) => handle.close()));
  }
}

async function openOrCreate(entryPath: string, { mode, group }: NewDirectoryOptions): Promise<FileHandle> {
  try {
    return await open(entryPath, pathOnlyFlags);
  } catch (error) {
    if (!(error instanceof Error && "code" in error && error.code === "ENOENT")) throw error;
  }
  await mkdir(entryPath, { mode: 0o700 });
  const created = await open(entryPath, pathOnlyFlags);
  // Another process may have replaced the new directory, for example with a symbolic link. So check that the opened
  // entry is a directory, and change its permissions through the descriptor instead of the path.
  if (!(await created.stat()).isDirectory()) return created;
  if (group !== undefined) await chown(pathOfDescriptor(created), -1, group);
  // Set the mode explicitly, because mkdir applies the umask.
  await chmod(pathOfDescriptor(created), mode);
  return created;
}
