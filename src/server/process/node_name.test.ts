import { expect, test } from "bun:test";
import { diskWith } from "../../cluster/installation/disk.test_support.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { SimulatedPki } from "../../sim/devices/pki.ts";
import { keptNodeName } from "./node_name.ts";

const pki = new SimulatedPki(new VirtualClock());
const ca = await pki.createCa("test", 1);
const peer = await pki.createPeerIdentity("first");
const server = async (...names: string[]) => {
  const dnsNames = [...new Set(["localhost", ...names, "kubernetes", "kubernetes.default"])];
  const { certificatePem } = await pki.issue(ca, { commonName: "api", dnsNames, usages: ["server"], validDays: 1 });
  return { "/data/cluster-uid": "1", "/data/pki/apiserver.crt": certificatePem };
};
const record = { "/data/installation.json": '{"nodeName":"old"}' };
const member = (name: string, publicKey: string) => ({
  id: "1",
  name,
  publicKey,
  peerAddresses: [],
  clientUrls: [],
  role: "witness",
});
const members = [member("other", "another key"), member("old", peer.publicKeySha256)];

test.each<[string, Record<string, string>, string]>([
  ["a new node", {}, "new"],
  ["a node whose cluster is gone", record, "new"],
  ["a server", { ...(await server("older")), ...record }, "old"],
  ["a server of an earlier release", await server("old"), "old"],
  ["a server of an earlier release that is named localhost", await server(), "localhost"],
  ["a server that an earlier release renamed to a name in its certificate", await server("old", "new"), "new"],
  ["a restored server", { "/data/store/wal": "" }, "new"],
  ["an agent", { "/data/agent.json": '{"nodeName":"old"}' }, "old"],
  ["an agent with a damaged file", { "/data/agent.json": "{" }, "new"],
  [
    "a witness",
    {
      "/data/witness/members.json": JSON.stringify({ version: 1, clusterId: "1", members }),
      "/data/pki/peer.crt": peer.certificatePem,
    },
    "old",
  ],
])("the name of %s on a renamed host", async (_, files, expected) => {
  expect(await keptNodeName({ disk: await diskWith(files), pki }, "/data", "new")).toBe(expected);
});
