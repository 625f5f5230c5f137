/** The NetworkPolicy that keeps a restored copy from acting as production. See data/volumes/restore/DESIGN.md. */
import type { NetworkPolicy, NetworkPolicyPeer } from "../../kinds/networking/network_policy.ts";
import { fieldOf } from "../../lib/record.ts";

/** Marks the policy. Its value is a `QuarantineScope`. */
export const quarantineLabel = "wherry.io/quarantine";

/** "copy" is a namespace that was restored under a new name. "practice" is in every namespace of a cluster. */
export type QuarantineScope = "copy" | "practice";

export function quarantineScopeOf(object: unknown): QuarantineScope | undefined {
  const scope = fieldOf(object, "metadata", "labels", quarantineLabel);
  return scope === "copy" || scope === "practice" ? scope : undefined;
}

export const isQuarantinePolicy = (object: unknown): boolean => quarantineScopeOf(object) !== undefined;

/** Whether these policies show that the cluster was restored for practice. */
export const isPracticeCluster = (policies: readonly unknown[]): boolean =>
  policies.some(
    (one) => quarantineScopeOf(one) === "practice" && fieldOf(one, "metadata", "namespace") === "kube-system",
  );

/** Without `copy`, it is the command for a cluster that was restored for practice. */
export const endQuarantineCommand = (copy?: string): string =>
  `wherry backup end-quarantine${copy === undefined ? "" : ` ${copy}`}`;

export const quarantinePolicyName = (scope: QuarantineScope): string => `wherry-quarantine-${scope}`;

/** Admits connections to `peers`, and DNS queries. */
function quarantinePolicy(namespace: string, scope: QuarantineScope, peers: NetworkPolicyPeer[]): NetworkPolicy {
  const dns = {
    to: [{ namespaceSelector: {}, podSelector: { matchLabels: { "k8s-app": "kube-dns" } } }],
    ports: (["UDP", "TCP"] as const).map((protocol) => ({ protocol, port: 53 })),
  };
  return {
    apiVersion: "networking.k8s.io/v1",
    kind: "NetworkPolicy",
    metadata: { namespace, name: quarantinePolicyName(scope), labels: { [quarantineLabel]: scope } },
    spec: { podSelector: {}, policyTypes: ["Egress"], egress: [{ to: peers }, dns] },
  };
}

/** A copy reaches only itself, because the other namespaces are production. */
export const copyQuarantine = (namespace: string): NetworkPolicy =>
  quarantinePolicy(namespace, "copy", [{ podSelector: {} }]);

/** The pods reach each other, and the API on the server. */
export const practiceQuarantine = (namespace: string, serverIp: string): NetworkPolicy =>
  quarantinePolicy(namespace, "practice", [{ namespaceSelector: {} }, { ipBlock: { cidr: `${serverIp}/32` } }]);
