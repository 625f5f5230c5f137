import type { Resolver } from "../../dns/resolver.ts";
import { type Clock, sleep, type Timer } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { HttpState } from "../../ingress/http_state.ts";
import { relayIpv6Address } from "../../lib/node_ipv6.ts";
import type { PathAnswers, PathAnswersQuery } from "../../wherry_api/networking/path_answers.ts";
import type { ProxyLinkStatus } from "../../wherry_api/networking/relay_change.ts";
import { endpointKey } from "../balancer.ts";
import type { HttpMetrics } from "../http_metrics.ts";
import type { Probe, ProbeResult } from "../probe.ts";
import type { RequestCounts } from "../request_counts.ts";
import type { Listener, ProxyState } from "../state.ts";
import { type DnsServer, startDnsServer } from "./dns/server.ts";
import { HealthChecks } from "./health_checks.ts";
import type { RelayedVisitor } from "./http/interfaces.ts";
import type { Wire } from "./http/transport/wire.ts";
import { Ipv6Relays } from "./ipv6_relays.ts";
import { type Element, elementsOf, httpElements, type Relay, relaysOf } from "./nftables/forwarding.ts";
import { defaultPrivateAddress, type HostNetwork } from "./nftables/host_network.ts";
import type { TableSpec } from "./nftables/table.ts";
import type { PrivatePorts } from "./private_ports.ts";
import { type LiveRelay, LocalTcpRelays, openUdpRelay, type RelayTargets, type TcpRelays } from "./relay/relays.ts";
import { SharedBudget } from "./relay/shared_budget.ts";
import type { TcpSockets } from "./relay/stream.ts";
import type { ConnectionBudget } from "./relay/tcp.ts";
import type { FlowBudget } from "./relay/udp.ts";
import type { UdpSockets } from "./relay/udp_sockets.ts";

/**
 * The interface to the ingress proxy (http/ingress_proxy.ts). That module is loaded lazily, when the first HTTP
 * listener is configured.
 */
export interface HttpServer {
  readonly status: HttpStatus;
  /** Request metrics, by route key. */
  readonly metrics: Readonly<Record<string, HttpMetrics>>;
  /**
   * Applies a state. Routes and endpoints take effect immediately. The ports are open once `opened` resolves.
   * `lastPickMs` is the last time that the load balancer may have picked an endpoint that this state removes.
   */
  apply(state: HttpState): { readonly lastPickMs: number; readonly opened: Promise<void> };
  probe(probe: Probe): Promise<ProbeResult>;
  /** Serves a visitor on a link to the relay. `firstBytes` have already been read from `wire`. */
  acceptRelayed(wire: Wire, firstBytes: Uint8Array, visitor: RelayedVisitor): void;
  /** Returns the requests since the last call. */
  takeRequests(): readonly RequestCounts[];
  pathAnswers(query: PathAnswersQuery): readonly PathAnswers[];
  /** Writes the buffered lines of the request log. Never throws. */
  flushLog(): Promise<void>;
  /** Starts handing the ports over to the next proxy process. Requests in flight finish normally. */
  handOver(): void;
  stop(): void;
  abort(): void;
}

/** The servers' end of the link to the relay (public_relay/). That module is loaded when a state first has a relay. */
export interface PublicRelay {
  /** Undefined if the state has no relay. */
  readonly status: ProxyLinkStatus | undefined;
  /** Takes effect immediately, and closes the connections of what is no longer published. */
  apply(state: ProxyState): void;
  /** Asks the relay to prefer any other proxy process. */
  handOver(): void;
  /** Takes no more visitors. Open connections continue. */
  stop(): void;
  abort(): void;
}

/**
 * The status of each HTTP port. A `problem` means that the port could not be opened. The ingress proxy keeps retrying.
 */
export interface HttpStatus {
  /** The held Services that still have requests in flight. */
  readonly busyServices?: readonly string[];
  /** The requests that a hold has delayed, and that are not answered yet. */
  readonly heldRequests?: number;
  readonly listeners: readonly { readonly port: number; readonly address?: string; readonly problem?: string }[];
}

export interface DataplaneOptions {
  readonly tcp: TcpSockets;
  readonly udp: UdpSockets;
  readonly network: HostNetwork;
  readonly ports: PrivatePorts;
  /** The resolver of the cluster DNS server. */
  readonly resolver: Resolver;
  readonly loadHttp: (budget: ConnectionBudget) => Promise<HttpServer>;
  readonly loadPublicRelay?: (http: HttpServer, budget: ConnectionBudget) => Promise<PublicRelay>;
  /**
   * Starts the worker thread for Services that are forwarded entirely in userspace. Called when the first such Service
   * appears. If this option is absent, these Services are forwarded on the main thread.
   */
  readonly startThread?: ((budget: SharedBudget) => Promise<TcpRelays>) | undefined;
  readonly clock: Clock;
  readonly log: Log;
  /** The address to bind the private sockets to (see `PrivateSocket`). */
  readonly privateAddress?: string;
  readonly maxConnections: number;
  /** The maximum number of concurrent UDP flows. */
  readonly maxFlows: number;
  /** How often to check for, and restore, rules that another process has removed. */
  readonly restoreIntervalMs?: number;
}

/**
 * A listening socket of the userspace proxy on a host-local address. nftables redirects a Service's traffic to it, and
 * its `relay` forwards the traffic to the endpoints.
 */
interface PrivateSocket {
  /** The listener's key. */
  readonly key: string;
  readonly relay: LiveRelay;
  /**
   * True if the socket gets all of its Service's traffic. False if it gets only the traffic that the kernel cannot
   * forward.
   */
  readonly takesAllTraffic: boolean;
}

interface LiveListener {
  /** The address, port and protocol that clients connect to, such as "10.43.0.3:80/TCP". */
  readonly frontend: string;
  listener: Listener;
  /** The listener's sockets by audience: "/outsiders" for clients outside the cluster, and "" for all other clients. */
  readonly relays: Map<Relay["audience"], PrivateSocket>;
  /** The listener's nftables elements. They are not programmed if another listener serves the same address and port. */
  elements: readonly Element[];
}

export interface DataplaneStatus {
  readonly generation: number;
  readonly listeners: number;
  readonly connections: number;
  readonly refusedConnections: number;
  readonly flows: number;
  readonly http?: HttpStatus;
  readonly publicRelay?: ProxyLinkStatus;
}

/**
 * How long to wait after removing an endpoint before acknowledging the removal. A connection made just before the
 * removal may still be in the endpoint's accept queue. The endpoint may stop listening as soon as the removal is
 * acknowledged, which would reset that connection.
 */
const acceptGraceMs = 100;
const dnsPort = 53;
const emptyHttpState: HttpState = { listeners: [], certificates: [] };

/**
 * Applies each desired proxy state to this process's sockets and load balancers, and to the nftables table. States are
 * applied one at a time.
 */
export class Dataplane {
  readonly #options: DataplaneOptions;
  readonly #address: string;
  readonly #budget: SharedBudget;
  readonly #mainThreadRelays: TcpRelays;
  #workerThreadRelays: Promise<TcpRelays> | undefined;
  readonly #flowBudget: FlowBudget;
  readonly #listeners = new Map<string, LiveListener>();
  /** Sockets that will close shortly, because the kernel or the worker thread now forwards their Service. */
  readonly #closingSockets = new Set<PrivateSocket>();
  readonly #ipv6Relays: Ipv6Relays;
  #dns: DnsServer | undefined;
  readonly #health: HealthChecks;
  #http: HttpServer | undefined;
  #publicRelay: PublicRelay | undefined;
  #generation = 0;
  /**
   * The state that was last programmed into nftables. It is kept so that the rules can be rebuilt if another process
   * takes or releases an HTTP port.
   */
  #state: ProxyState | undefined;
  #programmedHttpPorts = "";
  /** Whether the kernel can forward Service traffic. Undefined until the kernel has been probed. */
  #canKernelForward: boolean | undefined;
  /** Whether the kernel may still forward to removed endpoints. */
  #isKernelStale = false;
  #preparedCidr = "";
  #lastWarning = "";
  #queue: Promise<unknown> = Promise.resolve();
  #restoreTimer: Timer | undefined;
  #ownsRules = true;

  constructor(options: DataplaneOptions) {
    this.#options = options;
    this.#address = options.privateAddress ?? defaultPrivateAddress;
    this.#health = new HealthChecks(options.tcp, this.#address);
    this.#budget = new SharedBudget(options.maxConnections);
    this.#mainThreadRelays = new LocalTcpRelays(options.tcp, options.clock, this.#budget);
    this.#flowBudget = { limit: options.maxFlows, openFlows: 0 };
    const { network, udp, clock, log } = options;
    const bind = { address: relayIpv6Address, port: 0 };
    this.#ipv6Relays = new Ipv6Relays({
      prepare: async () => network.prepareIpv6?.(),
      open: ({ protocol, port }, targets) =>
        protocol === "TCP"
          ? this.#mainThreadRelays.open({ ...bind, frontend: { ...bind, port } }, targets)
          : openUdpRelay({ ...bind, sockets: udp, clock, budget: this.#flowBudget }, targets),
      log,
    });
    this.#scheduleRestore();
  }

  get status(): DataplaneStatus {
    const publicRelay = this.#publicRelay?.status;
    return {
      generation: this.#generation,
      listeners: this.#listeners.size,
      connections: this.#budget.totals.open,
      refusedConnections: this.#budget.totals.refused,
      flows: this.#flowBudget.openFlows,
      ...(this.#http === undefined ? {} : { http: this.#http.status }),
      ...(publicRelay && { publicRelay }),
    };
  }

  async probe(probe: Probe): Promise<ProbeResult> {
    return (await this.#http?.probe(probe)) ?? { outcome: "unknown" };
  }

  takeRequests(): readonly RequestCounts[] {
    return this.#http?.takeRequests() ?? [];
  }

  pathAnswers(query: PathAnswersQuery): readonly PathAnswers[] {
    return this.#http?.pathAnswers(query) ?? [];
  }

  async flushLog(): Promise<void> {
    await this.#http?.flushLog();
  }

  get httpMetrics(): Readonly<Record<string, HttpMetrics>> {
    return this.#http?.metrics ?? {};
  }

  /**
   * Applies a state, and resolves when it is in effect. If one step fails, the other steps still run and then this
   * method throws. Even after a failure, the userspace proxy no longer picks removed endpoints.
   */
  async apply(state: ProxyState): Promise<void> {
    const { clock } = this.#options;
    const lastPickMs = await this.#enqueue(() => this.#apply(state));
    const waitMs = lastPickMs + acceptGraceMs - clock.monotonicMs();
    if (waitMs > 0) await sleep(clock, waitMs);
  }

  /** Stops accepting connections, and either removes the nftables rules or leaves them for the next proxy process. */
  stop(options: { readonly removeRules: boolean }): Promise<void> {
    return this.#enqueue(async () => {
      this.#ownsRules = false;
      this.#restoreTimer?.cancel();
      this.#publicRelay?.stop();
      if (options.removeRules) await this.#options.network.remove();
      const sockets = [
        ...this.#closingSockets,
        ...[...this.#listeners.values()].flatMap(({ relays }) => [...relays.values()]),
      ];
      this.#closingSockets.clear();
      this.#listeners.clear();
      await Promise.all(sockets.map(({ relay }) => relay.stop()));
      await this.#ipv6Relays.apply([]);
      this.#dns?.close();
      this.#dns = undefined;
      this.#http?.stop();
    });
  }

  /** Stops maintaining the rules, so that the next proxy process can take them over. Keeps accepting connections. */
  stopMaintainingRules(): void {
    this.#http?.handOver();
    this.#publicRelay?.handOver();
    this.#ownsRules = false;
    this.#restoreTimer?.cancel();
  }

  /** Lets a retired proxy follow what its successor publishes, so that withdrawing closes its connections too. */
  followPublished(state: ProxyState): void {
    this.#publicRelay?.apply(state);
  }

  /** Resets every connection. */
  async abort(): Promise<void> {
    this.#publicRelay?.abort();
    this.#http?.abort();
    await this.#mainThreadRelays.abort();
    await (await this.#workerThreadRelays)?.abort();
  }

  #enqueue<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#queue.then(work);
    this.#queue = done.catch(() => {});
    return done;
  }

  /** Applies a state. Returns the latest time at which a removed endpoint may have been picked for a connection. */
  async #apply(state: ProxyState): Promise<number> {
    if (!this.#ownsRules) throw new Error("Cannot apply a state: this proxy is being stopped or replaced");
    this.#canKernelForward ??= await this.#probeKernel();
    const wantedListeners = new Map(state.listeners.map((listener) => [listener.key, listener]));
    const problems: string[] = [];
    const runStep = (step: string, work: () => Promise<void>) =>
      work().catch((error: unknown) => {
        problems.push(`${step}: ${describeError(error)}`);
      });

    this.#publicRelay?.apply(state);
    // Update endpoints first, so that a removed endpoint gets no new connections even if a later step fails.
    const { removedKernelEndpoint, orphanedSockets, supersededSockets, ...endpointUpdate } =
      await this.#replaceEndpoints(wantedListeners);
    let { lastPickMs } = endpointUpdate;
    await runStep("HTTP", async () => {
      // Do not load the ingress proxy until there is an HTTP listener. `state.http` is usually set even without
      // Ingresses and Gateways, so check its listeners.
      const isNeeded = (state.http?.listeners ?? []).length > 0 || state.publicRelay !== undefined;
      if (!isNeeded && this.#http === undefined) return;
      this.#http ??= await this.#options.loadHttp(this.#budget);
      const { lastPickMs: httpLastPickMs, opened } = this.#http.apply(state.http ?? emptyHttpState);
      lastPickMs = Math.max(lastPickMs, httpLastPickMs);
      await opened;
    });
    if (this.#preparedCidr !== state.serviceCidr)
      await runStep("address and route", async () => {
        await this.#options.network.prepare(state.serviceCidr, this.#address);
        this.#preparedCidr = state.serviceCidr;
      });
    for (const [key, listener] of wantedListeners)
      if (this.#listeners.get(key)?.listener !== listener)
        await runStep(`listener ${key}`, () => this.#openMissingSockets(listener));
    await runStep("DNS", () => this.#serveDns(state));
    await runStep("health checks", () => this.#health.serve(state.healthChecks ?? []));
    lastPickMs = Math.max(lastPickMs, await this.#ipv6Relays.apply(state.ipv6Ports ?? []));
    // If an endpoint was removed, the kernel keeps forwarding to it until `#programKernel` succeeds.
    this.#isKernelStale ||= removedKernelEndpoint;
    const wasKernelCurrent = !this.#isKernelStale;
    await runStep("kernel rules", async () => {
      await this.#programKernel(state);
      this.#isKernelStale = false;
    });
    // A visitor of a published port needs the kernel's rules, so a new proxy dials the relay last.
    await runStep("relay", async () => {
      if (this.#publicRelay !== undefined || state.publicRelay === undefined || this.#http === undefined) return;
      this.#publicRelay = await this.#options.loadPublicRelay?.(this.#http, this.#budget);
      this.#publicRelay?.apply(state);
    });
    await Promise.all(orphanedSockets.map(({ relay }) => relay.stop()));
    for (const socket of supersededSockets) {
      this.#closingSockets.add(socket);
      this.#options.clock.schedule(acceptGraceMs, () => {
        if (this.#closingSockets.delete(socket)) void socket.relay.stop();
      });
    }
    this.#options.ports.prune(() =>
      state.listeners.flatMap((listener) => ["", "/outsiders"].map((audience) => frontendKey(listener) + audience)),
    );
    this.#generation = state.generation;
    if (problems.length > 0) throw new Error(`Cannot apply part of the state: ${problems.join("; ")}`);
    // If the kernel still had a removed endpoint, it may have picked that endpoint until just now.
    return wasKernelCurrent ? lastPickMs : this.#options.clock.monotonicMs();
  }

  async #probeKernel(): Promise<boolean> {
    const kernelForwards = await this.#options.network.supportsKernelForwarding();
    if (!kernelForwards)
      this.#options.log.warn(
        "in-kernel Service forwarding is not supported by this host's nft or kernel; using the userspace proxy, which does not preserve client source IPs. To fix this, install nftables 1.0 or later and use the distribution's kernel",
      );
    return kernelForwards;
  }

  /**
   * Updates the endpoints of the open sockets, and returns the sockets that are no longer needed:
   * - `orphanedSockets` belong to deleted listeners. The caller closes them once the kernel stops redirecting to them.
   * - `supersededSockets` belong to listeners whose traffic now takes another path. They stay open a little longer, to
   *   accept connections that were just redirected.
   */
  async #replaceEndpoints(wantedListeners: ReadonlyMap<string, Listener>) {
    const lastPicks: Promise<number>[] = [];
    let removedKernelEndpoint = false;
    const orphanedSockets: PrivateSocket[] = [];
    const supersededSockets: PrivateSocket[] = [];
    for (const { key, relay } of this.#closingSockets) {
      const listener = wantedListeners.get(key);
      lastPicks.push(relay.setTargets(targetsOf(listener, listener?.endpoints ?? [])));
    }
    for (const [key, liveListener] of this.#listeners) {
      const listener = wantedListeners.get(key);
      if (listener === liveListener.listener) continue;
      const relays = listener === undefined ? [] : relaysOf(listener, this.#canKernelForward === true);
      for (const [audience, socket] of liveListener.relays) {
        const wantedRelay = relays.find((relay) => relay.audience === audience);
        // `inside` lists the endpoints for clients inside the cluster.
        const fallbackEndpoints = listener?.inside ?? listener?.endpoints ?? [];
        lastPicks.push(socket.relay.setTargets(targetsOf(listener, wantedRelay?.endpoints ?? fallbackEndpoints)));
        if (
          wantedRelay !== undefined &&
          listener !== undefined &&
          (socket.takesAllTraffic || !this.#isUserspaceOnlyTcp(listener))
        )
          continue;
        liveListener.relays.delete(audience);
        (listener === undefined ? orphanedSockets : supersededSockets).push(socket);
      }
      removedKernelEndpoint ||=
        liveListener.elements.some(({ setName }) => setName.endsWith("endpoints") || setName === "other_ports") &&
        hasRemovedEndpoint(liveListener.listener, listener);
      if (listener === undefined) this.#listeners.delete(key);
    }
    const lastPickMs = (await Promise.all(lastPicks)).reduce((a, b) => Math.max(a, b), Number.NEGATIVE_INFINITY);
    return { lastPickMs, removedKernelEndpoint, orphanedSockets, supersededSockets };
  }

  #isUserspaceOnlyTcp({ protocol, relay }: Listener): boolean {
    return protocol === "TCP" && (relay !== undefined || this.#canKernelForward !== true);
  }

  async #programKernel(state: ProxyState): Promise<void> {
    const httpPorts = String([...this.#httpElements(state.http).keys()]);
    await this.#options.network.apply(this.#buildTableSpec(state));
    this.#state = state;
    this.#programmedHttpPorts = httpPorts;
  }

  #httpElements(http: HttpState | undefined): Map<string, Element> {
    return httpElements(http, this.#http?.status.listeners ?? []);
  }

  #buildTableSpec(state: ProxyState): TableSpec {
    // - `keptPorts` belong to host processes, and are not forwarded.
    // - `ownEndpoints` are the endpoint IPs on this node.
    // - `names` holds the DNS records.
    const { serviceCidr, otherClusterIps = [], clusterCidr, keptPorts = [], ownEndpoints = [], names, http } = state;
    const elementGroups = new Map<string, readonly Element[]>();
    const servedFrontends = new Set<string>();
    for (const { frontend, listener, elements } of this.#listeners.values()) {
      // If several listeners have the same frontend, use the first listener (in key order) that has endpoints.
      if (servedFrontends.has(frontend)) continue;
      const isServed = listener.endpoints.length > 0 || (listener.inside?.length ?? 0) > 0;
      if (isServed) servedFrontends.add(frontend);
      if (isServed || !elementGroups.has(frontend)) elementGroups.set(frontend, elements);
    }
    if (this.#dns !== undefined && names !== undefined)
      for (const address of names.addresses)
        for (const [protocol, port] of [
          ["UDP", this.#dns.udpPort],
          ["TCP", this.#dns.tcpPort],
        ] as const) {
          const frontend = `${address}:${dnsPort}/${protocol}`;
          const key = `${address} . ${protocol.toLowerCase()} . ${dnsPort}`;
          if (!servedFrontends.has(frontend))
            elementGroups.set(frontend, [{ setName: "relays", key, value: String(port) }]);
        }
    for (const [nodePort, privatePort] of this.#health.ports())
      elementGroups.set(`node:${nodePort}/TCP`, [
        { setName: "node_relays", key: `tcp . ${nodePort}`, value: String(privatePort) },
      ]);
    const httpPortElements = [...this.#httpElements(http)].filter(([frontend]) => !elementGroups.has(frontend));
    for (const [frontend, element] of httpPortElements) elementGroups.set(frontend, [element]);
    const ipv6Ports = httpPortElements.map(([, { value }]) => Number(value));
    const keptPortKeys = keptPorts.map(
      ({ protocol, address, port }) => `${address} . ${protocol.toLowerCase()} . ${port}`,
    );
    elementGroups.set(
      "kept ports",
      [...new Set(keptPortKeys)].map((key) => ({ setName: "kept_ports", key, value: "" })),
    );
    if (otherClusterIps.length > 0)
      elementGroups.set(
        "other ClusterIPs",
        [...new Set(otherClusterIps)].map((key) => ({ setName: "cluster_ips", key, value: "" })),
      );
    const hairpinKeys = (this.#canKernelForward ? ownEndpoints : []).map((address) => `${address} . ${address}`);
    const kernelForwards = this.#canKernelForward === true;
    elementGroups.set(
      "own endpoints",
      hairpinKeys.map((key) => ({ setName: "loops", key, value: "" })),
    );
    return {
      kernelForwards,
      serviceCidr,
      clusterCidr,
      privateAddress: this.#address,
      elementGroups,
      ipv6Ports,
      ipv6Redirects: this.#ipv6Relays.redirects,
    };
  }

  async #serveDns({ names, serviceCidr, otherClusterIps = [], clusterCidr }: ProxyState): Promise<void> {
    const { resolver, tcp, udp, clock, ports } = this.#options;
    if (names === undefined) {
      this.#dns?.close();
      this.#dns = undefined;
      return;
    }
    resolver.setRecords(names, [serviceCidr, clusterCidr, ...otherClusterIps.map((address) => `${address}/32`)]);
    if (this.#dns !== undefined) return;
    const start = (udpPort: number, tcpPort: number) =>
      startDnsServer({ tcp, udp, clock, resolver, address: this.#address, ports: { udp: udpPort, tcp: tcpPort } });
    const udpKey = `dns:${dnsPort}/UDP`;
    const tcpKey = `dns:${dnsPort}/TCP`;
    this.#dns = await start(ports.get(udpKey) ?? 0, ports.get(tcpKey) ?? 0).catch(() => start(0, 0));
    ports.set(udpKey, this.#dns.udpPort);
    ports.set(tcpKey, this.#dns.tcpPort);
  }

  /** Opens the listener's missing private sockets. */
  async #openMissingSockets(listener: Listener): Promise<void> {
    const kernelForwards = this.#canKernelForward === true;
    const liveListener: LiveListener = this.#listeners.get(listener.key) ?? {
      frontend: frontendKey(listener),
      listener,
      relays: new Map(),
      elements: [],
    };
    this.#listeners.set(listener.key, liveListener);
    try {
      for (const relay of relaysOf(listener, kernelForwards))
        if (!liveListener.relays.has(relay.audience))
          liveListener.relays.set(relay.audience, await this.#bind(listener, relay));
      liveListener.listener = listener;
    } finally {
      liveListener.elements = elementsOf(
        listener,
        kernelForwards,
        (audience) => liveListener.relays.get(audience)?.relay.port,
      );
    }
  }

  async #bind(listener: Listener, { audience, endpoints }: Relay): Promise<PrivateSocket> {
    const { udp, clock, ports } = this.#options;
    const address = this.#address;
    const targets = targetsOf(listener, endpoints);
    const takesAllTraffic = this.#isUserspaceOnlyTcp(listener);
    const tcp = takesAllTraffic ? await this.#ensureWorkerThread() : this.#mainThreadRelays;
    const open = (port: number) =>
      listener.protocol === "TCP"
        ? tcp.open({ address, port, frontend: { address, ...listener.frontend } }, targets)
        : openUdpRelay({ sockets: udp, clock, address, port, budget: this.#flowBudget }, targets);
    const frontend = frontendKey(listener) + audience;
    const previousPort = ports.get(frontend);
    // Reuse the frontend's previous port if it is free.
    const relay = await (previousPort === undefined ? open(0) : open(previousPort).catch(() => open(0)));
    ports.set(frontend, relay.port);
    return { key: listener.key, relay, takesAllTraffic };
  }

  #ensureWorkerThread(): Promise<TcpRelays> {
    const { startThread, log } = this.#options;
    this.#workerThreadRelays ??= startThread?.(this.#budget).catch((error: unknown) => {
      log.warn("cannot start the userspace proxy's thread; Services that use the userspace proxy will be slower", {
        error: describeError(error),
      });
      return this.#mainThreadRelays;
    });
    return this.#workerThreadRelays ?? Promise.resolve(this.#mainThreadRelays);
  }

  #scheduleRestore(): void {
    const { clock, restoreIntervalMs = 5000 } = this.#options;
    this.#restoreTimer = clock.schedule(restoreIntervalMs, () => {
      this.#enqueue(() => this.#restoreRules()).finally(() => {
        if (this.#ownsRules) this.#scheduleRestore();
      });
    });
  }

  async #restoreRules(): Promise<void> {
    const { network, log } = this.#options;
    if (!this.#ownsRules) return;
    let warning = "";
    try {
      if (
        this.#state !== undefined &&
        String([...this.#httpElements(this.#state.http).keys()]) !== this.#programmedHttpPorts
      )
        await this.#programKernel(this.#state);
      const missing = await network.restore();
      if (missing.length > 0)
        warning = `restored network configuration that another process had removed: ${missing.join(", ")}`;
    } catch (error) {
      warning = `cannot check the nftables rules: ${describeError(error)}`;
    }
    // Log only once, so that a persistent problem does not fill the disk.
    if (warning !== "" && warning !== this.#lastWarning) log.warn(warning);
    this.#lastWarning = warning;
  }
}

function frontendKey({ protocol, frontend, otherPorts }: Listener): string {
  if (otherPorts && frontend.type === "clusterIP") return `${frontend.address}:*`;
  const addressAndPort =
    frontend.type === "clusterIP" ? `${frontend.address}:${frontend.port}` : `node:${frontend.port}`;
  return `${addressAndPort}/${protocol}`;
}

/** Whether any endpoint of `old` is missing from `current`. */
function hasRemovedEndpoint(old: Listener, current: Listener | undefined): boolean {
  const currentKeys = new Set([...(current?.endpoints ?? []), ...(current?.inside ?? [])].map(endpointKey));
  return [...old.endpoints, ...(old.inside ?? [])].some((endpoint) => !currentKeys.has(endpointKey(endpoint)));
}

function targetsOf(listener: Listener | undefined, endpoints: RelayTargets["endpoints"]): RelayTargets {
  return { endpoints, affinitySeconds: listener?.affinitySeconds, relayOptions: listener?.relay ?? {} };
}
