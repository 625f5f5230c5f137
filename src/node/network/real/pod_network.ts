/**
 * The pod network on Linux: one bridge, a veth pair for each pod, one nftables table, accept rules in the host's
 * firewall, and `unreachable` routes for the cluster and Service CIDRs. Everything is identified by name or comment,
 * and every call is idempotent. Commands run in batches, so attaching a pod spawns only two processes.
 */

import { readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { describeError, type Log } from "../../../env/log.ts";
import { realKernelFiles } from "../../../env/real/host/kernel_files.ts";
import { batchInput, run, runOrThrow } from "../../../env/real/host/run_tool.ts";
import { hasLegacyTables } from "../../../env/real/net/iptables.ts";
import { readKernelRoutes } from "../../../env/real/net/kernel_routes.ts";
import { openNetlink } from "../../../env/real/net/netlink.ts";
import { RulesGeneration } from "../../../env/real/net/rules_generation.ts";
import { RulesMonitor } from "../../../env/real/net/rules_monitor.ts";
import type { PathCheck } from "../../../wherry_api/node/pod_network.ts";
import type { WireguardCheck, WireguardCheckRequest } from "../../../wherry_api/node/wireguard_check.ts";
import { type ClientConnection, parseClientConnections, ssArguments, ssCloseArguments } from "../client_connections.ts";
import { gatewayOf, macOf } from "../ip_pool.ts";
import type {
  LocalEndpoint,
  NetworkRepairResult,
  NodeNetworkConfig,
  NodeRoute,
  PodNetwork,
  PodPermissions,
} from "../pod_network_link.ts";
import { bridgeName, natRules, podTable } from "../pod_rules.ts";
import { sourceTable } from "../source_rules.ts";
import { hostVethNameOf } from "../veth_name.ts";
import { BridgeTable } from "./bridge_table.ts";
import {
  ensureSourceFilter,
  openFirewallsForPods,
  openForwardChain,
  removePodFirewallRules,
  updateSourceFilter,
} from "./pod_firewall.ts";
import { netnsOf, PodIpv6 } from "./pod_ipv6.ts";
import { PodRoutes } from "./pod_routes.ts";
import { loadOrCreatePrivateKey, publicKeyOf } from "./wireguard_key.ts";
import { findWireguardProblem } from "./wireguard_support.ts";

/**
 * The metric of the `unreachable` routes. It is high, so these routes apply only if no other route matches. They stop
 * packets for unassigned cluster addresses from leaving the host.
 */
const lastResortMetric = 4_000_000_000;

/** The firewall rules are checked on every Nth call of `restore`, as well as after every change notification. */
const restoreCallsPerRuleCheck = 12;
/** Legacy iptables tables have no change notifications, so they are checked on every Nth call of `restore`. */
const restoreCallsPerLegacyCheck = 3;

/** The required sysctls, by path in /proc/sys. The bridge has IPv6 only together with the rules that confine it. */
const requiredSysctls = (hasIpv6: boolean): readonly (readonly [string, string])[] => [
  ["net/ipv4/ip_forward", "1"],
  [`net/ipv6/conf/${bridgeName}/disable_ipv6`, hasIpv6 ? "0" : "1"],
];

const closeWaitSysctl = "/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_close_wait";

interface AttachedPod {
  readonly pid: number;
  readonly address: string;
  /** Identifies the process's network namespace, so that a reused PID can be detected. */
  readonly netns: string;
  /** The name of the host's end of the pod's link. */
  readonly link: string;
  readonly mayUseIpv6: boolean;
}

class LinuxPodNetwork implements PodNetwork {
  readonly #log: Log;
  #mtu: number | undefined;
  /** The configuration from `prepareNode`, for `restore`. */
  #nodeConfig: NodeNetworkConfig | undefined;
  #nodeIp: string | undefined;
  readonly #routes: PodRoutes;
  readonly #ipv6: PodIpv6;
  readonly #keyFile: string;
  readonly #pods = new Map<string, AttachedPod>();
  /** The sysctls that Wherry failed to write on this host. `restore` ignores their values. */
  readonly #unwritableSysctls = new Set<string>();
  #rulesWatcher: Promise<RulesGeneration | RulesMonitor> | undefined;
  #restoreCount = 0;
  #firewallQueue: Promise<string[]> = Promise.resolve([]);
  #firewall: Pick<NetworkRepairResult, "problems" | "fixCommand"> = { problems: [] };
  readonly #bridgeTable = new BridgeTable();
  readonly #proxyAddress: string;

  constructor(log: Log, proxyAddress: string, keyFile: string) {
    this.#log = log;
    this.#keyFile = keyFile;
    this.#routes = new PodRoutes(log, keyFile);
    this.#ipv6 = new PodIpv6(log);
    this.#proxyAddress = proxyAddress;
  }

  async prepareNode(config: NodeNetworkConfig): Promise<void> {
    try {
      this.#mtu = config.mtu ?? (await this.#defaultMtu());
      const { directPeerIps: nodes } = this.#routes;
      const natSetup = runOrThrow("nft", ["-f", "-"], natRules(config, nodes, this.#nodeIp));
      const { clusterCidr, serviceCidr } = config;
      const firewallSetup = ensureSourceFilter({ clusterCidr, serviceCidr, nodes }).then(() =>
        openForwardChain(clusterCidr),
      );
      await Promise.all([this.#prepareBridge(config), natSetup, this.#bridgeTable.write(config), firewallSetup]);
      await this.#ipv6.maintain(true);
      await this.#applySysctls();
      await this.#keepHalfClosedConnections();
      this.#nodeConfig = config;
    } catch (error) {
      throw new Error("Cannot prepare the pod network of this node", { cause: error });
    }
  }

  /** Returns the MTU of the default route's interface. With a larger pod MTU, outgoing packets would be fragmented. */
  async #defaultMtu(): Promise<number> {
    const deviceFor = async (family: string) =>
      /\bdev (\S+)/.exec((await run("ip", [family, "route", "show", "default"])).stdout)?.[1];
    const device = (await deviceFor("-4")) ?? (await deviceFor("-6"));
    if (device === undefined) return 1500;
    const link = await run("ip", ["link", "show", "dev", device]);
    return Number(/\bmtu (\d+)/.exec(link.stdout)?.[1] ?? 1500);
  }

  async #prepareBridge({ podCidr, clusterCidr, serviceCidr }: NodeNetworkConfig): Promise<void> {
    const gateway = `${gatewayOf(podCidr)}/${podCidr.split("/")[1] ?? ""}`;
    const addressListing = await run("ip", ["-4", "-o", "addr", "show", "dev", bridgeName]);
    const lines: string[] = [];
    if (addressListing.code !== 0) lines.push(`link add ${bridgeName} address ${macOf(gateway)} type bridge`);
    const present = [...addressListing.stdout.matchAll(/\binet (\S+)/g)].map((match) => match[1] ?? "");
    // Remove addresses that are left over from a run with another pod CIDR.
    for (const other of present.filter((address) => address !== gateway))
      lines.push(`addr del ${other} dev ${bridgeName}`);
    if (!present.includes(gateway)) lines.push(`addr add ${gateway} dev ${bridgeName}`);
    lines.push(`link set ${bridgeName} address ${macOf(gateway)} mtu ${this.#mtu ?? 1500} up`);
    for (const cidr of [clusterCidr, serviceCidr])
      lines.push(`route replace unreachable ${cidr} metric ${lastResortMetric}`);
    await runOrThrow("ip", ["-batch", "-"], batchInput(lines));
  }

  async #applySysctls(): Promise<void> {
    for (const [path, value] of requiredSysctls(this.#ipv6.isOn)) {
      try {
        await writeFile(`/proc/sys/${path}`, value);
        this.#unwritableSysctls.delete(path);
      } catch (error) {
        // Only warn, because /proc/sys may be read-only in a container, where the sysctl may already have the right
        // value. If IP forwarding really is off, the problem shows when a pod's first probe or request fails.
        if (!this.#unwritableSysctls.has(path))
          this.#log.warn("cannot set a sysctl", { path, value, error: describeError(error) });
        this.#unwritableSysctls.add(path);
      }
    }
  }

  /**
   * Raises the kernel's 60 seconds to kube-proxy's hour, because a response cannot pass NAT once conntrack has dropped
   * its connection. Any other value is the administrator's. The sysctl exists once the NAT rules have loaded conntrack.
   */
  async #keepHalfClosedConnections(): Promise<void> {
    if (realKernelFiles.read(closeWaitSysctl)?.trim() !== "60") return;
    await writeFile(closeWaitSysctl, "3600").catch((error: unknown) =>
      this.#log.warn("cannot set a sysctl", { path: closeWaitSysctl, error: describeError(error) }),
    );
  }

  async restore(): Promise<NetworkRepairResult> {
    const config = this.#nodeConfig;
    if (config === undefined) return { restored: [], problems: [] };
    const round = this.#restoreCount++;
    // Detect rule changes through netlink if possible, because the fallback (RulesMonitor) costs an extra process and 7
    // MB of memory.
    this.#rulesWatcher ??= openNetlink().then((netlink) =>
      netlink ? new RulesGeneration(netlink) : new RulesMonitor(),
    );
    const shouldCheckRules = (await this.#rulesWatcher).haveChanged() || round % restoreCallsPerRuleCheck === 0;
    const shouldCheckFirewalls =
      shouldCheckRules || (round % restoreCallsPerLegacyCheck === 0 && (await hasLegacyTables()));
    const kernelRoutes = readKernelRoutes();
    const missingRoutes = this.#routes.missingRoutes(kernelRoutes);
    const missingParts = await this.#findMissingParts(config, kernelRoutes, shouldCheckRules);
    const restored = [...missingParts, ...missingRoutes];
    if (missingParts.length > 0) {
      await this.prepareNode(config);
      await this.#reattachPods();
    }
    restored.push(...(await this.#ipv6.maintain(shouldCheckFirewalls)));
    if (missingRoutes.length > 0) await this.#routes.restore();
    if (shouldCheckFirewalls || missingParts.length > 0) {
      restored.push(...(await this.#routes.openFirewalls()));
      restored.push(...(await this.#openFirewallsForPods(config)));
    }
    const problems = [...this.#bridgeTable.problems, ...this.#firewall.problems, ...this.#routes.problems];
    return { restored, problems, fixCommand: this.#firewall.fixCommand, rulesMayHaveChanged: shouldCheckRules };
  }

  /**
   * Opens the host's firewalls for pods, and returns the rules that were missing. Calls are serialised, because
   * concurrent calls would insert and delete the same rules.
   */
  #openFirewallsForPods({ clusterCidr, serviceCidr }: NodeNetworkConfig): Promise<string[]> {
    const open = async () => {
      const firewallConfig = {
        bridge: bridgeName,
        proxyAddress: this.#proxyAddress,
        clusterCidr,
        podsHaveIpv6: this.#ipv6.isOn,
      };
      const { opened, acceptsAllDnat, ...firewall } = await openFirewallsForPods(firewallConfig);
      this.#firewall = firewall;
      const sourceFilterConfig = { clusterCidr, serviceCidr, nodes: this.#routes.directPeerIps, acceptsAllDnat };
      return (await updateSourceFilter(sourceFilterConfig)) ? [...opened, `nft table ${sourceTable}`] : opened;
    };
    this.#firewallQueue = this.#firewallQueue.then(open, open);
    return this.#firewallQueue;
  }

  async #reattachPods(): Promise<void> {
    for (const [uid, pod] of [...this.#pods]) {
      const { pid, address, netns } = pod;
      if ((await netnsOf(pid)) !== netns) continue;
      await this.#attachWithRetry(uid, pid, address);
      // Undo the attachment if the pod was detached in the meantime.
      if (!this.#pods.has(uid)) await this.detach(uid);
      else await this.#attachIpv6(uid, pod);
    }
  }

  async #findMissingParts(
    { podCidr, clusterCidr, serviceCidr }: NodeNetworkConfig,
    routes: ReadonlySet<string>,
    shouldCheckRules: boolean,
  ): Promise<string[]> {
    const [rules, isBridgeTableMissing] = await Promise.all([
      shouldCheckRules ? run("nft", ["list", "chain", "ip", podTable, "postrouting"]) : undefined,
      shouldCheckRules && this.#bridgeTable.isMissing(),
    ]);
    // Read synchronously, because each asynchronous read would wake this thread three times.
    const devices = readFileSync("/proc/net/dev", "utf8");
    const sysctls = requiredSysctls(this.#ipv6.isOn);
    const sysctlValues = sysctls.map(([path]) => realKernelFiles.read(`/proc/sys/${path}`));
    const missing: string[] = [];
    const links = new Set(devices.split("\n").map((line) => line.slice(0, line.indexOf(":")).trim()));
    if (!links.has(bridgeName)) missing.push(`bridge ${bridgeName}`);
    for (const { pid, netns, link } of this.#pods.values())
      if (!links.has(link) && (await netnsOf(pid)) === netns) missing.push(`link ${link}`);
    const wanted = [`${podCidr} dev ${bridgeName}`, `${clusterCidr} unreachable`, `${serviceCidr} unreachable`];
    for (const route of wanted) if (!routes.has(route)) missing.push(`route ${route}`);
    if (rules?.stdout.includes("masquerade") === false || isBridgeTableMissing) missing.push(`nft table ${podTable}`);
    for (const [at, [path, value]] of sysctls.entries())
      if (sysctlValues[at]?.trim() !== value && !this.#unwritableSysctls.has(path)) missing.push(`sysctl ${path}`);
    return missing;
  }

  async setRoutes(routes: readonly NodeRoute[], localEndpoint: LocalEndpoint): Promise<void> {
    const previousIps = [this.#nodeIp, ...this.#routes.directPeerIps].join();
    this.#nodeIp = localEndpoint.nodeIp;
    try {
      await this.#routes.set(routes, localEndpoint);
    } finally {
      const { directPeerIps } = this.#routes;
      const config = this.#nodeConfig;
      if (config !== undefined && [localEndpoint.nodeIp, ...directPeerIps].join() !== previousIps) {
        await runOrThrow("nft", ["-f", "-"], natRules(config, directPeerIps, localEndpoint.nodeIp));
        const opened = await this.#openFirewallsForPods(config);
        if (opened.length > 0) this.#log.info("opened the host's firewall for pods", { added: opened.join(", ") });
      }
    }
  }

  checkPaths(): Promise<readonly PathCheck[]> {
    return this.#routes.check(this.#mtu ?? 1500);
  }

  async publicKey(): Promise<string> {
    return publicKeyOf(await loadOrCreatePrivateKey(this.#keyFile));
  }

  handshakenPeers(): Promise<ReadonlySet<string>> {
    return this.#routes.handshakenPeers();
  }

  async checkWireguard({ wantsKey, peers }: WireguardCheckRequest): Promise<WireguardCheck> {
    const problem = await findWireguardProblem();
    if (problem !== undefined) return { problem };
    return {
      publicKey: wantsKey ? await this.publicKey() : undefined,
      reached: peers && (await this.#routes.tryHandshakes(peers)).map(({ node }) => node),
    };
  }

  async attach(podUid: string, pid: number, address: string, permissions: PodPermissions = {}): Promise<void> {
    const { mayUseIpv6 = false, mayRouteForOthers = false } = permissions;
    const netns = await netnsOf(pid);
    const source = mayRouteForOthers ? undefined : address.replace(/\/.*/, "");
    const link = hostVethNameOf(podUid);
    await this.#bridgeTable.setSource(link, source);
    await this.#attachWithRetry(podUid, pid, address);
    const pod = { pid, address, netns, link, mayUseIpv6 };
    this.#pods.set(podUid, pod);
    await this.#attachIpv6(podUid, pod);
  }

  #attachIpv6(podUid: string, pod: AttachedPod): Promise<void> {
    return this.#ipv6.attach(podUid, { ...pod, address: pod.address.replace(/\/.*/, "") });
  }

  closedToIpv6(): readonly string[] {
    return this.#ipv6.closed;
  }

  restrictIpv6(addresses: ReadonlySet<string>): Promise<void> {
    return this.#ipv6.restrict(addresses);
  }

  async #attachWithRetry(podUid: string, pid: number, address: string): Promise<void> {
    const veth = hostVethNameOf(podUid);
    try {
      await this.#attach(veth, pid, address);
    } catch (error) {
      // The pod may already be attached. If not, an earlier attempt may have left a partial setup, so delete the veth
      // pair and retry.
      if (await this.#isAttached(veth, pid, address)) return;
      this.#log.debug("attaching a pod to the network failed; retrying from the start", {
        podUid,
        error: describeError(error),
      });
      await this.#removeVeth(veth);
      try {
        await this.#attach(veth, pid, address);
      } catch (retryError) {
        throw new Error(`Cannot assign the address ${address} to the pod ${podUid}`, { cause: retryError });
      }
    }
  }

  async #attach(veth: string, pid: number, address: string): Promise<void> {
    const mtu = this.#mtu ?? 1500;
    await runOrThrow(
      "ip",
      ["-batch", "-"],
      batchInput([
        `link add ${veth} mtu ${mtu} type veth peer name eth0 mtu ${mtu} address ${macOf(address)} netns ${pid}`,
        // Hairpin mode lets a pod reach itself through a Service IP.
        `link set ${veth} master ${bridgeName} up`,
        `link set ${veth} type bridge_slave hairpin on`,
      ]),
    );
    const gateway = gatewayOf(address);
    await runOrThrow(
      "nsenter",
      ["-t", String(pid), "-n", "ip", "-batch", "-"],
      batchInput([
        "link set lo up",
        "link set eth0 up",
        `route add default via ${gateway} dev eth0 onlink`,
        // Add the address last, because `#isAttached` treats it as proof that the setup is complete.
        `addr add ${address} dev eth0`,
      ]),
    );
  }

  async #isAttached(veth: string, pid: number, address: string): Promise<boolean> {
    const [host, pod] = await Promise.all([
      run("ip", ["-o", "link", "show", "dev", veth]),
      run("nsenter", ["-t", String(pid), "-n", "ip", "-4", "-o", "addr", "show", "dev", "eth0", "up"]),
    ]);
    if (host.code !== 0 || !host.stdout.includes(`master ${bridgeName}`) || pod.code !== 0) return false;
    // Do not check the routes. A pod may have changed its own routes, for example for a VPN, and a kubelet restart must
    // not reset them.
    return pod.stdout.includes(`inet ${address} `);
  }

  async clientConnections(pid: number) {
    return parseClientConnections(await runSs(pid, ssArguments));
  }

  async closeConnections(pid: number, connections: readonly ClientConnection[]) {
    // Without a filter, ss would close every connection.
    if (connections.length > 0) await runSs(pid, ssCloseArguments(connections));
  }

  async detach(podUid: string): Promise<void> {
    this.#pods.delete(podUid);
    this.#ipv6.detach(podUid);
    await this.#removeVeth(hostVethNameOf(podUid));
    await this.#bridgeTable.setSource(hostVethNameOf(podUid), undefined);
  }

  async #removeVeth(veth: string): Promise<void> {
    const { code, stderr } = await run("ip", ["link", "del", veth]);
    if (code !== 0 && !/Cannot find device/.test(stderr))
      throw new Error(`Cannot remove the pod's link ${veth}: ${stderr.trim()}`);
  }

  async tearDownNode(): Promise<void> {
    this.#nodeConfig = undefined;
    this.#pods.clear();
    await this.#ipv6.remove();
    const links = await run("ip", ["-o", "link", "show", "type", "veth"]);
    const veths = [...links.stdout.matchAll(/^\d+: (whr[0-9a-f]{12})@/gm)].map((match) => match[1] ?? "");
    for (const device of [...veths, bridgeName]) await run("ip", ["link", "del", device]);
    await this.#routes.remove();
    const routes = await run("ip", ["-4", "route", "show", "type", "unreachable"]);
    const unreachableRoutePattern = new RegExp(`^unreachable (\\S+) metric ${lastResortMetric}\\b`, "gm");
    const networks = [...routes.stdout.matchAll(unreachableRoutePattern)].map((match) => match[1] ?? "");
    for (const network of networks)
      await run("ip", ["route", "del", "unreachable", network, "metric", String(lastResortMetric)]);
    await run("nft", ["delete", "table", "ip", podTable]);
    await this.#bridgeTable.remove();
    await removePodFirewallRules(networks);
  }
}

/**
 * Creates the Linux pod network. `proxyAddress` is the Service proxy's IP. The host's firewalls are opened so that pods
 * can reach that IP. `keyFile` stores the WireGuard private key.
 */
export function createPodNetwork(
  log: Log,
  proxyAddress: string,
  keyFile: string,
): PodNetwork & Pick<LinuxPodNetwork, "restrictIpv6" | "closedToIpv6"> {
  return new LinuxPodNetwork(log, proxyAddress, keyFile);
}

/** Returns nothing if ss fails. */
async function runSs(pid: number, args: readonly string[]): Promise<string> {
  const result = await run("nsenter", ["-t", String(pid), "-n", "ss", ...args], "", 5000).catch(() => undefined);
  return result?.stdout ?? "";
}
