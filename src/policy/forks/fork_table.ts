/** Renders a ForkView as nft scripts, without I/O. ../DESIGN.md explains the rules. */
import { proxyAddress } from "../ingress_proxy.ts";
import { gatewayIpAndMatch } from "../kernel_table.ts";
import type { ForkView, IsolatedFork, PodLink } from "./fork_view.ts";

export const forkTable = "wherry-forks";

/** Set by node/network/source_rules.ts on connections from hosts that are not nodes. */
const externalMark = "0x1000";
/** With a set of protocols, nft would list the port in a form that it cannot read back. */
const toOriginalPort = (port: number) =>
  ["tcp", "udp"].map((protocol) => `meta l4proto ${protocol} ct original proto-dst ${port} accept`);

export const removeForkTableScript = (family: "ip" | "bridge") =>
  `table ${family} ${forkTable}\ndelete table ${family} ${forkTable}\n`;

const setOf = (elements: readonly string[]) => `{ ${elements.join(", ")} }`;
/** nft rejects an empty set, so a rule that needs a match in one is left out. */
const ifAny = (elements: readonly string[], rule: (set: string) => string) =>
  elements.length === 0 ? [] : [rule(setOf(elements))];
const chain = (name: string, rules: readonly string[]) => `  chain ${name} {\n    ${rules.join("\n    ")}\n  }\n`;
const localAddressesOf = ({ links }: IsolatedFork) => links.flatMap(({ source }) => source?.address ?? []);

function ingressRules(fork: IsolatedFork): string[] {
  const fromOthers = fork.pods.length === 0 ? "" : `ip saddr != ${setOf(fork.pods)} `;
  return [
    // The userspace proxy and masquerading would make the client look like a node.
    ...ifAny(fork.clusterIps, (set) => `${fromOthers}ct original ip daddr ${set} drop`),
    ...ifAny(localAddressesOf(fork), (set) => `${fromOthers}ip daddr ${set} jump only_nodes`),
  ];
}

function egressRules(fork: IsolatedFork, { node, clusterDns, nodeAddresses }: ForkView): string[] {
  const toOutside = [node.clusterCidr, "169.254.0.0/16", ...ifAny(nodeAddresses, (set) => set)]
    .map((excluded) => `ip daddr != ${excluded} `)
    .join("");
  const allowed = fork.egress.flatMap(({ type, addresses, port }) => {
    const verdicts = port === undefined ? ["accept"] : toOriginalPort(port);
    // A network such as 0.0.0.0/0 is meant to open the internet, and not the original.
    const match = type === "network" ? `fib daddr type unicast ${toOutside}ip daddr` : "ct original ip daddr";
    return verdicts.flatMap((verdict) => ifAny(addresses, (set) => `${match} ${set} ${verdict}`));
  });
  const rules = [
    `ip daddr ${setOf(fork.pods)} accept`,
    ...ifAny(fork.clusterIps, (set) => `ip daddr ${proxyAddress} ct original ip daddr ${set} accept`),
    ...toOriginalPort(53).map((verdict) => `ct original ip daddr ${clusterDns} ${verdict}`),
    ...allowed,
    // A new pod or a hostname's new address is allowed a moment later, and a client sends a dropped packet again.
    `ip daddr ${node.clusterCidr} drop`,
    fork.egress.some(({ type }) => type === "hostname") ? "drop" : "goto refuse",
  ];
  return rules.flatMap((rule) => ifAny(localAddressesOf(fork), (set) => `ip saddr ${set} ${rule}`));
}

/** Replaces the rules of the IPv4 table. */
export function ipTableScript(view: ForkView): string {
  const { node, forks } = view;
  const table = `table ip ${forkTable}`;
  const parts = [
    chain("refuse", ["ct state invalid drop", "meta l4proto tcp reject with tcp reset", "reject"]),
    chain("only_nodes", [
      `iifname "${node.bridge}" drop`,
      `ct mark & ${externalMark} == ${externalMark} drop`,
      `${gatewayIpAndMatch(node).fromAnyGateway} return`,
      `ip saddr ${node.clusterCidr} drop`,
    ]),
    // Every packet of a client is checked, so no connection outlives its permission or a gap in the rules.
    chain("check", [
      "ct direction reply accept",
      "ct state related accept",
      'iifname "lo" accept',
      ...forks.flatMap(ingressRules),
      ...forks.flatMap((fork) => egressRules(fork, view)),
    ]),
    ...["forward", "input"].map((hook) =>
      chain(hook, [`type filter hook ${hook} priority filter - 3; policy accept;`, "jump check"]),
    ),
  ];
  return `${table}\nflush ${table}\n${table} {\n${parts.join("")}}\n`;
}

function linkRules({ name, source }: PodLink): string[] {
  const accepted = ["ether type ip ip saddr", "ether type arp arp saddr ip"].flatMap((match) =>
    source === undefined ? [] : `iifname "${name}" ether saddr ${source.mac} ${match} ${source.address} accept`,
  );
  return [...accepted, `iifname "${name}" drop`];
}

/** Replaces the bridge table, which makes a pod's address a proof of its identity. Empty if no fork runs here. */
export function bridgeTableScript({ forks }: ForkView): string {
  const links = forks.flatMap((fork) => fork.links);
  if (links.length === 0) return "";
  const names = setOf(links.map(({ name }) => `"${name}"`));
  const parts = [
    chain("prerouting", [
      "type filter hook prerouting priority dstnat - 10; policy accept;",
      ...links.flatMap(linkRules),
    ]),
    // Broadcasts and other protocols are bridged, so the IPv4 table never sees them.
    chain("postrouting", [
      "type filter hook postrouting priority filter; policy accept;",
      "ether type arp accept",
      "ether type ip ether daddr & 01:00:00:00:00:00 == 00:00:00:00:00:00 accept",
      `oifname ${names} drop`,
    ]),
    chain("forward", [
      "type filter hook forward priority filter; policy accept;",
      `iifname ${names} ether type ip ether daddr & 01:00:00:00:00:00 == 01:00:00:00:00:00 drop`,
    ]),
  ];
  return `${removeForkTableScript("bridge")}table bridge ${forkTable} {\n${parts.join("")}}\n`;
}
