import { rm, rmdir } from "node:fs/promises";
import { unmountAll } from "../../../../env/real/fs/mounts.ts";
import { poolFiles } from "../pool_files.ts";
import { exists } from "./files.ts";

/**
 * Unmounts the image file that stores the node's replicated volumes, which also detaches its loop device. `wherry
 * uninstall` calls this. It deletes no volume data, and does not touch a file system that the user provided. Returns
 * the image's path if there is one.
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
