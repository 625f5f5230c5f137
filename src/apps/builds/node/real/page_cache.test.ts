import { expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmdirSync, rmSync, writeFileSync } from "node:fs";
import { hasCgroupsV2 } from "../../../../node/docker/real/pod_cgroups.ts";
import { parseFlatKeyed } from "../../../../node/metrics/cgroups.ts";
import { reclaimInactiveCache } from "./page_cache.ts";

const mebibyte = 2 ** 20;

test.skipIf(process.getuid?.() !== 0)("reclaims a cgroup's page cache, and keeps its limit (needs root)", async () => {
  const cgroup = `/sys/fs/cgroup${hasCgroupsV2() ? "" : "/memory"}/wherry-cache-test-${process.pid}`;
  const limitFile = `${cgroup}/${hasCgroupsV2() ? "memory.high" : "memory.limit_in_bytes"}`;
  // /tmp may be a memory file system, whose files are no page cache.
  const directory = mkdtempSync("/var/tmp/wherry-cache-");
  const cacheBytes = () => parseFlatKeyed(readFileSync(`${cgroup}/memory.stat`, "utf8")).inactive_file;
  mkdirSync(cgroup);
  try {
    writeFileSync(limitFile, String(256 * mebibyte));
    const script = 'echo $$ >"$0/cgroup.procs" && dd if=/dev/zero of="$1/layer" bs=1M count=48 conv=fsync status=none';
    execFileSync("sh", ["-c", script, cgroup, directory]);
    expect(cacheBytes()).toBeGreaterThan(32 * mebibyte);
    await reclaimInactiveCache(cgroup, 8 * mebibyte);
    expect(cacheBytes()).toBeLessThan(16 * mebibyte);
    expect(Number(readFileSync(limitFile, "utf8"))).toBe(256 * mebibyte);
  } finally {
    rmSync(directory, { recursive: true });
    rmdirSync(cgroup);
  }
});
