import { runOrThrow } from "../../../env/real/host/run_tool.ts";
import { hasLegacyTables } from "../../../env/real/net/iptables.ts";
import { readKernelRoutes } from "../../../env/real/net/kernel_routes.ts";
import { errnoOf, type Netlink, openNetlink } from "../../../env/real/net/netlink.ts";
import { RulesGeneration } from "../../../env/real/net/rules_generation.ts";
import { RulesMonitor } from "../../../env/real/net/rules_monitor.ts";
import {
  deleteFlows,
  deleteIpv6Flows,
  deleteStaleFlowsAtStartup,
  UnrepliedConnectionCleaner,
} from "../conntrack/cleanup.ts";
import { removedTcpEndpoints, type StaleEntry, staleAffinities, staleFlows } from "../conntrack/stale_entries.ts";
import { canAddChainToExistingTable, chainsWithSpares } from "./chains.ts";
import { encodeElementBatch, maxBatchElements } from "./element_messages.ts";
import { addAcceptRules, removeAcceptRules } from "./firewall.ts";
import { addRelayAddress, hasIpv6Ports, publishIpv6Ports, removeRelayAddress } from "./ipv6_ports.ts";
import {
  addChainsScript,
  changedElements,
  dynamicChainsOf,
  type ElementChange,
  elementChangeScript,
  fullTableScript,
  probeTableScript,
  removeTableScript,
  type TableSpec,
  tableName,
} from "./table.ts";

/**
 * Manages the proxy's kernel configuration: the nftables table, the route for the Service CIDR, and the private address
 * that the userspace proxy listens on. Unprivileged tests use a fake that only records calls.
 */
export interface HostNetwork {
  /** Whether the kernel and nft support in-kernel forwarding. If not, all traffic goes through the userspace proxy. */
  supportsKernelForwarding(): Promise<boolean>;
  /** Adds the private address (see `defaultPrivateAddress`), and routes the Service CIDR to this host. */
  prepare(serviceCidr: string, privateAddress: string): Promise<void>;
  /** Adds the address of the IPv6 relays. */
  prepareIpv6?(): Promise<void>;
  /** Programs `spec` into the kernel atomically, or throws. Cheap if little or nothing has changed. */
  apply(spec: TableSpec): Promise<void>;
  /** Restores anything that another process has removed. Returns descriptions of the missing parts, for the log. */
  restore(): Promise<readonly string[]>;
  /** Removes the table, the route and the address. */
  remove(): Promise<void>;
}

/** The routing protocol number that identifies the proxy's route in `ip route`. */
export const routeProtocol = 243;
/**
 * The address that the userspace proxy's sockets bind to. It is link-local, so it conflicts with no real address. It is
 * added with host scope, so it is never the source address of outgoing traffic.
 */
export const defaultPrivateAddress = "169.254.43.1";

/** `restore` checks the nftables rules on every Nth call, and also after any ruleset change. */
const restoreCallsPerNftCheck = 12;
/**
 * `restore` checks the legacy iptables rules, if there are any, on every Nth call. They are checked more often than
 * nftables, because legacy iptables has no change notifications.
 */
const restoreCallsPerLegacyCheck = 3;

/** Implements `HostNetwork` with nft and ip, and also with conntrack and iptables if they are installed. */
export class LinuxNetwork implements HostNetwork {
  #appliedSpec: TableSpec | undefined;
  /** The names of the chains in the table, including unused chains, to which no nftables map element jumps any more. */
  #chains = new Set<string>();
  #netlink: Netlink | undefined;
  #unrepliedConnectionCleaner: UnrepliedConnectionCleaner | undefined;
  /**
   * Detects ruleset changes by other processes. `RulesGeneration` uses netlink. If netlink is unavailable,
   * `RulesMonitor` runs a child process instead.
   */
  #rulesWatcher: RulesMonitor | RulesGeneration | undefined;
  #restoreCalls = 0;

  async supportsKernelForwarding(): Promise<boolean> {
    this.#netlink ??= await openNetlink();
    this.#unrepliedConnectionCleaner ??= this.#netlink && new UnrepliedConnectionCleaner(this.#netlink);
    this.#rulesWatcher ??= this.#netlink === undefined ? new RulesMonitor() : new RulesGeneration(this.#netlink);
    return nft(probeTableScript()).then(
      () => true,
      () => false,
    );
  }

  async prepare(serviceCidr: string, privateAddress: string): Promise<void> {
    await runOrThrow(
      "ip",
      ["-4", "-batch", "-"],
      [
        "link set lo up",
        `address replace ${privateAddress}/32 dev lo scope host`,
        `route replace ${serviceCidr} dev lo src ${privateAddress} proto ${routeProtocol}`,
        "",
      ].join("\n"),
    );
    await addAcceptRules(privateAddress, hasIpv6(this.#appliedSpec));
  }

  prepareIpv6(): Promise<void> {
    return addRelayAddress();
  }

  apply(spec: TableSpec): Promise<void> {
    const work = () => this.#apply(spec);
    return this.#rulesWatcher instanceof RulesGeneration ? this.#rulesWatcher.runOwnChange(work) : work();
  }

  async #apply(spec: TableSpec): Promise<void> {
    const current = this.#appliedSpec;
    const isSameTable =
      current !== undefined &&
      current.serviceCidr === spec.serviceCidr &&
      current.clusterCidr === spec.clusterCidr &&
      current.privateAddress === spec.privateAddress;
    const change = changedElements(isSameTable ? current : { ...spec, elementGroups: new Map() }, spec);
    if (!isSameTable) {
      await this.#replaceTable(spec, current);
      if (current !== undefined && current.serviceCidr !== spec.serviceCidr) {
        await removeRoute(current.serviceCidr);
        await publishIpv6Ports(current.serviceCidr, []);
      }
    } else if (change.added.length > 0 || change.removed.length > 0) {
      // If the change fails, the table may be missing or modified, so rewrite it.
      await this.#applyChange(change, spec).catch(() => this.#replaceTable(spec));
    }
    this.#appliedSpec = spec;
    if (current === undefined) await deleteStaleFlowsAtStartup(spec, this.#netlink);
    else await deleteFlows(staleFlows(change, spec.privateAddress), this.#netlink);
    this.#unrepliedConnectionCleaner?.deleteSoon(removedTcpEndpoints(change));
    if (isSameTable) await deleteAffinities(staleAffinities(change), spec);
    await this.#applyIpv6(isSameTable ? current : undefined, spec);
  }

  async #applyIpv6(current: TableSpec | undefined, spec: TableSpec): Promise<void> {
    const { serviceCidr, ipv6Ports = [], ipv6Redirects = [] } = spec;
    const [before, after] = [current?.ipv6Redirects ?? [], ipv6Redirects].map(
      (list) => new Set(list.map((one) => JSON.stringify(one))),
    );
    const changed = [...(current?.ipv6Redirects ?? []), ...ipv6Redirects].filter(
      (one) => !before?.has(JSON.stringify(one)) || !after?.has(JSON.stringify(one)),
    );
    if (current !== undefined && changed.length === 0 && String(current.ipv6Ports ?? []) === String(ipv6Ports)) return;
    // Without redirects, a failure is harmless: a kernel that cannot load the table has no IPv6 firewall either.
    if (!(await publishIpv6Ports(serviceCidr, ipv6Ports, ipv6Redirects)) && ipv6Redirects.length > 0) {
      // The old table may admit clients that the new one does not.
      await publishIpv6Ports(serviceCidr, ipv6Ports);
      throw new Error("Cannot publish ports over IPv6: nft rejected the rules. Use the distribution's kernel");
    }
    if (hasIpv6(spec)) await addAcceptRules(spec.privateAddress, true);
    await deleteIpv6Flows(
      changed.flatMap(({ protocol, port }) => (protocol === "UDP" ? port : [])),
      this.#netlink,
    );
  }

  async #applyChange(change: ElementChange, spec: TableSpec): Promise<void> {
    const missing = [...dynamicChainsOf([change.added])].filter((name) => !this.#chains.has(name));
    if (!missing.every(canAddChainToExistingTable))
      throw new Error("A Service has more endpoints than the nftables table has chains for");
    const isSmall = change.added.length + change.removed.length <= maxBatchElements;
    if (this.#netlink === undefined || !isSmall) {
      await nft(addChainsScript(missing, spec.serviceCidr) + elementChangeScript(change, spec.serviceCidr));
    } else {
      // Add the chains first. A separate transaction is safe, because no element jumps to them yet.
      if (missing.length > 0) await nft(addChainsScript(missing, spec.serviceCidr));
      const failure = this.#netlink
        .request(encodeElementBatch(change, spec.serviceCidr))
        .map(errnoOf)
        .find((code) => code !== 0);
      if (failure !== undefined)
        throw new Error(
          `The kernel rejected elements of the nftables table ${tableName(spec.serviceCidr)}: errno ${failure}`,
        );
    }
    for (const name of missing) this.#chains.add(name);
  }

  async #replaceTable(spec: TableSpec, old?: TableSpec): Promise<void> {
    await nft((old === undefined ? "" : removeTableScript(old.serviceCidr)) + fullTableScript(spec));
    this.#chains = chainsWithSpares(dynamicChainsOf(spec.elementGroups.values()));
  }

  async restore(): Promise<readonly string[]> {
    const spec = this.#appliedSpec;
    if (spec === undefined) return [];
    const missing: string[] = [];
    const table = tableName(spec.serviceCidr);
    const callIndex = this.#restoreCalls++;
    const shouldCheckRules = this.#rulesWatcher?.haveChanged() !== false || callIndex % restoreCallsPerNftCheck === 0;
    const hasLegacyIptables = async () =>
      (await hasLegacyTables()) || (hasIpv6(spec) && (await hasLegacyTables("ip6")));
    const shouldCheckFirewalls =
      shouldCheckRules || (callIndex % restoreCallsPerLegacyCheck === 0 && (await hasLegacyIptables()));
    const isTablePresent = () =>
      runOrThrow("nft", ["list", "chain", "ip", table, "refuse_output"]).then(
        (text) => text.includes("jump refuse"),
        () => false,
      );
    if (shouldCheckRules && !(await isTablePresent())) {
      missing.push(`nft table ${table}`);
      await this.#replaceTable(spec);
    }
    const isIpv6TableMissing = shouldCheckRules && hasIpv6(spec) && !(await hasIpv6Ports(spec.serviceCidr));
    if (isIpv6TableMissing && (await publishIpv6Ports(spec.serviceCidr, spec.ipv6Ports ?? [], spec.ipv6Redirects)))
      missing.push(`nft table ip6 ${table}`);
    if (shouldCheckRules && spec.ipv6Redirects?.length) await addRelayAddress();
    if (!readKernelRoutes().has(`${spec.serviceCidr} dev lo`)) {
      missing.push(`route ${spec.serviceCidr}`);
      await this.prepare(spec.serviceCidr, spec.privateAddress);
    } else if (shouldCheckFirewalls) missing.push(...(await addAcceptRules(spec.privateAddress, hasIpv6(spec))));
    return missing;
  }

  async remove(): Promise<void> {
    const spec = this.#appliedSpec;
    this.#appliedSpec = undefined;
    if (spec !== undefined) await removeFromHost(spec.serviceCidr, spec.privateAddress);
  }
}

/** Removes everything that a proxy for this CIDR has left on the host. Succeeds if nothing is left. */
export async function removeFromHost(serviceCidr: string, privateAddress = defaultPrivateAddress): Promise<void> {
  await nft(removeTableScript(serviceCidr));
  await publishIpv6Ports(serviceCidr, []);
  await removeRoute(serviceCidr);
  // Keep the private address and the accept rules if another proxy in this network namespace still uses them.
  const remainingRoutes = await runOrThrow("ip", ["-4", "route", "show", "proto", String(routeProtocol)]);
  if (remainingRoutes.trim() !== "") return;
  await runOrThrow("ip", ["address", "del", `${privateAddress}/32`, "dev", "lo"]).catch(() => {});
  await removeRelayAddress();
  await removeAcceptRules();
}

const hasIpv6 = (spec: TableSpec | undefined) => Boolean(spec?.ipv6Ports?.length || spec?.ipv6Redirects?.length);

const nft = (text: string) => runOrThrow("nft", ["-f", "-"], text);

async function removeRoute(serviceCidr: string): Promise<void> {
  await runOrThrow("ip", ["-4", "route", "del", serviceCidr, "dev", "lo", "proto", String(routeProtocol)]).catch(
    () => {},
  );
}

async function deleteAffinities(stale: readonly StaleEntry[], { serviceCidr }: TableSpec): Promise<void> {
  if (stale.length === 0) return;
  const table = tableName(serviceCidr);
  const listing = await runOrThrow("nft", ["-n", "list", "map", "ip", table, "affinity"]);
  const keys: string[] = [];
  for (const [, key = "", address = "", protocol, port, endpoint] of listing.matchAll(
    /((?:[\d.]+) \. ([\d.]+) \. (\w+) \. (\d+))(?: timeout \S+)?(?: expires \S+)? : ([\d.]+ \. \d+)/g,
  ))
    if (
      stale.some(
        (entry) =>
          (entry.address === undefined || entry.address === address) &&
          protocolNumbers[entry.protocol] === protocol &&
          String(entry.port) === port &&
          (entry.endpoint === undefined || entry.endpoint === endpoint),
      )
    )
      keys.push(key);
  // Delete each entry in its own transaction. An entry may have just expired, which would make a combined transaction
  // fail.
  for (const key of keys) await nft(`delete element ip ${table} affinity { ${key} }\n`).catch(() => {});
}

const protocolNumbers: Readonly<Record<string, string>> = { tcp: "6", udp: "17" };
