/**
 * A cache of this process's mount table, because a full node has hundreds of mounts. It can miss a rename for a minute,
 * so code that deletes or moves files must use mounts.ts.
 */
import { openSync, readFileSync } from "node:fs";
import { type Libc, loadLibc } from "../net/libc.ts";
import { canonicalPath, type MountInfo, parseMountInfo } from "./mounts.ts";

const path = "/proc/self/mountinfo";
const pollPri = 2;
/** Renaming a directory moves the mount points below it, and the kernel reports no change for that. */
const maxAgeMs = 60_000;

let watch: { readonly libc: Libc; readonly pollFd: Uint8Array } | undefined;
let table: { readonly mounts: readonly MountInfo[]; readonly atMs: number } | undefined;

/** Until this has resolved, or without a C library, each call of `mountTable` reads the table. */
export async function watchMountTable(): Promise<void> {
  const libc = await loadLibc().catch(() => undefined);
  if (libc === undefined || watch !== undefined) return;
  // A little-endian struct pollfd. The kernel reports POLLPRI once after each change.
  watch = { libc, pollFd: new Uint8Array(Int32Array.of(openSync(path, "r"), pollPri).buffer) };
  table = undefined;
}

/** Returns the mounts in the order in which they were mounted. The array is the same until the table is read again. */
export function mountTable(): readonly MountInfo[] {
  if (watch?.libc.poll(watch.pollFd, 1, 0) !== 0) table = undefined;
  if (table === undefined || performance.now() - table.atMs > maxAgeMs)
    table = { mounts: parseMountInfo(readFileSync(path, "utf8")), atMs: performance.now() };
  return table.mounts;
}

/** The device numbers of the file system that contains the path, and of those that are mounted below it. */
export async function fileSystemsOf(rawPath: string): Promise<{ containing: string; below: string[] }> {
  const withSlash = (directory: string) => (directory.endsWith("/") ? directory : `${directory}/`);
  const directory = withSlash(await canonicalPath(rawPath));
  let containing = { device: "", point: "" };
  const below: string[] = [];
  for (const mount of mountTable()) {
    const point = withSlash(mount.point);
    // A later mount at the same point hides the earlier one.
    if (directory.startsWith(point) && point.length >= containing.point.length)
      containing = { device: mount.device, point };
    if (point !== directory && point.startsWith(directory)) below.push(mount.device);
  }
  return { containing: containing.device, below };
}
