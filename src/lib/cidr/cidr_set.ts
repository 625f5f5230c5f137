import { formatIp, type IpNumber, parseIp } from "../ip.ts";
import { podIpv6Prefix } from "../node_ipv6.ts";

/** A range of addresses. `value` is its first address. */
export interface Cidr extends IpNumber {
  readonly prefixLength: number;
}

const addressBits = { IPv4: 32, IPv6: 128 } as const;

/**
 * Parses "10.0.0.0/8", "2001:db8::/32" or a bare address. Clears the host bits, and converts an IPv4-mapped IPv6 range
 * to IPv4.
 */
export function parseCidr(text: string): Cidr | undefined {
  const [address = "", length, ...extra] = text.split("/");
  const ip = parseIp(address);
  if (ip === undefined || extra.length > 0 || (length !== undefined && !/^\d{1,3}$/.test(length))) return undefined;
  const prefixLength = length === undefined ? addressBits[ip.family] : Number(length);
  if (prefixLength > addressBits[ip.family]) return undefined;
  const hostBits = BigInt(addressBits[ip.family] - prefixLength);
  const value = (ip.value >> hostBits) << hostBits;
  if (ip.family === "IPv6" && value >> 32n === 0xffffn)
    return { family: "IPv4", value: value & 0xffffffffn, prefixLength: prefixLength - 96 };
  return { family: ip.family, value, prefixLength };
}

/** Parses a socket's peer address, which may have a zone ("fe80::1%eth0"). A pod counts as its IPv4 address. */
function parseAddress(address: string): Cidr | undefined {
  const ip = address.includes("/") ? undefined : parseCidr(address.replace(/%.*$/, ""));
  const isPod = ip?.family === "IPv6" && ip.value >> 32n === podIpv6Prefix;
  return isPod ? { family: "IPv4", value: ip.value & 0xffffffffn, prefixLength: 32 } : ip;
}

/**
 * Returns the key for per-client limits: the IPv4 address, or the /64 prefix of an IPv6 address. The prefix is used
 * because one subscriber usually has a whole /64.
 */
export function clientKey(address: string): string {
  const ip = address.includes(":") ? parseAddress(address) : undefined;
  if (ip === undefined) return address;
  return ip.family === "IPv4" ? formatIp(ip) : `${formatIp({ family: "IPv6", value: (ip.value >> 64n) << 64n })}/64`;
}

/** A set of address ranges. Invalid ranges are ignored. An IPv4 range never matches an IPv6 address, and vice versa. */
export class CidrSet {
  /** For each family: the prefixes, grouped by their number of host bits. */
  readonly #prefixes = { IPv4: new Map<bigint, Set<bigint>>(), IPv6: new Map<bigint, Set<bigint>>() };

  constructor(cidrs: readonly string[]) {
    for (const { family, value, prefixLength } of cidrs.flatMap((text) => parseCidr(text) ?? [])) {
      const hostBits = BigInt(addressBits[family] - prefixLength);
      const groups = this.#prefixes[family];
      groups.set(hostBits, (groups.get(hostBits) ?? new Set<bigint>()).add(value >> hostBits));
    }
  }

  has(address: string): boolean {
    if (this.#prefixes.IPv4.size + this.#prefixes.IPv6.size === 0) return false;
    const ip = parseAddress(address);
    if (ip === undefined) return false;
    for (const [hostBits, prefixes] of this.#prefixes[ip.family]) if (prefixes.has(ip.value >> hostBits)) return true;
    return false;
  }
}

/** Whether the text is an IPv4 or IPv6 address. */
export const isAddress = (text: string): boolean => parseAddress(text) !== undefined;
