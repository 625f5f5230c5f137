/**
 * Replaces one file or directory inside a volume. This runs as root on files that a pod controls, so it never follows a
 * symbolic link. The volume's pods are stopped, so they cannot create a link after a path has been checked.
 */
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { RestoreFiles } from "./files.ts";

/**
 * The error reason for a path whose parent is a symbolic link or a file. An error with this reason guarantees that
 * nothing was changed, so the caller may restart the volume's pods.
 */
export const unsafePathReason = "UnsafePath";

/**
 * Returns the longest leading part of `path` that exists below `root`. Throws if `path` leads through a link or a file.
 */
export async function longestExistingPrefix(files: RestoreFiles, root: string, path: string): Promise<string> {
  let found = "";
  for (const part of path.split("/")) {
    const next = found === "" ? part : `${found}/${part}`;
    const kind = await files.kindOf(`${root}/${next}`);
    if (kind === undefined) break;
    if (kind !== "directory" && next !== path)
      throw new StatusError(
        409,
        unsafePathReason,
        `cannot restore ${path}, because ${next} is ${kind === "symlink" ? "a symbolic link, which a restore does not follow" : "not a directory"}. Restore ${next} instead`,
      );
    found = next;
  }
  return found;
}

export interface PathReplacement {
  /** The root directory of the restored data. */
  readonly restoredRoot: string;
  /** The root directory of the volume. */
  readonly volumeRoot: string;
  readonly path: string;
  /**
   * A new directory in which to preserve the old data, which is moved to `replacedDirectory/path`. If unset, the old
   * data is deleted.
   */
  readonly replacedDirectory?: string;
}

export async function replacePath(
  files: RestoreFiles,
  { restoredRoot, volumeRoot, path, replacedDirectory }: PathReplacement,
): Promise<void> {
  if ((await files.kindOf(volumeRoot)) !== "directory")
    throw new StatusError(
      409,
      unsafePathReason,
      `the volume's directory ${volumeRoot} is missing: restore the entire volume`,
    );
  const existingPrefix = await longestExistingPrefix(files, volumeRoot, path);
  // If a parent directory is missing, restore it from the backup too, so that it gets its original owner and mode.
  const depth = existingPrefix === "" ? 0 : existingPrefix.split("/").length;
  const parts = path.split("/").slice(0, depth + 1);
  const replacedPath = parts.join("/");
  const parent = parts.slice(0, -1).join("/");
  // Move the restored entry to a temporary name first. `move` may fall back to a slow copy, and the old entry should
  // stay intact until that copy is complete.
  const temporaryPath = `${volumeRoot}/.wherry-restore`;
  await files.remove(temporaryPath);
  try {
    await files.move(`${restoredRoot}/${replacedPath}`, temporaryPath);
    await files.sync(volumeRoot);
    if (replacedDirectory === undefined) await files.remove(`${volumeRoot}/${replacedPath}`);
    else if (existingPrefix === path) {
      await files.makeDirectory(`${replacedDirectory}/${parent}`);
      // An undelete takes these directories from the trash if the volume no longer has them.
      for (let count = 1; count < parts.length; count++) {
        const ancestor = parts.slice(0, count).join("/");
        await files.copyAttributes(`${volumeRoot}/${ancestor}`, `${replacedDirectory}/${ancestor}`);
      }
      await files.rename(`${volumeRoot}/${path}`, `${replacedDirectory}/${path}`);
    }
    await files.rename(temporaryPath, `${volumeRoot}/${replacedPath}`);
  } finally {
    await files.remove(temporaryPath);
  }
  await files.sync(volumeRoot);
}
