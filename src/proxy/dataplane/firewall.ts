/**
 * Firewalls of iptables that would drop what the proxy's table has translated. A host whose INPUT chain is closed (ufw, or a policy of DROP) would drop calls to
 * the private address, and to endpoints that are the host itself; one whose FORWARD chain is closed (Docker) what a node port leads to another node. So there are
 * accepts for just that. Only where a chain has something in it; and by the iptables tool, because a rule of nft's in iptables' table makes iptables refuse
 * to list it. Firewalls that are written in nft itself are the kubelet's to look after, which can tell of what it cannot open.
 */
import { changeRules, closedForward, iptablesTools, savedRules } from "../../env/real/iptables_tables.ts";
import { carriedMark } from "./kernel_chains.ts";

const end = "-m comment --comment wherry-proxy -j ACCEPT";
/** Led to its endpoint by the kernel, in both directions. */
const carried = `-m connmark --mark ${carriedMark}/${carriedMark} ${end}`;
/** Led to the proxy's own sockets. */
const relayed = (address: string) => `-d ${address}/32 -m conntrack --ctstate DNAT ${end}`;

/** The rules that `iptables-save -t filter` lacks, as "CHAIN rule". Pure. */
export function missingRules(saved: string, address: string): string[] {
  const lines = saved.split("\n");
  const isOurs = (line: string) => line.includes("--comment wherry-proxy ");
  const isClosed = lines.some(
    (line) => line.startsWith(":INPUT DROP") || (line.startsWith("-A INPUT ") && !isOurs(line)),
  );
  const forward = closedForward(saved);
  const wanted = [
    ...(isClosed ? [`INPUT ${relayed(address)}`, `INPUT ${carried}`] : []),
    ...(forward === undefined ? [] : [`${forward} ${carried}`]),
  ];
  return wanted.filter((rule) => !lines.includes(`-A ${rule}`));
}

/** Puts rules first where they are needed and missing; returns in which chains, for people. */
export async function acceptCarried(address: string): Promise<string[]> {
  const opened = new Set<string>();
  for (const tool of await iptablesTools()) {
    // Without the tool there is no chain of it that drops.
    const missing = missingRules((await savedRules(tool)) ?? "", address);
    if (missing.length === 0 || (await changeRules(tool, "-I", missing).catch(() => undefined)) === undefined) continue;
    for (const rule of missing) opened.add(`rule in iptables' ${rule.split(" ")[0]}`);
  }
  return [...opened];
}

/** No error when there are no such rules. */
export async function forgetAccepts(): Promise<void> {
  for (const tool of await iptablesTools()) {
    const rules = (await savedRules(tool))?.match(/(?<=^-A ).*--comment wherry-proxy .*/gm);
    if (rules) await changeRules(tool, "-D", rules).catch(() => undefined);
  }
}
