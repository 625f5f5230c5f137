import { relayIpv6Address } from "../../../lib/node_ipv6.ts";
import { realKernelFiles } from "../host/kernel_files.ts";

const globalScope = "00";
/** IFA_F_TEMPORARY: a privacy address, which changes daily. */
const temporaryFlag = 0x01;
/** IFA_F_PERMANENT: a static address. */
const permanentFlag = 0x80;

/** Formats 32 hexadecimal digits as an address. */
export const ipv6FromHex = (hex: string): string =>
  new URL(`http://[${hex.replace(/.{4}(?!$)/g, "$&:")}]`).hostname.slice(1, -1);

function stableEntries(table: string) {
  return table.split("\n").flatMap((line) => {
    const [hex = "", , length = "", scope, flags = "", device = ""] = line.trim().split(/\s+/);
    if (scope !== globalScope || (Number.parseInt(flags, 16) & temporaryFlag) !== 0) return [];
    const address = ipv6FromHex(hex);
    const isStatic = (Number.parseInt(flags, 16) & permanentFlag) !== 0;
    return address === relayIpv6Address ? [] : [{ address, device, isStatic, length: Number.parseInt(length, 16) }];
  });
}

/** Returns the global, non-temporary IPv6 addresses in `table`, which is the content of /proc/net/if_inet6. */
export const stableIpv6Addresses = (table: string): string[] => stableEntries(table).map(({ address }) => address);

/**
 * Returns the addresses at which other hosts reach this one, public ones first, and static ones first among those. A
 * host has none if it is on no IPv6 network: the single address that a VPN such as Tailscale assigns does not count.
 */
export function reachableIpv6Addresses(table: string, hasDefaultRoute: () => boolean): string[] {
  const entries = stableEntries(table).filter(({ device }) => !/^(docker|wherry|veth|br-[0-9a-f]{12}$)/.test(device));
  if (entries.length === 0 || (entries.every(({ length }) => length === 128) && !hasDefaultRoute())) return [];
  const keyOf = ({ address, isStatic }: (typeof entries)[number]) =>
    `${Number(address.startsWith("f"))}${Number(!isStatic)}${address}`;
  return entries.sort((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1)).map(({ address }) => address);
}

export const readIpv6Table = (): string => realKernelFiles.read("/proc/net/if_inet6") ?? "";

const hasIpv6DefaultRoute = () => /^0{32} 00 .* (?!lo$)\S+$/m.test(realKernelFiles.read("/proc/net/ipv6_route") ?? "");

export const hostIpv6Addresses = (): string[] => reachableIpv6Addresses(readIpv6Table(), hasIpv6DefaultRoute);

/** Whether the host is on an IPv6 network, and has no IPv4 route to the internet. */
export const reachesOnlyIpv6 = (): boolean =>
  !/^\S+\t0{8}\t/m.test(realKernelFiles.read("/proc/net/route") ?? "") && hostIpv6Addresses().length > 0;
