import { expect, test } from "bun:test";
import type { NetworkInterfaceInfo } from "node:os";
import { diskWith } from "../../cluster/installation/disk.test_support.ts";
import { sleep } from "../../env/clock.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { readConfig } from "../config/read_config.ts";
import { waitForAddress, waitForAddressChange, waitForDefaultRoute } from "./host.ts";
import { withAddressForPeers } from "./peer_address.ts";

/** The node IP of a server whose host gets its address a minute after DHCP's usual time. */
async function nodeIpWith(
  roles: string[],
  guess?: string,
  others: string[] = [],
  argv: string[] = [],
): Promise<string> {
  const members = roles.map((role, index) => ({
    id: `${index + 1}`,
    name: `n${index}`,
    publicKey: "",
    peerAddresses: [`192.0.2.${index + 1}:2380`],
    clientUrls: [],
    role,
  }));
  const file = JSON.stringify({ version: 1, clusterId: "1", members });
  const disk = await diskWith(roles.length === 0 ? {} : { "/var/lib/wherry/store/members.json": file });
  const clock = new VirtualClock();
  const defaultRouteAddress = () => (clock.monotonicMs() < 60_000 ? undefined : "192.0.2.7");
  const hostAddress = () => defaultRouteAddress() ?? guess;
  const host = {
    disk,
    defaultRouteAddress,
    hostAddresses: () => [guess ?? [], others].flat(),
    hostNetworks: () => [guess ?? [], others].flat().map((address) => address.replace(/\d+$/, "0/24")),
  };
  const sources = { argv, environment: {}, readYaml: () => ({}), hostName: () => "a", hostAddress };
  const read = () => withAddressForPeers(host, readConfig({ ...sources, hasWaitedForDhcp: () => true }));
  return (
    await clock.complete(
      waitForAddress(read, clock, () => {}),
      120_000,
    )
  ).nodeIp;
}

test.each([
  [[], "192.0.0.8"],
  [["voter"], "192.0.0.8"],
  [["voter", "voter"], "192.0.2.7"],
  [["voter", "learner"], "192.0.2.7"],
  [["voter", "witness"], "192.0.2.7"],
])("only a server without peers starts without an address: %j", async (roles, expected) => {
  expect(await nodeIpWith(roles)).toBe(expected);
});

test("without a default route, a server with peers takes only an address of their network", async () => {
  expect(await nodeIpWith(["voter", "voter"], "192.168.122.1")).toBe("192.0.2.7");
  expect(await nodeIpWith(["voter", "voter"], "192.0.2.9")).toBe("192.0.2.9");
  expect(await nodeIpWith(["voter", "voter"], "192.168.122.1", ["192.0.2.50", "192.0.2.1"])).toBe("192.0.2.1");
  expect(await nodeIpWith(["voter", "voter"], "10.7.0.2", [], ["--server=https://10.7.0.1:6443"])).toBe("10.7.0.2");
  expect(await nodeIpWith(["voter"], "192.168.122.1")).toBe("192.168.122.1");
});

test.each([
  ["192.168.122.1", "192.0.2.7"],
  ["192.0.2.7", undefined],
])("a server that has guessed %s moves only if the default route has another address", async (guess, expected) => {
  const clock = new VirtualClock();
  const waiting = waitForDefaultRoute(guess, clock, () => (clock.monotonicMs() < 60_000 ? undefined : "192.0.2.7"));
  expect(await clock.complete(Promise.race([waiting, sleep(clock, 90_000)]), 120_000)).toBe(expected);
});

test("a server returns to its guessed address if the default route's interface is gone", async () => {
  const clock = new VirtualClock();
  const having = (address: string) => [{ family: "IPv4", address }] as NetworkInterfaceInfo[];
  const interfaces = () => ({
    eth0: having("192.0.2.7"),
    ...(clock.monotonicMs() < 60_000 && { usb0: having("192.168.42.10") }),
  });
  const waiting = waitForAddressChange("192.168.42.10", clock, interfaces, "192.0.2.7");
  expect(await clock.complete(waiting, 120_000)).toBe("192.0.2.7");
  expect(clock.monotonicMs()).toBeGreaterThanOrEqual(60_000);
});
