/**
 * Chooses the path to another node's pods: a direct route if both nodes share a network, and otherwise a tunnel. Pure;
 * pod_routes.ts applies it.
 */
import { tunnelPorts } from "../../kinds/core/host_report.ts";
import { gatewayOf, macOf } from "./ip_pool.ts";
import type { NodeRoute } from "./pod_network_link.ts";

/** What the kernel says of the way to a node. */
export interface Underlay {
  /** No router is in between. */
  readonly isOnLink: boolean;
  readonly device: string;
  /** The largest packet that reaches the node. */
  readonly mtu: number;
  /** What the first link would take. */
  readonly linkMtu: number;
}

export type NodePath = NodeRoute & {
  readonly kind: "direct" | "vxlan" | "wireguard";
  readonly mtu: number;
  readonly linkMtu: number;
};

export const vxlan = { device: "wherry-vxlan", port: tunnelPorts.vxlan, vni: 4242 } as const;
export const wireguard = { device: "wherry-wg", port: tunnelPorts.wireguard } as const;
/** Outer IPv4 and UDP, and what the tunnel puts before the packet: VXLAN's header and an Ethernet frame's; WireGuard's header and seal. */
const overhead = { direct: 0, vxlan: 20 + 8 + 8 + 14, wireguard: 20 + 8 + 32 } as const;
/** The routing protocol that marks our routes to other nodes' pods: one of those that nobody has registered. */
export const routeProtocol = 199;

export function nodePathOf(route: NodeRoute, { isOnLink, mtu, linkMtu }: Underlay): NodePath {
  const { mode } = route;
  if (mode === "routes" && !isOnLink)
    throw new Error(
      `node ${route.nodeName} (${route.via}) is on another network: start all servers with --pod-network auto`,
    );
  const kind = mode === "auto" ? (isOnLink ? "direct" : "vxlan") : mode === "routes" ? "direct" : mode;
  if (kind === "wireguard" && route.publicKey === undefined)
    throw new Error(
      `node ${route.nodeName} has not published a WireGuard key: start it with --pod-network wireguard too`,
    );
  return { ...route, kind, mtu: mtu - overhead[kind], linkMtu: linkMtu - overhead[kind] };
}

/** The other node's end of the tunnel: the first address of its pods' network, which no pod has. */
const farEnd = ({ podCidr }: NodeRoute) => podCidr.replace(/\/.*/, "");

/** For `ip route replace`. Whoever calls from this node does so from its pods' network, so that the answer takes the tunnel too. */
export function routeText(nodePath: NodePath, ownPodCidr: string): string {
  const { kind, podCidr, via, mtu, linkMtu } = nodePath;
  const source = `src ${gatewayOf(ownPodCidr)}`;
  const nodePaths = {
    direct: `via ${via}`,
    vxlan: `via ${farEnd(nodePath)} dev ${vxlan.device} onlink ${source}`,
    wireguard: `dev ${wireguard.device} ${source}`,
  };
  // A tunnel's device serves nodes behind different networks.
  const limit = kind !== "direct" || mtu < linkMtu ? ` mtu ${mtu}` : "";
  return `${podCidr} ${nodePaths[kind]} proto ${routeProtocol}${limit}`;
}

/** As readKernelRoutes shows it. */
export function shownRoute(nodePath: NodePath): string {
  const { kind, podCidr, via } = nodePath;
  return `${podCidr} ${kind === "wireguard" ? `dev ${wireguard.device}` : `via ${kind === "direct" ? via : farEnd(nodePath)}`}`;
}

/** For `ip -batch`: who is at the other ends. Nothing has to be learned or asked for. */
export function vxlanNeighbours(nodePaths: readonly NodePath[]): string[] {
  return nodePaths.map(
    (nodePath) =>
      `neigh replace ${farEnd(nodePath)} lladdr ${macOf(farEnd(nodePath))} dev ${vxlan.device} nud permanent`,
  );
}

/** For `bridge -batch`. */
export function vxlanTargets(nodePaths: readonly NodePath[]): string[] {
  return nodePaths.map(
    (nodePath) => `fdb replace ${macOf(farEnd(nodePath))} dev ${vxlan.device} dst ${nodePath.via} self permanent`,
  );
}

/** For `ip`: this node's end. */
export function vxlanDevice(nodeIp: string, podCidr: string): string {
  const mac = macOf(podCidr.replace(/\/.*/, ""));
  return `link add ${vxlan.device} address ${mac} type vxlan id ${vxlan.vni} dstport ${vxlan.port} local ${nodeIp} nolearning`;
}

/** Shorter than the 30 s after which NAT gateways commonly forget a UDP flow. */
const keepaliveSeconds = 25;

/** The public keys of the peers that have completed a handshake, from the output of `wg show DEVICE latest-handshakes`. */
export function peersWithHandshake(shown: string): Set<string> {
  return new Set([...shown.matchAll(/^(\S+)\s+[1-9]\d*$/gm)].map(([, publicKey = ""]) => publicKey));
}

/**
 * For `wg syncconf`. A roaming peer in `known` gets no endpoint, so that the kernel keeps the one that it has learned.
 * That peer's keepalives correct it if the peer moves.
 */
export function wireguardConfig(
  privateKey: string,
  nodePaths: readonly NodePath[],
  {
    mayRoam = false,
    known = new Set(),
  }: { readonly mayRoam?: boolean | undefined; readonly known?: ReadonlySet<string> } = {},
): string {
  const peers = nodePaths.map(({ publicKey = "", podCidr, via, mayRoam: roams }) => {
    const endpoint = roams && known.has(publicKey) ? "" : `Endpoint = ${via}:${wireguard.port}\n`;
    const keepalive = mayRoam ? `PersistentKeepalive = ${keepaliveSeconds}\n` : "";
    return `[Peer]\nPublicKey = ${publicKey}\nAllowedIPs = ${podCidr}\n${endpoint}${keepalive}`;
  });
  return `[Interface]\nPrivateKey = ${privateKey}\nListenPort = ${wireguard.port}\n${peers.join("")}`;
}
