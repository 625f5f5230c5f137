/**
 * Deletes a directory that contains btrfs subvolumes. An ordinary recursive delete cannot remove read-only snapshots.
 */
import { btrfs, runWithDefaults } from "./btrfs.ts";
import { listNames, removeTree, statIfExists } from "./files.ts";

/** The inode number of every subvolume's root directory. */
const subvolumeInode = 256;

/**
 * Deletes `path` recursively without following symbolic links. It does nothing if the path does not exist. The caller
 * must ensure that no pod is using it.
 */
export async function removeWithSubvolumes(path: string): Promise<void> {
  const stats = await statIfExists(path);
  if (stats === undefined) return;
  if (stats.isDirectory && stats.ino === subvolumeInode) {
    await btrfs("subvolume", "delete", path).catch(async () => {
      // The deletion fails if a pod created nested subvolumes. Delete them all with find(1), the innermost first.
      const findArguments = ["-depth", "-type", "d", "-inum", String(subvolumeInode)];
      await runWithDefaults("find", path, ...findArguments, "-exec", "btrfs", "subvolume", "delete", "{}", "+");
    });
    return;
  }
  if (stats.isDirectory) for (const name of await listNames(path)) await removeWithSubvolumes(`${path}/${name}`);
  await removeTree(path);
}
