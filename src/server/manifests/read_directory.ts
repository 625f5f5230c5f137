import { createHash } from "node:crypto";
import { limits } from "../../apps/model/objects/input_limits.ts";
import { type Disk, DiskError } from "../../env/disk.ts";
import { describeError } from "../../env/log.ts";
import { type DirectoryFile, isKustomizationFile, isManifestFile } from "./units.ts";

/** Editors' and Git's files, and the internal directories of a mounted ConfigMap. No kustomization reads them. */
const scratchName = /^\.git$|^\.\.|^\.?#|~$|\.sw[a-p]$/;
const maxDepth = 16;

/** Reads the files below `directory`, by relative path. Follows symbolic links. Throws if there are too many. */
export async function readDirectory(disk: Disk, directory: string): Promise<Map<string, DirectoryFile>> {
  const files = new Map<string, DirectoryFile>();
  let entryCount = 0;
  const visit = async (prefix: string, names: readonly string[], depth: number): Promise<void> => {
    for (const name of names.filter((one) => !scratchName.test(one))) {
      if (++entryCount > limits.files || depth > maxDepth)
        throw new Error(
          `it has more than ${limits.files} entries or ${maxDepth} levels, at ${prefix}${name}. Look for a symbolic link that forms a loop`,
        );
      const path = prefix + name;
      const children = await disk.list(`${directory}/${path}`).catch(() => undefined);
      if (children !== undefined) await visit(`${path}/`, children, depth + 1);
      else files.set(path, await readFile(disk, `${directory}/${path}`));
    }
  };
  const names = await disk
    .list(directory)
    .catch((error: unknown) => (error instanceof DiskError && error.code === "ENOENT" ? [] : Promise.reject(error)));
  await visit("", names, 0);
  return files;
}

async function readFile(disk: Disk, path: string): Promise<DirectoryFile> {
  try {
    // Unlike `readFile`, this does not block on a FIFO.
    const file = await disk.open(path, { readOnly: true });
    try {
      const size = await file.size();
      if (size > limits.treeBytes)
        return { digest: String(size), problem: `it is larger than ${limits.treeBytes >> 20} MiB: split it` };
      const bytes = await file.read(0, size);
      const digest = createHash("sha256").update(bytes).digest("hex");
      return isManifestFile(path) || isKustomizationFile(path) ? { digest, bytes } : { digest };
    } finally {
      await file.close();
    }
  } catch (error) {
    return { digest: "", problem: describeError(error) };
  }
}
