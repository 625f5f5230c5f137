const globalScope = "00";
/** IFA_F_TEMPORARY: a privacy address, which changes daily. */
const temporaryFlag = 0x01;

/** Returns the global, non-temporary IPv6 addresses in `table`, which is the content of /proc/net/if_inet6. */
export function stableIpv6Addresses(table: string): string[] {
  return table.split("\n").flatMap((line) => {
    const [hex = "", , , scope, flags = ""] = line.trim().split(/\s+/);
    if (scope !== globalScope || (Number.parseInt(flags, 16) & temporaryFlag) !== 0) return [];
    return new URL(`http://[${hex.replace(/.{4}(?!$)/g, "$&:")}]`).hostname.slice(1, -1);
  });
}
