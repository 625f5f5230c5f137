import { publishedPortsOf } from "../../additions/wherry_api/networking/held_ports.ts";
import { ingressReadyCondition } from "../../ingress/node_condition.ts";
import type { Node } from "../../kinds/core/node.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isOlderRelease } from "../../lib/version.ts";

/** Kubernetes' label for nodes that receive no external traffic. */
const excludedLabel = "node.kubernetes.io/exclude-from-external-load-balancers";

/** The sorted addresses of the nodes that serve Ingresses: each node's ExternalIP, or else its InternalIP. */
export function servingAddresses(nodes: readonly Observed<Node>[]): string[] {
  const addresses = nodes.flatMap(({ metadata, status }) => {
    const isTrue = (type: string) => status.conditions?.some((entry) => entry.type === type && entry.status === "True");
    if (
      !isTrue("Ready") ||
      !isTrue(ingressReadyCondition) ||
      metadata.deletionTimestamp !== undefined ||
      metadata.labels?.[excludedLabel] !== undefined
    )
      return [];
    const addressOfType = (type: string) => status.addresses?.find((entry) => entry.type === type)?.address;
    return addressOfType("ExternalIP") ?? addressOfType("InternalIP") ?? [];
  });
  return [...new Set(addresses)].sort();
}

/**
 * Returns the sorted names of the ingress nodes whose Wherry version is too old for TCP, UDP and TLS listeners, client
 * certificates and BackendTLSPolicies. Wherry added those features when it moved to Kubernetes 1.37, so a node is
 * outdated if it reports an older kubelet version. The check uses the kubelet version because Wherry's own version does
 * not show whether a development build has the features.
 */
export function outdatedNodes(nodes: readonly Observed<Node>[]): string[] {
  const isOutdated = ({ status: { nodeInfo, conditions } }: Observed<Node>) =>
    conditions?.some(({ type }) => type === ingressReadyCondition) &&
    isOlderRelease(nodeInfo?.kubeletVersion?.replace(/^v/, "") ?? "", "1.37.0");
  return nodes.flatMap((node) => (isOutdated(node) ? node.metadata.name : [])).sort();
}

/**
 * Returns a message for each of the ports 80 and 443 that a LoadBalancer Service claimed first. Traffic to such a port
 * goes to that Service instead of the ingress proxy.
 */
export function shadowedPortMessages(services: readonly Observed<Service>[], addresses: readonly string[]): string[] {
  return services.flatMap((service) => {
    const { metadata, status } = service;
    if (!status.loadBalancer?.ingress?.some(({ ip }) => ip !== undefined && addresses.includes(ip))) return [];
    const ports = publishedPortsOf(service).flatMap(({ port }) => (port === 80 || port === 443 ? port : []));
    const holder = `a LoadBalancer Service in namespace "${metadata.namespace}"`;
    return ports.map((port) => `port ${port} of the nodes is forwarded to ${holder}`);
  });
}
