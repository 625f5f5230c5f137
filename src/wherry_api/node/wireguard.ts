/** Which pairs of nodes use WireGuard without a flag. See "Traffic between nodes" in node/DESIGN.md. */
import type { Node } from "../../kinds/core/node.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isRoutableIpv4 } from "../../lib/ipv4.ts";
import { tunnelPorts } from "./host_report.ts";
import { modeAnnotation } from "./pod_network.ts";

/** "true" if the node's public pairs use WireGuard. A node gets it when it joins, or from the owner. */
export const wireguardDefaultAnnotation = "wherry.io/wireguard-default";
/** "true" if `--pod-network` is "vxlan". `modeAnnotation` cannot tell, because "auto" asks for VXLAN too. */
export const vxlanChosenAnnotation = "wherry.io/vxlan-chosen";

export const checkHandshakeCommand = "wherry doctor --wireguard";
export const useWireguardCommand = `wherry annotate nodes --all --overwrite ${wireguardDefaultAnnotation}=true`;

/** What every failure of WireGuard between public nodes ends with. */
export const wireguardAdvice =
  `WireGuard needs the package wireguard-tools and the kernel's module on each node, and UDP port ${tunnelPorts.wireguard} ` +
  "open between the nodes, also in your provider's firewall. To send pod traffic unencrypted instead, use --pod-network vxlan";

/** The tunnel would take the port from such a Service, which is usually a VPN's. */
export const publishesWireguardPort = ({ spec }: Observed<Service>): boolean =>
  spec.type === "LoadBalancer" &&
  (spec.ports ?? []).some(({ port, protocol }) => port === tunnelPorts.wireguard && protocol === "UDP");

export const internalIpOf = ({ status }: Observed<Node>): string | undefined =>
  status.addresses?.find(({ type }) => type === "InternalIP")?.address;

/** Whether the node has a publicly routable node IP, and `--pod-network auto`. Two such nodes are a public pair. */
export function isPublicAndAutomatic(node: Observed<Node>): boolean {
  const annotations = node.metadata.annotations ?? {};
  const mode = annotations[modeAnnotation];
  const isChosen = mode === "routes" || mode === "wireguard" || annotations[vxlanChosenAnnotation] === "true";
  return !isChosen && isRoutableIpv4(internalIpOf(node) ?? "");
}

export const hasWireguardDefault = ({ metadata }: Observed<Node>): boolean =>
  metadata.annotations?.[wireguardDefaultAnnotation] === "true";

/** The nodes of the public pairs that do not use WireGuard, because a version before 0.7.0 has joined both. */
export function unencryptedPublicNodes(nodes: readonly Observed<Node>[]): Observed<Node>[] {
  const unmarked = nodes.filter((node) => isPublicAndAutomatic(node) && !hasWireguardDefault(node));
  return unmarked.length > 1 ? unmarked : [];
}
