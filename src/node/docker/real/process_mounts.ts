import { readdir, readFile, readlink } from "node:fs/promises";
import { fieldOf } from "../../../lib/record.ts";

const hasExited = (error: unknown) => ["ENOENT", "ESRCH", "EINVAL"].includes(String(fieldOf(error, "code")));

/**
 * Whether a process outside this mount namespace has a bind mount of a directory whose path, within its file system,
 * contains `path`. A process that cannot be inspected counts as having one.
 */
export async function isMountedByAnyProcess(path: string): Promise<boolean> {
  const seenNamespaces = new Set([await readlink("/proc/self/ns/mnt")]);
  for (const pid of (await readdir("/proc")).filter((name) => /^\d+$/.test(name))) {
    try {
      // Reading the link needs more rights than reading the mounts.
      const namespace = await readlink(`/proc/${pid}/ns/mnt`).catch(() => pid);
      if (seenNamespaces.has(namespace)) continue;
      const lines = (await readFile(`/proc/${pid}/mountinfo`, "utf8")).split("\n");
      if (lines.some((line) => `${line.split(" ")[3]}/`.includes(`${path}/`))) return true;
      seenNamespaces.add(namespace);
    } catch (error) {
      if (!hasExited(error)) return true;
    }
  }
  return false;
}
