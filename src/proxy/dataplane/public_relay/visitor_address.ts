import { CidrSet, parseCidr } from "../../../lib/cidr/cidr_set.ts";
import { formatIp } from "../../../lib/ip.ts";
import type { ProxyState } from "../../state.ts";

/** The IPv4 ranges that only local networks use (RFC 6890). The ranges for documentation count as public. */
const localRanges = [
  "0.0.0.0/8",
  "10.0.0.0/8",
  "100.64.0.0/10",
  "127.0.0.0/8",
  "169.254.0.0/16",
  "172.16.0.0/12",
  "192.0.0.0/24",
  "192.168.0.0/16",
  "198.18.0.0/15",
  "224.0.0.0/3",
];

/** The addresses that a relay must not claim for a visitor, because allow-lists and apps trust them. */
export function localNetworksOf({ serviceCidr, clusterCidr, otherClusterIps = [], http }: ProxyState): CidrSet {
  const clusterNetworks = http?.settings?.clusterNetworks ?? [];
  return new CidrSet([...localRanges, serviceCidr, clusterCidr, ...otherClusterIps, ...clusterNetworks]);
}

/** Returns the canonical form of a visitor's address, or undefined if it is not a public address. */
export function publicAddress(claimed: string, localNetworks: CidrSet): string | undefined {
  const ip = claimed.includes("/") ? undefined : parseCidr(claimed);
  // Only 2000::/3 is the IPv6 internet. That excludes loopback, link-local, unique local and translated addresses.
  if (ip === undefined || (ip.family === "IPv6" && ip.value >> 125n !== 1n)) return undefined;
  const address = formatIp(ip);
  return localNetworks.has(address) ? undefined : address;
}
