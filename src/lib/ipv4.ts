/** IPv4 addresses as unsigned 32-bit numbers. See ip.ts for code that must also handle IPv6. */

/**
 * Parses a dotted-decimal address, or returns undefined if the text is invalid. Octets with leading zeros are rejected
 * by default, because some parsers read them as octal. With `allowLeadingZeros` they are read as decimal.
 */
export function parseIpv4(text: string, { allowLeadingZeros = false } = {}): number | undefined {
  const octets = text.split(".");
  const pattern = allowLeadingZeros ? /^\d{1,3}$/ : /^(0|[1-9]\d{0,2})$/;
  if (octets.length !== 4 || octets.some((octet) => !pattern.test(octet) || Number(octet) > 255)) return undefined;
  return ipv4ToNumber(text);
}

/** Converts an address that is known to be valid. Use `parseIpv4` for unchecked input. */
export function ipv4ToNumber(address: string): number {
  return ipv4Octets(address).reduce((sum, octet) => sum * 256 + octet, 0);
}

/** Returns the octets of an address, in network byte order. The address must be valid. */
export function ipv4Octets(address: string): number[] {
  return address.split(".").map(Number);
}

/** Formats the low 32 bits of `value`, which may be signed, in dotted-decimal notation. */
export function formatIpv4(value: number): string {
  return `${value >>> 24}.${(value >>> 16) & 255}.${(value >>> 8) & 255}.${value & 255}`;
}

/** Whether two IPv4 networks share an address. False if either is not an IPv4 network. */
export function cidrsOverlap(a: string, b: string): boolean {
  const [rangeA, rangeB] = [a, b].map((cidr) => {
    const [address = "", prefix = ""] = cidr.split("/");
    const first = parseIpv4(address, { allowLeadingZeros: true });
    return first === undefined ? undefined : { first, last: first + 2 ** (32 - Number(prefix)) - 1 };
  });
  return rangeA !== undefined && rangeB !== undefined && rangeA.first <= rangeB.last && rangeB.first <= rangeA.last;
}

const privateRanges = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10"];

/** Whether the address belongs to a private network (RFC 1918), or to the range that VPNs borrow from RFC 6598. */
export const isPrivateIpv4 = (address: string): boolean =>
  parseIpv4(address) !== undefined && privateRanges.some((range) => cidrsOverlap(range, `${address}/32`));

/** The other ranges that the internet does not route (RFC 6890), with multicast and the reserved class E. */
const specialRanges = [
  "0.0.0.0/8",
  "127.0.0.0/8",
  "169.254.0.0/16",
  "192.0.0.0/24",
  "192.0.2.0/24",
  "192.88.99.0/24",
  "198.18.0.0/15",
  "198.51.100.0/24",
  "203.0.113.0/24",
  "224.0.0.0/3",
];

/** Whether the internet routes the address. A documentation address is neither routable nor private. */
export const isRoutableIpv4 = (address: string): boolean =>
  parseIpv4(address) !== undefined &&
  !isPrivateIpv4(address) &&
  !specialRanges.some((range) => cidrsOverlap(range, `${address}/32`));
