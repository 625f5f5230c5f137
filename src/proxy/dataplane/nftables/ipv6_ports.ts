/**
 * The proxy's HTTP ports over IPv6. IPv4 connections pass the host's firewall because they are DNATed to the private
 * address. IPv6 connections get the mark of forwarded Service traffic instead, which the same accept rules match.
 * Real I/O.
 */
import { run } from "../../../env/real/host/run_tool.ts";
import { forwardedMark } from "./chains.ts";
import { tableName } from "./table.ts";

/**
 * Replaces the table, or removes it if there are no ports. The kubelet reads the set `published`
 * (node/network/real/pod_firewall.ts). Never rejects: a kernel that cannot load the table has no IPv6 filter either.
 */
export async function publishIpv6Ports(serviceCidr: string, ports: readonly number[]): Promise<boolean> {
  const table = `table ip6 ${tableName(serviceCidr)}`;
  const content = `${table} {
  set published {
    type inet_service
    elements = { ${ports.join(", ")} }
  }
  chain input {
    type filter hook input priority raw; policy accept;
    tcp dport @published ct mark set ct mark | ${forwardedMark}
  }
}
`;
  const script = `${table}\ndelete ${table}\n${ports.length === 0 ? "" : content}`;
  return (await run("nft", ["-f", "-"], script).catch(() => undefined))?.code === 0;
}

export async function hasIpv6Ports(serviceCidr: string): Promise<boolean> {
  return (await run("nft", ["list", "chain", "ip6", tableName(serviceCidr), "input"])).stdout.includes("@published");
}
