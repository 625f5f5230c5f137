/** Reads what decides whether this host gives IPv6 to its pods and its ports (`HostIpv6` of proxy/ipv6_ports.ts). */
import { readFile } from "node:fs/promises";
import type { Clock } from "../../../env/clock.ts";
import { run } from "../../../env/real/host/run_tool.ts";
import { hasOwnerRuleFrom, isRuleFrom, ownerRules } from "../../../env/real/net/forward_rules.ts";
import { dumpFilterTable, type IptablesTool, ip6tablesTools, iptablesTools } from "../../../env/real/net/iptables.ts";
import { hostIpv6Addresses, ipv6FromHex } from "../../../env/real/net/ipv6_addresses.ts";
import { isIpv6OnlyHost } from "../../../env/real/net/ipv6_only_host.ts";
import { relayIpv6Address } from "../../../lib/node_ipv6.ts";
import { filtersPublishedPorts } from "../nftables_firewall.ts";
import { bridgeName } from "../pod_rules.ts";
import { listChains } from "./firewall_rules.ts";

/** Endpoints change in bursts, and each reading starts several processes. */
const maxAgeMs = 2000;

export function hostIpv6Reader(clock: Clock) {
  let last: { readonly atMs: number; readonly facts: Awaited<ReturnType<typeof readFacts>> } | undefined;
  return async () => {
    if (hostIpv6Addresses().length === 0) return undefined;
    const atMs = clock.monotonicMs();
    if (last === undefined || atMs - last.atMs > maxAgeMs) last = { atMs, facts: await readFacts() };
    return last.facts;
  };
}

async function readFacts() {
  const read = async (name: string, protocol: "TCP" | "UDP") =>
    parseIpv6Sockets(await readFile(`/proc/self/net/${name}`, "latin1"), protocol);
  return {
    sockets: [...(await read("tcp6", "TCP")), ...(await read("udp6", "UDP"))],
    hasOwnRules: (await readClosedToIpv6()).includes("ports"),
  };
}

/** Returns the listening sockets in /proc/net/tcp6 or udp6, where each 32-bit word of an address is little-endian. */
export function parseIpv6Sockets(table: string, protocol: "TCP" | "UDP") {
  const rows = table.matchAll(
    new RegExp(`^ *\\d+: (\\w{32}):(\\w{4}) \\S+ ${protocol === "TCP" ? "0A" : "07"} `, "gm"),
  );
  return [...rows].flatMap(([, hex = "", port = ""]) => {
    const address = ipv6FromHex(hex.replace(/(..)(..)(..)(..)/g, "$4$3$2$1"));
    return address === relayIpv6Address ? [] : [{ protocol, address, port: Number.parseInt(port, 16) }];
  });
}

/**
 * Returns what gets no IPv6, because it would bypass the owner's firewall rules. Connections to published ports go to a
 * relay, so they pass no forward chain. Those from pods pass the rules that the owner has repeated for IPv6.
 */
export async function readClosedToIpv6(): Promise<("pods" | "ports")[]> {
  const hasIpv4 = !isIpv6OnlyHost();
  const dump = async (tool: IptablesTool) => (await dumpFilterTable(tool)) ?? "";
  const ipv4Rules = hasIpv4 ? (await Promise.all((await iptablesTools()).map(dump))).flatMap(ownerRules) : [];
  const ipv6Dumps = await Promise.all((await ip6tablesTools()).map(dump));
  const closed: ("pods" | "ports")[] = [];
  if (ipv4Rules.length > 0 && !ipv6Dumps.some((one) => hasOwnerRuleFrom(bridgeName, one))) closed.push("pods");
  const rules = [...ipv4Rules, ...ipv6Dumps.flatMap(ownerRules)];
  if (rules.some((rule) => !isRuleFrom(bridgeName, rule)) || (await hasFilteringChain(hasIpv4))) closed.push("ports");
  return closed;
}

async function hasFilteringChain(hasIpv4: boolean): Promise<boolean> {
  for (const { family, table, name, hook } of await listChains()) {
    if (hook !== "forward" || (family === "ip" && !hasIpv4)) continue;
    const list = async (...what: string[]) => (await run("nft", ["--terse", "list", ...what])).stdout;
    if (filtersPublishedPorts(await list("chain", family, table, name), await list("table", family, table)))
      return true;
  }
  return false;
}
