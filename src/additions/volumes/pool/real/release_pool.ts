import { rm, rmdir } from "node:fs/promises";
import { unmountAll } from "../../../../env/real/fs/mounts.ts";
import { poolFiles } from "../pool_files.ts";
import { exists } from "./files.ts";

/**
 * For `wherry uninstall`: unmounts the pool's image, which also detaches its loop device. It deletes no volume data,
 * and does not touch a file system that the owner provided. Resolves to the image's path if there is one.
 */
export async function releasePool(dataDir: string): Promise<string | undefined> {
  const { root, image, expectedId } = poolFiles({ dataDir });
  const hasImage = await exists(image);
  if (hasImage && (await exists(root))) {
    await unmountAll(root, true);
    await rmdir(root);
  }
  for (const path of [expectedId, `${image}.new`]) await rm(path, { force: true });
  return hasImage ? image : undefined;
}
