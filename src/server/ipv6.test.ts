/** Tests the real pod network and proxy with IPv6, in a separate network namespace. */
import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";

const isSupported = existsSync("/proc/net/if_inet6") && spawnSync("unshare", ["-n", "ip6tables", "-S"]).status === 0;

test.skipIf(!isSupported)(
  "pods reach only other hosts over IPv6, and published ports admit only their clients (needs root and ip6tables)",
  () => {
    const scenario = join(import.meta.dirname, "testdata", "ipv6_scenario.ts");
    const result = spawnSync("unshare", ["-n", "-m", process.execPath, scenario], { encoding: "utf8" });
    expect(result.stderr).toBe("");
    expect(result.stdout).toBe("done\n");
  },
  180_000,
);
