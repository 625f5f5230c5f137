/**
 * Computes accept rules for host firewalls that use native nftables. A packet traverses every chain on its hook, and a
 * drop in any chain is final. The accept rules for pods must therefore be inserted into each chain that could drop.
 * This module does no I/O: pod_firewall.ts applies the rules.
 */
import { externalConnectionMark } from "./source_rules.ts";

export interface FirewallChain {
  readonly family: string;
  readonly table: string;
  readonly name: string;
  readonly hook: "input" | "forward";
}

export interface FirewallConfig {
  readonly bridge: string;
  /** The IP on which the proxy accepts Service connections. */
  readonly proxyAddress: string;
  readonly clusterCidr: string;
  /** The proxy's HTTP ports that are published over IPv6. */
  readonly ipv6Ports: readonly number[];
  /** Whether the proxy redirects published ports over IPv6. */
  readonly hasIpv6Redirects?: boolean;
  readonly podsHaveIpv6?: boolean;
}

export const firewallComment = "wherry pods";

/**
 * The tables that iptables-nft manages. Wherry must not add rules to them with nft, because iptables would then refuse
 * to work with the table.
 */
const iptablesTables = new Set(["filter", "mangle", "security", "raw", "nat"]);

/**
 * Parses the output of `nft list chains`, and returns the chains that filter traffic from pods or from IPv6 clients.
 * These chains are left out:
 * - Wherry's own chains.
 * - The chains of iptables, which must be changed with that tool.
 * - The temporary chain that firewalld creates during a reload.
 * - The chains of Docker's nftables backend, which guard only Docker's own networks.
 */
export function firewallChains(listing: string): FirewallChain[] {
  const chains: FirewallChain[] = [];
  let family = "";
  let table = "";
  let name = "";
  for (const line of listing.split("\n")) {
    [, family = family, table = table] = /^table (\S+) (\S+) \{/.exec(line) ?? [];
    [, name = name] = /^\s+chain (\S+) \{/.exec(line) ?? [];
    const [, hook] = /^\s+type filter hook (input|forward) /.exec(line) ?? [];
    const isIptables = family !== "inet" && iptablesTables.has(table) && /^[A-Z]+$/.test(name);
    const isHostFirewallChain =
      (family === "inet" || family === "ip" || family === "ip6") &&
      !isIptables &&
      !/^wherry|^firewalld_policy_drop$|^docker-bridges$/.test(table);
    if ((hook === "input" || hook === "forward") && isHostFirewallChain) chains.push({ family, table, name, hook });
  }
  return chains;
}

/** The proxy sets this mark on connections that it forwards to an endpoint (see proxy/dataplane/nftables/chains.ts). */
export const forwardedMark = "0x8000";
export const proxiedMask = `0x${(Number(forwardedMark) | Number(externalConnectionMark)).toString(16)}`;
/** Matches forwarded connections, except those from outside the cluster to a Service IP. */
const proxiedMatch = `ct mark & ${proxiedMask} == ${forwardedMark}`;
/** Matches connections that lack `externalConnectionMark`, the mark for clients outside the cluster. */
const notExternalMatch = `ct mark & ${externalConnectionMark} == 0x0`;

/**
 * Whether the chain may drop whatever it does not list: by its policy, or by a verdict without a match, also in a chain
 * that it always jumps to. A chain that accepts all traffic to Docker's bridges counts too, because an open one need
 * not. `table` is the output of `nft list table`. nft refuses jumps that form a loop.
 */
function isClosedByDefault(hostRules: string, table: string): boolean {
  const rules = hostRules.replace(/"[^"]*"/g, '""');
  const bodyOf = (name: string | undefined) =>
    [...table.matchAll(/^\tchain (\S+) \{.*?^\t\}/gms)].find((chain) => chain[1] === name)?.[0] ?? "";
  return (
    /policy drop|^\s*((counter|log)\b.* )?(drop|reject|queue)\b/m.test(rules) ||
    /^(?!.*\b(ct|dport|[sd]addr)\b).*oifname [^!\n]*"(docker|br-).* accept\b/m.test(hostRules) ||
    [...rules.matchAll(/^\s*(?:(?:counter|log)\b.* )?(?:jump|goto) (\S+)/gm)].some(([, target]) =>
      isClosedByDefault(bodyOf(target), table),
    )
  );
}

const mayDrop = (hostRules: string) => /policy drop|\b(drop|reject|jump|goto|queue)\b/.test(hostRules);

/** Whether a forward chain keeps its verdict on published ports. `listing` is the output of `nft list chain`. */
export function filtersPublishedPorts(listing: string, table: string): boolean {
  const hostRules = listing.replace(new RegExp(`.*"${firewallComment}".*`, "g"), "");
  return mayDrop(hostRules) && !isClosedByDefault(hostRules, table);
}

function wantedMatches(
  { family, hook }: FirewallChain,
  hostRules: string,
  config: FirewallConfig,
  table: string,
): string[] {
  if (!mayDrop(hostRules)) return [];
  if (family === "ip6" && hook === "forward")
    return config.podsHaveIpv6 ? [`iifname "${config.bridge}"`, `oifname "${config.bridge}" ct direction reply`] : [];
  // A chain that drops only what it names keeps its verdict on published ports, as it does on Docker's.
  if (hook === "forward" && !isClosedByDefault(hostRules, table))
    return [
      `iifname "${config.bridge}"`,
      `oifname "${config.bridge}" ct direction reply`,
      `oifname "${config.bridge}" ct mark & ${proxiedMask} == 0x0`,
    ];
  if (hook === "forward")
    return [`iifname "${config.bridge}"`, `oifname "${config.bridge}" ${notExternalMatch}`, proxiedMatch];
  // If the chain already accepts DNATed connections, as firewalld's chain does, IPv4 needs no rule. IPv6 still needs a
  // rule, because IPv6 connections to the proxy are marked but not DNATed.
  if (family === "ip6" || /^\s*ct status dnat accept/m.test(hostRules))
    return family !== "ip" && (config.ipv6Ports.length > 0 || config.hasIpv6Redirects) ? [proxiedMatch] : [];
  return [`ip daddr ${config.proxyAddress} ct status dnat ${notExternalMatch}`, proxiedMatch];
}

export interface ChainChange {
  /** The accept rules that the chain needs but does not have yet. A chain that cannot drop packets needs none. */
  readonly missing: readonly string[];
  /**
   * The nft handles of Wherry's rules that are no longer wanted, such as the broader rules of versions before 0.2.1.
   */
  readonly outdatedHandles: readonly string[];
}

/**
 * Computes the changes for a chain. `listing` is the output of `nft -a list chain`. `table` is that of
 * `nft list table`, and is needed only for a forward chain with jumps.
 */
export function planChainChange(
  chain: FirewallChain,
  listing: string,
  config: FirewallConfig,
  table = "",
): ChainChange {
  const isWherryRule = (line: string) => line.includes(`"${firewallComment}"`);
  const lines = listing.split("\n");
  const matches = wantedMatches(chain, lines.filter((line) => !isWherryRule(line)).join("\n"), config, table);
  const missing = new Set(matches.map((match) => `${match} accept comment "${firewallComment}"`));
  const outdatedHandles: string[] = [];
  for (const line of lines.filter(isWherryRule)) {
    // Some versions of nft pad marks with zeroes.
    const [rule = "", handle] = line
      .trim()
      .replace(/0x0+(?=[0-9a-f])/g, "0x")
      .split(" # handle ");
    if (!missing.delete(rule) && handle !== undefined) outdatedHandles.push(handle);
  }
  return { missing: [...missing], outdatedHandles };
}

/**
 * Returns an nft script that inserts the missing rules and deletes the outdated ones. The script is one transaction, so
 * there is no moment at which the chain has neither the old nor the new accept rule.
 */
export function scriptForChange(chain: FirewallChain, { missing, outdatedHandles }: ChainChange): string {
  const { family, table, name } = chain;
  const deletions = outdatedHandles.map((handle) => `delete rule ${family} ${table} ${name} handle ${handle}\n`);
  return scriptToInsertRules(chain, missing) + deletions.join("");
}

/**
 * Parses the proxy's published IPv6 ports from the output of `nft list set`. The set is defined in
 * proxy/dataplane/nftables/ipv6_ports.ts.
 */
export function publishedPorts(listing: string): number[] {
  return /elements = \{([^}]*)\}/.exec(listing)?.[1]?.split(",").map(Number) ?? [];
}

export function scriptToInsertRules({ family, table, name }: FirewallChain, rules: readonly string[]): string {
  return rules.map((rule) => `insert rule ${family} ${table} ${name} ${rule}\n`).join("");
}

/**
 * Whether the output of `nft list table` has rules for pods. Such rules suggest that an administrator has already
 * allowed pod traffic.
 */
export function hasRulesForPods(listing: string, { bridge, proxyAddress, clusterCidr }: FirewallConfig): boolean {
  return [bridge, proxyAddress, clusterCidr].some((name) => listing.includes(name));
}

export const fixCommandFor = ({ family, table }: FirewallChain, { clusterCidr }: FirewallConfig): string | undefined =>
  table === "firewalld" && family !== "ip6"
    ? `firewall-cmd --permanent --zone=trusted --add-source=${clusterCidr} && firewall-cmd --reload`
    : undefined;

/** Instructions for a chain that Wherry cannot change, because another process owns its table. */
export function manualFixFor(chain: FirewallChain, rules: readonly string[], config: FirewallConfig): string {
  if (chain.family === "ip6")
    return `the firewall (nft ip6 ${chain.table} ${chain.name}) may block ${chain.hook === "input" ? "Ingress" : "pods"} over IPv6, and cannot be changed by Wherry. Add to that chain: ${rules.join("; ")}`;
  const destination = chain.hook === "input" ? "Services and the API" : "other hosts";
  const fix = fixCommandFor(chain, config) ?? `add to that chain, before any drop rule: ${rules.join("; ")}`;
  return `the firewall (nft ${chain.family} ${chain.table} ${chain.name}) may cut pods off from ${destination}, and cannot be changed by Wherry. Allow them: ${fix}`;
}

export const legacyIptablesMessage =
  "this host also has legacy iptables rules, which may cut pods off from Services and the API. Wherry cannot change them because iptables-legacy is missing. Install it (package iptables; on Red Hat systems, iptables-legacy)";
