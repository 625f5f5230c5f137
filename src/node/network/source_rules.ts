/**
 * Builds the nftables rules that mark connections from outside the cluster. Wherry adds accept rules to the host's
 * firewalls, and those rules match only unmarked connections. As a result, the firewall is opened only for the
 * cluster's own traffic. This module does no I/O: pod_firewall.ts loads the rules. See ../DESIGN.md.
 */
import { createHash } from "node:crypto";
import { vxlan, wireguard } from "./node_paths.ts";
import { bridgeName } from "./pod_rules.ts";

export const sourceTable = "wherry_sources";
/**
 * The bit in the connection mark that identifies external connections. The proxy uses the same bit
 * (proxy/dataplane/nftables/chains.ts).
 */
export const externalConnectionMark = "0x1000";

export interface SourceFilterConfig {
  readonly clusterCidr: string;
  readonly serviceCidr: string;
  /** Addresses of the nodes that route to this node's pods without a tunnel. */
  readonly nodes: readonly string[];
  /**
   * The bridges of this host's ordinary Docker containers. Traffic from these bridges is treated as if it came from the
   * node itself.
   */
  readonly dockerBridges: readonly string[];
  /**
   * True if the host's firewall accepts every DNATed connection, as firewalld does. External traffic to Service IPs
   * would then bypass the firewall, so Wherry's own rules drop that traffic.
   */
  readonly acceptsAllDnat: boolean;
}

/** Finds Docker's bridges in the text of /proc/net/dev. */
export function dockerBridgesIn(devices: string): string[] {
  return [...devices.matchAll(/^\s*(docker0|br-[0-9a-f]{12}):/gm)].map(([, name = ""]) => name).sort();
}

/**
 * Whether the output of nft or iptables-save has a rule that accepts all DNATed connections. Wherry's own rules are
 * ignored.
 */
export function acceptsAllDnat(rules: string): boolean {
  return rules
    .split("\n")
    .some(
      (line) => /ct status dnat .*accept|--ctstate \S*DNAT.* -j ACCEPT/.test(line) && !/comment "?wherry/.test(line),
    );
}

/**
 * Returns an nft script that replaces the table, and a digest of `config`. The digest appears in the table's listing,
 * so that callers can tell whether the table is up to date.
 */
export function sourceRules(config: SourceFilterConfig): { readonly script: string; readonly digest: string } {
  const { clusterCidr, serviceCidr, nodes, dockerBridges } = config;
  const digest = createHash("sha256").update(JSON.stringify(config)).digest("hex").slice(0, 16);
  const deviceSet = (devices: readonly string[]) => `{ ${devices.map((name) => `"${name}"`).join(", ")} }`;
  const podDevices = [bridgeName, vxlan.device, wireguard.device];
  const setMark = `ct mark set ct mark | ${externalConnectionMark}`;
  const skipClusterSourceRules = [clusterCidr, ...new Set(nodes)].map(
    (from) => `ip saddr ${from} fib saddr . iif oif exists return`,
  );
  const skipInternalRules = [`ct mark & ${externalConnectionMark} == 0 return`, "ct direction reply return"];
  const dropDnatRules = config.acceptsAllDnat ? ["ct status dnat drop"] : [];
  const chain = (hook: string, priority: string, rules: readonly string[]) =>
    `  chain ${hook} {\n    type filter hook ${hook} priority ${priority}; policy accept;\n    ${rules.join("\n    ")}\n  }\n`;
  const chains = [
    chain("prerouting", "mangle", [
      `ct state != new return comment "${digest}"`,
      `iifname ${deviceSet(["lo", ...podDevices, ...dockerBridges])} return`,
      ...skipClusterSourceRules,
      `ip saddr ${clusterCidr} ${setMark}`,
      `ip daddr ${clusterCidr} ${setMark}`,
      `ip daddr ${serviceCidr} ${setMark}`,
    ]),
    // Drop external packets that have a pod's source address, because they are spoofed.
    chain("input", "filter - 6", [...skipInternalRules, `ip saddr ${clusterCidr} drop`, ...dropDnatRules]),
    // When forwarding, drop packets with a pod's source address only if they are addressed to a pod or a Service. With
    // br_netfilter, this hook also sees traffic between bridged virtual machines, which may use the same address range
    // and must not be dropped.
    chain("forward", "filter - 6", [
      ...skipInternalRules,
      `ip saddr ${clusterCidr} oifname ${deviceSet(podDevices)} drop`,
      `ip saddr ${clusterCidr} ct status dnat drop`,
      ...dropDnatRules,
    ]),
  ];
  const table = `table ip ${sourceTable}`;
  return { script: `${table}\ndelete ${table}\n${table} {\n${chains.join("")}}\n`, digest };
}
