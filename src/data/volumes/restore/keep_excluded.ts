/**
 * Preserves a volume's excluded files (files that backups skip) during an in-place restore. They are added to the
 * staged data, which is the restored copy that is about to replace the volume.
 */
import { describeError } from "../../../env/log.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { RestoreFiles } from "./files.ts";
import { findExcluded } from "./paths/kept.ts";
import { planSwap } from "./paths/swap.ts";
import { unsafePathReason } from "./replace_path.ts";

export interface KeepExcludedOptions {
  /** The root directory of the live volume. */
  readonly liveRoot: string;
  /** The root directory of the staged data. */
  readonly stagedRoot: string;
  readonly excludes: readonly string[];
  /** Set if only this path is restored. Excluded files outside it are then ignored. */
  readonly path?: string | undefined;
}

/**
 * Finds the excluded files to preserve, without changing anything. Throws if the backup has a regular file or a link
 * where an excluded file needs a parent directory.
 */
export async function planKeepingExcludedFiles(
  files: RestoreFiles,
  { liveRoot, stagedRoot, excludes, path }: KeepExcludedOptions,
) {
  const kept: string[] = [];
  for (const entry of await findExcluded(files, liveRoot, excludes)) {
    // If the live volume's excluded directory is empty and the backup has the same path, use the backup's version. It
    // may contain files that were saved before the directory was excluded.
    const isEmpty =
      (await files.kindOf(`${liveRoot}/${entry}`)) === "directory" &&
      (await files.list(`${liveRoot}/${entry}`)).length === 0;
    const wouldReplaceBackup =
      isEmpty && (await files.kindOf(`${stagedRoot}/${entry}`).catch(() => undefined)) !== undefined;
    if (!wouldReplaceBackup && (path === undefined || entry.startsWith(`${path}/`))) kept.push(entry);
  }
  return { kept, parents: kept.length === 0 ? [] : await planSwap(files, liveRoot, stagedRoot, kept) };
}

/**
 * Adds the excluded files to the staged data, and leaves the volume itself unchanged. No pod may be using the volume.
 */
export async function keepExcluded(files: RestoreFiles, request: KeepExcludedOptions): Promise<void> {
  const { liveRoot, stagedRoot } = request;
  const { kept, parents } = await planKeepingExcludedFiles(files, request);
  if (kept.length === 0) return;
  try {
    // Create the parent directories that the staged data lacks. `subpath` is a directory's path below the root.
    for (const { subpath } of parents.filter(({ existsInStagedData }) => !existsInStagedData)) {
      await files.makeDirectory(stagedRoot + subpath);
      await files.copyAttributes(liveRoot + subpath, stagedRoot + subpath);
    }
    for (const entry of kept) {
      if ((await files.kindOf(`${stagedRoot}/${entry}`)) !== undefined) await files.remove(`${stagedRoot}/${entry}`);
      await files.linkOrCopyTree(`${liveRoot}/${entry}`, `${stagedRoot}/${entry}`);
    }
    await files.sync(stagedRoot);
  } catch (error) {
    throw new StatusError(
      409,
      unsafePathReason,
      `the files in ${liveRoot} that backups exclude cannot be kept: ${describeError(error)}. Move them away, and run the restore again`,
    );
  }
}
