/**
 * Opens the host's firewall for the ingress proxy's HTTP ports over IPv6. firewall.ts accepts IPv4 connections because
 * they are DNATed to the proxy's private address. IPv6 connections are not DNATed, so this table gives them the
 * conntrack mark of forwarded Service traffic, which firewall.ts also accepts.
 */
import { run } from "../../../env/real/host/run_tool.ts";
import { forwardedMark } from "./chains.ts";
import { tableName } from "./table.ts";

/**
 * Replaces the IPv6 table, or removes it if there are no ports. The kubelet reads the table's `published` set
 * (node/network/real/pod_firewall.ts). Returns false on failure instead of throwing, because a kernel that cannot load
 * the table has no IPv6 firewall to open.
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
