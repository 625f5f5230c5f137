/** Tests load balancer addresses against the kernel, in separate network namespaces so that the host is unaffected. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { decodeArp, encodeArp } from "./arp_socket.ts";
import { hostNetworks, interfaceFor } from "./load_balancer_addresses.ts";

setDefaultTimeout(60_000);

const canUnshare = spawnSync("unshare", ["-n", "true"]).status === 0;

test.skipIf(!canUnshare)(
  "neighbours' ARP caches are updated immediately when an address moves between hosts (needs root)",
  () => {
    const scenario = join(import.meta.dirname, "testdata", "addresses_scenario.ts");
    const result = spawnSync("unshare", ["-n", process.execPath, scenario], { encoding: "utf8" });
    expect(result.stderr).toBe("");
    expect(result.stdout).toBe("done\n");
  },
);

test("an address belongs to the interface whose subnet contains it", () => {
  const entry = (address: string, netmask: string, mac: string) =>
    ({ address, netmask, mac, family: "IPv4", internal: false, cidr: null }) as const;
  const interfaces = {
    eth0: [entry("192.0.2.11", "255.255.255.0", "02:00:00:00:00:01")],
    "lo:lb": [entry("192.0.2.100", "255.255.255.255", "00:00:00:00:00:00")],
    eth1: [entry("10.0.0.1", "255.255.255.252", "02:00:00:00:00:02")],
  };
  const interfaceNameFor = (address: string) => interfaceFor(address, interfaces)?.name;
  expect(hostNetworks({ ...interfaces, docker0: interfaces.eth0 })).toEqual(["10.0.0.0/30", "192.0.2.0/24"]);
  expect([interfaceNameFor("192.0.2.100"), interfaceNameFor("10.0.0.2"), interfaceNameFor("10.0.0.4")]).toEqual([
    "eth0",
    "eth1",
    undefined,
  ]);
});

test("packets that are not ARP for Ethernet and IPv4 are ignored", () => {
  const packet = encodeArp(1, "02:00:00:00:00:0a", "192.0.2.100", "192.0.2.100");
  expect(decodeArp(packet)).toEqual({ mac: "02:00:00:00:00:0a", address: "192.0.2.100" });
  expect(decodeArp(packet.subarray(0, 27))).toBeUndefined();
  expect(
    decodeArp(Uint8Array.from(packet, (byte, index) => (index === 3 ? 1 : index === 2 ? 0x86 : byte))),
  ).toBeUndefined();
});
