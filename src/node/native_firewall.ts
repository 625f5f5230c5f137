/**
 * Firewalls that are written in nft itself. A packet passes every chain at its hook, and a drop in one of them is final whatever the others say: what
 * lets pods through has to stand in the chain that drops. Pure; pod_firewall.ts carries it out.
 */

export interface FirewallChain {
  readonly family: string;
  readonly table: string;
  readonly name: string;
  readonly hook: "input" | "forward";
}

export interface FirewallNames {
  readonly bridge: string;
  /** Where the proxy answers for Services. */
  readonly proxyAddress: string;
  readonly clusterCidr: string;
}

export const firewallComment = "wherry pods";

/** With a rule of nft's in one of them, iptables refuses to work with it. */
const iptablesTables = new Set(["filter", "mangle", "security", "raw", "nat"]);

/**
 * Of `nft list chains`, those through which pods' packets go: neither our own nor iptables', which has its own tool, nor the one that firewalld has for the
 * moment of a reload.
 */
export function firewallChains(listed: string): FirewallChain[] {
  const found: FirewallChain[] = [];
  let [family, table, name] = ["", "", ""];
  for (const line of listed.split("\n")) {
    [, family = family, table = table] = /^table (\S+) (\S+) \{/.exec(line) ?? [];
    [, name = name] = /^\s+chain (\S+) \{/.exec(line) ?? [];
    const [, hook] = /^\s+type filter hook (input|forward) /.exec(line) ?? [];
    const isIptables = family === "ip" && iptablesTables.has(table) && /^[A-Z]+$/.test(name);
    const isOther =
      (family === "inet" || family === "ip") && !isIptables && !/^wherry|^firewalld_policy_drop$/.test(table);
    if ((hook === "input" || hook === "forward") && isOther) found.push({ family, table, name, hook });
  }
  return found;
}

/** Of a connection that the proxy's table has led to its endpoint: proxy/dataplane/kernel_chains.ts. Some versions of nft show it with zeroes before. */
const carried = "ct mark & 0x8000 == 0x8000";

/** The rules that the chain lacks, from what `nft list chain` shows of it. None where nothing in it could drop. */
export function missingAccepts({ hook }: FirewallChain, shown: string, names: FirewallNames): string[] {
  const lines = shown.split("\n");
  const ours = lines.filter((line) => line.includes(`"${firewallComment}"`)).map((line) => line.replace(/0x0+/g, "0x"));
  const others = lines.filter((line) => !line.includes(`"${firewallComment}"`)).join("\n");
  if (!/policy drop|\b(drop|reject|jump|goto|queue)\b/.test(others)) return [];
  // firewalld lets in what was translated.
  if (hook === "input" && /^\s*ct status dnat accept/m.test(shown)) return [];
  const matches =
    hook === "input"
      ? [`ip daddr ${names.proxyAddress} ct status dnat`, carried]
      : [`iifname "${names.bridge}"`, `oifname "${names.bridge}"`, carried];
  return matches
    .filter((match) => !ours.some((line) => line.includes(match)))
    .map((match) => `${match} accept comment "${firewallComment}"`);
}

export function insertRules({ family, table, name }: FirewallChain, rules: readonly string[]): string {
  return rules.map((rule) => `insert rule ${family} ${table} ${name} ${rule}\n`).join("");
}

/** Whether somebody has thought of pods in that table, from what `nft list table` shows. */
export function knowsPods(shown: string, { bridge, proxyAddress, clusterCidr }: FirewallNames): boolean {
  return [bridge, proxyAddress, clusterCidr].some((name) => shown.includes(name));
}

/** What to do about a chain that cannot be changed from here: tables can belong to the program that made them. */
export function cureOf(chain: FirewallChain, rules: readonly string[], { clusterCidr }: FirewallNames): string {
  const cut = chain.hook === "input" ? "Services and the API" : "other machines";
  const cure =
    chain.table === "firewalld"
      ? `firewall-cmd --permanent --zone=trusted --add-source=${clusterCidr} && firewall-cmd --reload`
      : `in that chain, before what drops: ${rules.join("; ")}`;
  return `the firewall (nft ${chain.family} ${chain.table} ${chain.name}) may cut pods off from ${cut}, and cannot be changed by Wherry. Allow them: ${cure}`;
}

export const unreadableTables =
  "this kernel also filters by iptables' older tables, which may cut pods off from Services and the API, and there is no iptables-legacy to open them with. Install it (the package iptables; on Red Hat's systems iptables-legacy)";
