/**
 * Opens the host's IPv6 firewall for the ingress proxy's HTTP ports. A small nftables table sets `forwardedMark` on
 * connections to these ports, and the rules from firewall.ts accept that mark. IPv4 needs no such table: IPv4
 * connections reach the proxy through DNAT, and the rules from firewall.ts already accept those DNATed connections.
 */
import { run } from "../../../env/real/host/run_tool.ts";
import { forwardedMark } from "./chains.ts";
import { tableName } from "./table.ts";

/**
 * Replaces the IPv6 table, or removes it if there are no ports. The table's set must be named `published`, because the
 * kubelet reads the ports from it (see node/network/real/pod_firewall.ts). Returns whether nft succeeded. A failure is
 * harmless, because a kernel that cannot load the table has no IPv6 firewall either.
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
