import { expect, test } from "bun:test";
import type { NetworkPolicyPeer, NetworkPolicySpec } from "../kinds/networking/network_policy.ts";
import { createAdmittedClientsLookup } from "./admitted_clients.ts";
import type { PolicyPod } from "./policy_plan.ts";

const pods: PolicyPod[] = ["web", "till"].map((app, at) => ({
  namespace: "shop",
  labels: { app },
  address: `10.42.0.${at + 2}`,
  ports: [{ name: "http", protocol: "tcp", port: 8080 }],
  isLocal: false,
}));
const podSelector = { matchLabels: { app: "web" } };

/** Returns the client CIDRs that may reach the web pod, or undefined if all clients may. */
function admittedCidrs(...specs: NetworkPolicySpec[]): readonly string[] | undefined {
  const policies = specs.map((spec, at) => ({ metadata: { name: `p${at}`, namespace: "shop" }, spec }));
  return createAdmittedClientsLookup({ policies, pods, namespaces: new Map([["shop", {}]]) })("10.42.0.2", 8080);
}
const allowFrom = (...peers: NetworkPolicyPeer[]): NetworkPolicySpec => ({ podSelector, ingress: [{ from: peers }] });

test("all clients are admitted if no policy restricts ingress, and none if a policy allows nothing", () => {
  expect(admittedCidrs({ podSelector: { matchLabels: { app: "till" } } })).toBeUndefined();
  expect(admittedCidrs({ podSelector, policyTypes: ["Egress"] })).toBeUndefined();
  expect(admittedCidrs({ podSelector })).toEqual([]);
  expect(admittedCidrs({ podSelector }, { podSelector, ingress: [{}] })).toBeUndefined();
});

test("the admitted addresses are the union of all policies' pods and IP blocks, minus exceptions", () => {
  const block = { ipBlock: { cidr: "192.0.2.0/24", except: ["192.0.2.64/26"] } };
  expect(admittedCidrs(allowFrom(block), allowFrom({ podSelector: { matchLabels: { app: "till" } } }))).toEqual([
    "10.42.0.3/32",
    "192.0.2.0/26",
    "192.0.2.128/25",
  ]);
  expect(admittedCidrs(allowFrom({ ipBlock: { cidr: "0.0.0.0/0" } }))).toBeUndefined();
  expect(admittedCidrs(allowFrom({ ipBlock: { cidr: "0.0.0.0/0", except: ["128.0.0.0/1"] } }))).toEqual(["0.0.0.0/1"]);
});

test("0.0.0.0/0 also admits IPv6 clients, unless the policy lists IPv6 CIDRs", () => {
  const allIpv4 = { ipBlock: { cidr: "0.0.0.0/0" } };
  const office = { ipBlock: { cidr: "2001:db8::/32", except: ["2001:db8::/33"] } };
  expect(admittedCidrs(allowFrom({ ipBlock: { cidr: "::/0" } }))).toEqual(["::/0"]);
  expect(admittedCidrs(allowFrom(allIpv4, { ipBlock: { cidr: "::/0" } }))).toBeUndefined();
  expect(admittedCidrs(allowFrom(allIpv4, office))).toEqual(["0.0.0.0/0", "2001:db8:8000::/33"]);
  const ingressControllerPeer = {
    namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": "ingress-nginx" } },
  };
  expect(admittedCidrs(allowFrom(ingressControllerPeer, office))).toBeUndefined();
});

test("the pod's port is matched by number, range or name", () => {
  for (const port of [{ port: 8080 }, { port: 8000, endPort: 8080 }, { port: "http" }, { protocol: "TCP" as const }])
    expect(admittedCidrs({ podSelector, ingress: [{ ports: [port] }] })).toBeUndefined();
  for (const port of [{ port: 80 }, { port: "metrics" }, { port: 8080, protocol: "UDP" as const }])
    expect(admittedCidrs({ podSelector, ingress: [{ ports: [port] }] })).toEqual([]);
});

test("allowing ingress-nginx or Traefik pods admits all clients of the ingress proxy", () => {
  const namespaceNamed = (name: string) => ({ matchLabels: { "kubernetes.io/metadata.name": name } });
  expect(admittedCidrs(allowFrom({ namespaceSelector: namespaceNamed("ingress-nginx") }))).toBeUndefined();
  const traefik = { matchLabels: { "app.kubernetes.io/name": "traefik" } };
  expect(
    admittedCidrs(allowFrom({ namespaceSelector: namespaceNamed("kube-system"), podSelector: traefik })),
  ).toBeUndefined();
  expect(admittedCidrs(allowFrom({ podSelector: traefik }))).toEqual([]);
  expect(admittedCidrs(allowFrom({ namespaceSelector: namespaceNamed("monitoring") }))).toEqual([]);
});

test.each<[string, NetworkPolicySpec, "TCP" | "UDP", string[] | undefined]>([
  [
    "pods and IPv4 blocks",
    allowFrom({ podSelector: {} }, { ipBlock: { cidr: "192.0.2.0/24" } }),
    "TCP",
    ["10.42.0.2/31", "192.0.2.0/24"],
  ],
  ["all namespaces, and so the ingress proxy", allowFrom({ namespaceSelector: {} }), "TCP", ["10.42.0.2/31"]],
  ["an IPv6 block", allowFrom({ ipBlock: { cidr: "2001:db8::/32" } }), "UDP", ["2001:db8::/32"]],
  ["the TCP port", { podSelector, ingress: [{ ports: [{ port: "http" }] }] }, "UDP", []],
  ["the UDP port", { podSelector, ingress: [{ ports: [{ port: 8080, protocol: "UDP" }] }] }, "UDP", undefined],
])("the relayed clients of a published port, if a policy allows %s", (_, spec, protocol, expected) => {
  const policies = [{ metadata: { name: "p", namespace: "shop" }, spec }];
  const lookup = createAdmittedClientsLookup({ policies, pods, namespaces: new Map([["shop", {}]]) });
  expect(lookup("10.42.0.2", 8080, protocol)).toEqual(expected);
});
