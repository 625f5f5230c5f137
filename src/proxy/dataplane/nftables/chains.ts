/**
 * Generates the nftables chains that forward Service traffic. Verdict maps send each packet to these chains, which all
 * Services share. A packet passes through two chains:
 * 1. An "exposure" chain, such as "local", which decides whether to masquerade the client.
 * 2. A "pick" chain, which chooses an endpoint at random. For example, "pick_3" serves every Service with three
 *    endpoints.
 *
 * Adding or removing an endpoint therefore changes only map elements, never a rule. In nftables names, "outsiders" are
 * clients outside the cluster.
 */
import { externalIndexOffset } from "./forwarding.ts";

export interface ChainOptions {
  readonly clusterCidr: string;
  /** The address that the userspace proxy listens on. */
  readonly privateAddress: string;
}

/**
 * Bits of the conntrack mark. `forwardedMark` means that the kernel forwarded the connection to an endpoint, so
 * firewalls can accept it. `masqueradeMark` requests SNAT. Kubernetes reserves the same two bits in packet marks, so
 * other software is likely to avoid them.
 */
export const forwardedMark = "0x8000";
export const masqueradeMark = "0x4000";
/**
 * Marks connections from outside the cluster to a pod IP or Service IP. Wherry does not open host firewalls for these
 * connections (see node/network/source_rules.ts).
 */
export const externalClientMark = "0x1000";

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
const frontendKeyExpression = (prefix: ChainPrefix) => `${prefix === "" ? "ip daddr . " : ""}meta l4proto . th dport`;

/**
 * Returns the rules of the exposure chains, by chain name. These chains do not depend on which Services exist.
 * - "host" masquerades no client.
 * - "cluster" masquerades all clients except pods.
 * - "outside" masquerades all clients.
 * - "local" implements externalTrafficPolicy Local.
 * - "relay" redirects to the userspace proxy.
 */
export function exposureChains(
  prefix: ChainPrefix,
  { clusterCidr, privateAddress }: ChainOptions,
): Record<string, string[]> {
  const frontend = frontendKeyExpression(prefix);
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

/**
 * Derives a chain's rules from its name. For example, "node_pick_3" chooses one of a node port's three endpoints, and
 * "remember_60" records the chosen endpoint for 60 s of session affinity.
 */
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
  return [
    `${dnatStatement} ${frontendKeyExpression(prefix)} . numgen random mod ${count}${offsetClause} map @${prefix}endpoints`,
  ];
}

/**
 * Whether nft can add the chain to an existing table. A "pick" chain cannot be added later, because nft would have to
 * read the endpoint map's definition from the kernel, and some versions fail to do so.
 */
export const canAddChainToExistingTable = (name: string) => name.startsWith("remember_");

const minAssumedEndpoints = 16;

/**
 * Returns the given chain names, plus spare "pick" chains for other endpoint counts. A "pick" chain cannot be added to
 * an existing table, so the spares let a Service scale without a rebuild of the table.
 */
export function chainsWithSpares(names: Iterable<string>): Set<string> {
  const all = new Set(names);
  for (const kind of ["pick", "node_pick", "outsiders_pick", "node_outsiders_pick"]) {
    const counts = [...all].filter((name) => name.startsWith(`${kind}_`)).map((name) => Number(name.split("_").at(-1)));
    const maxCount = counts.length === 0 ? 4 : 2 * Math.max(minAssumedEndpoints, ...counts);
    for (let count = 1; count <= maxCount; count++) all.add(`${kind}_${count}`);
  }
  return all;
}
