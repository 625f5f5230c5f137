/**
 * Resolves a path below a directory that another process may modify concurrently. The result is always inside the
 * directory, whatever symbolic links that process creates.
 */
import { chmod, chown, type FileHandle, mkdir, open, readlink } from "node:fs/promises";
import { abi } from "../linux_abi.ts";

/** Opens the path without its content, and does not follow a symbolic link. */
const pathOnlyFlags = abi.O_PATH | abi.O_NOFOLLOW;
/** As the kernel allows in one path. */
const mostLinks = 40;

const pathOfDescriptor = ({ fd }: FileHandle) => `/proc/self/fd/${fd}`;

/** For directories that are missing on the way. */
export interface NewDirectoryOptions {
  readonly mode: number;
  readonly group?: number | undefined;
}

/**
 * Opens `path` below `base`; missing directories are created if `directories` is given.
 * Each step starts at the directory that the last one has opened, so that
 * nobody can put a link in its place after it was looked at. Links that stay below `base` are followed; rejects for one that leads out.
 */
export async function openBeneath(base: string, path: string, directories?: NewDirectoryOptions): Promise<FileHandle> {
  const opened: FileHandle[] = [await open(base, pathOnlyFlags)];
  const leaves = () => new Error(`the path ${JSON.stringify(path)} leaves the volume`);
  const parts = path.split("/");
  let links = 0;
  try {
    for (let part = parts.shift(); part !== undefined; part = parts.shift()) {
      if (part === "" || part === ".") continue;
      if (part === "..") {
        if (opened.length === 1) throw leaves();
        await opened.pop()?.close();
        continue;
      }
      const [parent] = opened.slice(-1);
      if (parent === undefined) throw leaves();
      const place = `${pathOfDescriptor(parent)}/${part}`;
      const found = await (directories ? openOrMake(place, directories) : open(place, pathOnlyFlags));
      if (!(await found.stat()).isSymbolicLink()) {
        opened.push(found);
        continue;
      }
      await found.close();
      const target = await readlink(place);
      // It is meant as the container sees it, which is not known here.
      if (target.startsWith("/") || ++links > mostLinks) throw leaves();
      parts.unshift(...target.split("/"));
    }
    const last = opened.pop();
    if (last === undefined) throw leaves();
    return last;
  } finally {
    await Promise.all(opened.map((handle) => handle.close()));
  }
}

async function openOrMake(place: string, { mode, group }: NewDirectoryOptions): Promise<FileHandle> {
  try {
    return await open(place, pathOnlyFlags);
  } catch (error) {
    if (!(error instanceof Error && "code" in error && error.code === "ENOENT")) throw error;
  }
  await mkdir(place, { mode: 0o700 });
  const made = await open(place, pathOnlyFlags);
  // What stands at the place may be another's by now: only the directory that is open here gets the rights.
  if (!(await made.stat()).isDirectory()) return made;
  if (group !== undefined) await chown(pathOfDescriptor(made), -1, group);
  // The umask may have taken bits away.
  await chmod(pathOfDescriptor(made), mode);
  return made;
}
