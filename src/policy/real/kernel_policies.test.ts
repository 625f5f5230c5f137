/**
 * Tests which connections NetworkPolicies allow. The test runs in separate network namespaces, so the host's network is
 * not changed.
 */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { join } from "node:path";

setDefaultTimeout(120_000);

const canUnshare = spawnSync("unshare", ["-n", "true"]).status === 0;

describe.skipIf(!canUnshare)("the kernel's policies (needs root)", () => {
  test("are enforced between pods and through NAT, and are restored if their rules are removed from the kernel", () => {
    const script = join(import.meta.dirname, "testdata", "policy_walk.ts");
    const result = spawnSync("unshare", ["-n", "-m", process.execPath, script], { encoding: "utf8" });
    expect(result.stderr).toBe("");
    expect(result.stdout).toBe("done\n");
  });
});
