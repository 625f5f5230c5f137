/**
 * Generates the nft script for the proxy's table: the maps and sets that hold the Services, and the chains that their
 * elements jump to. host_network.ts applies the script. DESIGN.md explains the table.
 */

import type { Ipv6Port } from "../../state.ts";
import {
  type ChainOptions,
  chainOf,
  chainRules,
  chainsWithSpares,
  exposureChains,
  externalClientMark,
  forwardedMark,
  masqueradeMark,
} from "./chains.ts";
import { type Element, otherPortsSlots, type SetName } from "./forwarding.ts";

/** The desired contents of the nftables table. */
export interface TableSpec extends ChainOptions {
  /** Whether the kernel forwards to endpoints. If not, the table uses only features that every nft version has. */
  readonly kernelForwards: boolean;
  readonly serviceCidr: string;
  /**
   * The ingress proxy's HTTP ports to open in the host's IPv6 firewall. The IPv4 ports need no separate field, because
   * they are in `elementGroups`.
   */
  readonly ipv6Ports?: readonly number[];
  /** The ports that are published over IPv6, each with the port of its relay. */
  readonly ipv6Redirects?: readonly (Pick<Ipv6Port, "protocol" | "port" | "allowLists" | "keptAddresses"> & {
    readonly privatePort: number;
  })[];
  /**
   * The elements of all maps and sets, in groups. For example, each frontend (a Service address and port) has a group.
   * An unchanged group stays the same array object, so that diffs can skip it.
   */
  readonly elementGroups: ReadonlyMap<string, readonly Element[]>;
}

export interface ElementChange {
  /** The elements to delete. An element whose value changed is in both `removed` and `added`. */
  readonly removed: readonly Element[];
  readonly added: readonly Element[];
  /** The old and new contents of each group that changed. */
  readonly changedGroups: readonly { readonly before: readonly Element[]; readonly after: readonly Element[] }[];
}

const tablePrefix = "wherry-proxy-";

/** Returns the table's name. It contains the Service CIDR, which is unique among the proxies in a network namespace. */
export function tableName(serviceCidr: string): string {
  return `${tablePrefix}${serviceCidr.replace("/", "-")}`;
}

export function removeTableScript(serviceCidr: string): string {
  // Add the table first, because deleting a missing table would fail the transaction.
  return `table ip ${tableName(serviceCidr)}\ndelete table ip ${tableName(serviceCidr)}\n`;
}

const frontendType = "ipv4_addr . inet_proto . inet_service";
const nodePortType = "inet_proto . inet_service";

/**
 * The nft declaration of each map and set, without the closing brace. The prefix "node_" means node ports, and
 * "outsiders_" means clients outside the cluster.
 * - services: selects the chain that handles a frontend.
 * - picks: selects the chain that picks a random endpoint index.
 * - endpoints: maps that index to an endpoint. It is declared with `typeof`, because nft has no type name for the
 *   index.
 * - relays: the ports of the userspace proxy.
 * - cluster_ips: ClusterIPs from additional ServiceCIDRs.
 * - closed: frontends that have no endpoints.
 * - kept_ports: sockets of host processes, which are not redirected.
 * - guarded, sources: frontends with source ranges, and those ranges.
 * - sticky: frontends with session affinity.
 * - loops: hairpin connections, from a pod to itself.
 * - other_ports: addresses that forward all otherwise unmatched ports.
 */
const setDeclarations: Readonly<Record<SetName, string>> = {
  services: `map services { type ${frontendType} : verdict`,
  node_services: `map node_services { type ${nodePortType} : verdict`,
  picks: `map picks { type ${frontendType} : verdict`,
  node_picks: `map node_picks { type ${nodePortType} : verdict`,
  outsiders_picks: `map outsiders_picks { type ${frontendType} : verdict`,
  node_outsiders_picks: `map node_outsiders_picks { type ${nodePortType} : verdict`,
  endpoints: "map endpoints { typeof ip daddr . meta l4proto . th dport . numgen random mod 2 : ip daddr . th dport",
  node_endpoints: "map node_endpoints { typeof meta l4proto . th dport . numgen random mod 2 : ip daddr . th dport",
  relays: `map relays { type ${frontendType} : inet_service`,
  outsiders_relays: `map outsiders_relays { type ${frontendType} : inet_service`,
  node_relays: `map node_relays { type ${nodePortType} : inet_service`,
  node_outsiders_relays: `map node_outsiders_relays { type ${nodePortType} : inet_service`,
  cluster_ips: "set cluster_ips { type ipv4_addr",
  closed: `set closed { type ${frontendType}`,
  closed_node_ports: `set closed_node_ports { type ${nodePortType}`,
  kept_ports: `set kept_ports { type ${frontendType}`,
  guarded: `set guarded { type ${frontendType}`,
  sources: `set sources { type ${frontendType} . ipv4_addr\n    flags interval`,
  sticky: `map sticky { type ${frontendType} : verdict`,
  sticky_node_ports: `map sticky_node_ports { type ${nodePortType} : verdict`,
  loops: "set loops { type ipv4_addr . ipv4_addr",
  other_ports: "map other_ports { type ipv4_addr : verdict",
  other_ports_targets: "map other_ports_targets { typeof ip daddr . numgen random mod 2 : ip daddr",
};

/** Whether the map or set exists only with in-kernel forwarding. */
const needsKernelForwarding = (setName: string) => /picks$|endpoints$|^sticky|^loops$|^other_ports/.test(setName);

/** A script that replaces the whole table in one transaction. */
export function fullTableScript(spec: TableSpec): string {
  const { serviceCidr: cidr, privateAddress: address } = spec;
  const elements = new Map<SetName, string[]>();
  for (const group of spec.elementGroups.values())
    for (const element of group) {
      const list = elements.get(element.setName);
      if (list === undefined) elements.set(element.setName, [formatElement(element)]);
      else list.push(formatElement(element));
    }
  const activeDeclarations = Object.entries(setDeclarations).filter(
    ([setName]) => spec.kernelForwards || !needsKernelForwarding(setName),
  );
  const declarationTexts = activeDeclarations.map(([setName, declaration]) => {
    // Safe cast: the keys of `setDeclarations` are set names.
    const list = elements.get(setName as SetName);
    return `  ${declaration}\n${list === undefined ? "" : `    elements = { ${list.join(", ")} }\n`}  }\n`;
  });
  const targetChains = spec.kernelForwards ? [...chainsWithSpares(dynamicChainsOf(spec.elementGroups.values()))] : [];
  const chains = [
    ...targetChains.map((name) => chainText(name, chainRules(name))),
    ...(["", "node_"] as const).flatMap((prefix) =>
      Object.entries(exposureChains(prefix, spec))
        .filter(([name]) => spec.kernelForwards || name.endsWith("relay"))
        .map(([name, rules]) => chainText(name, rules)),
    ),
  ];
  const frontendKey = "ip daddr . meta l4proto . th dport";
  const toRelay = (key: string, map: string) => `meta l4proto { tcp, udp } dnat to ${address}:${key} map @${map}`;
  const rejectRules = `    ip daddr ${cidr} jump refuse\n    ip daddr @cluster_ips jump refuse\n    ct state new ${frontendKey} @closed jump refuse`;
  // This rule uses `ip protocol` instead of `meta l4proto`. For an interval set, nft 1.0 byte-swaps `meta l4proto` as
  // if it had two bytes, and Linux 7.3 rejects that.
  const sourceRangeRule = `    ct state new ${frontendKey} @guarded ip daddr . ip protocol . th dport . ip saddr != @sources drop`;
  const affinityRules = ["tcp", "udp"].flatMap((protocol) => [
    `    meta l4proto ${protocol} ct original ip daddr . meta l4proto . ct original proto-dst vmap @sticky`,
    `    meta l4proto ${protocol} meta l4proto . ct original proto-dst vmap @sticky_node_ports`,
  ]);
  const affinityMapDeclaration = `  map affinity {
    type ipv4_addr . ${frontendType} : ipv4_addr . inet_service
    flags dynamic,timeout
    size 262144
  }
`;
  // The `leaving` chain records session affinity by jumping to the `remember` chain. Its priority (srcnat - 15) makes
  // it run before the NetworkPolicy chain (srcnat - 10). That order is required, because the kernel skips the remaining
  // nat chains once the NetworkPolicy chain has applied SNAT.
  const forwardingChains = `  chain other_ports {
    ip saddr != ${spec.clusterCidr} ct mark set ct mark | ${masqueradeMark}
    ct mark set ct mark | ${forwardedMark}
    dnat to ip daddr . numgen random mod ${otherPortsSlots} map @other_ports_targets
  }
  chain remember {
${affinityRules.join("\n")}
  }
  chain outsiders {
    type filter hook prerouting priority mangle; policy accept;
    iifname { "lo", "docker0", "wherry0" } return
    ct state new ip daddr ${cidr} ip saddr != ${spec.clusterCidr} iifname != "br-*" ct mark set ct mark | ${externalClientMark}
    ct state new ip daddr @cluster_ips ip saddr != ${spec.clusterCidr} iifname != "br-*" ct mark set ct mark | ${externalClientMark}
  }
  chain input {
    type nat hook input priority 95; policy accept;
    ct mark & ${forwardedMark} == ${forwardedMark} jump remember
  }
  chain leaving {
    type nat hook postrouting priority srcnat - 15; policy accept;
    ct mark & ${forwardedMark} == ${forwardedMark} jump remember
  }
  chain postrouting {
    type nat hook postrouting priority srcnat - 5; policy accept;
    ct mark & ${forwardedMark} != ${forwardedMark} return
    ct mark & ${masqueradeMark} == ${masqueradeMark} masquerade fully-random
    ip saddr . ip daddr @loops masquerade fully-random
  }
`;
  return `${removeTableScript(cidr)}table ip ${tableName(cidr)} {
${declarationTexts.join("")}${spec.kernelForwards ? affinityMapDeclaration : ""}${chains.join("")}  chain refuse {
    meta l4proto tcp reject with tcp reset
    reject
  }
  chain node_ports {
    ${frontendKey} @kept_ports return
    ip daddr != 127.0.0.0/8 meta l4proto . th dport vmap @node_services
    ${toRelay("meta l4proto . th dport", "node_relays")}
  }
  chain translate {
    ${frontendKey} vmap @services
    ${toRelay(frontendKey, "relays")}
${spec.kernelForwards ? "    ip daddr vmap @other_ports\n" : ""}    fib daddr type local ip daddr != ${address} jump node_ports
  }
  chain guard {
    type filter hook prerouting priority raw; policy accept;
    iifname != "lo" ip daddr ${address} drop
  }
  chain guard_sources {
    type filter hook prerouting priority dstnat - 10; policy accept;
${sourceRangeRule}
  }
  chain prerouting {
    type nat hook prerouting priority dstnat - 5; policy accept;
    ip daddr 127.0.0.0/8 return
    jump translate
  }
  chain output {
    type nat hook output priority -105; policy accept;
    jump translate
  }
${spec.kernelForwards ? forwardingChains : ""}  chain refuse_input {
    type filter hook input priority filter - 5; policy accept;
${rejectRules}
    ct state new fib daddr type local meta l4proto . th dport @closed_node_ports jump refuse
  }
  chain refuse_forward {
    type filter hook forward priority filter - 5; policy accept;
${rejectRules}
  }
  chain refuse_output {
    type filter hook output priority filter - 5; policy accept;
${rejectRules}
  }
}
`;
}

/** Returns the element changes between two versions of the same table. */
export function changedElements(from: TableSpec, to: TableSpec): ElementChange {
  const changedGroups: ElementChange["changedGroups"][number][] = [];
  for (const [name, after] of to.elementGroups) {
    const before = from.elementGroups.get(name);
    if (before !== after) changedGroups.push({ before: before ?? [], after });
  }
  for (const [name, before] of from.elementGroups)
    if (!to.elementGroups.has(name)) changedGroups.push({ before, after: [] });
  const removed: Element[] = [];
  const added: Element[] = [];
  for (const { before, after } of changedGroups) {
    const old = new Map(before.map((element) => [`${element.setName} ${element.key}`, element]));
    for (const element of after) {
      const id = `${element.setName} ${element.key}`;
      if (old.get(id)?.value === element.value) old.delete(id);
      else added.push(element);
    }
    removed.push(...old.values());
  }
  return { removed, added, changedGroups };
}

/** Returns the names of the chains that elements jump to, excluding the fixed chains that always exist. */
export function dynamicChainsOf(groups: Iterable<readonly Element[]>): Set<string> {
  const names = new Set<string>();
  for (const group of groups)
    for (const { value } of group) {
      const name = chainOf(value);
      if (name !== undefined && /_\d+$/.test(name)) names.add(name);
    }
  return names;
}

const chainText = (name: string, rules: readonly string[]) =>
  `  chain ${name} {\n${rules.map((rule) => `    ${rule}\n`).join("")}  }\n`;

export function addChainsScript(names: readonly string[], serviceCidr: string): string {
  if (names.length === 0) return "";
  const chains = names.map((name) => chainText(name, chainRules(name)));
  return `table ip ${tableName(serviceCidr)} {\n${chains.join("")}}\n`;
}

export function elementChangeScript(
  { removed, added }: Pick<ElementChange, "removed" | "added">,
  serviceCidr: string,
): string {
  const table = `ip ${tableName(serviceCidr)}`;
  const lines = (verb: "add" | "delete", elements: readonly Element[]) => {
    const bySet = new Map<SetName, string[]>();
    for (const element of elements) {
      const list = bySet.get(element.setName) ?? [];
      list.push(verb === "add" ? formatElement(element) : element.key);
      bySet.set(element.setName, list);
    }
    return [...bySet].map(([setName, items]) => `${verb} element ${table} ${setName} { ${items.join(", ")} }\n`);
  };
  return [...lines("delete", removed), ...lines("add", added)].join("");
}

const formatElement = ({ key, value }: Element) => (value === "" ? key : `${key} : ${value}`);

/**
 * Returns a script that tests for in-kernel forwarding support, by creating and deleting a sample table. The script
 * fails if the kernel or nft lacks a required feature.
 */
export function probeTableScript(): string {
  const key = "192.0.2.1 . tcp . 80";
  const group: Element[] = [
    { setName: "services", key, value: "goto local" },
    { setName: "picks", key, value: "goto pick_1" },
    { setName: "endpoints", key: `${key} . 0`, value: "192.0.2.2 . 80" },
    { setName: "sticky", key, value: "jump remember_60" },
    { setName: "sources", key: `${key} . 192.0.2.0/24`, value: "" },
  ];
  const spec = {
    kernelForwards: true,
    serviceCidr: "192.0.2.1/32",
    clusterCidr: "192.0.2.2/32",
    privateAddress: "192.0.2.3",
  };
  return fullTableScript({ ...spec, elementGroups: new Map([["", group]]) }) + removeTableScript(spec.serviceCidr);
}
