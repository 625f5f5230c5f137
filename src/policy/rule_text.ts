/** Translates one NetworkPolicy rule to nft rules. Does no I/O. */
import { createHash } from "node:crypto";
import { selectorString } from "../kinds/meta/label_selector.ts";
import type { IPBlock, NetworkPolicyPeer, NetworkPolicyPort } from "../kinds/networking/network_policy.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import { formatIp, type IpFamily, parseCidr } from "../lib/ip.ts";
import { mergeRanges, type Range, subtractRanges } from "./ranges.ts";

export type Direction = "ingress" | "egress";

export interface PolicyRule {
  readonly peers: readonly DeepReadonly<NetworkPolicyPeer>[];
  readonly ports: readonly DeepReadonly<NetworkPolicyPort>[];
}

/** Provides the nft sets that a rule refers to. */
export interface NftSetProvider {
  /**
   * Returns the name of the set that holds the IPs of the pods that `peer` selects. `namespace` is the policy's
   * namespace.
   */
  setNameForPeer(peer: DeepReadonly<NetworkPolicyPeer>, namespace: string): string;
  /** Returns the name of the set that holds the (pod IP, port number) pairs for a named port. */
  setNameForPort(protocol: string, name: string): string;
}

export const shortHash = (text: string) => createHash("sha256").update(text).digest("hex").slice(0, 12);

/** A key that is the same for peers with the same selectors and namespace. */
export function peerKey(peer: DeepReadonly<NetworkPolicyPeer>, namespace: string): string {
  const scope = peer.namespaceSelector === undefined ? namespace : `{${selectorString(peer.namespaceSelector)}}`;
  return `${scope} ${selectorString(peer.podSelector)}`;
}

/**
 * Converts a NetworkPolicy rule to nft rules. Each nft rule matches some allowed traffic and has the verdict "return".
 * The list is empty if nothing is allowed, for example because the rule lists only IPv6 addresses.
 */
export function nftRulesFor(
  direction: Direction,
  { peers, ports }: PolicyRule,
  namespace: string,
  sets: NftSetProvider,
): string[] {
  const addressField = direction === "ingress" ? "ip saddr" : "ip daddr";
  const peerTexts = peers.length === 0 ? [""] : peerMatchExpressions(addressField, peers, namespace, sets);
  const portTexts = ports.length === 0 ? [""] : portMatchExpressions(ports, sets);
  return peerTexts.flatMap((peer) => portTexts.map((port) => `${peer}${port}return`));
}

function peerMatchExpressions(
  addressField: string,
  peers: readonly DeepReadonly<NetworkPolicyPeer>[],
  namespace: string,
  sets: NftSetProvider,
): string[] {
  const selectorPeers = peers.filter(({ ipBlock }) => ipBlock === undefined);
  const blocks = mergeRanges(peers.flatMap(({ ipBlock }) => (ipBlock === undefined ? [] : ipBlockRanges(ipBlock))));
  const matches = new Set(selectorPeers.map((peer) => `${addressField} @${sets.setNameForPeer(peer, namespace)} `));
  if (blocks.length > 0) {
    const coversAllAddresses = blocks.length === 1 && blocks[0]?.from === 0n && blocks[0].to === lastAddress;
    matches.add(coversAllAddresses ? "" : `${addressField} { ${blocks.map(addressText).join(", ")} } `);
  }
  return [...matches];
}

const lastAddress = 2n ** 32n - 1n;

/** Returns the address ranges of an ipBlock minus its exceptions, or none if the block is not in `family`. */
export function ipBlockRanges({ cidr, except = [] }: DeepReadonly<IPBlock>, family: IpFamily = "IPv4"): Range[] {
  const rangeOf = (text: string): Range[] => {
    const network = parseCidr(text);
    if (network?.family !== family) return [];
    return [{ from: network.value, to: network.value + 2n ** BigInt(addressBits[family] - network.length) - 1n }];
  };
  const [outer] = rangeOf(cidr);
  return outer === undefined ? [] : subtractRanges(outer, except.flatMap(rangeOf));
}

export const addressBits = { IPv4: 32, IPv6: 128 } as const;

export function addressText({ from, to }: Range): string {
  const text = (value: bigint) => formatIp({ family: "IPv4", value });
  return from === to ? text(from) : `${text(from)}-${text(to)}`;
}

function portMatchExpressions(ports: readonly DeepReadonly<NetworkPolicyPort>[], sets: NftSetProvider): string[] {
  const matches = new Set<string>();
  const portRangesByProtocol = new Map<string, Range[]>();
  for (const { protocol = "TCP", port, endPort } of ports) {
    const l4 = protocol.toLowerCase();
    if (port === undefined) matches.add(`meta l4proto ${l4} `);
    else if (typeof port === "string") matches.add(`ip daddr . ${l4} dport @${sets.setNameForPort(l4, port)} `);
    else {
      const range = { from: BigInt(port), to: BigInt(endPort ?? port) };
      portRangesByProtocol.set(l4, [...(portRangesByProtocol.get(l4) ?? []), range]);
    }
  }
  for (const [l4, ranges] of portRangesByProtocol) {
    const texts = mergeRanges(ranges).map(({ from, to }) => (from === to ? `${from}` : `${from}-${to}`));
    matches.add(`${l4} dport { ${texts.join(", ")} } `);
  }
  return [...matches];
}
