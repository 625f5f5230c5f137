import { expect, test } from "bun:test";
import type { JoinSettings } from "../../api/cluster_service.ts";
import { diskWith } from "../../cluster/installation/disk.test_support.ts";
import { readConfig } from "../config/read_config.ts";
import { findPublicJoinProblem, openPublicJoin } from "./public_join.ts";

const token = `--token=${"0".repeat(64)}`;
const configOf = (nodeIp: string, ...flags: string[]) => ({
  ...readConfig({ argv: flags, environment: {}, readYaml: () => ({}), hostName: () => "b", hostAddress: () => nodeIp }),
  server: "https://11.0.0.1:6443",
  token,
});
const emptyDisk = () => diskWith({ "/var/lib/wherry/installation.json": "{}" });
const memberDisk = () => diskWith({ "/var/lib/wherry/cluster-uid": "u" });
const cluster = { nodeIp: "11.0.0.1", settings: {}, wireguard: { peers: ["a"], problems: [] } };

async function problemOf(
  config: ReturnType<typeof configOf>,
  { response = cluster as JoinSettings, lacks = "lacks the program wg", source = config.nodeIp, disk = emptyDisk() },
) {
  return findPublicJoinProblem(config, {
    disk: await disk,
    hostAddresses: () => [config.nodeIp, source],
    resolveIpv4: async (host) => host,
    sourceAddressTo: async () => source,
    prepareJoin: async () => response,
    findWireguardProblem: async () => lacks || undefined,
  });
}

test("a public join is refused if this host or a node cannot use WireGuard", async () => {
  const config = configOf("11.0.0.2");
  const advice = /wireguard-tools.*UDP port 51820.*--pod-network vxlan/;
  expect(await problemOf(config, {})).toMatch(advice);
  expect(await problemOf(config, {})).toContain("this host lacks the program wg");
  const response = { ...cluster, wireguard: { peers: ["a"], problems: ["the node a has a kernel without it"] } };
  expect(await problemOf(config, { response, lacks: "" })).toContain("but the node a has a kernel without it.");
  const earlier = { nodeIp: "11.0.0.1", settings: {} };
  expect(await problemOf(config, { response: earlier, lacks: "" })).toContain("must be upgraded first");
  expect(await problemOf(config, { lacks: "" })).toBeUndefined();
});

test("no other join needs WireGuard", async () => {
  const problems = await Promise.all([
    problemOf(configOf("192.168.1.2"), {}),
    problemOf(configOf("192.0.2.2"), {}),
    problemOf(configOf("11.0.0.2", "--pod-network=vxlan"), {}),
    problemOf(configOf("11.0.0.2", "--disable=kubelet"), {}),
    problemOf(configOf("11.0.0.2"), { source: "10.0.0.2" }),
    problemOf(configOf("11.0.0.2"), { disk: memberDisk() }),
    problemOf(configOf("11.0.0.2"), { response: { ...cluster, wireguard: { peers: [], problems: [] } } }),
    problemOf(configOf("11.0.0.2"), { response: { nodeIp: "11.0.0.1", settings: { "pod-network": "vxlan" } } }),
  ]);
  expect(problems.filter((problem) => problem !== undefined)).toEqual([]);
});

test("only a host that joins now, at a public address, gets the default, and it waits across restarts", async () => {
  const config = configOf("11.0.0.2");
  expect(await openPublicJoin(config, await memberDisk())).toBeUndefined();
  expect(await openPublicJoin(configOf("192.0.2.2"), await emptyDisk())).toBeUndefined();
  expect(await openPublicJoin({ ...config, server: undefined }, await emptyDisk())).toBeUndefined();
  const disk = await emptyDisk();
  await openPublicJoin(config, disk);
  await disk.writeFileAtomic("/var/lib/wherry/cluster-uid", new Uint8Array());
  const restarted = await openPublicJoin(config, disk);
  expect(restarted?.isPending).toBe(true);
  await restarted?.markEstablished();
  expect((await openPublicJoin(config, disk))?.isPending).toBe(false);
});
