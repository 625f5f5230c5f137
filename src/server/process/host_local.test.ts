import { expect, test } from "bun:test";
import { diskWith } from "../../cluster/installation/disk.test_support.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { readConfig } from "../config/read_config.ts";
import { waitForAddress } from "./host.ts";
import { requireAddressForPeers } from "./host_local.ts";

/** The node IP of a server whose host gets its address a minute after DHCP's usual time. */
async function nodeIpWith(roles: string[]): Promise<string> {
  const members = roles.map((role, index) => ({
    id: `${index + 1}`,
    name: `n${index}`,
    publicKey: "",
    peerAddresses: [],
    clientUrls: [],
    role,
  }));
  const file = JSON.stringify({ version: 1, clusterId: "1", members });
  const disk = await diskWith(roles.length === 0 ? {} : { "/var/lib/wherry/store/members.json": file });
  const clock = new VirtualClock();
  const hostAddress = () => (clock.monotonicMs() < 60_000 ? undefined : "192.0.2.7");
  const sources = { argv: [], environment: {}, readYaml: () => ({}), hostName: () => "a", hostAddress };
  const read = () => requireAddressForPeers(disk, readConfig({ ...sources, hasWaitedForDhcp: () => true }));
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
