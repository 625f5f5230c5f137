/** The directories of local volumes. Implements the interface in node/local_path/storage_directories.ts. */

import { chmod, mkdir, readdir, rename, rmdir, stat, statfs } from "node:fs/promises";
import { dirname } from "node:path";
import { isolate } from "./isolation/isolate.ts";
import { mountPoints, mountsBelow, runCommand } from "./mounts.ts";
import { syncPath } from "./sync_path.ts";

const codeOf = (error: unknown) => (error instanceof Error && "code" in error ? error.code : undefined);

const directories = {
  async create(path: string): Promise<void> {
    const parent = dirname(path);
    const firstCreated = await mkdir(parent, { recursive: true, mode: 0o700 });
    try {
      await mkdir(path);
      // Set the mode explicitly, because mkdir applies the umask.
      await chmod(path, 0o777);
    } catch (error) {
      if (codeOf(error) !== "EEXIST") throw error;
    }
    // Sync each parent directory, up to and including the nearest one that already existed.
    const top = firstCreated === undefined ? parent : dirname(firstCreated);
    for (let directory = parent; directory.length >= top.length; directory = dirname(directory)) {
      await syncPath(directory);
      if (directory === "/") break;
    }
  },

  async remove(path: string): Promise<void> {
    const [mountPoint] = await mountsBelow(path);
    if (mountPoint !== undefined) throw new Error(`Cannot remove ${path}: something is mounted at ${mountPoint}`);
    // Use a child process, because removing a large tree in this process would occupy the I/O thread pool and delay
    // writes to the cluster's data store.
    await runCommand("rm", ["-rf", "--one-file-system", "--", path]);
    await syncPath(dirname(path)).catch((error: unknown) => {
      if (codeOf(error) !== "ENOENT") throw error;
    });
  },

  async move(from: string, to: string): Promise<void> {
    const [mountPoint] = await mountsBelow(from);
    if (mountPoint !== undefined) throw new Error(`Cannot move ${from}: something is mounted at ${mountPoint}`);
    await rename(from, to);
    for (const directory of new Set([dirname(to), dirname(from)])) await syncPath(directory);
  },

  async removeEmpty(path: string): Promise<boolean> {
    try {
      await rmdir(path);
      return true;
    } catch (error) {
      if (codeOf(error) === "ENOENT") return true;
      if (["ENOTEMPTY", "EBUSY", "ENOTDIR", "EEXIST"].includes(String(codeOf(error)))) return false;
      throw error;
    }
  },

  async list(path: string): Promise<readonly string[]> {
    try {
      return (await readdir(path)).sort();
    } catch (error) {
      if (codeOf(error) === "ENOENT") return [];
      throw error;
    }
  },

  async setQuota(path: string, bytes: number): Promise<boolean> {
    const containsPath = ({ path: point }: { readonly path: string }) =>
      point === "/" || path === point || path.startsWith(`${point}/`);
    const containingMounts = (await mountPoints()).filter(containsPath).sort((a, b) => a.path.length - b.path.length);
    const nearestMount = containingMounts.at(-1);
    if (
      nearestMount === undefined ||
      !nearestMount.options.some((option) => option === "prjquota" || option === "pquota")
    )
      return false;
    // The inode number serves as the quota's project ID, because it is unique within the file system.
    const { ino } = await stat(path, { bigint: true });
    const project = String(BigInt.asUintN(32, ino));
    await runCommand("chattr", ["+P", "-p", project, path]);
    await runCommand("setquota", ["-P", project, "0", String(Math.ceil(bytes / 1024)), "0", "0", nearestMount.path]);
    return true;
  },

  async freeBytes(path: string): Promise<number> {
    for (let directory = path; ; directory = dirname(directory))
      try {
        const { bavail, bsize } = await statfs(directory);
        return bavail * bsize;
      } catch (error) {
        if (codeOf(error) !== "ENOENT" || directory === "/") throw error;
      }
  },
};

export const realVolumeDirectories = isolate("volumeDirectories", directories, {
  lookups: ["list", "freeBytes"],
  statistics: ["freeBytes"],
});
