import { ingressReadyCondition, unavailablePorts } from "../../ingress/node_condition.ts";
import type { Node } from "../../kinds/core/node.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import {
  formatPort,
  heldPortsOf,
  isKubernetesService,
  isReservedForHttp,
  publishedPortsOf,
} from "../../wherry_api/networking/held_ports.ts";
import { isPodTerminal, type ObservedPod } from "../pod_state.ts";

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

/** A port of a node whose traffic does not reach the ingress proxy. */
export interface TakenPort {
  readonly port: number;
  /** The node's entry in `servingAddresses`. */
  readonly address: string;
  /** Absent for a host process, which the node's own condition names. */
  readonly message?: string;
}

/** Finds what holds ports 80 and 443: a host process, or a LoadBalancer Service or pod that claimed the port first. */
export function takenIngressPorts(
  nodes: readonly Observed<Node>[],
  services: readonly Observed<Service>[],
  hostPortPods: readonly ObservedPod[],
): TakenPort[] {
  const reservedPorts = heldPortsOf(services.find(isKubernetesService));
  return nodes.flatMap((node) => {
    const [address] = servingAddresses([node]);
    if (address === undefined) return [];
    return [80, 443].flatMap((port): TakenPort[] => {
      const name = formatPort({ port });
      const service = services.find(
        (one) =>
          one.status.loadBalancer?.ingress?.some(({ ip }) => hasAddress(node, ip)) &&
          publishedPortsOf(one).some((published) => formatPort(published) === name),
      );
      const pod = hostPortPods.find(
        (one) =>
          one.spec.nodeName === node.metadata.name &&
          !isPodTerminal(one) &&
          hasPublicHostPort(one, port, node) &&
          !isReservedForHttp(reservedPorts, name, one.metadata.namespace),
      );
      const message =
        (service &&
          `port ${port} of the nodes is forwarded to a LoadBalancer Service in namespace "${service.metadata.namespace}"`) ??
        (pod &&
          `on node ${node.metadata.name} port ${port} is a host port of a pod in namespace "${pod.metadata.namespace}"`);
      if (message !== undefined) return [{ port, address, message }];
      return unavailablePorts(node).has(port) ? [{ port, address }] : [];
    });
  });
}

/** Behind NAT, what holds the port at the node's private address also holds it at the public one. */
const hasAddress = ({ status }: Observed<Node>, ip: string | undefined) =>
  status.addresses?.some(({ address }) => address === ip) === true;

const hasPublicHostPort = ({ spec }: ObservedPod, port: number, node: Observed<Node>) =>
  !spec.hostNetwork &&
  spec.containers.some(({ ports = [] }) =>
    ports.some(
      ({ hostPort, protocol = "TCP", hostIP = "" }) =>
        hostPort === port && protocol === "TCP" && (["", "0.0.0.0"].includes(hostIP) || hasAddress(node, hostIP)),
    ),
  );
