/** Lists the cluster's addresses, which a build must not reach. Does no I/O. */

import type { Node } from "../../../kinds/core/node.ts";
import type { Service } from "../../../kinds/core/service.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { parseIpv4 } from "../../../lib/ipv4.ts";
import { hostReportOf } from "../../../wherry_api/node/host_report.ts";

export interface ClusterAddresses {
  /** The pod and Service CIDRs. */
  readonly networks: readonly string[];
  /** The API addresses of all servers, including servers that have no Node object. */
  readonly apiAddresses: readonly string[];
  readonly nodes: readonly Observed<Node>[];
  readonly services: readonly Observed<Service>[];
}

/**
 * Returns the IPv4 addresses and CIDRs to block. IPv6 is omitted, because the build container's firewall rejects all
 * IPv6 traffic.
 */
export function deniedAddresses({ networks, apiAddresses, nodes, services }: ClusterAddresses): string[] {
  const addresses = [
    ...apiAddresses,
    ...nodes.flatMap(({ status }) => status.addresses?.map(({ address }) => address) ?? []),
    ...nodes.flatMap((node) => hostReportOf(node)?.otherAddresses ?? []),
    ...services.flatMap(({ spec }) => spec.externalIPs ?? []),
    ...services.flatMap(({ status }) => status.loadBalancer?.ingress?.flatMap(({ ip }) => ip ?? []) ?? []),
  ];
  return [...new Set([...networks, ...addresses.filter((address) => parseIpv4(address) !== undefined)])];
}
