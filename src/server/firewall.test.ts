/** Tests the kubelet's and the proxy's rules behind a default-deny firewall, isolated in network namespaces. */
import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { join } from "node:path";

const hasNamespaces = spawnSync("unshare", ["-n", "true"]).status === 0;
const scenario = join(import.meta.dirname, "testdata", "firewall_scenario.ts");

// The "nft-dnat" backend is an nftables firewall that accepts every DNATed connection, as firewalld does.
for (const backend of ["nft", "nft-dnat", "iptables", "iptables-legacy"]) {
  const hasTool = spawnSync(backend.replace("-dnat", ""), ["--version"]).status === 0;
  test.skipIf(!hasNamespaces || !hasTool)(
    `${backend}: a host outside the cluster can reach only published ports, while pod and node traffic is allowed (needs root and this backend's tool)`,
    () => {
      const result = spawnSync("unshare", ["-n", process.execPath, scenario, backend], { encoding: "utf8" });
      expect(result.stderr).toBe("");
      expect(result.stdout).toBe("done\n");
    },
    180_000,
  );
}
