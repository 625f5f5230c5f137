/**
 * Allows the cluster's traffic through the host's firewalls: legacy iptables, iptables-nft, nftables and firewalld.
 * Also loads the "source filter", an nftables table that marks external connections (see source_rules.ts).
 */

import { readFileSync } from "node:fs";
import { run, runOrThrow } from "../../../env/real/host/run_tool.ts";
import { bridgesInDockerChains, type ForwardRules } from "../../../env/real/net/forward_rules.ts";
import {
  dumpFilterTable,
  hasLegacyTables,
  ip6tablesTools,
  iptablesTools,
  placeForwardRules,
} from "../../../env/real/net/iptables.ts";
import { podIpv6Cidr } from "../../../lib/node_ipv6.ts";
import {
  type FirewallConfig,
  firewallComment,
  fixCommandFor,
  forwardedMark,
  hasRulesForPods,
  legacyIptablesMessage,
  manualFixFor,
  planChainChange,
  proxiedMask,
  publishedPorts,
  scriptForChange,
} from "../nftables_firewall.ts";
import { bridgeName } from "../pod_rules.ts";
import {
  acceptsAllDnat,
  dockerBridgesIn,
  externalConnectionMark,
  type SourceFilterConfig,
  sourceRules,
  sourceTable,
} from "../source_rules.ts";
import { listChains, removeRules } from "./firewall_rules.ts";
import {
  addToTrustedZone,
  firewalldTable,
  parseOpenIpv6Ports,
  removeFromTrustedZone,
  setOpenIpv6Ports,
} from "./firewalld.ts";

export interface FirewallOpenResult {
  /** Describes each rule or setting that was added. */
  readonly opened: string[];
  /** Describes each firewall that could not be opened. */
  readonly problems: string[];
  fixCommand?: string | undefined;
  /** True if any host firewall accepts every DNATed connection. */
  acceptsAllDnat: boolean;
}

export async function openFirewallsForPods(network: Omit<FirewallConfig, "ipv6Ports">): Promise<FirewallOpenResult> {
  const result = await openForwardChain(network.clusterCidr);
  const { opened, problems } = result;
  if (await areLegacyTablesUnreadable()) problems.push(legacyIptablesMessage);
  const chains = await listChains();
  if (chains.length === 0) return result;
  const config = { ...network, ...(await readIpv6Ports()) };
  let isFirewalldTableReadOnly = false;
  for (const chain of chains) {
    const { family, table, name } = chain;
    const { stdout: listing } = await run("nft", ["-a", "list", "chain", family, table, name]);
    if (family !== "ip6" && acceptsAllDnat(listing)) result.acceptsAllDnat = true;
    // --terse leaves out the elements of sets, of which a blocklist can have thousands.
    const hasJumps = chain.hook === "forward" && /\b(jump|goto)\b/.test(listing);
    const tableListing = hasJumps ? (await run("nft", ["--terse", "list", "table", family, table])).stdout : "";
    const change = planChainChange(chain, listing, config, tableListing);
    if (change.missing.length + change.outdatedHandles.length === 0) continue;
    const { code } = await run("nft", ["-f", "-"], scriptForChange(chain, change));
    if (change.missing.length === 0) continue;
    if (code === 0) {
      opened.push(`accept rules in the firewall chain ${family} ${table} ${name}`);
      continue;
    }
    // nft rejected the change, usually because another process owns the table.
    isFirewalldTableReadOnly ||= table === firewalldTable;
    if (hasRulesForPods((await run("nft", ["list", "table", family, table])).stdout, config)) continue;
    if (table === firewalldTable && (await addToTrustedZone(config.clusterCidr)))
      opened.push("pod network in firewalld's trusted zone");
    else {
      problems.push(manualFixFor(chain, change.missing, config));
      result.fixCommand ??= fixCommandFor(chain, config);
    }
  }
  if (isFirewalldTableReadOnly && (await openFirewalldIpv6(config.ipv6Ports))) opened.push("IPv6 ports in firewalld");
  if (isFirewalldTableReadOnly && config.podsHaveIpv6) {
    const { stdout } = await run("nft", ["list", "table", "inet", firewalldTable]);
    if (!stdout.includes(podIpv6Cidr) && (await addToTrustedZone(podIpv6Cidr)))
      opened.push("IPv6 pod network in firewalld's trusted zone");
  }
  return result;
}

/** The IPv6 ports that the proxy publishes in its nftables table. */
async function readIpv6Ports(): Promise<Pick<FirewallConfig, "ipv6Ports" | "hasIpv6Redirects">> {
  const { stdout: tables } = await run("nft", ["list", "tables", "ip6"]);
  const listings: string[] = [];
  for (const [table] of tables.matchAll(/wherry-proxy-\S+/g))
    listings.push((await run("nft", ["list", "table", "ip6", table])).stdout);
  return {
    ipv6Ports: listings.flatMap(publishedPorts),
    hasIpv6Redirects: listings.some((listing) => listing.includes("chain redirects")),
  };
}

/** Opens exactly these IPv6 ports in firewalld. Returns true if any port had to be added. */
async function openFirewalldIpv6(ports: readonly number[]): Promise<boolean> {
  const openPorts = parseOpenIpv6Ports((await run("nft", ["list", "table", "inet", firewalldTable])).stdout);
  const isCurrent = openPorts.length === ports.length && ports.every((port) => openPorts.includes(port));
  return !isCurrent && setOpenIpv6Ports(ports);
}

/**
 * Allows pod traffic in iptables' FORWARD chain. When Docker enables IP forwarding, it sets that chain's policy to
 * DROP.
 */
export async function openForwardChain(clusterCidr: string): Promise<FirewallOpenResult> {
  const result = { wasMissing: false, acceptsAllDnat: false };
  for (const tool of await iptablesTools()) {
    const ruleDump = (await dumpFilterTable(tool)) ?? "";
    result.acceptsAllDnat ||= acceptsAllDnat(ruleDump);
    if (await placeForwardRules(tool, ruleDump, forwardRulesFor(clusterCidr, ruleDump))) result.wasMissing = true;
  }
  const opened = result.wasMissing ? ["rules in the iptables FORWARD chain"] : [];
  return { opened, problems: [], acceptsAllDnat: result.acceptsAllDnat };
}

/** Allows the pods' own IPv6 connections, after the owner's rules. Returns what was missing. */
export async function openIpv6ForwardChain(): Promise<string[]> {
  const rules = {
    comment: firewallComment,
    comesLast: true,
    beforeOwner: [],
    afterOwner: [`-i ${bridgeName}`, `-o ${bridgeName} -m conntrack --ctdir REPLY`].map(
      (match) => `${match} -m comment --comment "${firewallComment}" -j ACCEPT`,
    ),
  };
  const missing: string[] = [];
  for (const tool of await ip6tablesTools())
    if (await placeForwardRules(tool, (await dumpFilterTable(tool)) ?? "", rules))
      missing.push(`rules in the ${tool} FORWARD chain`);
  return missing;
}

function forwardRulesFor(clusterCidr: string, ruleDump: string): ForwardRules {
  const rule = (match: string, verdict = "ACCEPT") =>
    `${match} -m comment --comment "${firewallComment}" -j ${verdict}`;
  const notExternal = `-m connmark --mark 0x0/${externalConnectionMark}`;
  const proxied = `-m connmark --mark ${forwardedMark}/${proxiedMask}`;
  return {
    comment: firewallComment,
    // A rule such as Docker's example "-i eth0 ! -s ADDRESS -j DROP" must not cut the nodes' pods off from each other.
    // Replies need no second verdict. That leaves the owner the connections that enter or leave the cluster.
    beforeOwner: [
      rule(`-m conntrack --ctorigdst ${clusterCidr} ${notExternal}`),
      rule(`-m conntrack --ctorigsrc ${clusterCidr} ${proxied}`),
      rule(`-o ${bridgeName} -m conntrack --ctdir REPLY ${notExternal}`),
      rule(`-m conntrack --ctdir REPLY ${proxied}`),
    ],
    afterOwner: [
      // Docker isolates its networks only from each other. Its published ports are DNATed, so they stay reachable.
      ...bridgesInDockerChains(ruleDump).map((bridge) =>
        rule(`-i ${bridgeName} -o ${bridge} -m conntrack ! --ctstate RELATED,ESTABLISHED,DNAT`, "DROP"),
      ),
      rule(`-i ${bridgeName}`),
      rule(`-o ${bridgeName} ${notExternal}`),
    ],
  };
}

/**
 * Returns true if legacy iptables tables exist but no installed tool can read them. This can happen if a container
 * created the tables with its own iptables binary.
 */
async function areLegacyTablesUnreadable(): Promise<boolean> {
  if (!(await hasLegacyTables()) || (await dumpFilterTable("iptables-legacy")) !== undefined) return false;
  // `iptables-legacy` could not read the tables. Plain `iptables` can read them if it uses the legacy backend, as all
  // versions before 1.8 do. If it uses the nftables backend instead, its version string contains "nf_tables".
  const version = await run("iptables", ["--version"]).catch(() => undefined);
  return version === undefined || version.stdout.includes("nf_tables");
}

const listSourceFilter = async () => (await run("nft", ["list", "chain", "ip", sourceTable, "prerouting"])).stdout;
const hasMarkRule = (listing: string) => listing.includes("ct mark set");

function sourceFilterRules(config: Omit<SourceFilterConfig, "dockerBridges">) {
  return sourceRules({ ...config, dockerBridges: dockerBridgesIn(readFileSync("/proc/net/dev", "utf8")) });
}

/**
 * Creates the source filter table if it is missing. An existing table is left unchanged: just after a restart, this
 * process does not know the other nodes yet, so rewriting the table would drop their addresses.
 */
export async function ensureSourceFilter(
  config: Pick<SourceFilterConfig, "clusterCidr" | "serviceCidr" | "nodes">,
): Promise<void> {
  if (!hasMarkRule(await listSourceFilter()))
    await runOrThrow("nft", ["-f", "-"], sourceFilterRules({ ...config, acceptsAllDnat: false }).script);
}

/** Updates the source filter table. Returns true if it was missing. */
export async function updateSourceFilter(config: Omit<SourceFilterConfig, "dockerBridges">): Promise<boolean> {
  const { script, digest } = sourceFilterRules(config);
  const listing = await listSourceFilter();
  if (!listing.includes(digest)) await runOrThrow("nft", ["-f", "-"], script);
  return !hasMarkRule(listing);
}

/** Removes everything that this file's functions have created. `networks` must include the cluster CIDR. */
export async function removePodFirewallRules(networks: readonly string[]): Promise<void> {
  const chains = await listChains();
  await removeRules(firewallComment, chains);
  await run("nft", ["delete", "table", "ip", sourceTable]);
  if (!chains.some(({ table }) => table === firewalldTable)) return;
  await removeFromTrustedZone(networks);
  await setOpenIpv6Ports([]);
}
