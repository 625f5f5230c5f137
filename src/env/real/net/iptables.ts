import { readFile } from "node:fs/promises";
import { batchInput, run, runOrThrow } from "../host/run_tool.ts";

/**
 * The name of an iptables binary. On current systems, `iptables` stores its rules in nftables. It cannot see the rules
 * that other software created with `iptables-legacy`, so the legacy binaries are needed too.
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
export const dumpFilterTable = (tool: IptablesTool) =>
  run(`${tool}-save`, ["-t", "filter"]).then(
    ({ stdout }) => stdout,
    () => undefined,
  );

export function changeRules(tool: IptablesTool, verb: "-I" | "-D", rules: readonly string[]): Promise<string> {
  const lines = rules.map((rule) => `${verb} ${rule}`);
  return runOrThrow(`${tool}-restore`, ["-w", "5", "--noflush"], batchInput(["*filter", ...lines, "COMMIT"]));
}

/**
 * Returns the chain in which Wherry must insert its ACCEPT rules, so that they run before any rule that may block
 * forwarding. Returns undefined if nothing blocks forwarding. `ruleDump` is the output of `iptables-save -t filter`.
 */
export function chainForAcceptRules(ruleDump: string): "DOCKER-USER" | "FORWARD" | undefined {
  const foreignRules = ruleDump
    .split("\n")
    .filter((line) => line.startsWith("-A FORWARD ") && !/--comment "?wherry/.test(line));
  // Prefer DOCKER-USER, the chain that Docker reserves for other software. It always runs first, because Docker puts
  // "-j DOCKER-USER" at the top of FORWARD whenever it starts. The chain may be missing, though: firewalld removes
  // Docker's chains if it starts after Docker.
  if (foreignRules[0] === "-A FORWARD -j DOCKER-USER") return "DOCKER-USER";
  return foreignRules.length > 0 || /^:FORWARD DROP/m.test(ruleDump) ? "FORWARD" : undefined;
}
