/** Gives the CLI access to the user's files on a simulated host. */
import { posix } from "node:path";
import { type Disk, DiskError } from "../../env/disk.ts";
import type { LocalEntry, LocalFiles } from "../../env/local_files.ts";
import { readTree } from "./file_trees.ts";
import type { SimPodFiles } from "./host.ts";

export function withUserFiles(disk: Disk, { files }: SimPodFiles): Disk {
  return {
    ...disk,
    exists: async (path) => files.has(path) || disk.exists(path),
    list: (path) => (files.has(path) ? Promise.reject(new DiskError("list", path, "ENOTDIR")) : disk.list(path)),
    readFile: async (path) => files.get(path)?.content ?? disk.readFile(path),
  };
}

export function simLocalFiles(host: SimPodFiles): LocalFiles {
  const entryOf = (root: string, path: string): LocalEntry => {
    const file = host.files.get(path === "" ? root : `${root}/${path}`);
    return {
      path,
      type: file === undefined ? "directory" : "file",
      mode: file?.mode ?? 0o755,
      size: file?.content.length ?? 0,
      async *read() {
        if (file !== undefined) yield file.content;
      },
    };
  };
  return {
    kindOf: async (path) => (host.files.has(path) ? "file" : host.directories.has(path) ? "directory" : undefined),
    async *walk(directory) {
      const root = posix.resolve("/", directory);
      for (const path of ["", ...Object.keys(readTree(host, root))]) yield entryOf(root, path);
    },
    async write(path, content, mode) {
      await host.writeFile(path, Buffer.concat(await Array.fromAsync(content)), mode);
    },
    link: () => Promise.reject(new Error("the simulator has no symbolic links")),
    removeLink: async () => {},
    makeDirectory: (path) => host.makeDirectory(path, 0o755),
  };
}
