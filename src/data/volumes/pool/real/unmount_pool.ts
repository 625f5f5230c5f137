import { rm, rmdir } from "node:fs/promises";
import { unmountAll } from "../../../../env/real/fs/mounts.ts";
import { poolFiles } from "../pool_files.ts";
import { exists } from "./files.ts";

/**
 * Unmounts the disk image that stores the node's replicated volumes, and detaches its loop device. Returns the image's
 * path, or undefined if there is no image. Used by `wherry uninstall`. No volume data is deleted. If the user provided
 * a file system instead of the image, that file system stays mounted.
 */
export async function unmountPoolImage(dataDir: string): Promise<string | undefined> {
  const { root, image, expectedIdFile } = poolFiles({ dataDir });
  const hasImage = await exists(image);
  if (hasImage && (await exists(root))) {
    await unmountAll(root, /* lazily */ true);
    await rmdir(root);
  }
  for (const path of [expectedIdFile, `${image}.new`]) await rm(path, { force: true });
  return hasImage ? image : undefined;
}
