/**
 * Decides which pods may use the cluster DNS. Each Wherry node serves DNS itself, but NetworkPolicies usually allow DNS
 * by selecting the kube-dns pods in kube-system. Such rules are treated as allowing the node's DNS server.
 */

import { matchesSelector } from "../kinds/meta/label_selector.ts";
import type { NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort } from "../kinds/networking/network_policy.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import { parseIp } from "../lib/ip.ts";
import { ipBlockRanges } from "./rule_text.ts";

const kubeDnsLabels = { "k8s-app": "kube-dns" };
const kubeDnsNamespace = "kube-system";
const portNames = { udp: "dns", tcp: "dns-tcp" } as const;

type LabelsByNamespace = ReadonlyMap<string, Readonly<Record<string, string>>>;

/** Returns the protocols (UDP, TCP) for which these egress policies do not allow DNS queries. */
export function blockedDnsProtocols(
  policies: readonly DeepReadonly<NetworkPolicy>[],
  clusterDns: string,
  namespaces: LabelsByNamespace,
): ("udp" | "tcp")[] {
  const selectsDnsServer = ({ metadata }: DeepReadonly<NetworkPolicy>, peer: DeepReadonly<NetworkPolicyPeer>) => {
    const { ipBlock, namespaceSelector, podSelector } = peer;
    const address = parseIp(clusterDns)?.value ?? 0n;
    if (ipBlock !== undefined) return ipBlockRanges(ipBlock).some(({ from, to }) => from <= address && address <= to);
    const isInNamespace =
      namespaceSelector === undefined
        ? metadata?.namespace === kubeDnsNamespace
        : matchesSelector(namespaceSelector, namespaces.get(kubeDnsNamespace));
    return isInNamespace && matchesSelector(podSelector ?? {}, kubeDnsLabels);
  };
  return (["udp", "tcp"] as const).filter(
    (protocol) =>
      !policies.some((policy) =>
        (policy.spec?.egress ?? []).some(
          ({ to = [], ports: allowedPorts = [] }) =>
            (to.length === 0 || to.some((peer) => selectsDnsServer(policy, peer))) &&
            (allowedPorts.length === 0 || allowedPorts.some((port) => isDnsPort(port, protocol))),
        ),
      ),
  );
}

function isDnsPort(
  { protocol = "TCP", port, endPort }: DeepReadonly<NetworkPolicyPort>,
  dnsProtocol: "udp" | "tcp",
): boolean {
  if (protocol.toLowerCase() !== dnsProtocol) return false;
  if (port === undefined || port === portNames[dnsProtocol]) return true;
  return typeof port === "number" && port <= 53 && 53 <= (endPort ?? port);
}
