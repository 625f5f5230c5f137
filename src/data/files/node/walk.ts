/** Lists a part of a container's writable layer, within limits. */
import { isLockFile, isShellHistory, isSystemState } from "./content.ts";
import type { LayerEntry, Layers } from "./layers.ts";

export interface WalkOptions {
  readonly maxEntries: number;
  readonly maxDepth: number;
  isLate(): boolean;
  /** Whether to leave a directory out. It is then among `skipped`. */
  skips(path: string): boolean;
}

export interface Walk {
  /** Files, directories and links by path, parents first. */
  readonly entries: ReadonlyMap<string, LayerEntry>;
  readonly skipped: ReadonlyMap<string, LayerEntry>;
  /** The PID and lock files, which are not among the entries. */
  readonly locks: ReadonlyMap<string, LayerEntry>;
  /** Whether a limit has left something out. */
  readonly isCut: boolean;
  readonly unreadableCount: number;
}

/** Goes breadth first, so that a huge tree does not hide the database beside it. `roots` are not among the entries. */
export async function walk(
  layers: Layers,
  layer: string,
  roots: Iterable<string>,
  { maxEntries, maxDepth, isLate, skips }: WalkOptions,
): Promise<Walk> {
  const entries = new Map<string, LayerEntry>();
  const skipped = new Map<string, LayerEntry>();
  const locks = new Map<string, LayerEntry>();
  const directories = [...roots];
  let leftCount = maxEntries;
  let unreadableCount = 0;
  let isTooDeep = false;
  for (const directory of directories) {
    if (leftCount < 0 || isLate()) break;
    for (const entry of (await layers.list(layer, directory, leftCount + 1)) ?? []) {
      if (--leftCount < 0) break;
      const { name, type, bytes } = entry;
      const path = `${directory}/${name}`;
      if (type === "unreadable") unreadableCount++;
      else if (type !== "directory") {
        const isKept = type === "file" || entry.target !== undefined;
        if (isKept && !isShellHistory(name)) (isLockFile(name, bytes) ? locks : entries).set(path, entry);
      } else if (isSystemState(path)) continue;
      else if (skips(path)) skipped.set(path, entry);
      else if (path.split("/").length > maxDepth) isTooDeep = true;
      else {
        entries.set(path, entry);
        directories.push(path);
      }
    }
  }
  return { entries, skipped, locks, isCut: leftCount < 0 || isTooDeep, unreadableCount };
}
