/**
 * Finds and removes Wherry's rules in the host's firewalls. The rules are identified by their comment. Shared by
 * pod_firewall.ts and tunnel_firewall.ts.
 */

import { run } from "../../../env/real/host/run_tool.ts";
import { changeRules, dumpFilterTable, ip6tablesTools, iptablesTools } from "../../../env/real/net/iptables.ts";
import { type FirewallChain, firewallChains } from "../nftables_firewall.ts";

export async function listChains(): Promise<FirewallChain[]> {
  return firewallChains((await run("nft", ["list", "chains"])).stdout);
}

/** Removes the rules with this comment from these nftables chains and from iptables. Failures are ignored. */
export async function removeRules(comment: string, chains: readonly FirewallChain[]): Promise<void> {
  for (const { family, table, name } of chains) {
    const listing = await run("nft", ["-a", "list", "chain", family, table, name]);
    for (const [, handle = ""] of listing.stdout.matchAll(new RegExp(`"${comment}" # handle (\\d+)`, "g")))
      await run("nft", ["delete", "rule", family, table, name, "handle", handle]);
  }
  for (const tool of [...(await iptablesTools()), ...(await ip6tablesTools())]) {
    const rules = (await dumpFilterTable(tool))?.match(new RegExp(`(?<=^-A ).*--comment "${comment}".*`, "gm"));
    if (rules) await changeRules(tool, "-D", rules).catch(() => undefined);
  }
}
