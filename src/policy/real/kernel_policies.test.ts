/** Tests what pods can reach. It runs in separate network namespaces, so the host's network is not changed. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { join } from "node:path";

setDefaultTimeout(120_000);

const works = spawnSync("unshare", ["-n", "true"]).status === 0;

describe.skipIf(!works)("the kernel's policies (needs root)", () => {
  test("are enforced between pods and through NAT, and are restored after removal", () => {
    const walk = join(import.meta.dirname, "testdata", "policy_walk.ts");
    const ran = spawnSync("unshare", ["-n", "-m", process.execPath, walk], { encoding: "utf8" });
    expect(ran.stderr).toBe("");
    expect(ran.stdout).toBe("done\n");
  });
});
