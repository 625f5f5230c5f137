/** Tests real routes and tunnels between nodes in separate network namespaces, so the host is not changed. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { join } from "node:path";

setDefaultTimeout(60_000);

const works =
  spawnSync("unshare", ["-n", "ip", "link", "add", "try0", "type", "vxlan", "id", "1", "dstport", "4789"]).status === 0;

test.skipIf(!works)(
  "pods of nodes on different networks reach each other through a tunnel, which is looked after (needs root and VXLAN)",
  () => {
    const walk = join(import.meta.dirname, "testdata", "pod_routes_scenario.ts");
    const ran = spawnSync("unshare", ["-n", "-m", process.execPath, walk], { encoding: "utf8" });
    expect(ran.stderr).toBe("");
    expect(ran.stdout).toBe("done\n");
  },
);
