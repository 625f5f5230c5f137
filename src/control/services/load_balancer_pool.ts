/** The IPv4 addresses of `--load-balancer-pool`, which are assigned to LoadBalancer Services. */
import { cidrFamily, formatIp, ipFamily, parseCidr, parseIp } from "../../lib/ip.ts";

interface AddressRange {
  readonly first: bigint;
  readonly last: bigint;
}

const formatAddress = (value: bigint) => formatIp({ family: "IPv4", value });
const parseIpv4Value = (address: string) => (ipFamily(address) === "IPv4" ? parseIp(address)?.value : undefined);

/** Parses "192.0.2.100-192.0.2.120", "192.0.2.128/28" or a single address. Returns undefined for anything else. */
function parseRange(part: string): AddressRange | undefined {
  if (cidrFamily(part) === "IPv4") {
    const network = parseCidr(part);
    if (network === undefined || network.value !== network.address.value) return undefined;
    return { first: network.value, last: network.value + (1n << BigInt(32 - network.length)) - 1n };
  }
  const [from = "", to = from, ...extra] = part.split("-").map((address) => address.trim());
  const first = parseIpv4Value(from);
  const last = parseIpv4Value(to);
  return first === undefined || last === undefined || first > last || extra.length > 0 ? undefined : { first, last };
}

export class AddressPool {
  readonly #ranges: readonly AddressRange[];
  readonly #text: string;

  private constructor(ranges: readonly AddressRange[], parts: readonly string[]) {
    this.#ranges = ranges;
    this.#text = parts.join(",");
  }

  /** Returns undefined if a part is not an IPv4 range, CIDR or address. */
  static parse(parts: readonly string[]): AddressPool | undefined {
    const ranges = parts.map((part) => parseRange(part.trim()));
    const valid = ranges.filter((range) => range !== undefined);
    return valid.length === ranges.length ? new AddressPool(valid, parts) : undefined;
  }

  /** The pool as the user wrote it. */
  toString(): string {
    return this.#text;
  }

  has(address: string): boolean {
    const value = parseIpv4Value(address);
    return value !== undefined && this.#ranges.some(({ first, last }) => value >= first && value <= last);
  }

  /** Whether the pool overlaps the CIDR. */
  overlaps(cidr: string): boolean {
    const network = parseRange(cidr);
    return (
      network !== undefined && this.#ranges.some(({ first, last }) => first <= network.last && network.first <= last)
    );
  }

  /**
   * The first free address. Addresses that end in .0 or .255 are skipped, because they are usually network or broadcast
   * addresses. A Service can still request one explicitly.
   */
  firstFree(isFree: (address: string) => boolean): string | undefined {
    for (const { first, last } of this.#ranges)
      for (let value = first; value <= last; value++) {
        const lastOctet = value & 255n;
        if (lastOctet !== 0n && lastOctet !== 255n && isFree(formatAddress(value))) return formatAddress(value);
      }
    return undefined;
  }
}
