/** Reads and writes directory trees in a simulated host's files. Each call is atomic. */
import type { SimPodFiles } from "./host.ts";

/** Entries by relative path: a file's bytes as Latin-1 text, or null for a directory. */
export type FileTree = Readonly<Record<string, string | null>>;

export function readTree({ files, directories }: SimPodFiles, directory: string): FileTree {
  const prefix = `${directory}/`;
  const entries: [string, string | null][] = [];
  for (const path of directories.keys()) if (path.startsWith(prefix)) entries.push([path.slice(prefix.length), null]);
  for (const [path, { content }] of files)
    if (path.startsWith(prefix)) entries.push([path.slice(prefix.length), Buffer.from(content).toString("latin1")]);
  return Object.fromEntries(entries.sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** Writes the tree into the directory, and keeps the directory's other entries. */
export function writeTree(files: SimPodFiles, directory: string, tree: FileTree): void {
  if (!files.directories.has(directory)) void files.makeDirectory(directory, 0o777);
  for (const [path, text] of Object.entries(tree)) {
    if (text === null) void files.makeDirectory(`${directory}/${path}`, 0o755);
    else void files.writeFile(`${directory}/${path}`, new Uint8Array(Buffer.from(text, "latin1")), 0o644);
  }
}

export function filterTree(tree: FileTree, isWanted: (path: string) => boolean): FileTree {
  return Object.fromEntries(Object.entries(tree).filter(([path]) => isWanted(path)));
}

export const treeBytes = (tree: FileTree): number =>
  Object.values(tree).reduce((sum, text) => sum + (text?.length ?? 0), 0);
