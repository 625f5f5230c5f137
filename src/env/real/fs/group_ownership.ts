import { chmod, lchown, lstat, opendir, realpath } from "node:fs/promises";
import { join } from "node:path";

const setgidBit = 0o2000;
const fileGroupBits = 0o660;
/** With the setgid bit, new files inherit the directory's group. */
const directoryGroupBits = setgidBit | 0o770;

/**
 * Applies an fsGroup: gives `group` ownership of `path` and its contents, with read and write access. Symbolic links
 * below `path` are not followed. Call this on a newly mounted volume, before containers use it. `onlyIfRootDiffers`
 * implements the OnRootMismatch policy: nothing is done if `path` itself already has the right group and mode.
 */
export async function applyFsGroup(path: string, group: number, onlyIfRootDiffers: boolean): Promise<void> {
  const root = await realpath(path);
  const { gid, mode } = await lstat(root);
  if (onlyIfRootDiffers && gid === group && (mode & directoryGroupBits) === directoryGroupBits) return;
  await applyRecursively(root, group);
}

/**
 * Applies the group to a tree, changing each directory after its contents. The root must be changed last, because the
 * OnRootMismatch policy checks only the root, and would otherwise skip a tree whose last run was interrupted.
 */
async function applyRecursively(path: string, group: number): Promise<void> {
  const { gid, mode, ...stats } = await lstat(path);
  const isDirectory = (mode & 0o170000) === 0o040000;
  if (isDirectory) for await (const { name } of await opendir(path)) await applyRecursively(join(path, name), group);
  if (gid !== group) await lchown(path, stats.uid, group);
  const isLink = (mode & 0o170000) === 0o120000;
  const newMode = (mode & 0o7777) | (isDirectory ? directoryGroupBits : fileGroupBits);
  // Always set the mode after a change of group, because chown may have cleared the setuid and setgid bits.
  if (!isLink && (gid !== group || newMode !== (mode & 0o7777))) await chmod(path, newMode);
}
