/** The nftables rules that apply to all pod traffic, as nft scripts. Pure; pod_network.ts applies them. */
import { gatewayOf, macOf } from "./ip_pool.ts";
import type { NodeNetworkConfig } from "./pod_network_link.ts";

export const podTable = "wherry_pods";
/** All pods of the node are on it. */
export const bridgeName = "wherry0";

/** Kubernetes' usual ones. */
const nodePorts = "30000-32767";

/**
 * What leaves the cluster does so as the node's own. But at node ports of `neighbours`, nodes that send pods' packets straight to each other, pods keep their
 * address: with externalTrafficPolicy Local the pod behind is to see it. Other ports of theirs are the machine's, whose firewall may know nodes only.
 *
 * Neighbours recognise this node by `nodeIp`, but the kernel would choose the link's primary address. So what the node
 * sends or masquerades (mark 0x4000) to their pods is translated to `nodeIp`, just before the proxy's table would do it.
 */
export function addressRules(
  { podCidr, clusterCidr }: NodeNetworkConfig,
  neighbours: readonly string[] = [],
  nodeIp?: string,
): string {
  const asNode =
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
  const known = neighbours.length === 0 ? "" : `    elements = { ${[...new Set(neighbours)].join(", ")} }\n`;
  return `table ip ${podTable}
delete table ip ${podTable}
table ip ${podTable} {
  set neighbours {
    type ipv4_addr
${known}  }
${asNode}  chain postrouting {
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

/**
 * Pods of one node go through routing, as those of two nodes do: what a pod sends to another one's link is handed to the node instead. So the kernel's rules
 * and its memory of connections see all of it, with br_netfilter and without.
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
