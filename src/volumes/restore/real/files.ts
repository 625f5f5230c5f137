import { chmod, chown, lstat, mkdir, open, readdir, realpath, rename, rmdir, utimes } from "node:fs/promises";
import { dirname } from "node:path";
import { isMountPoint, runCommand } from "../../../env/real/fs/mounts.ts";
import { realVolumeDirectories } from "../../../env/real/fs/volume_directories.ts";
import type { RestoreFiles } from "../files.ts";

function ifMissing<T>(fallback: T): (error: unknown) => T {
  return (error) => {
    if (error instanceof Error && "code" in error && error.code === "ENOENT") return fallback;
    throw error;
  };
}

async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, "r");
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}

/** Long operations run in child processes, because they would block threads that the store needs. */
export const realRestoreFiles: RestoreFiles = {
  async kindOf(path) {
    const stats = await lstat(path).catch(ifMissing(undefined));
    if (stats === undefined) return undefined;
    if (stats.isSymbolicLink()) return "symlink";
    return stats.isDirectory() ? "directory" : "other";
  },

  list: (directory) => readdir(directory).catch(ifMissing([])),
  resolve: (path) => realpath(path).catch(ifMissing(path)),
  isMountPoint,

  async makeDirectory(path) {
    await mkdir(path, { recursive: true, mode: 0o700 });
  },

  remove: (path) => realVolumeDirectories.remove(path),

  async rename(from, to) {
    await rename(from, to);
    for (const directory of new Set([dirname(to), dirname(from)])) await syncDirectory(directory);
  },

  move: (from, to) => runCommand("mv", ["--no-target-directory", "--", from, to]),

  async moveContents(from, to) {
    const { uid, gid, mode, atime, mtime } = await lstat(from);
    // find, because file names need not be valid UTF-8.
    const entries = [from, "-mindepth", "1", "-maxdepth", "1"];
    await runCommand("find", [...entries, "-exec", "mv", `--target-directory=${to}`, "--", "{}", "+"]);
    await rmdir(from);
    await rmdir(dirname(from));
    await chown(to, uid, gid);
    await chmod(to, mode & 0o7777);
    await utimes(to, atime, mtime);
  },

  sync: (path) => runCommand("sync", ["--file-system", "--", path]),
  freeBytes: (path) => realVolumeDirectories.freeBytes(path),
};
