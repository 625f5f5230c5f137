/**
 * The addresses that Wherry uses inside a node with IPv6. They never leave it, so every node has the same. Pods have
 * unique local addresses, so resolvers keep preferring IPv4 for a name that has both (RFC 6724).
 */

export const podIpv6Cidr = "fd77:6865:7272::/96";
/** The bridge's address. It is link-local, so that the host never uses it as a source for other traffic. */
export const podIpv6Gateway = "fe80::1";
/** The address that the proxy's IPv6 relays listen on. */
export const relayIpv6Address = "fd77:6865:7272:1::1";
/** The network of a build's steps, inside its builder. */
export const buildStepIpv6Cidr = "fd77:6865:7272:2::/64";

/** A pod's IPv6 address ends in its IPv4 address. */
export const podIpv6Of = (ipv4: string): string => `fd77:6865:7272::${ipv4}`;

/** A node runs one build at a time, and no pod has this address. */
export const builderIpv6Address = "fd77:6865:7272::2";

/** The first 96 bits of every pod's address. */
export const podIpv6Prefix = 0xfd77_6865_7272_0000_0000_0000n;

/** The node IP of a host that has only IPv6. Only the host and its pods reach it. It is RFC 7600's dummy address. */
export const hostLocalNodeIp = "192.0.0.8";

/** The host, as written in a URL, at which other hosts reach a node. */
export function urlHostOf(nodeIp: string, externalIps: readonly string[] = []): string {
  const ipv6 = externalIps.find((address) => address.includes(":"));
  return nodeIp === hostLocalNodeIp && ipv6 !== undefined ? `[${ipv6}]` : nodeIp;
}
