import { expect, test } from "bun:test";
import { firewallGaps } from "./firewall_notes.ts";

const service = (type: string) => ({ kind: "Service", spec: { type, ports: [{ port: 5432 }] } });

test.each([
  ["a published port on the only node", [service("LoadBalancer")], [], []],
  [
    "a published port in a larger cluster",
    [service("LoadBalancer")],
    ["b", "c"],
    ["(b, c), which also publish port 5432"],
  ],
  ["an unpublished port", [service("ClusterIP")], ["b"], []],
  ["a domain", [{ kind: "Ingress" }], [], ["domains"]],
])("what DOCKER-USER leaves open for %s", (_, objects, otherNodes, gaps) => {
  expect(firewallGaps(objects, otherNodes)).toEqual(gaps.map((text) => expect.stringContaining(text)));
});
