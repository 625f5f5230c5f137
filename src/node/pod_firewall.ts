/** Lets pods' packets through the firewalls of others: iptables' of both kinds, those written in nft, and firewalld. Real I/O. */
import {
  changeRules,
  closedForward,
  hasLegacyTables,
  type IptablesTool,
  iptablesTools,
  savedRules,
} from "../env/real/iptables_tables.ts";
import { run } from "../env/real/run_tool.ts";
import { listedChains, removeRules } from "./firewall_rules.ts";
import { distrust, firewalldTable, trust } from "./firewalld.ts";
import {
  cureOf,
  type FirewallNames,
  firewallComment,
  insertRules,
  knowsPods,
  missingAccepts,
  unreadableTables,
} from "./native_firewall.ts";
import { bridgeName } from "./pod_rules.ts";

/** Resolves with what was opened, and with what cannot be. */
export async function openForPods(names: FirewallNames): Promise<{ opened: string[]; problems: string[] }> {
  const opened = (await openForward()) ? ["rules in iptables' FORWARD"] : [];
  const problems = (await areLegacyTablesUnreadable()) ? [unreadableTables] : [];
  for (const chain of await listedChains()) {
    const { family, table, name } = chain;
    const shown = await run("nft", ["list", "chain", family, table, name]);
    const rules = missingAccepts(chain, shown.stdout, names);
    if (rules.length === 0) continue;
    const inserted = await run("nft", ["-f", "-"], insertRules(chain, rules));
    if (inserted.code === 0) opened.push(`way through the firewall's chain ${family} ${table} ${name}`);
    else if (knowsPods((await run("nft", ["list", "table", family, table])).stdout, names)) continue;
    else if (table === firewalldTable && (await trust(names.clusterCidr)))
      opened.push("pods in firewalld's zone trusted");
    else problems.push(cureOf(chain, rules, names));
  }
  return { opened, problems };
}

/** Docker's policy on FORWARD is DROP where it switched forwarding on: its user chain is where others accept. Resolves with whether something was missing. */
export async function openForward(): Promise<boolean> {
  let opened = false;
  for (const tool of await iptablesTools()) if (await openForwardBy(tool)) opened = true;
  return opened;
}

async function openForwardBy(tool: IptablesTool): Promise<boolean> {
  const saved = (await savedRules(tool)) ?? "";
  const chain = closedForward(saved);
  if (chain === undefined) return false;
  const missing = [`-i ${bridgeName}`, `-o ${bridgeName}`]
    .map((match) => `${chain} ${match} -m comment --comment "${firewallComment}" -j ACCEPT`)
    .filter((rule) => !saved.includes(`-A ${rule}`));
  if (missing.length > 0) await changeRules(tool, "-I", missing);
  return missing.length > 0;
}

/** A container may have brought its own tool and made them. Before iptables 1.8 there was one tool, and it was for these. */
async function areLegacyTablesUnreadable(): Promise<boolean> {
  if (!(await hasLegacyTables()) || (await savedRules("iptables-legacy")) !== undefined) return false;
  const version = await run("iptables", ["--version"]).catch(() => undefined);
  return version === undefined || version.stdout.includes("nf_tables");
}

/** Takes away all that the functions above have made. `networks`: the pods' is among them. */
export async function closeForPods(networks: readonly string[]): Promise<void> {
  const chains = await listedChains();
  await removeRules(firewallComment, chains);
  if (chains.some(({ table }) => table === firewalldTable)) await distrust(networks);
}
