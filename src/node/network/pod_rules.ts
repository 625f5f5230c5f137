/** Builds the nft scripts for the rules that cover all pod traffic. pod_network.ts runs the scripts. */
import { gatewayOf, macOf } from "./ip_pool.ts";
import type { NodeNetworkConfig } from "./pod_network_link.ts";

export const podTable = "wherry_pods";
/** The bridge that connects all pods of the node. */
export const bridgeName = "wherry0";

/** Kubernetes' default node port range. */
const nodePorts = "30000-32767";

/**
 * Builds the NAT rules, which masquerade traffic that leaves the cluster.
 *
 * `neighbours` are the IPs of the nodes that are reached without a tunnel. Connections to their NodePorts are not
 * masqueraded, because a pod behind `externalTrafficPolicy: Local` must see the source IP. Connections to their other
 * ports are masqueraded, because a host's firewall may allow only node IPs.
 *
 * The `to_neighbours` chain handles two kinds of traffic to a neighbour's pods: traffic from the host itself, and
 * traffic that is marked for masquerading (0x4000). The kernel would give that traffic the interface's primary address
 * as its source, but neighbours recognize this node only by `nodeIp`. So the chain sets the source to `nodeIp`, just
 * before the proxy's masquerade rule would run.
 */
export function natRules(
  { podCidr, clusterCidr }: NodeNetworkConfig,
  neighbours: readonly string[] = [],
  nodeIp?: string,
): string {
  const neighbourSnatChain =
    nodeIp === undefined || neighbours.length === 0
      ? ""
      : `  chain to_neighbours {
    type nat hook postrouting priority srcnat - 7; policy accept;
    ip daddr != ${clusterCidr} return
    rt ip nexthop != @neighbours return
    ct mark & 0x4000 == 0x4000 snat to ${nodeIp} fully-random
    ip saddr != ${clusterCidr} ip saddr != ${nodeIp} fib saddr type local snat to ${nodeIp}
  }
`;
  const setElements = neighbours.length === 0 ? "" : `    elements = { ${[...new Set(neighbours)].join(", ")} }\n`;
  return `table ip ${podTable}
delete table ip ${podTable}
table ip ${podTable} {
  set neighbours {
    type ipv4_addr
${setElements}  }
${neighbourSnatChain}  chain postrouting {
    type nat hook postrouting priority srcnat; policy accept;
    ip saddr ${podCidr} ip daddr @neighbours meta l4proto { tcp, udp } th dport ${nodePorts} return
    ip saddr ${podCidr} ip daddr != ${clusterCidr} oifname != "${bridgeName}" masquerade
  }
  chain output {
    type filter hook output priority filter; policy accept;
    oifname "${bridgeName}" icmp type redirect drop
  }
}
`;
}

/** The pods' addresses by the names of their veths. Such a veth carries no other source address. */
export type PodSources = ReadonlyMap<string, string>;

/** Replaces the elements of the sets that `sourceCheckRules` declares. */
export function podSourcesScript(sources: PodSources): string {
  const elementsBySet = {
    checked: [...sources.keys()].map((veth) => `"${veth}"`),
    macs: [...sources].map(([veth, address]) => `"${veth}" . ${macOf(address)}`),
    sources: [...sources].map(([veth, address]) => `"${veth}" . ${address}`),
  };
  return Object.entries(elementsBySet)
    .map(([name, elements]) => {
      const flush = `flush set bridge ${podTable} ${name}\n`;
      return elements.length === 0
        ? flush
        : `${flush}add element bridge ${podTable} ${name} { ${elements.join(", ")} }\n`;
    })
    .join("");
}

/** Reads the output of `nft list set` for the set `sources`. */
export function parsePodSources(listing: string): Map<string, string> {
  const elements = listing.matchAll(/"(whr[0-9a-f]{12})" \. (\d+\.\d+\.\d+\.\d+)/g);
  return new Map([...elements].map(([, veth = "", address = ""]) => [veth, address]));
}

/**
 * Builds the rules that drop frames with a false source, in the table of `bridgeRules`. A false MAC address is dropped
 * with every protocol, because the bridge would learn it. So is a VLAN tag, because a receiver strips the tag 0.
 */
export const sourceCheckRules = `table bridge ${podTable} {
  set checked { type ifname; }
  set macs { type ifname . ether_addr; }
  set sources { type ifname . ipv4_addr; }
  chain check_sources {
    type filter hook prerouting priority dstnat - 5; policy accept;
    iifname != @checked accept
    iifname . ether saddr != @macs drop
    ether type { 0x8100, 0x88a8 } drop
    ether type ip iifname . ip saddr != @sources drop
    ether type arp iifname . arp saddr ip != @sources drop
    ether type arp iifname . arp saddr ether != @macs drop
  }
}
`;

/**
 * Builds the rules that redirect frames between this node's pods to the host, so that they are routed instead of
 * bridged. nftables and conntrack therefore see all pod traffic, with or without br_netfilter.
 */
export function bridgeRules({ podCidr }: NodeNetworkConfig): string {
  return `table bridge ${podTable}
delete table bridge ${podTable}
table bridge ${podTable} {
  chain prerouting {
    type filter hook prerouting priority dstnat; policy accept;
    iifname "whr*" ether type ip meta pkttype other ether daddr set ${macOf(gatewayOf(podCidr))} meta pkttype set host
  }
}
`;
}
