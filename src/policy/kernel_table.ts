/**
 * Renders a PolicyView (the desired NetworkPolicy rules) as an nft script: either the complete table, or the difference
 * between two views. This file does no I/O: kernel_policies.ts runs the script.
 */
import { formatIp, parseCidr } from "../lib/ip.ts";
import { refusalElement, refusalsSetName } from "./limits_rules.ts";
import type { NodeNetwork, PolicySet, PolicyView, Refusal } from "./policy_view.ts";

export const policyTable = "wherry-policy";
const table = `ip ${policyTable}`;

/**
 * A script that removes the table. It creates the table first, because deleting a missing table would fail the
 * transaction.
 */
export const removeTableScript = `table ${table}\ndelete table ${table}\n`;

/** The connection mark bit that means "masquerade this connection". The Service rules set it. */
const masqueradeMark = "0x4000";

/**
 * Returns this node's gateway IP, and an nft match for the gateway IP of any node. A gateway IP is the first address of
 * a pod CIDR. It belongs to the node, never to a pod. The node also uses it as the address of its tunnel endpoint.
 */
export function gatewayIpAndMatch({ podCidr, clusterCidr }: NodeNetwork): {
  readonly ownGatewayIp: string;
  readonly fromAnyGateway: string;
} {
  const pods = parseCidr(podCidr);
  const cluster = parseCidr(clusterCidr);
  if (pods === undefined || cluster === undefined)
    throw new Error(`Invalid pod CIDR "${podCidr}" or cluster CIDR "${clusterCidr}"`);
  const formatIpv4 = (value: bigint) => formatIp({ family: "IPv4", value });
  const hostMask = 2n ** BigInt(32 - pods.length) - 1n;
  const mask = (2n ** 32n - 2n ** BigInt(32 - cluster.length)) | hostMask;
  return {
    ownGatewayIp: formatIpv4(pods.value + 1n),
    fromAnyGateway: `ip saddr & ${formatIpv4(mask)} == ${formatIpv4(cluster.value + 1n)}`,
  };
}

/**
 * Renders the base chains. Established connections and their replies are accepted, so a new policy does not break
 * existing connections.
 *
 * If this node masquerades a connection to a pod on another node, the other node cannot see the real source. This node
 * therefore checks the pod's ingress rules itself, and then sets the source to its own gateway IP. The other node
 * treats traffic from a gateway IP as already checked.
 *
 * The set "selves" lets a pod reach its own IP. The chain "to_names" handles DNS queries, and the set "nameless" lists
 * the pods that may not use DNS.
 */
function baseChains({ podCidr, clusterCidr, bridge }: NodeNetwork): string {
  const { ownGatewayIp, fromAnyGateway } = gatewayIpAndMatch({ podCidr, clusterCidr, bridge });
  return `  chain forward {
    type filter hook forward priority filter - 4; policy accept;
    ct state established,related accept
    ip saddr . ip daddr @selves accept
    ip saddr vmap @egress
    iifname != "${bridge}" ${fromAnyGateway} accept
    oifname != "${bridge}" ct mark & ${masqueradeMark} == 0 accept
    ip daddr vmap @ingress
  }
  chain input {
    type filter hook input priority filter - 4; policy accept;
    ct status dnat ct state new jump to_node
  }
  chain to_names {
    ip saddr . meta l4proto @nameless drop
  }
  chain to_node {
    meta l4proto { tcp, udp } ct original proto-dst 53 goto to_names
    ip saddr vmap @egress
  }
  chain postrouting {
    type nat hook postrouting priority srcnat - 10; policy accept;
    oifname "${bridge}" return
    ip daddr != ${clusterCidr} return
    ct mark & ${masqueradeMark} == ${masqueradeMark} snat to ${ownGatewayIp} fully-random
    fib saddr type local snat to ${ownGatewayIp}
  }
`;
}

/** A script that replaces the whole table in one transaction. */
export function fullTableScript({ node, sets, chains }: PolicyView): string {
  return `${removeTableScript}table ${table} {\n${declarations(sets, chains)}${baseChains(node)}}\n`;
}

/** A script that puts refusals back after the table was replaced. Those of limits that have ended are left out. */
export function refusalsScript({ sets }: PolicyView, refusals: readonly Refusal[]): string {
  return refusals
    .filter(({ namespace }) => sets.has(refusalsSetName(namespace)))
    .map((one) => `add element ${table} ${refusalsSetName(one.namespace)} { ${refusalElement(one)} }\n`)
    .join("");
}

function declarations(sets: Iterable<readonly [string, PolicySet]>, chains: PolicyView["chains"]): string {
  const parts: string[] = [];
  const plainSets = [...sets].filter(([, set]) => !isVerdictMap(set));
  const verdictMaps = [...sets].filter(([, set]) => isVerdictMap(set));
  // Declare each object before it is referenced: sets, then chains, then verdict maps.
  for (const [name, set] of plainSets) parts.push(setText(name, set));
  for (const [name, rules] of chains)
    parts.push(`  chain ${name} {\n${rules.map((rule) => `    ${rule}\n`).join("")}  }\n`);
  for (const [name, set] of verdictMaps) parts.push(setText(name, set));
  return parts.join("");
}

const isVerdictMap = ({ type }: PolicySet) => type.endsWith(" : verdict");

function setText(name: string, { type, options, elements }: PolicySet): string {
  const list = elements.size === 0 ? "" : `    elements = { ${[...elements].map(elementText).join(", ")} }\n`;
  return `  ${type.includes(" : ") ? "map" : "set"} ${name} {\n    type ${type}\n${options ? `    ${options}\n` : ""}${list}  }\n`;
}

const elementText = ([key, value]: readonly [string, string]) => (value === "" ? key : `${key} : ${value}`);

/** A script that changes `from` into `to`, or "" if they are equal. */
export function tableDiffScript(from: PolicyView, to: PolicyView): string {
  const newSets = new Map([...to.sets].filter(([name]) => !from.sets.has(name)));
  const newChains = new Map([...to.chains].filter(([name]) => !from.chains.has(name)));
  const lines: string[] = [];
  if (newSets.size + newChains.size > 0) lines.push(`table ${table} {\n${declarations(newSets, newChains)}}`);
  const pushElementCommand = (verb: string, name: string, elements: readonly string[]) => {
    if (elements.length > 0) lines.push(`${verb} element ${table} ${name} { ${elements.join(", ")} }`);
  };
  for (const [name, { elements }] of to.sets) {
    const oldElements = from.sets.get(name)?.elements;
    if (oldElements === undefined) continue;
    const removed = [...oldElements].filter(([key, value]) => elements.get(key) !== value);
    const added = [...elements].filter(([key, value]) => oldElements.get(key) !== value);
    pushElementCommand(
      "delete",
      name,
      removed.map(([key]) => key),
    );
    pushElementCommand("add", name, added.map(elementText));
  }
  const namesMissingFrom = (names: Iterable<string>, remaining: ReadonlyMap<string, unknown>) =>
    [...names].filter((name) => !remaining.has(name));
  const removedChains = namesMissingFrom(from.chains.keys(), to.chains);
  for (const name of removedChains) lines.push(`flush chain ${table} ${name}`);
  for (const name of removedChains) lines.push(`delete chain ${table} ${name}`);
  for (const name of namesMissingFrom(from.sets.keys(), to.sets)) lines.push(`delete set ${table} ${name}`);
  return lines.length === 0 ? "" : `${lines.join("\n")}\n`;
}
