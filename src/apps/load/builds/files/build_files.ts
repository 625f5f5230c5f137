/** The files from which a project's images are built. */
import type { LocalEntry } from "../../../../env/local_files.ts";
import type { Repository } from "../../../builds/context/without_ignored.ts";
import type { FileTree } from "../../../model/deploy_input.ts";

/**
 * Read access to a project's files. For a project on disk, paths are absolute. For an in-memory file tree, they are
 * relative to the tree's root, and "" is the root itself. The paths in a `ServiceBuild` have the same form.
 */
export interface BuildFiles {
  /** Absent for uploaded files. */
  readonly repository?: Repository | undefined;
  /** Follows symbolic links. Returns undefined if the path does not exist. */
  kindOf(path: string): Promise<"file" | "directory" | undefined>;
  /** Reads a Dockerfile, an ignore file or a secret. Follows symbolic links. */
  readFile(path: string): Promise<Uint8Array>;
  /** Yields the directory and its contents, like `LocalFiles.walk`. */
  walk(directory: string, shouldEnter: (path: string) => boolean): AsyncIterable<LocalEntry> | Iterable<LocalEntry>;
}

/**
 * Implements BuildFiles for an in-memory tree of uploaded files. Such a tree has no symbolic links or empty
 * directories.
 */
export function treeBuildFiles(tree: FileTree): BuildFiles {
  const filesIn = (directory: string) => {
    const prefix = directory === "" ? "" : `${directory}/`;
    return [...tree].flatMap(([path, file]) =>
      path.startsWith(prefix) ? { ...file, path: path.slice(prefix.length) } : [],
    );
  };
  return {
    kindOf: async (path) => (tree.has(path) ? "file" : filesIn(path).length > 0 ? "directory" : undefined),
    readFile: async (path) => tree.get(path)?.bytes ?? Promise.reject(new Error(`${path} does not exist`)),
    *walk(directory) {
      const files = filesIn(directory);
      const parents = files.flatMap(({ path }) => [...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index)));
      for (const path of new Set(["", ...parents])) yield entryOf(path, "directory", 0o755, new Uint8Array());
      for (const { path, bytes, isExecutable } of files)
        yield entryOf(path, "file", isExecutable ? 0o755 : 0o644, bytes);
    },
  };
}

function entryOf(path: string, type: LocalEntry["type"], mode: number, bytes: Uint8Array): LocalEntry {
  async function* read() {
    yield bytes;
  }
  return { path, type, mode, size: bytes.length, read };
}
