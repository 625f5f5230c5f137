/** Copies directories between simulated hosts, for `wherry volume move`. An archive is a `FileTree` as JSON. */
import { createHash } from "node:crypto";
import type { ByteStream, DirectoryCopier } from "../../data/volumes/move/directory_copier.ts";
import { type FileTree, filterTree, readTree, writeTree } from "./file_trees.ts";
import type { SimPodFiles } from "./host.ts";

async function* encode(read: () => FileTree): ByteStream {
  yield Buffer.from(JSON.stringify(read()));
}

async function decode(bytes: ByteStream): Promise<FileTree> {
  return JSON.parse(Buffer.concat(await Array.fromAsync(bytes)).toString());
}

export function simDirectoryCopier(files: SimPodFiles): DirectoryCopier {
  return {
    async recordBaseline(path) {
      const baselineTree = readTree(files, path);
      // Creates a function that reads the current tree and filters it. The result has the files that differ from the
      // baseline if `selectsChanged` is true, and otherwise the unchanged files. Directories (null entries) are always
      // included.
      const filteredTreeReader = (selectsChanged: boolean) => () => {
        const currentTree = readTree(files, path);
        return filterTree(
          currentTree,
          (entryPath) =>
            currentTree[entryPath] === null || (currentTree[entryPath] !== baselineTree[entryPath]) === selectsChanged,
        );
      };
      return {
        // Simulated files are small.
        patchLargeFiles: async () => undefined,
        listUnchanged: () => encode(filteredTreeReader(false)),
        archiveChanges: () => encode(filteredTreeReader(true)),
      };
    },
    archive: (path) => encode(() => readTree(files, path)),
    async summarize(path) {
      const tree = readTree(files, path);
      const digest = createHash("sha256").update(JSON.stringify(tree)).digest("hex");
      return { entries: Object.keys(tree).length, digest };
    },
    extract: async (path, archive) => writeTree(files, path, await decode(archive)),
    async prune(path, unchanged) {
      const unchangedTree = await decode(unchanged);
      for (const entryPath of Object.keys(readTree(files, path)))
        if (unchangedTree[entryPath] === undefined) await files.removeTree(`${path}/${entryPath}`);
    },
    sync: async () => undefined,
    rename: (from, to) => files.moveDirectory(from, to),
  };
}
