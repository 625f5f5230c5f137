/** Lists the cluster's addresses, which a build must not reach. Does no I/O. */

import type { Node } from "../../../kinds/core/node.ts";
import type { Service } from "../../../kinds/core/service.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { ipFamily } from "../../../lib/ip.ts";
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

/** Returns the IPv4 addresses and CIDRs to block. */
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

export function deniedIpv6Addresses(nodes: ClusterAddresses["nodes"]): string[] {
  return nodes
    .flatMap((node) => [
      ...(node.status.addresses ?? []).map(({ address }) => address),
      ...(hostReportOf(node)?.ipv6Addresses ?? []),
    ])
    .filter((address) => ipFamily(address) === "IPv6");
}
