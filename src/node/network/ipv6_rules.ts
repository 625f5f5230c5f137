/** Builds the nft script for the pods' IPv6. real/pod_ipv6.ts runs it. See ../DESIGN.md. */
import { builderIpv6Address, podIpv6Cidr } from "../../lib/node_ipv6.ts";
import { forwardedMark } from "./nftables_firewall.ts";
import { bridgeName } from "./pod_rules.ts";
import { dockerBridgesIn } from "./source_rules.ts";

export const ipv6Table = "wherry_ipv6";
/** The device group of the veths that may send IPv6. A pod cannot change it, whichever address it uses. */
export const grantedGroup = 0x776879;

export interface Ipv6RulesConfig {
  /** The content of /proc/net/dev. */
  readonly devices: string;
  /** True if Wherry has turned forwarding on. If the owner has, the owner's firewall decides what else is forwarded. */
  readonly ownsForwarding: boolean;
  readonly lacksIpv4: boolean;
  /** Cuts off a running build too, and pods whose policies are not known yet. */
  readonly isClosed?: boolean;
}

export const removeIpv6RulesScript = ["ip6", "bridge", "ip"]
  .map((family) => `table ${family} ${ipv6Table}\ndelete table ${family} ${ipv6Table}\n`)
  .join("");

const chain = (name: string, ...rules: readonly string[]) => `  chain ${name} {\n    ${rules.join("\n    ")}\n  }\n`;
const table = (family: string, ...chains: readonly string[]) => `table ${family} ${ipv6Table} {\n${chains.join("")}}\n`;

/** The rules that keep the host from routing for its neighbours. */
function routerGuard(devices: string): string[] {
  const names = [...devices.matchAll(/^\s*([\w.-]+):/gm)].map(([, name = ""]) => name);
  const samePairs = names.filter((name) => !/^(whr|veth)/.test(name)).map((name) => `"${name}" . "${name}"`);
  return [
    "ct state established,related accept",
    "ct status dnat accept",
    ...dockerBridgesIn(devices).flatMap((name) => [`iifname "${name}" accept`, `oifname "${name}" accept`]),
    // With br_netfilter, this hook also sees frames that a bridge only switches, such as those of virtual machines.
    `meta iifkind "bridge" iifname . oifname { ${samePairs.sort().join(", ")} } accept`,
    "drop",
  ];
}

export function ipv6Rules({ devices, ownsForwarding, lacksIpv4, isClosed }: Ipv6RulesConfig): string {
  // Matching IPv6 itself would miss frames with VLAN tags.
  const notIpv4 = 'iifname "whr*" meta protocol != { ip, arp }';
  const bridge = table(
    "bridge",
    chain(
      "prerouting",
      "type filter hook prerouting priority dstnat - 1",
      `${notIpv4} iifgroup != ${grantedGroup} drop`,
    ),
    chain("forward", "type filter hook forward priority filter", `${notIpv4} drop`),
  );
  const ip6 = table(
    "ip6",
    chain("refuse", "meta l4proto tcp reject with tcp reset", "reject"),
    chain(
      "from_pods",
      `ip6 saddr != ${podIpv6Cidr} drop`,
      "ct state invalid drop",
      ...[bridgeName, ...dockerBridgesIn(devices)].map((name) => `oifname "${name}" goto refuse`),
      isClosed ? "goto refuse" : "accept",
    ),
    chain(
      "forward",
      "type filter hook forward priority filter - 6",
      `iifname "${bridgeName}" goto from_pods`,
      `oifname "${bridgeName}" ct direction reply accept`,
      `oifname "${bridgeName}" drop`,
      ...(ownsForwarding ? routerGuard(devices) : []),
    ),
    chain(
      "input",
      "type filter hook input priority filter - 6",
      'iifname "whr*" drop',
      `iifname != "${bridgeName}" accept`,
      "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept",
      `ip6 saddr != ${podIpv6Cidr} drop`,
      "ct direction reply accept",
      // The proxy marks connections to Ingresses, and checks the pod as it does over IPv4.
      `ip6 saddr != ${builderIpv6Address} ct mark & ${forwardedMark} == ${forwardedMark} accept`,
      "goto refuse",
    ),
    chain(
      "postrouting",
      "type nat hook postrouting priority srcnat",
      `ip6 saddr ${podIpv6Cidr} oifname != "${bridgeName}" masquerade`,
    ),
  );
  // Clients try IPv4 first. The kernel's own "no route" errors are rate-limited, which would delay the fallback.
  const resetUnroutable = chain(
    "prerouting",
    "type filter hook prerouting priority filter",
    `iifname "${bridgeName}" meta l4proto tcp fib daddr type unicast fib daddr oif missing reject with tcp reset`,
  );
  return removeIpv6RulesScript + bridge + ip6 + (lacksIpv4 ? table("ip", resetUnroutable) : "");
}
