/** Disk usage statistics. Implements the interface in node/metrics/disk_stats.ts. */

import { spawn } from "node:child_process";
import { lstat, readdir, realpath, statfs } from "node:fs/promises";
import { isolate } from "./isolation/isolate.ts";
import { mountsBelow } from "./mounts.ts";

interface FileSystemStats {
  readonly sizeBytes: number;
  readonly freeBytes: number;
  readonly availableBytes: number;
  readonly inodes: number;
  readonly freeInodes: number;
}

const statfsTimeoutMs = 1000;
const walkTimeoutMs = 30_000;

async function read(path: string): Promise<FileSystemStats> {
  const { bsize, blocks, bfree, bavail, files, ffree } = await statfs(path);
  return {
    sizeBytes: blocks * bsize,
    freeBytes: bfree * bsize,
    availableBytes: bavail * bsize,
    inodes: files,
    freeInodes: ffree,
  };
}

/** Every entry counts for this much, so that the limit also ends a walk through empty files. */
const minEntryBytes = 512;

async function sizeUpTo(path: string, limitBytes: number, excludes: readonly string[]): Promise<number> {
  const root = await realpath(path);
  const mounts = await mountsBelow(root);
  const entries = [""];
  let bytes = 0;
  for (const entry of entries) {
    if (excludes.includes(entry) || excludes.includes(`${entry}/*`)) continue;
    // Another disk counts as large, because it may hang.
    if (bytes > limitBytes || (entry !== "" && mounts.includes(root + entry))) return limitBytes + 1;
    const stats = await lstat(root + entry).catch(() => undefined);
    bytes += Math.max(stats?.size ?? 0, minEntryBytes);
    if (stats?.isDirectory()) for (const name of await readdir(root + entry)) entries.push(`${entry}/${name}`);
  }
  return bytes;
}

const isolated = isolate("diskStats", { read, sizeUpTo }, { lookups: ["read"], statistics: ["read"] });

const fileSystem = (path: string) => withTimeout(isolated.read(path).catch(() => undefined));

function withTimeout<T>(result: Promise<T>, timeoutMs = statfsTimeoutMs): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<undefined>((resolve) => {
    timer = setTimeout(() => resolve(undefined), timeoutMs);
  });
  return Promise.race([result, timeout]).finally(() => clearTimeout(timer));
}

/**
 * Returns the disk usage of each path. Runs `du` with the lowest priority, because a directory may contain a million
 * files.
 */
function usedBytes(paths: readonly string[]): Promise<ReadonlyMap<string, number>> {
  if (paths.length === 0) return Promise.resolve(new Map());
  return new Promise((resolve) => {
    const child = spawn("nice", ["-n", "19", "du", "-skx", "--", ...paths], { stdio: ["ignore", "pipe", "ignore"] });
    let text = "";
    child.stdout.on("data", (chunk: Buffer) => {
      text += chunk.toString();
    });
    child.on("error", () => resolve(new Map()));
    // du exits with 1 if files were deleted while it ran. Its output is still usable.
    child.on("close", () => {
      const lines = [...text.matchAll(/^(\d+)\t(.*)$/gm)];
      resolve(new Map(lines.map(([, kibibytes, path = ""]) => [path, Number(kibibytes) * 1024])));
    });
  });
}

export const realDiskStats = {
  fileSystem,
  usedBytes,
  sizeUpTo: (...args: Parameters<typeof sizeUpTo>) =>
    withTimeout(
      isolated.sizeUpTo(...args).catch(() => undefined),
      walkTimeoutMs,
    ),
};
