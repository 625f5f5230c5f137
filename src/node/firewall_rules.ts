/** Rules of ours in the firewalls of others, known by their comment: what pod_firewall.ts and tunnel_firewall.ts share. Real I/O. */
import { hasLegacyTables, type IptablesTool } from "../env/real/iptables_tables.ts";
import { batch, must, run } from "../env/real/run_tool.ts";
import { type FirewallChain, firewallChains } from "./native_firewall.ts";

export async function listedChains(): Promise<FirewallChain[]> {
  return firewallChains((await run("nft", ["list", "chains"])).stdout);
}

/** The kernel may have iptables' older tables besides, which have a tool of their own. */
export async function iptablesTools(): Promise<IptablesTool[]> {
  return (await hasLegacyTables()) ? ["iptables", "iptables-legacy"] : ["iptables"];
}

/** Undefined: there is no such tool. */
export const savedRules = (tool: IptablesTool) =>
  run(`${tool}-save`, ["-t", "filter"]).then(
    ({ stdout }) => stdout,
    () => undefined,
  );

export function changeRules(tool: IptablesTool, verb: "-I" | "-D", rules: readonly string[]): Promise<string> {
  const lines = rules.map((rule) => `${verb} ${rule}`);
  return must(`${tool}-restore`, ["-w", "5", "--noflush"], batch(["*filter", ...lines, "COMMIT"]));
}

/** From these chains and from iptables'. What a firewall does not give up stays. */
export async function removeRules(comment: string, chains: readonly FirewallChain[]): Promise<void> {
  for (const { family, table, name } of chains) {
    const shown = await run("nft", ["-a", "list", "chain", family, table, name]);
    for (const [, handle = ""] of shown.stdout.matchAll(new RegExp(`"${comment}" # handle (\\d+)`, "g")))
      await run("nft", ["delete", "rule", family, table, name, "handle", handle]);
  }
  for (const tool of await iptablesTools()) {
    const rules = (await savedRules(tool))?.match(new RegExp(`(?<=^-A ).*--comment "${comment}".*`, "gm"));
    if (rules) await changeRules(tool, "-D", rules).catch(() => undefined);
  }
}
