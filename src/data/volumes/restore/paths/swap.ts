/**
 * Replaces a directory's contents entry by entry during a restore. This is needed if the directory itself cannot be
 * renamed, because it is a mount point or has entries that must stay.
 */
import { StatusError } from "../../../../kinds/meta/status_error.ts";
import type { RestoreFiles } from "../files.ts";
import { unsafePathReason } from "../replace_path.ts";

/**
 * The entries to move out of and into one directory. `subpath` locates that directory below the restore's target, such
 * as "/a/b". It is "" for the target itself.
 */
export interface DirectorySwap {
  readonly subpath: string;
  readonly outgoing: readonly string[];
  readonly incoming: readonly string[];
  /** Whether this directory exists in the restored data, which waits in a staging directory until it is moved in. */
  readonly existsInStagedData: boolean;
}

/**
 * Plans the replacement without changing anything. The result lists parent directories before their children.
 * - `stagedRoot`: the staging directory with the restored data. If it is undefined, only outgoing entries are planned.
 * - `preservedEntries`: the entries that must stay in place, as paths relative to `target`.
 */
export async function planSwap(
  files: RestoreFiles,
  target: string,
  stagedRoot: string | undefined,
  preservedEntries: readonly string[],
): Promise<DirectorySwap[]> {
  const parents = preservedEntries.flatMap((path) =>
    path.split("/").map((_, depth, parts) => ["", ...parts.slice(0, depth)]),
  );
  const subpaths = [...new Set(["", ...parents.map((parts) => parts.join("/"))])].sort();
  const preserved = new Set([...subpaths, ...preservedEntries.map((path) => `/${path}`)]);
  const swaps: DirectorySwap[] = [];
  for (const subpath of subpaths) {
    const kind = stagedRoot === undefined ? undefined : await files.kindOf(stagedRoot + subpath);
    if (kind !== undefined && kind !== "directory")
      throw new StatusError(
        409,
        unsafePathReason,
        `${target}${subpath} is not a directory in the backup, but now contains a mount or excluded files, which a restore leaves in place. Move them away, and run the restore again`,
      );
    const listMovableEntries = async (root: string) =>
      (await files.list(root + subpath)).filter((name) => !preserved.has(`${subpath}/${name}`));
    const incoming = stagedRoot === undefined ? [] : await listMovableEntries(stagedRoot);
    swaps.push({
      subpath,
      outgoing: await listMovableEntries(target),
      incoming,
      existsInStagedData: kind !== undefined,
    });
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
  for (const { subpath, outgoing } of swaps) {
    await files.makeDirectory(replacedDirectory + subpath);
    await files.copyAttributes(target + subpath, replacedDirectory + subpath);
    await files.renameEntries(target + subpath, replacedDirectory + subpath, outgoing);
  }
  await files.sync(target);
}

export async function moveIn(files: RestoreFiles, swaps: readonly DirectorySwap[], stagedRoot: string, target: string) {
  for (const { subpath, incoming } of swaps.filter(({ existsInStagedData }) => existsInStagedData)) {
    await files.renameEntries(stagedRoot + subpath, target + subpath, incoming);
    await files.copyAttributes(stagedRoot + subpath, target + subpath);
  }
  await files.sync(target);
}
