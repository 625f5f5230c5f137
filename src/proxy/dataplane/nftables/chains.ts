/**
 * Generates the nftables chains that map elements jump to. All Services share a few chains, and a chain's name
 * determines its rules. A packet passes through two chains:
 * 1. The chain for the Service's exposure (which clients can reach it), such as "local".
 * 2. The chain for its number of endpoints, such as "pick_3".
 *
 * Adding or removing an endpoint therefore changes only map elements, never a rule.
 */
import { externalIndexOffset } from "./forwarding.ts";

export interface ChainOptions {
  readonly clusterCidr: string;
  readonly privateAddress: string;
}

/**
 * Bits of the conntrack mark. `forwardedMark` means that the kernel forwarded the connection to an endpoint, so
 * firewalls can accept it. `masqueradeMark` requests SNAT. kube-proxy and the kubelet use the same bits in packet
 * marks, so other software avoids them.
 */
export const forwardedMark = "0x8000";
export const masqueradeMark = "0x4000";
/**
 * Marks connections from outside the cluster to a pod IP or Service IP. Wherry does not open host firewalls for these
 * connections (see node/network/source_rules.ts).
 */
export const outsiderMark = "0x1000";

/** The target chain of a verdict such as "goto cluster_3". Undefined for other values, such as "drop". */
export function chainOf(verdict: string): string | undefined {
  return /^(?:goto|jump) (\S+)$/.exec(verdict)?.[1];
}

const dnatStatement = "meta l4proto { tcp, udp } dnat ip addr . port to";
const forwardRules = [
  `ct mark set ct mark | ${forwardedMark}`,
  `${dnatStatement} ip saddr . ip daddr . meta l4proto . th dport map @affinity`,
];
const masqueradeStatement = `ct mark set ct mark | ${masqueradeMark}`;

/**
 * The prefix of chain and map names: "" for frontends with a specific address, and "node_" for node ports, which match
 * any address.
 */
export type ChainPrefix = "" | "node_";
const frontendOf = (prefix: ChainPrefix) => `${prefix === "" ? "ip daddr . " : ""}meta l4proto . th dport`;

/** Returns the rules of each exposure's chain, by chain name. These chains always exist. */
export function exposureChains(
  prefix: ChainPrefix,
  { clusterCidr, privateAddress }: ChainOptions,
): Record<string, string[]> {
  const frontend = frontendOf(prefix);
  const toRelay = (map: string) =>
    `meta l4proto { tcp, udp } dnat to ${privateAddress}:${frontend} map @${prefix}${map}`;
  return {
    [`${prefix}host`]: [...forwardRules, `${frontend} vmap @${prefix}picks`],
    [`${prefix}cluster`]: [`ip saddr != ${clusterCidr} ${masqueradeStatement}`, `goto ${prefix}host`],
    [`${prefix}outside`]: [masqueradeStatement, `goto ${prefix}host`],
    [`${prefix}local`]: [
      `fib saddr type local ${masqueradeStatement} goto ${prefix}host`,
      `ip saddr ${clusterCidr} goto ${prefix}host`,
      ...forwardRules,
      `${frontend} vmap @${prefix}outsiders_picks`,
      "drop",
    ],
    [`${prefix}relay`]: [
      `fib saddr type local ${toRelay("relays")}`,
      `ip saddr ${clusterCidr} ${toRelay("relays")}`,
      toRelay("outsiders_relays"),
      "drop",
    ],
  };
}

/** The rules of a chain that an element jumps to, such as "node_pick_3", "outsiders_pick_1" or "remember_60". */
export function chainRules(name: string): string[] {
  const [, seconds] = /^remember_(\d+)$/.exec(name) ?? [];
  if (seconds !== undefined)
    return ["tcp", "udp"].map(
      (protocol) =>
        `meta l4proto ${protocol} update @affinity { ip saddr . ct original ip daddr . meta l4proto . ct original proto-dst timeout ${seconds}s : ip daddr . ${protocol} dport }`,
    );
  const [, node, outsiders, count] = /^(node_)?(outsiders_)?pick_(\d+)$/.exec(name) ?? [];
  if (count === undefined) throw new Error(`No chain is named ${name}`);
  const prefix = node === undefined ? "" : "node_";
  const offsetClause = outsiders === undefined ? "" : ` offset ${externalIndexOffset}`;
  return [`${dnatStatement} ${frontendOf(prefix)} . numgen random mod ${count}${offsetClause} map @${prefix}endpoints`];
}

/**
 * Whether nft can add the chain to an existing table. This works only for "remember" chains. The "pick" chains refer to
 * the endpoint maps, which some nft versions cannot read back from the kernel.
 */
export const canBeAddedLater = (name: string) => name.startsWith("remember_");

const minEndpointCount = 16;

/**
 * Returns the given chain names plus spare "pick" chains, so that endpoints can be added to Services without new
 * chains.
 */
export function chainsWithSpares(names: Iterable<string>): Set<string> {
  const all = new Set(names);
  for (const kind of ["pick", "node_pick", "outsiders_pick", "node_outsiders_pick"]) {
    const counts = [...all].filter((name) => name.startsWith(`${kind}_`)).map((name) => Number(name.split("_").at(-1)));
    const maxCount = counts.length === 0 ? 4 : 2 * Math.max(minEndpointCount, ...counts);
    for (let count = 1; count <= maxCount; count++) all.add(`${kind}_${count}`);
  }
  return all;
}
