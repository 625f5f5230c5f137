/**
 * Firewall rules for tunnel packets, which arrive by UDP from other nodes. VXLAN has no authentication, so VXLAN
 * packets from any other source are dropped. If the host's firewall would block the tunnel, accept rules for the nodes
 * are inserted, as in nftables_firewall.ts.
 */

import { batchInput, run, runOrThrow } from "../../../env/real/host/run_tool.ts";
import type { IptablesTool } from "../../../env/real/net/iptables.ts";
import { changeRules, dumpFilterTable, iptablesTools } from "../../../env/real/net/iptables.ts";
import { type FirewallChain, scriptToInsertRules } from "../nftables_firewall.ts";
import { type NodePath, vxlan, wireguard } from "../node_paths.ts";
import { listChains, removeRules } from "./firewall_rules.ts";
import { allowUdp, firewalldTable, removeUdpRules } from "./firewalld.ts";

const tableName = "wherry_tunnel";
const ruleComment = "wherry tunnel";
const anyAddress = "0.0.0.0/0";

interface TunnelSource {
  readonly address: string;
  readonly port: number;
}

const allowedSourcesOf = (nodePaths: readonly NodePath[]): TunnelSource[] =>
  // If a peer may be behind NAT, its address is unknown, so allow WireGuard from any address. This is safe because
  // WireGuard ignores packets that are not from a known peer.
  nodePaths.some(({ kind, mayRoam }) => kind === "wireguard" && mayRoam)
    ? [
        { address: anyAddress, port: wireguard.port },
        ...peerSourcesOf(nodePaths.filter(({ kind }) => kind === "vxlan")),
      ]
    : peerSourcesOf(nodePaths);

const peerSourcesOf = (nodePaths: readonly NodePath[]): TunnelSource[] =>
  nodePaths.flatMap(({ kind, via }) =>
    kind === "direct" ? [] : [{ address: via, port: { vxlan, wireguard }[kind].port }],
  );

const vxlanPeersOf = (nodePaths: readonly NodePath[]) =>
  nodePaths.filter(({ kind }) => kind === "vxlan").map(({ via }) => via);

/**
 * Returns an nftables script that drops VXLAN packets unless they come from one of the given nodes. The rule matches
 * only Wherry's VNI, so other software's tunnels are not affected. The script also lowers the MSS of forwarded
 * connections to fit the tunnel, because a client outside the cluster may never get the ICMP error for a large packet.
 */
function vxlanFilterRules(nodePaths: readonly NodePath[]): string {
  const peers = vxlanPeersOf(nodePaths);
  const wherryVxlanMatch = `udp dport ${vxlan.port} @th,96,24 ${vxlan.vni}`;
  return batchInput([
    `table ip ${tableName}`,
    `delete table ip ${tableName}`,
    `table ip ${tableName} {`,
    "  chain input {",
    "    type filter hook input priority -10; policy accept;",
    `    ${wherryVxlanMatch} ip saddr != { ${peers.join(", ")} } drop`,
    "  }",
    "  chain forward {",
    "    type filter hook forward priority mangle; policy accept;",
    `    oifname "${vxlan.device}" tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu`,
    "  }",
    "}",
  ]);
}

/** Updates the table that drops VXLAN packets from unknown sources. Returns true if the table had to be written. */
async function updateVxlanFilter(nodePaths: readonly NodePath[]): Promise<boolean> {
  const nodes = vxlanPeersOf(nodePaths);
  const { stdout: listing } = await run("nft", ["list", "chain", "ip", tableName, "input"]);
  if (nodes.length === 0) {
    if (listing !== "") await run("nft", ["delete", "table", "ip", tableName]);
    return false;
  }
  // nft prints a set of one address without braces.
  const listedPeers = new Set(/ip saddr != (.*) drop/.exec(listing)?.[1]?.match(/[\d.]+/g));
  if (listedPeers.size === nodes.length && nodes.every((node) => listedPeers.has(node))) return false;
  await runOrThrow("nft", ["-f", "-"], vxlanFilterRules(nodePaths));
  return true;
}

/**
 * Allows the nodes' tunnel packets through every firewall that could drop them. Returns the rules that were added, and
 * the problems that remain. `trialAddresses` are the IPs of further nodes that may send WireGuard.
 */
export async function addTunnelFirewallRules(
  nodePaths: readonly NodePath[],
  trialAddresses: readonly string[] = [],
): Promise<{ addedRules: string[]; problems: string[] }> {
  const trialSources = trialAddresses.map((address) => ({ address, port: wireguard.port }));
  const sources = [...allowedSourcesOf(nodePaths), ...trialSources];
  const addedRules: string[] = (await updateVxlanFilter(nodePaths)) ? [`nft table ${tableName}`] : [];
  const problems: string[] = [];
  if (sources.length === 0) return { addedRules, problems };
  for (const chain of await listChains()) {
    if (chain.hook !== "input" || chain.family === "ip6") continue;
    const { family, table, name } = chain;
    const listing = (await run("nft", ["list", "chain", family, table, name])).stdout;
    if (!/policy drop|\b(drop|reject|jump|goto|queue)\b/.test(listing)) continue;
    const rules = sources.map(
      ({ address, port }) => `ip saddr ${address} udp dport ${port} accept comment "${ruleComment}"`,
    );
    const missing = rules.filter((rule) => !listing.includes(rule));
    if (missing.length === 0) continue;
    const chainName = `${family} ${table} ${name}`;
    if ((await run("nft", ["-f", "-"], scriptToInsertRules(chain, missing))).code === 0)
      addedRules.push(`accept rules for tunnels in ${chainName}`);
    else if (await allowsAllSources(chain, sources)) continue;
    else if (table === firewalldTable && (await allowUdp(sources)))
      addedRules.push("accept rules for tunnels in firewalld");
    else
      problems.push(
        `the firewall (nft ${chainName}) may cut this node's pods off from pods on other nodes, and cannot be changed by Wherry. Add to that chain: ${missing.join("; ")}`,
      );
  }
  for (const tool of await iptablesTools())
    if (await addIptablesRules(tool, sources)) addedRules.push(`accept rules for tunnels in the ${tool} INPUT chain`);
  return { addedRules, problems };
}

/** Whether the chain's table already has a rule for each source. The rules may be in any chain of that table. */
async function allowsAllSources({ family, table }: FirewallChain, sources: readonly TunnelSource[]): Promise<boolean> {
  const { stdout: listing } = await run("nft", ["list", "table", family, table]);
  return sources.every(({ address, port }) => listing.includes(`ip saddr ${address} udp dport ${port} `));
}

const iptablesRuleOf = ({ address, port }: TunnelSource) =>
  `INPUT ${address === anyAddress ? "" : `-s ${address}/32 `}-p udp -m udp --dport ${port} -m comment --comment "${ruleComment}" -j ACCEPT`;

async function addIptablesRules(tool: IptablesTool, sources: readonly TunnelSource[]): Promise<boolean> {
  const ruleDump = (await dumpFilterTable(tool)) ?? "";
  const inputMayDrop = /^:INPUT DROP/m.test(ruleDump) || /^-A INPUT (?!.*(wherry|-j ACCEPT))/m.test(ruleDump);
  const missing = sources.map(iptablesRuleOf).filter((match) => !ruleDump.includes(`-A ${match}`));
  if (!inputMayDrop || missing.length === 0) return false;
  await changeRules(tool, "-I", missing);
  return true;
}

/** Removes everything that this file's functions have created. */
export async function removeTunnelFirewallRules(): Promise<void> {
  await run("nft", ["delete", "table", "ip", tableName]);
  const chains = await listChains();
  await removeRules(ruleComment, chains);
  if (chains.some(({ table }) => table === firewalldTable)) await removeUdpRules();
}
