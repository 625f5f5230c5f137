/**
 * Creates, mounts and removes the host files and directories that pods mount. Implements the interface in node/host.ts.
 */

import {
  chmod,
  chown,
  lstat,
  mkdir,
  open,
  readdir,
  rename,
  rmdir,
  stat,
  symlink,
  unlink,
  writeFile,
} from "node:fs/promises";
import { dirname, join } from "node:path";
import { type DirectoryFile, writeDirectory } from "./atomic_directory.ts";
import { type DeviceMount, formatAndMount } from "./block_device.ts";
import { applyFsGroup } from "./group_ownership.ts";
import { isolate, onlyParent } from "./isolation/isolate.ts";
import { removeUnlessMounted } from "./mount_safe_remove.ts";
import { fileSystemsOf, mountTable } from "./mount_table.ts";
import { isMountPoint, isSharedMount, isSharedOrSlaveMount, mount, mountsBelow, unmountAll } from "./mounts.ts";
import { openBeneath } from "./open_beneath.ts";
import { resolvePath } from "./resolve_path.ts";

type FileKind = "file" | "directory" | "socket" | "characterDevice" | "blockDevice";

function isMissing(error: unknown): boolean {
  return error instanceof Error && "code" in error && (error.code === "ENOENT" || error.code === "ENOTDIR");
}

/** Whether a mount helper, such as mount.nfs, is in one of the directories that mount(8) searches. */
async function isMountHelperInstalled(program: string): Promise<boolean> {
  for (const directory of ["/sbin", "/usr/sbin", "/bin", "/usr/bin", "/usr/local/sbin"])
    if ((await stat(join(directory, program)).catch(() => undefined)) !== undefined) return true;
  return false;
}

/** Creates the directory and any missing parents with mode 0755. */
async function makeDirectory(path: string): Promise<void> {
  await mkdir(path, { recursive: true, mode: 0o755 });
}

const podFiles = {
  async writeFile(path: string, content: Uint8Array, mode: number, group?: number): Promise<void> {
    const temporary = join(dirname(path), `.new.${process.pid}.${path.slice(path.lastIndexOf("/") + 1)}`);
    const write = async () => {
      await writeFile(temporary, content, { mode });
      // Set the mode again, because creating the file applies the umask.
      await chmod(temporary, mode);
      if (group !== undefined) await chown(temporary, -1, group);
      await rename(temporary, path);
    };
    try {
      await write();
    } catch (error) {
      if (!isMissing(error)) throw error;
      await makeDirectory(dirname(path));
      await write();
    }
  },

  async writeDurably(path: string, content: Uint8Array): Promise<void> {
    const sync = async (pathToSync: string) => {
      const handle = await open(pathToSync, "r");
      await handle.sync().finally(() => handle.close());
    };
    await writeFile(`${path}.new`, content, { mode: 0o600 });
    await sync(`${path}.new`);
    await rename(`${path}.new`, path);
    await sync(dirname(path));
  },

  async link(path: string, target: string): Promise<void> {
    const temporary = join(dirname(path), `.new.${process.pid}.${path.slice(path.lastIndexOf("/") + 1)}`);
    await makeDirectory(dirname(path));
    await symlink(target, temporary);
    await rename(temporary, path);
  },

  async makeDirectory(path: string, mode: number, group?: number): Promise<void> {
    await makeDirectory(path);
    if (group !== undefined) await chown(path, -1, group);
    await chmod(path, mode);
  },

  async writeDirectory(path: string, files: readonly DirectoryFile[], mode: number, group?: number): Promise<void> {
    await this.makeDirectory(path, mode, group);
    await writeDirectory(path, files, group);
  },

  async readFile(path: string, maxBytes: number): Promise<Uint8Array | undefined> {
    try {
      const file = await open(path, "r");
      try {
        const buffer = new Uint8Array(maxBytes);
        const { bytesRead } = await file.read(buffer, 0, maxBytes, 0);
        return buffer.subarray(0, bytesRead);
      } finally {
        await file.close();
      }
    } catch (error) {
      if (isMissing(error)) return undefined;
      throw error;
    }
  },

  /** Reads the file at `path` below `base`. Throws if a symbolic link points outside `base`. */
  async readInside(base: string, path: string, maxBytes: number): Promise<Uint8Array | undefined> {
    const handle = await openBeneath(base, path).catch((error: unknown) => {
      if (isMissing(error)) return undefined;
      throw error;
    });
    if (handle === undefined) return undefined;
    try {
      const stats = await handle.stat();
      // Opening a FIFO would block, and opening a device can have side effects.
      if (!stats.isFile()) throw new Error("it is not a regular file");
      if (stats.size > maxBytes) throw new Error(`it is larger than ${maxBytes} bytes`);
      return await this.readFile(`/proc/self/fd/${handle.fd}`, stats.size);
    } finally {
      await handle.close();
    }
  },

  async list(path: string): Promise<readonly string[]> {
    try {
      return (await readdir(path)).sort();
    } catch (error) {
      if (isMissing(error)) return [];
      throw error;
    }
  },

  resolve: (path: string): Promise<string> => resolvePath(path),

  async kindOf(path: string): Promise<FileKind | undefined> {
    try {
      const stats = await stat(path);
      if (stats.isDirectory()) return "directory";
      if (stats.isSocket()) return "socket";
      if (stats.isCharacterDevice()) return "characterDevice";
      if (stats.isBlockDevice()) return "blockDevice";
      return "file";
    } catch (error) {
      if (isMissing(error)) return undefined;
      throw error;
    }
  },

  async mountTmpfs(path: string, sizeBytes: number | undefined): Promise<void> {
    if (await isMountPoint(path)) return;
    const { mode, gid } = await stat(path);
    const options = [`mode=${(mode & 0o7777).toString(8)}`, `gid=${gid}`];
    if (sizeBytes !== undefined) options.push(`size=${sizeBytes}`);
    const attempt = (mountOptions: readonly string[]) =>
      mount(["-t", "tmpfs", "-o", mountOptions.join(","), "tmpfs"], path);
    // noswap keeps the contents off the disk. Kernels before 6.4 do not support it.
    await attempt([...options, "noswap"]).catch(() => attempt(options));
  },

  async mountHugePages(path: string, pageBytes: number, sizeBytes: number): Promise<void> {
    if (await isMountPoint(path)) return;
    const { mode, gid } = await stat(path);
    const options = `mode=${(mode & 0o777).toString(8)},gid=${gid},pagesize=${pageBytes},size=${sizeBytes}`;
    await mount(["-t", "hugetlbfs", "-o", options, "nodev"], path);
  },

  async mountNetwork(type: "nfs", source: string, target: string, options: readonly string[]): Promise<void> {
    if (await isMountPoint(target)) return;
    await makeDirectory(target);
    const program = `mount.${type}`;
    if (!(await isMountHelperInstalled(program)))
      throw new Error(
        `mount failed: ${program} is not installed on this node; on Debian and Ubuntu it comes with "apt install nfs-common"`,
      );
    const optionArgs = options.length === 0 ? [] : ["-o", options.join(",")];
    await mount(["-t", type, ...optionArgs, source], target);
  },

  async mountDevice(device: string, target: string, request: DeviceMount): Promise<void> {
    if (await isMountPoint(target)) return;
    await makeDirectory(target);
    try {
      await formatAndMount(device, target, request);
    } catch (error) {
      await this.unmount(target);
      throw error;
    }
  },

  async bindMount(source: string, target: string, options: readonly string[]): Promise<void> {
    if (await isMountPoint(target)) {
      const [sourceStats, targetStats] = await Promise.all([
        stat(source, { bigint: true }),
        stat(target, { bigint: true }),
      ]);
      if (sourceStats.dev === targetStats.dev && sourceStats.ino === targetStats.ino) return;
      await unmountAll(target, /* lazily */ true);
    }
    await makeDirectory(target);
    try {
      await mount(["--make-private", "-o", ["bind", ...options].join(","), source], target);
    } catch (error) {
      // Remove the empty mount point, which a pod would otherwise see as an empty volume.
      await this.unmount(target);
      throw error;
    }
  },

  async unmount(path: string): Promise<void> {
    await unmountAll(path);
    const stats = await lstat(path).catch(() => undefined);
    // Remove the mount point, which is a directory or, for a device, an empty file. This cannot delete data, because
    // rmdir fails if the directory is still mounted or is not empty.
    if (stats?.isDirectory()) await rmdir(path);
    else if (stats?.isFile() && stats.size === 0) await unlink(path);
  },

  /**
   * Bind-mounts a volume's subPath (`path` below `base`) at `target`. Throws if a symbolic link points outside `base`.
   */
  async mountSubPath(base: string, path: string, target: string): Promise<void> {
    const { mode, gid } = await stat(base);
    const source = await openBeneath(base, path, { mode: mode & 0o7777, group: gid });
    try {
      await unmountAll(target, /* lazily */ true);
      await removeUnlessMounted(target);
      if ((await source.stat()).isDirectory()) await makeDirectory(target);
      else {
        await makeDirectory(dirname(target));
        await writeFile(target, "");
      }
      // Mount the descriptor, because the path may refer to something else by now.
      await mount(["--no-canonicalize", "--bind", `/proc/${process.pid}/fd/${source.fd}`], target);
    } finally {
      await source.close();
    }
  },

  // Each volume is checked every minute, so the usual answer comes from the cache.
  isMounted: async (path: string) => mountTable().some(({ point }) => point === path) || isMountPoint(path),

  fileSystemsOf: async (path: string) => fileSystemsOf(await resolvePath(path)),

  applyFsGroup,

  receivesMountPropagation: isSharedOrSlaveMount,

  /** Enables shared mount propagation on the directory. */
  async shareMounts(path: string): Promise<void> {
    if (await isSharedMount(path)) return;
    // Sharing requires bind-mounting the directory onto itself. That would hide existing mounts below it, which could
    // then no longer be unmounted.
    if ((await mountsBelow(path)).length > 0)
      throw new Error(`Cannot enable shared mount propagation on ${path}: something is already mounted below it`);
    await mount(["--bind", path], path);
    await mount(["--make-shared"], path);
  },

  async moveDirectory(from: string, to: string): Promise<void> {
    // A missing source is not an error. Check for it first, because a rename across mounts would report EXDEV instead
    // of ENOENT.
    if ((await this.kindOf(from)) !== undefined) await rename(from, to);
  },

  async removeTree(path: string): Promise<void> {
    try {
      await lstat(path);
    } catch (error) {
      if (isMissing(error)) return;
      throw error;
    }
    await unmountAll(path);
    await removeUnlessMounted(path);
  },
};

export const realPodFiles = isolate("podFiles", podFiles, {
  lookups: [
    "readFile",
    "readInside",
    "list",
    "resolve",
    "kindOf",
    "isMounted",
    "fileSystemsOf",
    "receivesMountPropagation",
  ],
  paths: {
    link: onlyParent,
    isMounted: onlyParent,
    unmount: onlyParent,
    receivesMountPropagation: onlyParent,
    mountNetwork: (_type, _source, target) => dirname(target),
    mountDevice: (_device, target) => dirname(target),
    readInside: (base, path) => `${base}/${path}`,
    mountSubPath: (base, path) => `${base}/${path}`,
  },
});
