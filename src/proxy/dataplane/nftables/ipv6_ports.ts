/**
 * The proxy's IPv6 table. It redirects published ports to their relays, and sets `forwardedMark` on those connections
 * and on connections to the ingress proxy's HTTP ports. The rules from firewall.ts accept that mark.
 */
import { run, runOrThrow } from "../../../env/real/host/run_tool.ts";
import { podIpv6Cidr, relayIpv6Address } from "../../../lib/node_ipv6.ts";
import { forwardedMark } from "./chains.ts";
import { type TableSpec, tableName } from "./table.ts";

export type Ipv6Redirect = NonNullable<TableSpec["ipv6Redirects"]>[number];

const markStatement = `ct mark set ct mark | ${forwardedMark}`;

/** A client that matches no rule finds the port closed. */
function redirectRule({ protocol, port, privatePort, allowLists, keptAddresses }: Ipv6Redirect): string {
  return [
    `${protocol.toLowerCase()} dport ${port}`,
    ...keptAddresses.map((address) => `ip6 daddr != ${address}`),
    ...allowLists.map((list) => `ip6 saddr { ${list.join(", ")} }`),
    `${markStatement} dnat to [${relayIpv6Address}]:${privatePort}`,
  ].join(" ");
}

/** Pods are not redirected, because a relay would hide them from NetworkPolicies. */
const redirectChains = (redirects: readonly Ipv6Redirect[]) => `  chain redirects {
    ${redirects.map(redirectRule).join("\n    ")}
  }
  chain prerouting {
    type nat hook prerouting priority dstnat - 5; policy accept;
    iifname != "wherry0" ip6 daddr != fe80::/10 fib daddr type local jump redirects
  }
  chain output {
    type nat hook output priority -105; policy accept;
    ip6 daddr != { fe80::/10, ${relayIpv6Address} } fib daddr type local jump redirects
  }
`;

/**
 * Replaces the IPv6 table, or removes it if there are no ports. The kubelet reads the set `published` and the chain
 * `redirects` (see node/network/real/pod_firewall.ts). Returns whether nft succeeded.
 */
export async function publishIpv6Ports(
  serviceCidr: string,
  ports: readonly number[],
  redirects: readonly Ipv6Redirect[] = [],
): Promise<boolean> {
  const table = `table ip6 ${tableName(serviceCidr)}`;
  const content = `${table} {
  set published {
    type inet_service
    ${ports.length === 0 ? "" : `elements = { ${ports.join(", ")} }`}
  }
  chain input {
    type filter hook input priority raw; policy accept;
    tcp dport @published ${markStatement}
  }
  chain guard {
    type filter hook prerouting priority raw; policy accept;
    iifname != "lo" ip6 daddr ${relayIpv6Address} drop
    iifname != "wherry0" ip6 saddr ${podIpv6Cidr} drop
  }
${redirects.length === 0 ? "" : redirectChains(redirects)}}
`;
  const script = `${table}\ndelete ${table}\n${ports.length + redirects.length === 0 ? "" : content}`;
  return (await run("nft", ["-f", "-"], script).catch(() => undefined))?.code === 0;
}

export async function hasIpv6Ports(serviceCidr: string): Promise<boolean> {
  return (await run("nft", ["list", "chain", "ip6", tableName(serviceCidr), "input"])).stdout.includes("@published");
}

const relayAddress = [`${relayIpv6Address}/128`, "dev", "lo"];

/** The address is deprecated from the start, so that it is never the source of outgoing traffic. */
export async function addRelayAddress(): Promise<void> {
  await runOrThrow("ip", ["-6", "address", "replace", ...relayAddress, "nodad", "preferred_lft", "0"]);
}

export async function removeRelayAddress(): Promise<void> {
  await run("ip", ["-6", "address", "del", ...relayAddress]);
}
