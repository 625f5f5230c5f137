import { readFile } from "node:fs/promises";
import { batchInput, run, runOrThrow } from "../host/run_tool.ts";
import { type ForwardRules, ownerRules, planForwardRules } from "./forward_rules.ts";

/**
 * The name of an iptables binary. On current systems, `iptables` stores its rules in nftables. It cannot see the rules
 * that other software created with `iptables-legacy`, so the legacy binaries are needed too.
 */
export type IptablesTool = "iptables" | "iptables-legacy" | "ip6tables" | "ip6tables-legacy";

/** Whether the kernel has an iptables-legacy filter table. */
export async function hasLegacyTables(family: "ip" | "ip6" = "ip"): Promise<boolean> {
  return /^filter$/m.test(await readFile(`/proc/net/${family}_tables_names`, "utf8").catch(() => ""));
}

/** The iptables tools for all filter tables in use, including the legacy ones. */
export async function iptablesTools(): Promise<IptablesTool[]> {
  return (await hasLegacyTables()) ? ["iptables", "iptables-legacy"] : ["iptables"];
}

export async function ip6tablesTools(): Promise<IptablesTool[]> {
  return (await hasLegacyTables("ip6")) ? ["ip6tables", "ip6tables-legacy"] : ["ip6tables"];
}

/** Returns the filter table as printed by `iptables-save`, or undefined if the tool is not installed. */
export const dumpFilterTable = (tool: IptablesTool) =>
  run(`${tool}-save`, ["-t", "filter"]).then(
    ({ stdout }) => stdout,
    () => undefined,
  );

export async function dockerUserRules(): Promise<string[]> {
  const dumps = await Promise.all((await iptablesTools()).map(dumpFilterTable));
  return dumps.flatMap((dump) => ownerRules(dump ?? ""));
}

const commit = (tool: IptablesTool, commands: readonly string[]) =>
  runOrThrow(`${tool}-restore`, ["-w", "5", "--noflush"], batchInput(["*filter", ...commands, "COMMIT"]));

export function changeRules(tool: IptablesTool, verb: "-I" | "-D", rules: readonly string[]): Promise<string> {
  return commit(
    tool,
    rules.map((rule) => `${verb} ${rule}`),
  );
}

/** Puts the rules in their places, in one transaction. Returns true if any of them was missing. */
export async function placeForwardRules(tool: IptablesTool, ruleDump: string, rules: ForwardRules): Promise<boolean> {
  const place = async (dump: string) => {
    const { commands, addsRules } = planForwardRules(dump, rules);
    if (commands.length > 0) await commit(tool, commands);
    return addsRules;
  };
  // The commands fail if the chains have changed since the dump, as they do while Docker starts.
  return place(ruleDump).catch(async () => place((await dumpFilterTable(tool)) ?? ""));
}
