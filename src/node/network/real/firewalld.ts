/**
 * Configures firewalld through firewall-cmd, as Docker does, because firewalld 2.2 and later do not let other programs
 * edit their nftables table. Wherry changes only firewalld's runtime configuration, so a reload drops the changes.
 * network_repair.ts then applies them again.
 */
import { run } from "../../../env/real/host/run_tool.ts";

export const firewalldTable = "firewalld";

/**
 * The prefix of the rules that `allowUdp` adds. Rich rules cannot have a comment, so Wherry's rules are identified by
 * their priority.
 */
const udpRulePrefix = 'rule priority="-10043"';

/**
 * Runs firewall-cmd and returns its output. Returns undefined if firewalld is not installed, is not running, or rejects
 * the command.
 */
async function firewallCmd(...args: readonly string[]): Promise<string | undefined> {
  const result = await run("firewall-cmd", args).catch(() => undefined);
  return result?.code === 0 ? result.stdout : undefined;
}

/** Adds the network to the trusted zone. Returns true on success. */
export async function addToTrustedZone(network: string): Promise<boolean> {
  return (await firewallCmd("--zone=trusted", `--add-source=${network}`)) !== undefined;
}

export async function removeFromTrustedZone(networks: readonly string[]): Promise<void> {
  await firewallCmd("--zone=trusted", ...networks.map((network) => `--remove-source=${network}`));
}

/** The zones in which another node's packets may arrive. */
async function zones(): Promise<string[]> {
  const output = `${(await firewallCmd("--get-default-zone")) ?? ""}${(await firewallCmd("--get-active-zones")) ?? ""}`;
  return [...new Set(output.match(/^[\w-]+/gm))].filter((zone) => zone !== "trusted" && zone !== "docker");
}

/** Allows UDP from each given address to the given port. Returns true on success. */
export async function allowUdp(
  sources: readonly { readonly address: string; readonly port: number }[],
): Promise<boolean> {
  const rules = sources.map(
    ({ address, port }) =>
      `--add-rich-rule=${udpRulePrefix} family="ipv4" source address="${address}" port port="${port}" protocol="udp" accept`,
  );
  const zoneResults: boolean[] = [];
  for (const zone of await zones()) zoneResults.push((await firewallCmd(`--zone=${zone}`, ...rules)) !== undefined);
  return zoneResults.length > 0 && zoneResults.every(Boolean);
}

const ipv6RulePrefix = 'rule priority="-10044"';

/** Opens exactly these TCP ports for IPv6. Returns true if any port had to be added. */
export async function setOpenIpv6Ports(ports: readonly number[]): Promise<boolean> {
  const wanted = ports.map((port) => `${ipv6RulePrefix} family="ipv6" port port="${port}" protocol="tcp" accept`);
  let added = false;
  for (const zone of await zones()) {
    const rules = ((await firewallCmd(`--zone=${zone}`, "--list-rich-rules")) ?? "").split("\n");
    const rulesToRemove = rules.filter((rule) => rule.startsWith(ipv6RulePrefix) && !wanted.includes(rule));
    const rulesToAdd = wanted.filter((rule) => !rules.includes(rule));
    if (rulesToRemove.length > 0)
      await firewallCmd(`--zone=${zone}`, ...rulesToRemove.map((rule) => `--remove-rich-rule=${rule}`));
    if (
      rulesToAdd.length > 0 &&
      (await firewallCmd(`--zone=${zone}`, ...rulesToAdd.map((rule) => `--add-rich-rule=${rule}`))) !== undefined
    )
      added = true;
  }
  return added;
}

/**
 * Parses the output of `nft list table inet firewalld`, and returns the ports that `setOpenIpv6Ports` has opened.
 * Running nft is cheaper than running firewall-cmd.
 */
export function parseOpenIpv6Ports(listing: string): number[] {
  // Rich rules with a negative priority are in these chains.
  const preChains = listing.match(/chain filter_IN_\S+_pre \{[^}]*\}/g) ?? [];
  const rules = preChains.join("\n").matchAll(/^\s*meta nfproto ipv6 tcp dport (\d+) .*accept$/gm);
  return [...new Set([...rules].map(([, port]) => Number(port)))];
}

export async function removeUdpRules(): Promise<void> {
  for (const zone of await zones()) {
    const rules = ((await firewallCmd(`--zone=${zone}`, "--list-rich-rules")) ?? "").split("\n");
    const removeArgs = rules
      .filter((rule) => rule.startsWith(udpRulePrefix))
      .map((rule) => `--remove-rich-rule=${rule}`);
    if (removeArgs.length > 0) await firewallCmd(`--zone=${zone}`, ...removeArgs);
  }
}
