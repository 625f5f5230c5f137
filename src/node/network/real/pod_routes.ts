/**
 * Programs the kernel with the routes and tunnels to other nodes' pods. The routes are chosen in node_routes.ts and
 * node_paths.ts.
 */

import { mkdir, rm, writeFile } from "node:fs/promises";
import { setTimeout as delay } from "node:timers/promises";
import { describeError, type Log } from "../../../env/log.ts";
import { batchInput, run, runOrThrow } from "../../../env/real/host/run_tool.ts";
import { measurePathMtu } from "../../../env/real/net/path_mtu.ts";
import type { PathCheck } from "../../../wherry_api/node/pod_network.ts";
import { wireguardAdvice } from "../../../wherry_api/node/wireguard.ts";
import type { TrialPeer } from "../../../wherry_api/node/wireguard_check.ts";
import {
  ipRouteArguments,
  kernelRouteText,
  type NodePath,
  nodePathOf,
  peersWithHandshake,
  routeProtocol,
  type Underlay,
  vxlan,
  vxlanDeviceCommand,
  vxlanFdbCommands,
  vxlanNeighbourCommands,
  wireguard,
  wireguardConfig,
} from "../node_paths.ts";
import type { LocalEndpoint, NodeRoute } from "../pod_network_link.ts";
import { checkPath } from "./path_check.ts";
import { addTunnelFirewallRules, removeTunnelFirewallRules } from "./tunnel_firewall.ts";
import { loadOrCreatePrivateKey } from "./wireguard_key.ts";
import { hasDevice } from "./wireguard_support.ts";

/** How long a measured path MTU is cached. It expires because the network can change. */
const pathMtuTtlMs = 600_000;
/** How long the result of a check is reused, so that checks stay below the other nodes' rate limit for ICMP errors. */
const checkTtlMs = 3000;
/** WireGuard repeats a handshake every five seconds, so this allows for three attempts. */
const trialMs = 14_000;
const trialPollMs = 250;

export class PodRoutes {
  readonly #log: Log;
  readonly #keyFile: string;
  #localEndpoint: LocalEndpoint | undefined;
  #nodePaths: readonly NodePath[] = [];
  /** The measured path MTUs, by node IP and device. */
  readonly #pathMtu = new Map<string, { readonly mtu: number; readonly atMs: number }>();
  #firewallProblems: readonly string[] = [];
  /** The nodes for which the last `set` could not add a route. */
  #unrouted: readonly PathCheck[] = [];
  #lastCheck: { readonly atMs: number; readonly result: Promise<PathCheck[]> } | undefined;
  #trialPeers: readonly TrialPeer[] = [];
  /** The latest change of the devices. Each change waits for the one before it. */
  #lastChange: Promise<unknown> = Promise.resolve();

  /** `keyFile` stores this node's WireGuard private key, and is created if it is missing. */
  constructor(log: Log, keyFile: string) {
    this.#log = log;
    this.#keyFile = keyFile;
  }

  /** Replaces all routes. A route that cannot be set does not block the others: the error is thrown at the end. */
  set(routes: readonly NodeRoute[], localEndpoint: LocalEndpoint): Promise<void> {
    return this.#serialize(() => this.#set(routes, localEndpoint));
  }

  #serialize(change: () => Promise<void>): Promise<void> {
    const done = this.#lastChange.then(change);
    this.#lastChange = done.catch(() => undefined);
    return done;
  }

  async #set(routes: readonly NodeRoute[], localEndpoint: LocalEndpoint): Promise<void> {
    const failures: string[] = [];
    const tryOrRecordFailure = async <T>(name: string, work: () => T | Promise<T>): Promise<T | undefined> => {
      try {
        return await work();
      } catch (error) {
        failures.push(`${name}: ${describeError(error)}`);
        return undefined;
      }
    };
    let nodePaths: NodePath[] = [];
    for (const route of routes) {
      const nodePath = await tryOrRecordFailure(route.podCidr, async () =>
        nodePathOf(route, await this.#inspectUnderlay(route)),
      );
      if (nodePath !== undefined) nodePaths.push(nodePath);
    }
    // Set up the firewall before any tunnel can receive packets.
    this.#nodePaths = nodePaths;
    await tryOrRecordFailure("firewall", () => this.openFirewalls());
    for (const kind of ["vxlan", "wireguard"] as const) {
      const tunnelled = nodePaths.filter((nodePath) => nodePath.kind === kind);
      const prepare = () =>
        kind === "vxlan"
          ? this.#prepareVxlan(tunnelled, localEndpoint)
          : this.#prepareWireguard(tunnelled, localEndpoint);
      const isPrepared = await tryOrRecordFailure(kind, () => prepare().then(() => true));
      // If a tunnel cannot be set up, its nodes get no route. Traffic never falls back to an unencrypted path.
      if (!isPrepared) nodePaths = nodePaths.filter((nodePath) => nodePath.kind !== kind);
    }
    const output = await run("ip", ["-4", "route", "show", "proto", String(routeProtocol)]);
    for (const [, podCidr = ""] of output.stdout.matchAll(/^(\S+) /gm))
      if (!nodePaths.some((nodePath) => nodePath.podCidr === podCidr))
        await run("ip", ["route", "del", podCidr, "proto", String(routeProtocol)]);
    const installedPaths: NodePath[] = [];
    for (const nodePath of nodePaths) {
      const text = ipRouteArguments(nodePath, localEndpoint.podCidr);
      const isSet = await tryOrRecordFailure(text, () =>
        runOrThrow("ip", ["route", "replace", ...text.split(" ")]).then(() => true),
      );
      if (isSet) installedPaths.push(nodePath);
    }
    this.#nodePaths = installedPaths;
    this.#localEndpoint = localEndpoint;
    this.#lastCheck = undefined;
    const error = failures.join("; ");
    this.#unrouted = routes
      .filter(({ podCidr }) => !installedPaths.some((nodePath) => nodePath.podCidr === podCidr))
      .map(({ nodeName: node, via, podCidr }) => ({ node, via, podCidr, result: "noRoute", error }));
    if (failures.length > 0) throw new Error(`Cannot set up routes to pods on other nodes: ${error}`);
    void this.#measurePathMtus(installedPaths, localEndpoint);
  }

  async check(podMtu: number): Promise<readonly PathCheck[]> {
    const ownPodCidr = this.#localEndpoint?.podCidr;
    if (ownPodCidr === undefined) return [];
    const check = async (nodePath: NodePath): Promise<PathCheck> => {
      const { nodeName: node, via, podCidr, kind } = nodePath;
      return { node, via, podCidr, kind, result: await checkPath(nodePath, ownPodCidr, podMtu) };
    };
    if (this.#lastCheck === undefined || performance.now() - this.#lastCheck.atMs > checkTtlMs)
      this.#lastCheck = { atMs: performance.now(), result: Promise.all(this.#nodePaths.map(check)) };
    return [...(await this.#lastCheck.result), ...this.#unrouted];
  }

  /** The public keys of the peers with which a handshake has succeeded. */
  async handshakenPeers(): Promise<ReadonlySet<string>> {
    const output = await run("wg", ["show", wireguard.device, "latest-handshakes"]).catch(() => undefined);
    return peersWithHandshake(output?.stdout ?? "");
  }

  /** Adds the peers to the WireGuard device for some seconds, without a route, and returns those that have answered. */
  async tryHandshakes(peers: readonly TrialPeer[]): Promise<TrialPeer[]> {
    const localEndpoint = this.#localEndpoint;
    if (localEndpoint === undefined) throw new Error("the pod network is not set up yet");
    if (this.#trialPeers.length > 0) throw new Error("another check of the handshake is running");
    const configure = () =>
      this.#serialize(async () => {
        await this.openFirewalls();
        const encrypted = this.#nodePaths.filter(({ kind }) => kind === "wireguard");
        await this.#prepareWireguard(encrypted, localEndpoint);
      });
    this.#trialPeers = peers;
    try {
      await configure();
      for (const endMs = performance.now() + trialMs; ; await delay(trialPollMs)) {
        const keys = await this.handshakenPeers();
        const reached = peers.filter(({ publicKey }) => keys.has(publicKey));
        if (reached.length === peers.length || performance.now() >= endMs) return reached;
      }
    } finally {
      this.#trialPeers = [];
      await configure();
    }
  }

  async #inspectUnderlay({ via }: NodeRoute): Promise<Underlay> {
    const output = await runOrThrow("ip", ["-4", "route", "get", via]);
    const [, router, device] = /^\S+(?: via (\S+))? dev (\S+)/.exec(output) ?? [];
    if (device === undefined) throw new Error(`no route to ${via} (ip route get ${via}: ${output.trim()})`);
    const link = await runOrThrow("ip", ["link", "show", "dev", device]);
    const linkMtu = Number(/\bmtu (\d+)/.exec(link)?.[1] ?? 1500);
    const measured = this.#pathMtu.get(`${via} ${device}`);
    return { isOnLink: router === undefined, device, linkMtu, mtu: Math.min(linkMtu, measured?.mtu ?? linkMtu) };
  }

  /** Measures the path MTUs, and updates the routes. Never throws. */
  async #measurePathMtus(nodePaths: readonly NodePath[], localEndpoint: LocalEndpoint): Promise<void> {
    const nowMs = performance.now();
    for (const nodePath of nodePaths)
      try {
        const { device, linkMtu, mtu: previousMtu } = await this.#inspectUnderlay(nodePath);
        const key = `${nodePath.via} ${device}`;
        if (nowMs - (this.#pathMtu.get(key)?.atMs ?? Number.NEGATIVE_INFINITY) < pathMtuTtlMs) continue;
        const mtu = (await measurePathMtu(nodePath.via, linkMtu)) ?? linkMtu;
        this.#pathMtu.set(key, { mtu, atMs: nowMs });
        if (mtu === previousMtu || this.#localEndpoint !== localEndpoint) continue;
        this.#log.info("the path MTU to another node is smaller than the link MTU", {
          node: nodePath.nodeName,
          bytes: mtu,
          link: linkMtu,
        });
        const corrected = nodePathOf(nodePath, await this.#inspectUnderlay(nodePath));
        await runOrThrow("ip", ["route", "replace", ...ipRouteArguments(corrected, localEndpoint.podCidr).split(" ")]);
        this.#nodePaths = this.#nodePaths.map((one) => (one.podCidr === corrected.podCidr ? corrected : one));
      } catch (error) {
        this.#log.debug("cannot measure the path MTU to another node", {
          via: nodePath.via,
          error: describeError(error),
        });
      }
  }

  async #prepareVxlan(nodePaths: readonly NodePath[], { nodeIp, podCidr }: LocalEndpoint): Promise<void> {
    const { device } = vxlan;
    const exists = await hasDevice(device);
    if (nodePaths.length === 0) {
      if (exists) await run("ip", ["link", "del", device]);
      return;
    }
    const output = exists ? (await run("ip", ["-d", "link", "show", "dev", device])).stdout : "";
    const isCurrent = output.includes(` id ${vxlan.vni} local ${nodeIp} `);
    const mtu = Math.max(...nodePaths.map((nodePath) => nodePath.mtu));
    const lines = [
      ...(exists && !isCurrent ? [`link del ${device}`] : []),
      ...(isCurrent ? [] : [vxlanDeviceCommand(nodeIp, podCidr)]),
      `link set ${device} mtu ${mtu} up`,
      ...vxlanNeighbourCommands(nodePaths),
    ];
    await runOrThrow("ip", ["-batch", "-"], batchInput(lines));
    await runOrThrow("bridge", ["-batch", "-"], batchInput(vxlanFdbCommands(nodePaths)));
  }

  async #prepareWireguard(nodePaths: readonly NodePath[], { mayRoam }: LocalEndpoint): Promise<void> {
    const { device } = wireguard;
    const exists = await hasDevice(device);
    const trialPeers = this.#trialPeers;
    if (nodePaths.length === 0 && trialPeers.length === 0) {
      if (exists) await run("ip", ["link", "del", device]);
      return;
    }
    if (!exists) {
      const created = await run("ip", ["link", "add", device, "type", "wireguard"]);
      if (created.code !== 0)
        throw new Error(
          `this kernel does not support WireGuard (${created.stderr.trim()}): install the distribution's kernel. ${wireguardAdvice}`,
        );
    }
    // This throws only if `wg` cannot be started, which is reported below.
    const output = await run("wg", ["show", device, "latest-handshakes"]).catch(() => undefined);
    const handshakenPeers = peersWithHandshake(output?.stdout ?? "");
    const config = wireguardConfig(await loadOrCreatePrivateKey(this.#keyFile), nodePaths, {
      mayRoam,
      handshakenPeers,
      trialPeers,
    });
    try {
      await syncWireguard(config);
    } catch {
      // Do not include the original error, because it may quote the private key.
      if (output === undefined) throw new Error(`the wg command is missing. ${wireguardAdvice}`);
      throw new Error("wg rejected this node's configuration");
    }
    const mtu = nodePaths.length === 0 ? [] : ["mtu", String(Math.max(...nodePaths.map((nodePath) => nodePath.mtu)))];
    await runOrThrow("ip", ["link", "set", device, ...mtu, "up"]);
  }

  /** Describes the routes that another process has removed. `kernelRoutes` is the result of `readKernelRoutes`. */
  missingRoutes(kernelRoutes: ReadonlySet<string>): string[] {
    return this.#nodePaths.map(kernelRouteText).flatMap((route) => (kernelRoutes.has(route) ? [] : `route ${route}`));
  }

  /** The IPs of the nodes that are reached without a tunnel. */
  get directPeerIps(): readonly string[] {
    return this.#nodePaths.filter(({ kind }) => kind === "direct").map(({ via }) => via);
  }

  restore(): Promise<void> {
    // The paths are read in turn, because a change that is still running may replace them.
    return this.#serialize(async () => {
      if (this.#localEndpoint !== undefined) await this.#set(this.#nodePaths, this.#localEndpoint);
    });
  }

  /** Opens the host's firewalls for tunnels, and returns the rules that were added. */
  async openFirewalls(): Promise<readonly string[]> {
    const { addedRules, problems } = await addTunnelFirewallRules(
      this.#nodePaths,
      this.#trialPeers.map(({ via }) => via),
    );
    this.#firewallProblems = problems;
    return addedRules;
  }

  /** Problems with traffic between nodes that an administrator must fix. */
  get problems(): readonly string[] {
    return this.#firewallProblems;
  }

  async remove(): Promise<void> {
    this.#nodePaths = [];
    this.#unrouted = [];
    this.#localEndpoint = undefined;
    await run("ip", ["-4", "route", "flush", "proto", String(routeProtocol)]);
    for (const { device } of [vxlan, wireguard]) if (await hasDevice(device)) await run("ip", ["link", "del", device]);
    await removeTunnelFirewallRules();
  }
}

/**
 * AppArmor may let `wg` read only /etc/wireguard, so the configuration is there while `wg` runs. The name does not end
 * in ".conf", which wg-quick would offer as an interface. If /etc is read-only, `wg` reads its standard input.
 */
async function syncWireguard(config: string): Promise<void> {
  const path = `/etc/wireguard/.${wireguard.device}.${process.pid}`;
  const isWritten = await mkdir("/etc/wireguard", { recursive: true, mode: 0o700 })
    .then(() => writeFile(path, config, { mode: 0o600 }))
    .then(
      () => true,
      () => false,
    );
  try {
    await runOrThrow("wg", ["syncconf", wireguard.device, isWritten ? path : "/dev/stdin"], isWritten ? "" : config);
  } finally {
    await rm(path, { force: true }).catch(() => undefined);
  }
}
