import { describe, expect, test } from "bun:test";
import type { NetworkPolicy, NetworkPolicySpec } from "../kinds/networking/network_policy.ts";
import { limitsPolicy } from "../wherry_api/access/limits.ts";
import { copyQuarantine, practiceQuarantine } from "../wherry_api/storage/quarantine.ts";
import { buildPolicyView, type PolicyPod } from "./policy_plan.ts";

const pod = (name: string, labels: Record<string, string>, overrides: Partial<PolicyPod> = {}): PolicyPod => ({
  namespace: "shop",
  labels,
  address: name,
  ports: [],
  isLocal: true,
  ...overrides,
});

const node = { podCidr: "10.42.0.0/24", clusterCidr: "10.42.0.0/16", bridge: "wherry0" };
const web = pod("10.42.0.2", { app: "web" }, { ports: [{ name: "http", protocol: "tcp", port: 8080 }] });
const checkoutPod = pod("10.42.0.3", { app: "checkout" });
const remotePod = pod("10.42.1.2", { app: "checkout" }, { isLocal: false });
const guest = pod("10.42.0.4", { app: "checkout" }, { namespace: "guests" });
const namespaces = new Map([
  ["shop", { team: "a" }],
  ["guests", { team: "b" }],
]);

const viewWithPolicies = (...specs: NetworkPolicySpec[]) =>
  buildPolicyView({
    node,
    policies: specs.map((spec, at) => ({ metadata: { name: `p${at}`, namespace: "shop" }, spec })),
    pods: [web, checkoutPod, remotePod, guest],
    namespaces,
  });

/** The rules for the pod at `address`, with set names replaced by their elements. */
function rules(direction: "ingress" | "egress", address: string, ...specs: NetworkPolicySpec[]): string[] | undefined {
  const { sets, chains } = viewWithPolicies(...specs);
  const verdict = sets.get(direction)?.elements.get(address);
  if (verdict === undefined) return undefined;
  const expandSet = (_: string, name: string) => `[${[...(sets.get(name)?.elements.keys() ?? [])].join(" ")}]`;
  return chains.get(verdict.replace("jump ", ""))?.map((rule) => rule.replace(/@(\S+)/g, expandSet));
}

describe("a pod's traffic", () => {
  const webPolicy = { podSelector: { matchLabels: { app: "web" } } };

  test("is unrestricted if no policy selects the pod, and dropped if a policy allows nothing", () => {
    expect(rules("ingress", checkoutPod.address, webPolicy)).toBeUndefined();
    expect(rules("ingress", web.address, webPolicy)).toEqual(["drop"]);
    expect(rules("egress", web.address, webPolicy)).toBeUndefined();
    expect(rules("ingress", guest.address, { podSelector: {} })).toBeUndefined();
  });

  test("is checked only for ingress if the pod runs on another node", () => {
    const bothDirections = { podSelector: {}, policyTypes: ["Ingress", "Egress"] };
    expect(rules("ingress", remotePod.address, bothDirections)).toEqual(["drop"]);
    expect(rules("egress", remotePod.address, bothDirections)).toBeUndefined();
  });

  test("is restricted in the directions that policyTypes lists or that the rules imply", () => {
    expect(rules("egress", web.address, { ...webPolicy, policyTypes: ["Egress"] })).toEqual(["drop"]);
    expect(rules("ingress", web.address, { ...webPolicy, policyTypes: ["Egress"] })).toBeUndefined();
    expect(rules("egress", web.address, { ...webPolicy, egress: [{}] })).toEqual(["return", "drop"]);
    expect(rules("ingress", web.address, { ...webPolicy, egress: [{}] })).toEqual(["drop"]);
  });

  test("is allowed if any of the pod's policies allows it", () => {
    const fromCheckout = { ...webPolicy, ingress: [{ from: [{ podSelector: { matchLabels: { app: "checkout" } } }] }] };
    const onPort = { ...webPolicy, ingress: [{ ports: [{ port: 80 }] }] };
    expect(rules("ingress", web.address, fromCheckout, onPort)).toEqual([
      "ip saddr [10.42.0.3 10.42.1.2] return",
      "tcp dport { 80 } return",
      "drop",
    ]);
  });

  test("can be selected by namespace, by pod, or by both", () => {
    const from = (peer: object) => rules("ingress", web.address, { ...webPolicy, ingress: [{ from: [peer] }] })?.[0];
    const teamB = { namespaceSelector: { matchLabels: { team: "b" } } };
    expect(from(teamB)).toBe("ip saddr [10.42.0.4] return");
    expect(from({ ...teamB, podSelector: { matchLabels: { app: "web" } } })).toBe("ip saddr [] return");
    expect(from({ namespaceSelector: {} })).toBe("ip saddr [10.42.0.2 10.42.0.3 10.42.1.2 10.42.0.4] return");
    expect(from({ podSelector: {} })).toBe("ip saddr [10.42.0.2 10.42.0.3 10.42.1.2] return");
    const notCheckout = { key: "app", operator: "NotIn", values: ["checkout"] };
    expect(from({ podSelector: { matchExpressions: [notCheckout] } })).toBe("ip saddr [10.42.0.2] return");
  });

  test("can be selected by IP blocks minus their exceptions", () => {
    const to = (...blocks: { cidr: string; except?: string[] }[]) =>
      rules("egress", web.address, {
        ...webPolicy,
        policyTypes: ["Egress"],
        egress: [{ to: blocks.map((ipBlock) => ({ ipBlock })) }],
      });
    expect(to({ cidr: "10.0.0.0/30", except: ["10.0.0.1/32"] })).toEqual([
      "ip daddr { 10.0.0.0, 10.0.0.2-10.0.0.3 } return",
      "drop",
    ]);
    expect(to({ cidr: "10.0.0.0/30", except: ["10.0.0.1/32"] }, { cidr: "10.0.0.0/31" })?.[0]).toBe(
      "ip daddr { 10.0.0.0-10.0.0.3 } return",
    );
    expect(to({ cidr: "0.0.0.0/0" })).toEqual(["return", "drop"]);
    expect(to({ cidr: "fd00::/8" })).toEqual(["drop"]);
  });

  test("can be selected by port number, range, name and protocol", () => {
    const ports = [
      { port: 80 },
      { port: 79, endPort: 90 },
      { port: 91 },
      { port: "http" },
      { port: 53, protocol: "UDP" },
      { protocol: "SCTP" },
    ];
    expect(rules("ingress", web.address, { ...webPolicy, ingress: [{ ports }] })).toEqual([
      "ip daddr . tcp dport [10.42.0.2 . 8080] return",
      "meta l4proto sctp return",
      "tcp dport { 79-91 } return",
      "udp dport { 53 } return",
      "drop",
    ]);
  });
});

test("pods with the same policies share a chain, and a new pod changes only set elements", () => {
  const allowNamespace = { podSelector: {}, ingress: [{ from: [{ podSelector: {} }] }] };
  const { sets, chains } = viewWithPolicies(allowNamespace);
  expect([...new Set(sets.get("ingress")?.elements.values())]).toHaveLength(1);
  const viewWithNewPod = buildPolicyView({
    node,
    policies: [{ metadata: { name: "p0", namespace: "shop" }, spec: allowNamespace }],
    pods: [web, checkoutPod, remotePod, guest, pod("10.42.0.9", {})],
    namespaces,
  });
  expect([...viewWithNewPod.chains]).toEqual([...chains]);
  expect([...viewWithNewPod.sets.keys()]).toEqual([...sets.keys()]);
});

test("a packet must pass both an app's limits and the app's own policies", () => {
  const limits = limitsPolicy({ namespace: "shop", apps: ["shop"], allowed: [], clusterCidr: node.clusterCidr });
  const spec = { podSelector: { matchLabels: { app: "web" } }, policyTypes: ["Egress"], egress: [{}] };
  const policies = [limits, { metadata: { name: "open", namespace: "shop" }, spec }];
  const { sets, chains } = buildPolicyView({ node, policies, pods: [web, checkoutPod, guest], namespaces });
  const rulesOf = ({ address }: PolicyPod) =>
    chains.get(sets.get("egress")?.elements.get(address)?.slice(5) ?? "") ?? [];
  const [ownPods, outside, ...refusing] = rulesOf(checkoutPod);
  expect([...(sets.get(/@(\S+)/.exec(ownPods ?? "")?.[1] ?? "")?.elements.keys() ?? [])]).toEqual([
    web.address,
    checkoutPod.address,
  ]);
  expect([outside, ...refusing]).toEqual([
    "ip daddr { 0.0.0.0-10.41.255.255, 10.43.0.0-169.253.255.255, 169.255.0.0-255.255.255.255 } return",
    expect.stringContaining("tcp update @refused_shop"),
    expect.stringContaining("udp update @refused_shop"),
    "drop",
  ]);
  const next = /goto (\S+)$/.exec(rulesOf(web)[0] ?? "")?.[1] ?? "";
  expect(rulesOf(web)).toEqual(rulesOf(checkoutPod).map((rule) => rule.replace("return", `goto ${next}`)));
  expect(chains.get(next)).toEqual(["return", "drop"]);
});

test("no other policy widens a quarantine, and a copy's is narrower than that of a practice cluster", () => {
  const open = { metadata: { name: "open", namespace: "shop" }, spec: { policyTypes: ["Egress"], egress: [{}] } };
  const practice = practiceQuarantine("shop", "192.0.2.7");
  const egressOf = (...policies: NetworkPolicy[]) => {
    const { sets, chains } = buildPolicyView({
      node,
      policies,
      pods: [web, guest],
      namespaces,
      clusterDns: "10.43.0.10",
    });
    expect(sets.get("nameless")?.elements.size).toBe(0);
    const expandSet = (_: string, name: string) => `[${[...(sets.get(name)?.elements.keys() ?? [])].join(" ")}]`;
    const rules = chains.get(sets.get("egress")?.elements.get(web.address)?.slice(5) ?? "") ?? [];
    return rules.map((rule) => rule.replace(/@(\S+)/g, expandSet)).filter((rule) => !rule.includes("dport"));
  };
  expect(egressOf(open, practice, copyQuarantine("shop"))).toEqual([`ip daddr [${web.address}] return`, "drop"]);
  expect(egressOf(open, practice)).toEqual(egressOf(practice));
  // The namespace was added after the restore.
  expect(egressOf(open, practiceQuarantine("kube-system", "192.0.2.7"))).toEqual(egressOf(practice));
  expect(egressOf(practice)).toContain(`ip daddr [${web.address} ${guest.address}] return`);
});
