/**
 * IP arithmetic for the node's pod CIDR. This module stores nothing: callers read the IPs in use from the labels of
 * existing sandboxes.
 */
import { formatIpv4, ipv4Octets, parseIpv4 } from "../../lib/ipv4.ts";

export function parseAddress(text: string): number | undefined {
  return parseIpv4(text, { allowLeadingZeros: true });
}

interface Network {
  readonly first: number;
  readonly size: number;
  readonly prefix: number;
}

function parseNetwork(cidr: string): Network {
  const [address = "", prefix = ""] = cidr.split("/");
  const first = parseAddress(address);
  const bits = Number(prefix);
  if (first === undefined || prefix === "" || !Number.isInteger(bits) || bits < 8 || bits > 30)
    throw new Error(`Cannot use "${cidr}" as a pod network: expected an IPv4 network with a prefix of /8 to /30`);
  const size = 2 ** (32 - bits);
  return { first: Math.floor(first / size) * size, size, prefix: bits };
}

/** The bridge's IP, which is the first host address of the pod CIDR. */
export function gatewayOf(podCidr: string): string {
  return formatIpv4(parseNetwork(podCidr).first + 1);
}

/**
 * Returns the next free IP after `lastAllocated`, wrapping around, or undefined if all are taken. All IPs include a
 * prefix length, as in "10.42.0.7/24". The network, gateway and broadcast addresses are never returned.
 */
export function nextAddress(
  podCidr: string,
  taken: ReadonlySet<string>,
  lastAllocated: string | undefined,
): string | undefined {
  const { first, size, prefix } = parseNetwork(podCidr);
  const lowest = first + 2;
  const usableCount = size - 3;
  const lastValue = lastAllocated === undefined ? undefined : parseAddress(lastAllocated.split("/")[0] ?? "");
  const start = lastValue !== undefined && lastValue >= lowest && lastValue < first + size - 1 ? lastValue + 1 : lowest;
  for (let step = 0; step < usableCount; step++) {
    const candidate = `${formatIpv4(lowest + ((start - lowest + step) % usableCount))}/${prefix}`;
    if (!taken.has(candidate)) return candidate;
  }
  return undefined;
}

/**
 * A locally administered MAC address derived from the IP, so that cached ARP entries stay valid when the IP is reused.
 */
export function macOf(address: string): string {
  const value = parseAddress(address.split("/")[0] ?? "");
  if (value === undefined) throw new Error(`Cannot derive a MAC address from "${address}": not an IPv4 address`);
  const octets = ipv4Octets(formatIpv4(value));
  return ["0a", "58", ...octets.map((octet) => octet.toString(16).padStart(2, "0"))].join(":");
}
