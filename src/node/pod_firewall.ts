/** Lets pods' packets through the firewalls of others: iptables' of both kinds, those written in nft, and firewalld. Real I/O. */
import { describeError, type Log } from "../env/log.ts";
import { closedForward, hasLegacyTables, type IptablesTool } from "../env/real/iptables_tables.ts";
import { batch, must, run } from "../env/real/run_tool.ts";
import { distrust, firewalldTable, trust } from "./firewalld.ts";
import {
  cureOf,
  type FirewallNames,
  firewallChains,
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
  for (const chain of firewallChains((await run("nft", ["list", "chains"])).stdout)) {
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

/**
 * Docker's policy on FORWARD is DROP where it switched forwarding on: its user chain is where others accept. The kernel may have iptables' older
 * tables besides, which have a tool of their own. Resolves with whether something was missing.
 */
export async function openForward(): Promise<boolean> {
  const opened = await openForwardBy("iptables");
  return ((await hasLegacyTables()) && (await openForwardBy("iptables-legacy"))) || opened;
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

/** Undefined: there is no such tool. */
const savedRules = (tool: IptablesTool) =>
  run(`${tool}-save`, ["-t", "filter"]).then(
    ({ stdout }) => stdout,
    () => undefined,
  );

function changeRules(tool: IptablesTool, verb: "-I" | "-D", rules: readonly string[]): Promise<string> {
  const lines = rules.map((rule) => `${verb} ${rule}`);
  return must(`${tool}-restore`, ["-w", "5", "--noflush"], batch(["*filter", ...lines, "COMMIT"]));
}

/** Takes away all that the functions above have made. `networks`: the pods' is among them. */
export async function closeForPods(networks: readonly string[], log: Log): Promise<void> {
  const chains = firewallChains((await run("nft", ["list", "chains"])).stdout);
  for (const { family, table, name } of chains) {
    const shown = await run("nft", ["-a", "list", "chain", family, table, name]);
    for (const [, handle = ""] of shown.stdout.matchAll(new RegExp(`"${firewallComment}" # handle (\\d+)`, "g")))
      await run("nft", ["delete", "rule", family, table, name, "handle", handle]);
  }
  if (chains.some(({ table }) => table === firewalldTable)) await distrust(networks);
  for (const tool of ["iptables", ...((await hasLegacyTables()) ? ["iptables-legacy"] : [])] as IptablesTool[]) {
    const rules = (await savedRules(tool))?.match(new RegExp(`(?<=^-A ).*"${firewallComment}".*`, "gm"));
    if (rules)
      await changeRules(tool, "-D", rules).catch((error: unknown) =>
        log.debug("no rules of iptables to remove", { error: describeError(error) }),
      );
  }
}
