import { expect, test } from "bun:test";
import type { PrepareJoinRequest } from "../../api/cluster_service.ts";
import type { Client } from "../../client/client.ts";
import { diskWith } from "../../cluster/installation/disk.test_support.ts";
import { describeError } from "../../env/log.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { bootstrapTokenSecret, formatJoinToken } from "../../wherry_api/cluster/bootstrap_token.ts";
import { readConfig } from "../config/read_config.ts";
import { prepareJoin } from "./prepare_join.ts";

const id = "abcdef";
const secret = "0123456789abcdef";
const stored = bootstrapTokenSecret(id, secret, "2999-01-01T00:00:00Z", "");
const data = Object.fromEntries(Object.entries(stored.stringData ?? {}).map(([key, value]) => [key, btoa(value)]));
const settings = { "pod-network": "wireguard", "api-address": "10.0.0.9", "acme-eab-hmac-key": "k", "node-name": "a" };

async function prepare(
  request: PrepareJoinRequest,
  { argv = [] as string[], nodeIp = "203.0.113.1", nodes = ["a"], servers = [] as string[], tokenSecret = secret } = {},
) {
  const moves: string[] = [];
  const client = {
    get: async () => ({ ...stored, data }),
    list: async () => ({ items: nodes.map((name) => ({ metadata: { name } })) }),
  } as unknown as Client;
  const respond = prepareJoin({
    client,
    clock: new VirtualClock(),
    disk: await diskWith({ "/var/lib/wherry/installation.json": JSON.stringify({ settings }) }),
    config: readConfig({ argv, environment: {}, readYaml: () => ({}), hostName: () => "a", hostAddress: () => nodeIp }),
    servers: { otherNames: () => servers },
    nodeRpc: { call: () => Promise.reject(new Error("unexpected call")) },
    localAddresses: () => [nodeIp, "10.0.0.1", "10.0.0.9", "198.51.100.1"],
    moveToPrivateAddress: (address) => moves.push(address),
  });
  const token = formatJoinToken({ caSha256: "0".repeat(64), id, secret: tokenSecret });
  return { response: await respond(token, async () => request).catch(describeError), moves };
}

test("each role gets only the settings that it must share", async () => {
  const responseTo = async (role: PrepareJoinRequest["role"]) => (await prepare({ role })).response;
  const nodeIp = "203.0.113.1";
  expect(await responseTo("server")).toEqual({
    nodeIp,
    settings: { "pod-network": "wireguard", "api-address": "10.0.0.9" },
  });
  expect(await responseTo("agent")).toEqual({ nodeIp, settings: { "pod-network": "wireguard" } });
  expect(await responseTo("witness")).toEqual({ nodeIp, settings: {} });
});

test("only a single node with a public default address moves, and only to its own private address", async () => {
  const request = { role: "server", address: "10.0.0.1" } as const;
  expect(await prepare(request)).toEqual({ response: expect.stringContaining("is moving"), moves: ["10.0.0.1"] });
  const check = await prepare({ ...request, checksWireguard: true });
  expect(check).toMatchObject({ response: { wireguard: { peers: [], problems: [] } }, moves: [] });
  const others = await Promise.all([
    prepare(request, { tokenSecret: "fedcba9876543210" }),
    prepare(request, { nodes: ["a", "agent"] }),
    prepare(request, { servers: ["b"] }),
    prepare(request, { nodeIp: "192.168.1.1" }),
    prepare(request, { argv: ["--node-ip=203.0.113.1"] }),
    prepare({ ...request, role: "witness" }),
    prepare({ ...request, address: "10.0.0.2" }),
    prepare({ ...request, address: "198.51.100.1" }),
    prepare({ ...request, address: "10.0.0.9" }, { argv: ["--api-address=10.0.0.9"] }),
  ]);
  expect(others.flatMap(({ moves }) => moves)).toEqual([]);
});

test("a single node leaves its private address for a host that cannot reach it", async () => {
  const request = { role: "agent", address: "10.0.0.1", needsMove: true } as const;
  expect((await prepare(request, { nodeIp: "192.168.1.1" })).moves).toEqual(["10.0.0.1"]);
  expect((await prepare(request, { nodeIp: "10.0.0.1" })).moves).toEqual([]);
  expect((await prepare(request, { nodeIp: "192.168.1.1", nodes: ["a", "b"] })).moves).toEqual([]);
});
