/**
 * Applies NetworkPolicy egress rules to connections from pods to Wherry's ingress proxy. The proxy is a host process,
 * but NetworkPolicies are usually written for clusters where the ingress controller is a pod. To keep such policies
 * working, a pod may connect to the proxy if an egress rule allows either of these:
 * - the node or Gateway IP that the pod connects to
 * - the pods of ingress-nginx or Traefik, even if neither is installed
 */

import { matchesSelector } from "../kinds/meta/label_selector.ts";
import type { NetworkPolicyPeer } from "../kinds/networking/network_policy.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import { parseIp } from "../lib/ip.ts";
import { mergeRanges } from "./ranges.ts";
import { addressText, ipBlockRanges, type PolicyRule } from "./rule_text.ts";

type Labels = Readonly<Record<string, string>>;
type Peer = DeepReadonly<NetworkPolicyPeer>;

/** An IPv4 address and TCP port at which Ingresses or Gateways are served. */
export interface Frontend {
  readonly address: string;
  readonly port: number;
}

export interface ProxyInputs {
  readonly clusterCidr: string;
  readonly frontends: readonly Frontend[];
  readonly namespaces: ReadonlyMap<string, Labels>;
}

/**
 * The proxy's internal address. Each node DNATs connections for its ingress ports to this address, and keeps the port
 * (see proxy/DESIGN.md).
 */
export const proxyAddress = "169.254.43.1";

const nameLabel = "app.kubernetes.io/name";
const instanceLabel = "app.kubernetes.io/instance";
/** For each public port, the number and name of the container port behind it. */
type ContainerPorts = Readonly<Record<number, readonly (number | string)[]>>;
const nginxPorts: ContainerPorts = { 80: [80, "http"], 443: [443, "https"] };
const traefikPorts: ContainerPorts = { 80: [8000, "web"], 443: [8443, "websecure"] };

/** The namespaces, labels and ports of well-known ingress controllers, as their Helm charts and k3s install them. */
const knownControllers = [
  {
    namespace: "ingress-nginx",
    labels: {
      [nameLabel]: "ingress-nginx",
      [instanceLabel]: "ingress-nginx",
      "app.kubernetes.io/component": "controller",
    },
    ports: nginxPorts,
  },
  ...["traefik", "kube-system"].map((namespace) => ({
    namespace,
    labels: { [nameLabel]: "traefik", [instanceLabel]: `traefik-${namespace}` },
    ports: traefikPorts,
  })),
];

/**
 * Whether the peer's selectors match the pod. `policyNamespace` is the NetworkPolicy's namespace.
 *
 * The caller may pass an entry of `knownControllers` instead of a real pod, so the pod's namespace may not exist. In
 * that case, the namespace selector is matched against labels that commonly hold a namespace's name.
 */
export function selectsPod(
  { namespaceSelector, podSelector = {} }: Peer,
  policyNamespace: string,
  namespaces: ProxyInputs["namespaces"],
  { namespace, labels }: { readonly namespace: string; readonly labels: Labels },
): boolean {
  const assumedLabels = { "kubernetes.io/metadata.name": namespace, [nameLabel]: namespace, name: namespace };
  const isInNamespace =
    namespaceSelector === undefined
      ? namespace === policyNamespace
      : matchesSelector(namespaceSelector, namespaces.get(namespace) ?? assumedLabels);
  return isInNamespace && matchesSelector(podSelector, labels);
}

/** Returns the well-known ingress controllers that the peer selects. */
export function selectedControllers(peer: Peer, policyNamespace: string, namespaces: ProxyInputs["namespaces"]) {
  if (peer.ipBlock !== undefined) return [];
  return knownControllers.filter((controller) => selectsPod(peer, policyNamespace, namespaces, controller));
}

/**
 * Converts an egress rule into the nft rules that allow traffic to the proxy. `namespace` is the policy's namespace.
 * rule_text.ts builds the nft rules for all other destinations.
 */
export function proxyNftRules({ peers, ports }: PolicyRule, namespace: string, inputs: ProxyInputs): string[] {
  const allowsPort = (wanted: number | string) =>
    ports.length === 0 ||
    ports.some(({ protocol = "TCP", port, endPort }) => {
      if (protocol !== "TCP") return false;
      if (typeof port !== "number" || typeof wanted !== "number") return port === undefined || port === wanted;
      return port <= wanted && wanted <= (endPort ?? port);
    });
  const controllers = peers.flatMap((peer) => selectedControllers(peer, namespace, inputs.namespaces));
  const isAllowedAtAnyAddress = (port: number) =>
    peers.length === 0
      ? [port, ...(nginxPorts[port] ?? [])].some(allowsPort)
      : controllers.some((controller) => [port, ...(controller.ports[port] ?? [])].some(allowsPort));
  const blocks = mergeRanges(peers.flatMap(({ ipBlock }) => (ipBlock === undefined ? [] : ipBlockRanges(ipBlock))));
  const isInBlock = (address: string) => {
    const value = parseIp(address)?.value ?? -1n;
    return blocks.some(({ from, to }) => from <= value && value <= to);
  };

  const proxyPorts = [...new Set([80, 443, ...inputs.frontends.map(({ port }) => port)])].sort((a, b) => a - b);
  const frontends = inputs.frontends
    .filter(({ address, port }) => isAllowedAtAnyAddress(port) || (allowsPort(port) && isInBlock(address)))
    .map(({ address, port }) => `${address} . ${port}`);
  const rule = (match: string, elements: readonly (number | string)[]) =>
    elements.length === 0 ? [] : [`${match} { ${[...new Set(elements)].join(", ")} } return`];
  const toThisNode = `ip daddr ${proxyAddress}`;
  return [
    // Match connections to this node's proxy, at any of the node's addresses.
    ...rule(`${toThisNode} tcp dport`, proxyPorts.filter(isAllowedAtAnyAddress)),
    ...rule(
      `${toThisNode} ct original ip daddr { ${blocks.map(addressText).join(", ")} } tcp dport`,
      blocks.length === 0 ? [] : proxyPorts.filter(allowsPort),
    ),
    // Match connections to other nodes and to Gateway addresses. Exclude connections that a Service or a host port has
    // DNATed to a pod.
    ...rule(
      `ip daddr != ${inputs.clusterCidr} meta l4proto tcp ct original ip daddr . ct original proto-dst`,
      frontends.sort(),
    ),
  ];
}
