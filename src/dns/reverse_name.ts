import { formatIp, ipFamily, parseIp } from "../lib/ip.ts";

/** Returns the name for reverse lookups: "4.3.2.1.in-addr.arpa" for 1.2.3.4 (RFC 1035 3.5, RFC 3596 2.5). */
export function reverseName(address: string): string {
  const parsed = parseIp(address);
  if (parsed?.family !== "IPv6") return `${address.split(".").reverse().join(".")}.in-addr.arpa`;
  return `${[...parsed.value.toString(16).padStart(32, "0")].reverse().join(".")}.ip6.arpa`;
}

/** The address for a reverse name, or undefined if the name does not contain a complete address. */
export function addressOfReverse(name: string): string | undefined {
  const parts = name.split(".").reverse().slice(2);
  if (name.endsWith(".in-addr.arpa")) {
    const address = parts.join(".");
    return ipFamily(address) === "IPv4" ? address : undefined;
  }
  if (!name.endsWith(".ip6.arpa") || parts.length !== 32 || parts.some((part) => !/^[0-9a-f]$/.test(part)))
    return undefined;
  return formatIp({ family: "IPv6", value: BigInt(`0x${parts.join("")}`) });
}
