import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { join } from "node:path";

test("the interface list is cached until an address changes (needs root)", () => {
  const script = `
    const { cachedInterfaces } = await import(${JSON.stringify(join(import.meta.dirname, "interfaces.ts"))});
    await Bun.$\`ip link set lo up\`;
    console.log(cachedInterfaces() === cachedInterfaces());
    await Bun.$\`ip address add 192.0.2.7/24 dev lo\`;
    console.log(cachedInterfaces().lo.some(({ address }) => address === "192.0.2.7"));`;
  const result = spawnSync("unshare", ["-n", process.execPath, "-e", script], { encoding: "utf8" });
  expect(result.stdout + result.stderr).toBe("true\ntrue\n");
});
