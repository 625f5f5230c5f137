/**
 * Chooses the path to another node's pods: a direct route if both nodes share a network, and otherwise a tunnel. This
 * module does no I/O. pod_routes.ts configures the kernel.
 */
import { tunnelPorts } from "../../wherry_api/node/host_report.ts";
import { wireguardAdvice } from "../../wherry_api/node/wireguard.ts";
import type { TrialPeer } from "../../wherry_api/node/wireguard_check.ts";
import { gatewayOf, macOf } from "./ip_pool.ts";
import type { NodeRoute } from "./pod_network_link.ts";

/** The underlying network path to a node. */
export interface Underlay {
  /** True if the node is reachable without a router. */
  readonly isOnLink: boolean;
  readonly device: string;
  /** The path MTU to the node. */
  readonly mtu: number;
  /** The MTU of the outgoing interface. */
  readonly linkMtu: number;
}

export type NodePath = NodeRoute & {
  readonly kind: "direct" | "vxlan" | "wireguard";
  readonly mtu: number;
  readonly linkMtu: number;
};

export const vxlan = { device: "wherry-vxlan", port: tunnelPorts.vxlan, vni: 4242 } as const;
export const wireguard = { device: "wherry-wg", port: tunnelPorts.wireguard } as const;
/**
 * Encapsulation overhead: the outer IPv4 and UDP headers, plus the VXLAN and Ethernet headers, or WireGuard's header
 * and authentication tag.
 */
const overhead = { direct: 0, vxlan: 20 + 8 + 8 + 14, wireguard: 20 + 8 + 32 } as const;
/** An unassigned routing protocol number, which marks Wherry's routes to other nodes' pods. */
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
      route.isPublicPair
        ? `node ${route.nodeName} has not published a WireGuard key: check that it runs, with this version of Wherry. ${wireguardAdvice}`
        : `node ${route.nodeName} has not published a WireGuard key: start it with --pod-network wireguard too`,
    );
  return { ...route, kind, mtu: mtu - overhead[kind], linkMtu: linkMtu - overhead[kind] };
}

/** The other node's tunnel address. It is the network address of that node's pod CIDR, so it never belongs to a pod. */
const tunnelAddress = ({ podCidr }: NodeRoute) => podCidr.replace(/\/.*/, "");

/**
 * Builds the arguments for `ip route replace`. A tunnel route sets its source address to the IP of this node's pod
 * bridge. That IP is inside the pod CIDR, so replies to connections from the host come back through the tunnel too.
 */
export function ipRouteArguments(nodePath: NodePath, ownPodCidr: string): string {
  const { kind, podCidr, via, mtu, linkMtu } = nodePath;
  const source = `src ${gatewayOf(ownPodCidr)}`;
  const nextHops = {
    direct: `via ${via}`,
    vxlan: `via ${tunnelAddress(nodePath)} dev ${vxlan.device} onlink ${source}`,
    wireguard: `dev ${wireguard.device} ${source}`,
  };
  // A tunnel route always sets its own MTU, because all peers share one tunnel device but may have different path MTUs.
  const mtuOption = kind !== "direct" || mtu < linkMtu ? ` mtu ${mtu}` : "";
  return `${podCidr} ${nextHops[kind]} proto ${routeProtocol}${mtuOption}`;
}

/** The route in the format of `readKernelRoutes`. */
export function kernelRouteText(nodePath: NodePath): string {
  const { kind, podCidr, via } = nodePath;
  return `${podCidr} ${kind === "wireguard" ? `dev ${wireguard.device}` : `via ${kind === "direct" ? via : tunnelAddress(nodePath)}`}`;
}

/** `ip -batch` commands that add a permanent neighbour entry for each peer, so that no ARP is needed. */
export function vxlanNeighbourCommands(nodePaths: readonly NodePath[]): string[] {
  return nodePaths.map(
    (nodePath) =>
      `neigh replace ${tunnelAddress(nodePath)} lladdr ${macOf(tunnelAddress(nodePath))} dev ${vxlan.device} nud permanent`,
  );
}

/** `bridge -batch` commands that map each peer's MAC address to its node IP. */
export function vxlanFdbCommands(nodePaths: readonly NodePath[]): string[] {
  return nodePaths.map(
    (nodePath) =>
      `fdb replace ${macOf(tunnelAddress(nodePath))} dev ${vxlan.device} dst ${nodePath.via} self permanent`,
  );
}

/** The `ip` command that creates this node's VXLAN device. */
export function vxlanDeviceCommand(nodeIp: string, podCidr: string): string {
  const mac = macOf(podCidr.replace(/\/.*/, ""));
  return `link add ${vxlan.device} address ${mac} type vxlan id ${vxlan.vni} dstport ${vxlan.port} local ${nodeIp} nolearning`;
}

/**
 * The WireGuard keepalive interval. It is below 30 s, because NAT gateways commonly drop a UDP mapping that has been
 * idle for that long.
 */
const keepaliveSeconds = 25;

/**
 * The public keys of the peers that have completed a handshake, from the output of `wg show DEVICE latest-handshakes`.
 */
export function peersWithHandshake(output: string): Set<string> {
  return new Set([...output.matchAll(/^(\S+)\s+[1-9]\d*$/gm)].map(([, publicKey = ""]) => publicKey));
}

/**
 * Builds the configuration for `wg syncconf`.
 * - If this node may be behind NAT, it sends keepalives.
 * - If a peer may be behind NAT and has completed a handshake, its endpoint is omitted. The kernel then keeps the
 *   endpoint that it learned from the peer's packets.
 * - A trial peer has no allowed IPs, so it exchanges only handshakes and the keepalives that start them.
 */
export function wireguardConfig(
  privateKey: string,
  nodePaths: readonly NodePath[],
  {
    mayRoam: mayBeBehindNat = false,
    handshakenPeers = new Set(),
    trialPeers = [],
  }: {
    readonly mayRoam?: boolean | undefined;
    readonly handshakenPeers?: ReadonlySet<string>;
    readonly trialPeers?: readonly TrialPeer[];
  } = {},
): string {
  const peers = nodePaths.map(({ publicKey = "", podCidr, via, mayRoam: peerMayBeBehindNat }) => {
    const endpoint =
      peerMayBeBehindNat && handshakenPeers.has(publicKey) ? "" : `Endpoint = ${via}:${wireguard.port}\n`;
    const keepalive = mayBeBehindNat ? `PersistentKeepalive = ${keepaliveSeconds}\n` : "";
    return `[Peer]\nPublicKey = ${publicKey}\nAllowedIPs = ${podCidr}\n${endpoint}${keepalive}`;
  });
  for (const { publicKey, via } of trialPeers)
    if (!nodePaths.some((nodePath) => nodePath.publicKey === publicKey))
      peers.push(`[Peer]\nPublicKey = ${publicKey}\nEndpoint = ${via}:${wireguard.port}\nPersistentKeepalive = 1\n`);
  return `[Interface]\nPrivateKey = ${privateKey}\nListenPort = ${wireguard.port}\n${peers.join("")}`;
}
