/** Renders the rules that keep pods from link-local addresses, without I/O. ../DESIGN.md explains them. */
import { formatIp } from "../../lib/ip.ts";
import { ipv4ToNumber } from "../../lib/ipv4.ts";
import { podIpv6Prefix } from "../../lib/node_ipv6.ts";
import { linkLocalCidr, metadataIpv6Addresses } from "../../wherry_api/networking/link_local.ts";
import { proxyAddress } from "../ingress_proxy.ts";

export const linkLocalTable = "wherry-link-local";

export type Family = "ip" | "ip6";

/** Some versions of nft cannot read an IPv6 address that ends in dotted-decimal notation. */
const ipv6OfPod = (ipv4: string) =>
  formatIp({ family: "IPv6", value: (podIpv6Prefix << 32n) + BigInt(ipv4ToNumber(ipv4)) });

/** Replaces the table of one family. `addresses` are the pods' IPv4 addresses; without any, there is no table. */
export function linkLocalScript(family: Family, addresses: readonly string[]): string {
  const table = `table ${family} ${linkLocalTable}`;
  const removal = `${table}\ndelete ${table}\n`;
  if (addresses.length === 0) return removal;
  const isIpv4 = family === "ip";
  const destination = isIpv4
    ? `ip daddr ${linkLocalCidr} ip daddr != ${proxyAddress}`
    : `ip6 daddr { ${metadataIpv6Addresses.join(", ")} }`;
  const hooks = ["forward", "input"].map(
    (hook) => `  chain ${hook} {
    type filter hook ${hook} priority filter - 7; policy accept;
    ${destination} ${family} saddr @pods goto refuse
  }
`,
  );
  return `${removal}${table} {
  set pods {
    type ${isIpv4 ? "ipv4_addr" : "ipv6_addr"}
    elements = { ${(isIpv4 ? addresses : addresses.map(ipv6OfPod)).join(", ")} }
  }
  chain refuse {
    ct direction reply accept
    meta l4proto tcp reject with tcp reset
    reject
  }
${hooks.join("")}}
`;
}
