/** Keeps the files that a build has passed through from filling a short memory. See ../../DESIGN.md. */
import { writeFileSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { type Clock, sleep } from "../../../../env/clock.ts";
import { realKernelFiles } from "../../../../env/real/host/kernel_files.ts";
import { containerCgroupDir, hasCgroupsV2 } from "../../../../node/docker/real/pod_cgroups.ts";
import { parseFlatKeyed } from "../../../../node/metrics/cgroups.ts";
import { hostMemory } from "../../../../node/metrics/host_stats.ts";
import { pageCacheAllowanceBytes } from "../resources.ts";

const intervalMs = 500;

/** Trims the page cache of the builder `id`, whose first process is `pid`, until `signal` is aborted. Never throws. */
export async function trimPageCache(id: string, pid: number, clock: Clock, signal: AbortSignal): Promise<void> {
  for (; !signal.aborted; await sleep(clock, intervalMs, signal)) {
    const { MemTotal: memoryBytes = 0, MemAvailable: availableMemoryBytes = 0 } = hostMemory(realKernelFiles);
    const allowanceBytes = pageCacheAllowanceBytes({ memoryBytes, availableMemoryBytes });
    if (allowanceBytes === undefined) continue;
    // The builder may have exited, or the kernel may have reclaimed less. The build's own limit holds in any case.
    await containerCgroupDir(id, pid)
      .then((directory) => reclaimInactiveCache(directory, allowanceBytes))
      .catch(() => undefined);
  }
}

/**
 * Has the kernel reclaim the part of a cgroup's inactive page cache that exceeds `allowanceBytes`. The limit is lowered
 * only for that moment, so that it cannot stall a step, and a step does not size its heap by it.
 */
export async function reclaimInactiveCache(directory: string, allowanceBytes: number): Promise<void> {
  const names = hasCgroupsV2()
    ? { usage: "memory.current", limit: "memory.high", cache: "inactive_file" }
    : { usage: "memory.usage_in_bytes", limit: "memory.limit_in_bytes", cache: "total_inactive_file" };
  const read = (file: string) => readFile(`${directory}/${file}`, "utf8");
  const excessBytes = (parseFlatKeyed(await read("memory.stat"))[names.cache] ?? 0) - allowanceBytes;
  if (excessBytes <= 0) return;
  const limit = await read(names.limit);
  const targetBytes = Math.max(allowanceBytes, Number(await read(names.usage)) - excessBytes);
  try {
    await writeFile(`${directory}/${names.limit}`, String(targetBytes));
  } finally {
    // Raising a limit never blocks.
    writeFileSync(`${directory}/${names.limit}`, limit);
  }
}
