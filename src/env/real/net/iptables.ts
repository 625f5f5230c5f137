import { readFile } from "node:fs/promises";
import { batch, run, runOrThrow } from "../host/run_tool.ts";

/**
 * An iptables command. Current iptables uses the nftables backend. The legacy commands are also needed, because rules
 * created by iptables-legacy, or by software that bundles it, are in separate tables.
 */
export type IptablesTool = "iptables" | "iptables-legacy" | "ip6tables" | "ip6tables-legacy";

/** Whether the kernel has an iptables-legacy filter table. */
export async function hasLegacyTables(family: "ip" | "ip6" = "ip"): Promise<boolean> {
  return /^filter$/m.test(await readFile(`/proc/net/${family}_tables_names`, "utf8").catch(() => ""));
}

/** The tools for all filter tables in use, including the legacy ones. */
export async function iptablesTools(): Promise<IptablesTool[]> {
  return (await hasLegacyTables()) ? ["iptables", "iptables-legacy"] : ["iptables"];
}

export async function ip6tablesTools(): Promise<IptablesTool[]> {
  return (await hasLegacyTables("ip6")) ? ["ip6tables", "ip6tables-legacy"] : ["ip6tables"];
}

/** Returns the filter table as printed by `iptables-save`, or undefined if the tool is not installed. */
export const savedRules = (tool: IptablesTool) =>
  run(`${tool}-save`, ["-t", "filter"]).then(
    ({ stdout }) => stdout,
    () => undefined,
  );

export function changeRules(tool: IptablesTool, verb: "-I" | "-D", rules: readonly string[]): Promise<string> {
  const lines = rules.map((rule) => `${verb} ${rule}`);
  return runOrThrow(`${tool}-restore`, ["-w", "5", "--noflush"], batch(["*filter", ...lines, "COMMIT"]));
}

/**
 * Returns the chain in which to insert ACCEPT rules so that they precede any rule that may block forwarding, or
 * undefined if nothing blocks forwarding. `saved` is the output of `iptables-save -t filter`. Docker reserves the
 * DOCKER-USER chain for other software, and moves the jump to that chain to the front of FORWARD each time Docker
 * starts. DOCKER-USER may be missing, because firewalld removes Docker's chains if firewalld starts after Docker.
 */
export function blockingForwardChain(saved: string): "DOCKER-USER" | "FORWARD" | undefined {
  const foreignRules = saved
    .split("\n")
    .filter((line) => line.startsWith("-A FORWARD ") && !/--comment "?wherry/.test(line));
  if (foreignRules[0] === "-A FORWARD -j DOCKER-USER") return "DOCKER-USER";
  return foreignRules.length > 0 || /^:FORWARD DROP/m.test(saved) ? "FORWARD" : undefined;
}
