import { spawn } from "node:child_process";
import { open } from "node:fs/promises";

/** Flushes a file, or the entries of a directory, to the disk. */
export async function syncPath(path: string): Promise<void> {
  const file = await open(path, "r");
  await file.sync().finally(() => file.close());
}

const syncProcesses = 16;
/** Fewer files are not worth the processes. */
const minFilesTogether = 32;

/**
 * Implements `Disk.trySyncTogether`. Concurrent calls of fsync(2) share the journal's commits and the device's flushes.
 * They run in child processes, because the store needs one of the few I/O threads. syncfs(2) would wait for what other
 * programs have written, and can miss a write error.
 */
export function trySyncTogether(paths: readonly string[]): Promise<boolean> {
  if (paths.length < minFilesTogether) return Promise.resolve(false);
  const pathsPerProcess = Math.ceil(paths.length / syncProcesses);
  const args = ["-0", "-P", `${syncProcesses}`, "-n", `${pathsPerProcess}`, "sync", "--"];
  return new Promise<boolean>((resolve) => {
    const child = spawn("xargs", args, { stdio: ["pipe", "ignore", "ignore"] });
    child.on("error", () => resolve(false));
    child.on("close", (code) => resolve(code === 0));
    child.stdin.on("error", () => resolve(false));
    child.stdin.end(paths.map((path) => `${path}\0`).join(""));
  }).catch(() => false);
}
