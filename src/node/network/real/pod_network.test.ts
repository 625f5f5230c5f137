/** Tests the real pod network in a separate network namespace, so the host is not changed. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { join } from "node:path";

setDefaultTimeout(180_000);

const isSupported = spawnSync("unshare", ["-n", "true"]).status === 0;

describe.skipIf(!isSupported)("the pod network (needs root)", () => {
  test.each([
    ["connects pods, repairs itself and cleans up", "pod_network_scenario.ts"],
    ["drops false sources, and closes link-local addresses to the chosen pods", "pod_guards_scenario.ts"],
  ])("%s", (_, file) => {
    const scenario = join(import.meta.dirname, "testdata", file);
    const result = spawnSync("unshare", ["-n", "-m", process.execPath, scenario], { encoding: "utf8" });
    expect(result.stderr).toBe("");
    expect(result.stdout).toBe("done\n");
  });
});
