/**
 * The Node annotations that describe a host's ports and networks. They are used to assign each load balancer address to
 * a node on which clients can reach it. node/status/host_report.ts writes them.
 */

import type { Node } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";

export interface HostReport {
  /** The ports on which host processes listen at the node's address, such as "22/TCP". */
  readonly ports: readonly string[];
  /** The subnets that the host is attached to, such as "192.0.2.0/24". */
  readonly networks: readonly string[];
  /** The host's IPv4 addresses other than the node IP. Undefined if it has none. */
  readonly otherAddresses?: readonly string[];
  /** Undefined if the host has no IPv6. */
  readonly ipv6Addresses?: readonly string[];
  /** What gets no IPv6, because it would bypass the owner's firewall rules: "pods", "ports" or both. */
  readonly closedToIpv6?: readonly string[];
}

const portsAnnotation = "wherry.io/taken-ports";
const networksAnnotation = "wherry.io/networks";
const addressesAnnotation = "wherry.io/other-addresses";
const ipv6Annotation = "wherry.io/ipv6-addresses";
const closedAnnotation = "wherry.io/closed-to-ipv6";

const splitList = (text: string) => text.split(",").filter((part) => part !== "");

/** Returns undefined if the node has not reported yet. */
export function hostReportOf({ metadata: { annotations = {} } }: Observed<Node>): HostReport | undefined {
  const ports = annotations[portsAnnotation];
  const networks = annotations[networksAnnotation];
  const otherAddresses = splitList(annotations[addressesAnnotation] ?? "");
  const ipv6Addresses = splitList(annotations[ipv6Annotation] ?? "");
  const closedToIpv6 = splitList(annotations[closedAnnotation] ?? "");
  return ports === undefined || networks === undefined
    ? undefined
    : {
        ports: splitList(ports),
        networks: splitList(networks),
        ...(otherAddresses.length > 0 && { otherAddresses }),
        ...(ipv6Addresses.length > 0 && { ipv6Addresses }),
        ...(closedToIpv6.length > 0 && { closedToIpv6 }),
      };
}

/** The fixed UDP ports of the tunnels between nodes. */
export const tunnelPorts = { vxlan: 4789, wireguard: 51_820 } as const;

/**
 * Whether one of the node's overlay network tunnels uses `port` (such as "4789/UDP"). The tunnel gets its port even if
 * a Service claimed the port first, because all cross-node pod traffic depends on the tunnel.
 */
export const isTunnelPort = (node: Observed<Node>, port: string): boolean =>
  Object.values(tunnelPorts).some((one) => `${one}/UDP` === port) && hostReportOf(node)?.ports.includes(port) === true;

export function hostReportAnnotations({
  ports,
  networks,
  otherAddresses = [],
  ipv6Addresses = [],
  closedToIpv6 = [],
}: HostReport): Record<string, string> {
  return {
    [portsAnnotation]: ports.join(),
    [networksAnnotation]: networks.join(),
    ...(otherAddresses.length > 0 && { [addressesAnnotation]: otherAddresses.join() }),
    ...(ipv6Addresses.length > 0 && { [ipv6Annotation]: ipv6Addresses.join() }),
    ...(closedToIpv6.length > 0 && { [closedAnnotation]: closedToIpv6.join() }),
  };
}

/** The annotations for a merge patch that replaces an earlier report. */
export function hostReportPatch(report: HostReport): Record<string, string | null> {
  return {
    [addressesAnnotation]: null,
    [ipv6Annotation]: null,
    [closedAnnotation]: null,
    ...hostReportAnnotations(report),
  };
}
