/**
 * Accept rules in iptables for connections that the proxy's table has translated. A closed INPUT chain (ufw, or a DROP
 * policy) would drop connections to the private address and to endpoints on the host. A closed FORWARD chain (Docker)
 * would drop node port traffic to another node. The rules do not match external connections to Service IPs.
 *
 * They are added only to chains that can drop. The iptables tool adds them, because it refuses to list a table that has
 * a rule created by nft. Firewalls written in nft are opened by the kubelet, which can report those it cannot change.
 */
import {
  blockingForwardChain,
  changeRules,
  type IptablesTool,
  ip6tablesTools,
  iptablesTools,
  savedRules,
} from "../../../env/real/net/iptables.ts";
import { forwardedMark, outsiderMark } from "./chains.ts";

const ruleSuffix = "-m comment --comment wherry-proxy -j ACCEPT";
const bothMarks = `0x${(Number(forwardedMark) | Number(outsiderMark)).toString(16)}`;
/** Forwarded to an endpoint by the kernel, in both directions. */
const forwarded = `-m connmark --mark ${forwardedMark}/${bothMarks} ${ruleSuffix}`;
/** Forwarded to the proxy's own sockets. */
const relayed = (address: string) =>
  `-d ${address}/32 -m conntrack --ctstate DNAT -m connmark --mark 0x0/${outsiderMark} ${ruleSuffix}`;

const ownRules = (saved: string): string[] => saved.match(/(?<=^-A ).*--comment wherry-proxy .*/gm) ?? [];

/** The rules that `iptables-save -t filter` lacks, as "CHAIN rule". Omit `address` for ip6tables. Pure. */
export function missingRules(saved: string, address?: string): string[] {
  const lines = saved.split("\n");
  const isOurs = (line: string) => line.includes("--comment wherry-proxy ");
  const isClosed = lines.some(
    (line) => line.startsWith(":INPUT DROP") || (line.startsWith("-A INPUT ") && !isOurs(line)),
  );
  const forward = address === undefined ? undefined : blockingForwardChain(saved);
  const input = address === undefined ? [forwarded] : [relayed(address), forwarded];
  const wanted = [
    ...(isClosed ? input.map((rule) => `INPUT ${rule}`) : []),
    ...(forward === undefined ? [] : [`${forward} ${forwarded}`]),
  ];
  return wanted.filter((rule) => !lines.includes(`-A ${rule}`));
}

/** Rules of earlier versions, which accepted any source. Pure. */
function outdatedRules(saved: string): string[] {
  return ownRules(saved).filter((rule) => !rule.includes(`/${outsiderMark} `) && !rule.includes(`/${bothMarks} `));
}

/** Inserts the missing rules first in their chains, and deletes outdated ones. Returns the chains, for the log. */
export async function addAcceptRules(address: string, withIpv6: boolean): Promise<string[]> {
  const opened = new Set<string>();
  const open = async (tool: IptablesTool, family: string, to?: string) => {
    // If the tool is not installed, it has no chain that drops.
    const saved = (await savedRules(tool)) ?? "";
    const [missing, outdated] = [missingRules(saved, to), outdatedRules(saved)];
    if (missing.length > 0 && (await changeRules(tool, "-I", missing).catch(() => undefined)) === undefined) return;
    if (outdated.length > 0) await changeRules(tool, "-D", outdated).catch(() => undefined);
    for (const rule of missing) opened.add(`rule in ${family}' ${rule.split(" ")[0]}`);
  };
  for (const tool of await iptablesTools()) await open(tool, "iptables", address);
  if (withIpv6) for (const tool of await ip6tablesTools()) await open(tool, "ip6tables");
  return [...opened];
}

/** Succeeds if there are no such rules. */
export async function removeAcceptRules(): Promise<void> {
  for (const tool of [...(await iptablesTools()), ...(await ip6tablesTools())]) {
    const rules = ownRules((await savedRules(tool)) ?? "");
    if (rules.length > 0) await changeRules(tool, "-D", rules).catch(() => undefined);
  }
}
