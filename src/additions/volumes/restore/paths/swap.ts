/**
 * Replaces a directory's contents entry by entry during a restore. This is needed if the directory itself cannot be
 * renamed, because it is a mount point or has entries that must stay.
 */
import { StatusError } from "../../../../kinds/meta/status_error.ts";
import type { RestoreFiles } from "../files.ts";
import { unsafePathReason } from "../replace_path.ts";

/**
 * The entries to move out of and into one directory. `subpath` is its path below the root, such as "/a/b", or "" for
 * the root itself.
 */
export interface DirectorySwap {
  readonly suffix: string;
  readonly outgoing: readonly string[];
  readonly incoming: readonly string[];
  /** Whether the staged data has this directory. */
  readonly isStaged: boolean;
}

/**
 * Plans the replacement without changing anything, and returns parent directories before their children.
 * `preservedEntries` are relative to `target`. `stagedRoot` is the directory with the restored data. Without
 * `stagedRoot`, the plan lists only the outgoing entries.
 */
export async function planSwap(
  files: RestoreFiles,
  target: string,
  staged: string | undefined,
  preservedEntries: readonly string[],
): Promise<DirectorySwap[]> {
  const parents = preservedEntries.flatMap((path) =>
    path.split("/").map((_, depth, parts) => ["", ...parts.slice(0, depth)]),
  );
  const suffixes = [...new Set(["", ...parents.map((parts) => parts.join("/"))])].sort();
  const preserved = new Set([...suffixes, ...preservedEntries.map((path) => `/${path}`)]);
  const swaps: DirectorySwap[] = [];
  for (const suffix of suffixes) {
    const kind = staged === undefined ? undefined : await files.kindOf(staged + suffix);
    if (kind !== undefined && kind !== "directory")
      throw new StatusError(
        409,
        unsafePathReason,
        `${target}${suffix} is not a directory in the backup, but now contains a mount or excluded files, which a restore leaves in place. Move them away, and run the restore again`,
      );
    const listMovableEntries = async (root: string) =>
      (await files.list(root + suffix)).filter((name) => !preserved.has(`${suffix}/${name}`));
    const incoming = staged === undefined ? [] : await listMovableEntries(staged);
    swaps.push({ suffix, outgoing: await listMovableEntries(target), incoming, isStaged: kind !== undefined });
  }
  return swaps;
}

/** Moves the entries that are replaced to the same relative paths below `replacedDirectory`. */
export async function moveOut(
  files: RestoreFiles,
  swaps: readonly DirectorySwap[],
  target: string,
  replacedDirectory: string,
) {
  for (const { suffix, outgoing } of swaps) {
    await files.makeDirectory(replacedDirectory + suffix);
    await files.copyAttributes(target + suffix, replacedDirectory + suffix);
    await files.renameEntries(target + suffix, replacedDirectory + suffix, outgoing);
  }
  await files.sync(target);
}

export async function moveIn(files: RestoreFiles, swaps: readonly DirectorySwap[], staged: string, target: string) {
  for (const { suffix, incoming } of swaps.filter(({ isStaged }) => isStaged)) {
    await files.renameEntries(staged + suffix, target + suffix, incoming);
    await files.copyAttributes(staged + suffix, target + suffix);
  }
  await files.sync(target);
}
