/** Deletes a volume's directory, whose read-only snapshots an ordinary recursive delete cannot remove. */
import { removeUnlessMounted } from "../../../../env/real/fs/mount_safe_remove.ts";
import { btrfs, execute } from "./btrfs.ts";
import { listNames, statIfExists } from "./files.ts";

/** The inode number of every subvolume's root directory. */
const subvolumeInode = 256;

/** Never follows a symbolic link. It is not an error if the path does not exist. No pod may be using it. */
export async function removeWithSubvolumes(path: string): Promise<void> {
  const stats = await statIfExists(path);
  if (stats === undefined) return;
  if (stats.isDirectory() && stats.ino === subvolumeInode) {
    await btrfs("subvolume", "delete", path).catch(async () => {
      // It contains subvolumes that a pod created. find(1) passes their names as arguments, the innermost first.
      const subvolumes = ["-depth", "-type", "d", "-inum", String(subvolumeInode)];
      await execute("find", path, ...subvolumes, "-exec", "btrfs", "subvolume", "delete", "{}", "+");
    });
    return;
  }
  if (stats.isDirectory()) for (const name of await listNames(path)) await removeWithSubvolumes(`${path}/${name}`);
  await removeUnlessMounted(path);
}
