/**
 * How pods on different nodes reach each other. "routes": directly, over a network that all nodes share. "vxlan" and
 * "wireguard": through tunnels. "auto": by the node's default (see `preferredMode` in node_routes.ts). Between two
 * nodes without one, by a route if they share a network, and otherwise by VXLAN.
 */
export const podNetworkModes = ["auto", "routes", "vxlan", "wireguard"] as const;
export type PodNetworkMode = (typeof podNetworkModes)[number];

/**
 * Chooses one mode for two nodes that prefer different modes. The later entry in `podNetworkModes` wins. WireGuard
 * ranks highest because it encrypts. VXLAN is next because it works on any network.
 */
export function commonMode(one: PodNetworkMode, other: PodNetworkMode): PodNetworkMode {
  return podNetworkModes[Math.max(podNetworkModes.indexOf(one), podNetworkModes.indexOf(other))] ?? "auto";
}
