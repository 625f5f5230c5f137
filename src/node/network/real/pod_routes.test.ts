/** Tests real routes and tunnels between nodes in separate network namespaces, so the host is not changed. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { join } from "node:path";

setDefaultTimeout(60_000);

const isSupported =
  spawnSync("unshare", ["-n", "ip", "link", "add", "try0", "type", "vxlan", "id", "1", "dstport", "4789"]).status === 0;

test.skipIf(!isSupported)(
  "pods on different networks communicate through a self-repairing tunnel (needs root and VXLAN)",
  () => {
    const scenario = join(import.meta.dirname, "testdata", "pod_routes_scenario.ts");
    const result = spawnSync("unshare", ["-n", "-m", process.execPath, scenario], { encoding: "utf8" });
    expect(result.stderr).toBe("");
    expect(result.stdout).toBe("done\n");
  },
);
