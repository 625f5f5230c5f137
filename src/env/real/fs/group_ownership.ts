import { chmod, lchown, lstat, opendir } from "node:fs/promises";
import { join } from "node:path";

const setGroupId = 0o2000;
const groupOfFile = 0o660;
/** With the setgid bit, new files inherit the directory's group. */
const groupOfDirectory = setGroupId | 0o770;

/**
 * Gives `path` and all below to the group, to read and write; with `lazily` nothing is done when `path` itself is so already. What is right is left
 * alone, links are not followed. For volumes that were just mounted, before programs have them.
 */
export async function applyFsGroup(path: string, group: number, lazily: boolean): Promise<void> {
  const { gid, mode } = await lstat(path);
  if (lazily && gid === group && (mode & groupOfDirectory) === groupOfDirectory) return;
  await give(path, group);
}

/** The directory itself comes last: who is interrupted begins again, also lazily. */
async function give(path: string, group: number): Promise<void> {
  const { gid, mode, ...found } = await lstat(path);
  const isDirectory = (mode & 0o170000) === 0o040000;
  if (isDirectory) for await (const { name } of await opendir(path)) await give(join(path, name), group);
  if (gid !== group) await lchown(path, found.uid, group);
  const isLink = (mode & 0o170000) === 0o120000;
  const wanted = (mode & 0o7777) | (isDirectory ? groupOfDirectory : groupOfFile);
  // A change of owner may have taken bits away.
  if (!isLink && (gid !== group || wanted !== (mode & 0o7777))) await chmod(path, wanted);
}
