/**
 * Adds iptables rules that accept the connections that the proxy has DNATed. Without these rules:
 * - A restrictive INPUT chain (ufw, or a DROP policy) would drop connections to the userspace proxy and to endpoints on
 *   the host.
 * - A restrictive FORWARD chain (Docker) would drop node port traffic to another node.
 *
 * The rules do not cover connections from outside the cluster to Service IPs, which are marked with
 * `externalClientMark`. In FORWARD, they come after the owner's rules in DOCKER-USER.
 *
 * Rules are added only to chains that can drop packets. The iptables tool is used instead of nft, because iptables
 * cannot list a table once nft has added a rule to it.
 *
 * Native nftables firewalls are configured by Wherry's kubelet instead, because the kubelet can tell the user if that
 * fails.
 */
import {
  changeRules,
  dumpFilterTable,
  type IptablesTool,
  ip6tablesTools,
  iptablesTools,
  placeForwardRules,
} from "../../../env/real/net/iptables.ts";
import { externalClientMark, forwardedMark } from "./chains.ts";

const comment = "wherry-proxy";
const ruleSuffix = `-m comment --comment ${comment} -j ACCEPT`;
const markMask = `0x${(Number(forwardedMark) | Number(externalClientMark)).toString(16)}`;
/** Accepts both directions of a connection that the kernel forwarded to an endpoint. */
const forwardedRule = `-m connmark --mark ${forwardedMark}/${markMask} ${ruleSuffix}`;
/** Accepts a connection that was redirected to the userspace proxy's sockets. */
const relayedRule = (address: string) =>
  `-d ${address}/32 -m conntrack --ctstate DNAT -m connmark --mark 0x0/${externalClientMark} ${ruleSuffix}`;

const ownRules = (ruleset: string): string[] => ruleset.match(/(?<=^-A ).*--comment wherry-proxy .*/gm) ?? [];

/**
 * Returns the INPUT rules that are missing from `ruleset`, each as "CHAIN rule". `ruleset` is the output of
 * `iptables-save -t filter`. `address` is the IPv4 address of the userspace proxy, and is omitted for ip6tables.
 */
function missingRules(ruleset: string, address?: string): string[] {
  const lines = ruleset.split("\n");
  const isOurs = (line: string) => line.includes("--comment wherry-proxy ");
  const inputMayDrop = lines.some(
    (line) => line.startsWith(":INPUT DROP") || (line.startsWith("-A INPUT ") && !isOurs(line)),
  );
  const inputRules = address === undefined ? [forwardedRule] : [relayedRule(address), forwardedRule];
  const desiredRules = inputMayDrop ? inputRules.map((rule) => `INPUT ${rule}`) : [];
  return desiredRules.filter((rule) => !lines.includes(`-A ${rule}`));
}

/** Returns the INPUT rules from versions before 0.2.0, which accepted any source. */
function outdatedRules(ruleset: string): string[] {
  return ownRules(ruleset).filter(
    (rule) => rule.startsWith("INPUT ") && !rule.includes(`/${externalClientMark} `) && !rule.includes(`/${markMask} `),
  );
}

/**
 * Inserts the missing rules, and deletes outdated ones. Returns a description of each changed chain, for the log.
 */
export async function addAcceptRules(address: string, withIpv6: boolean): Promise<string[]> {
  const changes = new Set<string>();
  const addRulesWith = async (tool: IptablesTool, family: string, proxyAddress?: string) => {
    // If the tool is not installed, treat its ruleset as empty.
    const ruleset = (await dumpFilterTable(tool)) ?? "";
    const forwardRules = { comment, beforeOwner: [], afterOwner: [forwardedRule] };
    if (proxyAddress !== undefined && (await placeForwardRules(tool, ruleset, forwardRules).catch(() => false)))
      changes.add(`rule in ${family}' FORWARD`);
    const missing = missingRules(ruleset, proxyAddress);
    const outdated = outdatedRules(ruleset);
    if (missing.length > 0 && (await changeRules(tool, "-I", missing).catch(() => undefined)) === undefined) return;
    if (outdated.length > 0) await changeRules(tool, "-D", outdated).catch(() => undefined);
    if (missing.length > 0) changes.add(`rule in ${family}' INPUT`);
  };
  for (const tool of await iptablesTools()) await addRulesWith(tool, "iptables", address);
  if (withIpv6) for (const tool of await ip6tablesTools()) await addRulesWith(tool, "ip6tables");
  return [...changes];
}

/** Removes all of the proxy's accept rules. Succeeds if there are none. */
export async function removeAcceptRules(): Promise<void> {
  for (const tool of [...(await iptablesTools()), ...(await ip6tablesTools())]) {
    const rules = ownRules((await dumpFilterTable(tool)) ?? "");
    if (rules.length > 0) await changeRules(tool, "-D", rules).catch(() => undefined);
  }
}
