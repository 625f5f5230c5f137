/** Lists the host devices to pass to a privileged container. */
import { readdir } from "node:fs/promises";
import { join } from "node:path";

/** Terminals and other per-container entries in /dev, which Docker also excludes. */
const excludedNames: readonly string[] = ["pts", "shm", "fd", "mqueue", "console", "ptmx"];

export async function listHostDevices(directory = "/dev"): Promise<string[]> {
  const entries = await readdir(directory, { withFileTypes: true }).catch(() => []);
  const found = await Promise.all(
    entries.map(async (entry) => {
      const path = join(directory, entry.name);
      if (excludedNames.includes(entry.name)) return [];
      if (entry.isDirectory()) return listHostDevices(path);
      return entry.isBlockDevice() || entry.isCharacterDevice() ? [path] : [];
    }),
  );
  return found.flat();
}
