import { expect, test } from "bun:test";
import type { NetworkPolicy } from "../kinds/networking/network_policy.ts";
import { createAdmittedClientsLookup } from "./admitted_clients.ts";
import { buildPolicyView } from "./policy_plan.ts";

const networkLabels = { "network.compose.wherry.io/back": "true", "compose.wherry.io/networks": "true" };
const serviceLabels = { "compose.wherry.io/project": "shop", "app.kubernetes.io/name": "db" };
const oneOffLabels = { "compose.wherry.io/run": "db-run-1" };
const networkMembers = {
  namespaceSelector: {},
  podSelector: { matchLabels: { "network.compose.wherry.io/back": "true" } },
};
const nonComposePods = {
  namespaceSelector: {},
  podSelector: { matchExpressions: [{ key: "compose.wherry.io/networks", operator: "DoesNotExist" }] },
};
const dns = { namespaceSelector: {}, podSelector: { matchLabels: { "k8s-app": "kube-dns" } } };

const policy = (name: string, spec: NetworkPolicy["spec"]): NetworkPolicy => ({
  metadata: { namespace: "shop", name },
  spec,
});
const pod = (lastOctet: number, namespace: string, labels: Record<string, string>) => ({
  namespace,
  labels,
  ports: [],
  isLocal: true,
  address: `10.42.0.${lastOctet}`,
});

// Wherry generates a NetworkPolicy for each Compose service. If a user's policy selects the same pod, the generated
// policy is narrowed. It then allows only peers that are in the same namespace and on one of the service's Compose
// networks.
test.each([
  ["db-networks", serviceLabels],
  ["db-run-1", oneOffLabels],
])("the generated policy %s is narrowed if a user's policy selects the same pod", (name, matchLabels) => {
  const generated = policy(name, {
    podSelector: { matchLabels },
    policyTypes: ["Ingress", "Egress"],
    ingress: [{ from: [networkMembers, nonComposePods] }, { ports: [{ port: 80 }] }],
    egress: [{ to: [networkMembers] }, { to: [dns] }],
  });
  const pods = [
    pod(1, "shop", { ...matchLabels, ...networkLabels }),
    ...[pod(3, "shop", networkLabels), pod(5, "shop", {}), pod(7, "other", networkLabels), pod(9, "other", {})],
  ];
  const allowedTraffic = (...userPolicies: NetworkPolicy["spec"][]) => {
    const policies = [generated, ...userPolicies.map((spec) => policy("own", spec))];
    const inputs = { policies, pods, namespaces: new Map(["shop", "other"].map((one) => [one, {}])) };
    const node = { podCidr: "10.42.0.0/24", clusterCidr: "10.42.0.0/16", bridge: "wherry0" };
    const { sets, chains } = buildPolicyView({ ...inputs, node, clusterDns: "10.43.0.10" });
    const rules = chains.get(sets.get("ingress")?.elements.get("10.42.0.1")?.replace("jump ", "") ?? "") ?? [];
    const sources = (rule: string) => sets.get(/@(\S+)/.exec(rule)?.[1] ?? "")?.elements.keys() ?? [rule];
    const lastOctets = (addresses?: readonly string[]) =>
      addresses
        ?.map((one) => one.replace(/^10.42.0.|.32$/g, ""))
        .sort()
        .join();
    return {
      kernel: lastOctets(rules.filter((rule) => rule !== "drop").flatMap((rule) => [...sources(rule)])),
      proxy: lastOctets(createAdmittedClientsLookup(inputs)("10.42.0.1", 80)),
      // The nft set "nameless" lists the pods whose DNS queries are blocked.
      hasDns: !sets.get("nameless")?.elements.has("10.42.0.1 . udp"),
    };
  };
  const unrestrictedTraffic = { kernel: "1,3,5,7,9,tcp dport { 80 } return", proxy: undefined, hasDns: true };
  expect(allowedTraffic()).toEqual(unrestrictedTraffic);
  expect(allowedTraffic({ podSelector: { matchLabels: { app: "unrelated" } } })).toEqual(unrestrictedTraffic);
  expect(allowedTraffic({ podSelector: {} })).toEqual({ kernel: "1,3", proxy: "1,3", hasDns: true });
  expect(allowedTraffic({ podSelector: {}, policyTypes: ["Egress"] })).toEqual({
    ...unrestrictedTraffic,
    hasDns: false,
  });
  expect(
    allowedTraffic({ podSelector: {} }, { podSelector: {}, ingress: [{ ports: [{ port: 80 }] }] }).proxy,
  ).toBeUndefined();
});
