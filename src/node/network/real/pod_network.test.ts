/** Tests the real pod network in a separate network namespace, so the host is not changed. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { join } from "node:path";

setDefaultTimeout(180_000);

const works = spawnSync("unshare", ["-n", "true"]).status === 0;

describe.skipIf(!works)("the pod network (needs root)", () => {
  test("wires pods to each other, to the node and to themselves, survives repetition, and leaves nothing", () => {
    const walk = join(import.meta.dirname, "testdata", "pod_network_scenario.ts");
    const ran = spawnSync("unshare", ["-n", "-m", process.execPath, walk], { encoding: "utf8" });
    expect(ran.stderr).toBe("");
    expect(ran.stdout).toBe("done\n");
  });
});
