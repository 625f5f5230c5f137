/** Tests which connections a fork's rules allow, in separate network namespaces. */
import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { join } from "node:path";

const probe = "ip link add name probe type bridge && nft add table bridge probe";
const hasBridgeRules = spawnSync("unshare", ["-n", "sh", "-c", probe]).status === 0;

test.skipIf(!hasBridgeRules)(
  "the kernel isolates a fork in both directions (needs root, and nftables on bridges)",
  () => {
    const script = join(import.meta.dirname, "testdata", "fork_walk.ts");
    const result = spawnSync("unshare", ["-n", "-m", process.execPath, script], { encoding: "utf8" });
    expect(result.stderr).toBe("");
    expect(result.stdout).toBe("done\n");
  },
  120_000,
);
