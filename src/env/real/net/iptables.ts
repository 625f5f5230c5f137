import { readFile } from "node:fs/promises";
import { batch, run, runOrThrow } from "../host/run_tool.ts";

/**
 * Current iptables uses the nftables backend. Rules created by iptables-legacy, or by software that bundles it, are in
 * separate tables.
 */
export type IptablesTool = "iptables" | "iptables-legacy" | "ip6tables" | "ip6tables-legacy";

/** Whether the kernel filters by those older tables too. */
export async function hasLegacyTables(family: "ip" | "ip6" = "ip"): Promise<boolean> {
  return /^filter$/m.test(await readFile(`/proc/net/${family}_tables_names`, "utf8").catch(() => ""));
}

/** The kernel may have iptables' older tables besides, which have a tool of their own. */
export async function iptablesTools(): Promise<IptablesTool[]> {
  return (await hasLegacyTables()) ? ["iptables", "iptables-legacy"] : ["iptables"];
}

export async function ip6tablesTools(): Promise<IptablesTool[]> {
  return (await hasLegacyTables("ip6")) ? ["ip6tables", "ip6tables-legacy"] : ["ip6tables"];
}

/** Undefined: there is no such tool. */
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
 * Where an accept is asked before whatever may close the hook forward, from what `iptables-save -t filter` says; undefined where nothing does. Docker leaves
 * its user chain to others, and puts it first each time that it starts; firewalld takes all of Docker's chains out of the way when it starts later.
 */
export function blockingForwardChain(saved: string): "DOCKER-USER" | "FORWARD" | undefined {
  const others = saved.split("\n").filter((line) => line.startsWith("-A FORWARD ") && !/--comment "?wherry/.test(line));
  if (others[0] === "-A FORWARD -j DOCKER-USER") return "DOCKER-USER";
  return others.length > 0 || /^:FORWARD DROP/m.test(saved) ? "FORWARD" : undefined;
}
