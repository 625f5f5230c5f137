import { isUtf8 } from "node:buffer";
import { chmod, chown, link, lstat, mkdir, readdir, rename, rmdir, utimes, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { isolate } from "../../../../env/real/fs/isolation/isolate.ts";
import { isMountPoint, mountsBelow, runCommand } from "../../../../env/real/fs/mounts.ts";
import { resolvePath } from "../../../../env/real/fs/resolve_path.ts";
import { syncPath } from "../../../../env/real/fs/sync_path.ts";
import { realVolumeDirectories } from "../../../../env/real/fs/volume_directories.ts";
import type { RestoreFiles } from "../files.ts";

function ifMissing<T>(fallback: T): (error: unknown) => T {
  return (error) => {
    if (error instanceof Error && "code" in error && error.code === "ENOENT") return fallback;
    throw error;
  };
}

/**
 * Decodes a file name. If it is not valid UTF-8, each byte from 0x80 up becomes a lone surrogate, so that `encodePath`
 * can recover the original bytes.
 */
const decodeName = (name: Uint8Array): string =>
  isUtf8(name)
    ? Buffer.from(name).toString()
    : String.fromCharCode(...Array.from(name, (byte) => (byte < 0x80 ? byte : 0xdc00 + byte)));

const encodePath = (path: string): Buffer =>
  Buffer.concat(
    path
      .split(/([\udc80-\udcff])/u)
      .map((part, index) => (index % 2 === 0 ? Buffer.from(part) : Buffer.of(part.charCodeAt(0) - 0xdc00))),
  );

async function copyAttributes(from: string, to: string): Promise<void> {
  const { uid, gid, mode, atime, mtime } = await lstat(encodePath(from));
  await chown(encodePath(to), uid, gid);
  await chmod(encodePath(to), mode & 0o7777);
  await utimes(encodePath(to), atime, mtime);
}

/**
 * The real file operations. Slow operations run in child processes, so that they do not occupy the I/O threads that the
 * cluster's data store needs.
 */
const files: RestoreFiles = {
  async kindOf(path) {
    const stats = await lstat(encodePath(path)).catch(ifMissing(undefined));
    if (stats === undefined) return undefined;
    if (stats.isSymbolicLink()) return "symlink";
    return stats.isDirectory() ? "directory" : "other";
  },

  list: async (directory) =>
    (await readdir(encodePath(directory), { encoding: "buffer" }).catch(ifMissing([]))).map(decodeName),
  resolve: (path) => resolvePath(path),
  isMountPoint,
  mountsBelow,

  async makeDirectory(path, mode = 0o700) {
    await mkdir(encodePath(path), { recursive: true, mode });
  },

  async createFile(path, text) {
    await writeFile(encodePath(path), text, { flag: "wx" }).catch((error: unknown) => {
      if (!(error instanceof Error && "code" in error && error.code === "EEXIST")) throw error;
    });
  },

  remove: (path) => realVolumeDirectories.remove(path),

  async rename(from, to) {
    await rename(from, to);
    for (const directory of new Set([dirname(to), dirname(from)])) await syncPath(directory);
  },

  move: (from, to) => runCommand("mv", ["--no-target-directory", "--", from, to]),

  async moveContents(from, to) {
    const { uid, gid, mode, atime, mtime } = await lstat(from);
    // Use find(1), because file names need not be valid UTF-8.
    const findArgs = [from, "-mindepth", "1", "-maxdepth", "1"];
    await runCommand("find", [...findArgs, "-exec", "mv", `--target-directory=${to}`, "--", "{}", "+"]);
    await rmdir(from);
    await rmdir(dirname(from));
    await chown(to, uid, gid);
    await chmod(to, mode & 0o7777);
    await utimes(to, atime, mtime);
  },

  async renameEntries(from, to, names) {
    for (const name of names) await rename(encodePath(`${from}/${name}`), encodePath(`${to}/${name}`));
  },

  copyAttributes,
  linkTree: (from, to) => runCommand("cp", ["--archive", "--link", "--no-target-directory", "--", from, to]),

  async linkOrCopyTree(from, to) {
    try {
      // Hard-link a regular file directly. Starting cp for each file would be slow, because the caller may pass
      // thousands of files, one at a time.
      if ((await lstat(encodePath(from))).isFile()) await link(encodePath(from), encodePath(to));
      else await files.linkTree(from, to);
    } catch {
      await realVolumeDirectories.remove(to);
      await runCommand("cp", ["--archive", "--reflink=auto", "--no-target-directory", "--", from, to]);
    }
  },

  copyTree: (from, to) =>
    runCommand("cp", ["--archive", "--one-file-system", "--reflink=auto", "--no-target-directory", "--", from, to]),
  sync: (path) => runCommand("sync", ["--file-system", "--", path]),
  freeBytes: (path) => realVolumeDirectories.freeBytes(path),
};

export const realRestoreFiles = isolate("restoreFiles", files, {
  lookups: ["kindOf", "list", "resolve", "isMountPoint", "mountsBelow", "freeBytes"],
});
