import type { EventRecorder } from "../client/events.ts";
import type { Informer } from "../client/informer.ts";
import type { Informers } from "../client/informers.ts";
import { Pace } from "../client/pace.ts";
import { type Clock, sleep, type Timer } from "../env/clock.ts";
import { describeError, type Log } from "../env/log.ts";
import type { HttpSettings } from "../ingress/http_settings.ts";
import type { HttpState, SyncedService } from "../ingress/http_state.ts";
import { unavailablePorts } from "../ingress/node_condition.ts";
import { ObservedRoutes, type RouteSources } from "../ingress/observed_routes.ts";
import type { RouteChange } from "../ingress/owners/observed_hosts.ts";
import { applySizeLimit, type Translation } from "../ingress/owners/size_limit.ts";
import { withSharedCas } from "../ingress/shared_cas.ts";
import { type Node, nodeKind } from "../kinds/core/node.ts";
import type { Pod } from "../kinds/core/pod.ts";
import { type Service, serviceKind } from "../kinds/core/service.ts";
import { type EndpointSlice, endpointSliceKind } from "../kinds/discovery/endpoint_slice.ts";
import type { Observed } from "../kinds/kind.ts";
import { backoffDelayMs } from "../lib/backoff.ts";
import { cidrsOverlap, parseIpv4 } from "../lib/ipv4.ts";
import { heldPortsOf, isKubernetesService } from "../wherry_api/networking/held_ports.ts";
import { watchClosedServices, withClosedServices } from "./closed_services.ts";
import type { AppliedRoutes } from "./domain_checker.ts";
import { portConflictsKey, type RoutedEndpoints, routedEndpoints, withUnavailablePorts } from "./gateway_ports.ts";
import type { ProxyHealth } from "./health.ts";
import { computeHostPorts, type HostPorts, hasHostPorts, type RejectedHostPort } from "./host_ports.ts";
import { type HostIpv6, type Ipv6Plan, ipv6Requests, planIpv6Ports } from "./ipv6_ports.ts";
import { type DnsOptions, ObservedDns } from "./observed_dns.ts";
import { ObservedServices, type ServiceProblem, type ServicesView } from "./observed_services.ts";
import { planRelay, type RelaySource } from "./relay_plan.ts";
import { isInService, RelayStandby } from "./relay_standby.ts";
import type { RelayState } from "./relay_state.ts";
import { RestrictedFrontendIndex } from "./restricted_frontends.ts";
import { type AdmittedClients, applyRoutePolicies } from "./route_policies.ts";
import { dnsAddressesOf, hasReadyEndpoint, type RuleOptions } from "./rules.ts";
import type { HostListeningPort, Listener, ProxyLink, ProxyState } from "./state.ts";
import { watchSyncedServices } from "./synced_services.ts";

export interface ProxyControllerOptions extends RuleOptions {
  readonly informers: Informers;
  /** The informer for this node's pods, used to forward their host ports. The caller starts the informer. */
  readonly pods?: Informer<Pod> | undefined;
  /** The inputs of the cluster DNS server. If absent, the proxy does not serve DNS. */
  readonly dns?: DnsOptions | undefined;
  /** The sources of Ingresses, Gateways and the objects that they refer to. If absent, the proxy serves no HTTP. */
  readonly http?: RouteSources | undefined;
  /** The relay's record. Only a server has it. */
  readonly publicRelay?: RelaySource | undefined;
  /** The settings of the ingress proxy. If absent, the defaults apply. */
  readonly httpSettings?: HttpSettings;
  /**
   * If true, the controller does not configure the proxy until `setRestrictedPods` has been called. Before that call,
   * the controller does not know the NetworkPolicies, so the proxy would let traffic bypass them.
   */
  readonly waitsForNetworkPolicies?: boolean;
  /** The TCP ports on which this server listens. Pods cannot use them as host ports. */
  readonly serverPorts?: readonly number[];
  /** Lists the ports on which host processes listen. Pods cannot use these as host ports either. */
  readonly listeningPorts?: () => Promise<readonly HostListeningPort[]>;
  /** Resolves to undefined if the host has no IPv6. */
  readonly hostIpv6?: (() => Promise<HostIpv6 | undefined>) | undefined;
  /** Records events for host ports that are not forwarded and for Services that are not fully applied. */
  readonly events?: EventRecorder;
  /** The connection to the proxy process. The controller sends it a "state": the complete desired configuration. */
  readonly link: ProxyLink;
  readonly clock: Clock;
  readonly log: Log;
  readonly serviceCidr: string;
  readonly clusterCidr: string;
  readonly nodePortRange: { readonly from: number; readonly to: number };
  /** Changes within this interval are sent as one state. */
  readonly coalesceMs?: number;
  /** The timeout of `ProxyController.waitUntilDrained`. */
  readonly drainTimeoutMs?: number;
}

export interface ProxyController {
  /** Resolves when the proxy has acknowledged the first state. */
  readonly ready: Promise<void>;
  /**
   * Resolves when the pod receives no more new connections: no EndpointSlice lists `address` as ready, and the proxy
   * has applied that change. The kubelet calls this before it stops the containers of a deleted pod. There is one
   * exception: if a Service has no other ready endpoint, the terminating pod may still receive its connections
   * (KEP-1669).
   *
   * Resolves immediately if the address was never an endpoint. Also resolves after 5 s or when `signal` is aborted, so
   * that an unreachable proxy cannot block a deletion. Never throws. `podUid` distinguishes host-network pods, which
   * share an address.
   */
  waitUntilDrained(address: string, signal: AbortSignal, podUid?: string): Promise<void>;
  /**
   * Sets the IPs of all pods whose ingress is restricted by NetworkPolicies, and the clients that those policies allow.
   */
  setRestrictedPods(addresses: ReadonlySet<string>, admitted: AdmittedClients): void;
  /** Returns the addresses of the namespace's endpoints, if another pod has taken over this pod's traffic. */
  peersOfReplaced(namespace: string, address: string): ReadonlySet<string> | undefined;
  hasOtherNodes(): boolean;
  /** Sets the Services, as "namespace/name", whose new HTTP requests wait. */
  setHeldServices(services: readonly string[]): void;
  isHolding(namespace: string): boolean;
  /** Returns a description of the failure if the proxy has been rejecting its state for several seconds. */
  problem(): string | undefined;
  health(): ProxyHealth;
  /** The routes that the proxy has now. Undefined if it serves no HTTP, or has not been configured yet. */
  appliedRoutes(): AppliedRoutes | undefined;
}

/** Watches Services and EndpointSlices and keeps the proxy in sync with them, until `signal` is aborted. */
export function startProxyController(options: ProxyControllerOptions, signal: AbortSignal): ProxyController {
  const controller = new Controller(options, signal);
  controller.run().catch((error: unknown) => {
    options.log.error("the proxy controller has stopped", { error: describeError(error) });
  });
  return controller;
}

const zoneLabel = "topology.kubernetes.io/zone";
/**
 * The size limit of the HTTP routes, including the address ranges that NetworkPolicies add to them. A message to the
 * proxy can hold 48 MiB, so there is room for `maxServicesBytes` and the rest of the state.
 */
const maxHttpRoutesBytes = 24 * 1024 * 1024;
const initialBackoffMs = 100;
const maxBackoffMs = 5000;
/**
 * The number of consecutive failures after which a problem is reported. With backoff, this many attempts take three
 * seconds. A normal restart of the proxy process is quicker, so it is not reported.
 */
const persistentFailureCount = 6;
/** How often to check for new conflicts between pods' host ports and processes on the host. */
const listeningPortsPollMs = 30_000;

/** A pending call of `waitUntilDrained`. */
interface DrainWaiter {
  readonly address: string;
  readonly podUid: string | undefined;
  /** The value of `#changeCount` when the address stopped being a ready endpoint. Undefined while it is still ready. */
  changeCountWhenNotReady: number | undefined;
  resolve(): void;
}

class Controller implements ProxyController {
  readonly ready: Promise<void>;
  readonly #options: ProxyControllerOptions;
  readonly #signal: AbortSignal;
  readonly #services: Informer<Service>;
  readonly #slices: Informer<EndpointSlice>;
  readonly #nodes: Informer<Node>;
  readonly #relayStandby: RelayStandby;
  readonly #observedServices: ObservedServices;
  readonly #syncedServices: () => readonly SyncedService[];
  readonly #closedServices: () => readonly string[];
  readonly #dns: ObservedDns | undefined;
  readonly #routes: ObservedRoutes | undefined;
  /** ClusterIPs outside the primary Service CIDR, keyed by the Service's namespace and name. */
  readonly #extraClusterIps = new Map<string, string>();
  readonly #waiters = new Set<DrainWaiter>();
  #markReady: () => void = () => {};
  /** The number of changes observed so far. */
  #changeCount = 1;
  /** The value of `#changeCount` for the last state that the proxy acknowledged. */
  #acknowledgedChangeCount = 0;
  #acknowledgedAtMs: number | undefined;
  #generation = 0;
  #appliedState: ProxyState | undefined;
  #appliedServices: ServicesView | undefined;
  #appliedTranslation: Translation | undefined;
  /** The host ports, HTTP routes and extra ClusterIPs of the applied state, as JSON for detecting changes. */
  #appliedExtrasJson = "";
  /** The rejected host ports that have already been reported. */
  #reportedHostPorts: ReadonlySet<string> = new Set();
  #reportedClosedPorts: ReadonlySet<string> = new Set();
  #reportedProblems: readonly ServiceProblem[] = [];
  #routedEndpoints: RoutedEndpoints = new Map();
  #restrictedAddresses: ReadonlySet<string> = new Set();
  #admittedClients: AdmittedClients = () => undefined;
  readonly #policiesKnown = Promise.withResolvers<void>();
  #heldServices: readonly string[] = [];
  #appliedRoutes: AppliedRoutes | undefined;
  #pollTimer: Timer | undefined;
  readonly #pace: Pace;
  /** The last state that was sent, whether or not it was acknowledged. */
  #lastSentState: ProxyState | undefined;
  /** The number of consecutive failed attempts, and the cause of the latest. */
  #failures: { readonly count: number; readonly cause: string } | undefined;
  /** The namespaces that were last logged as exceeding `maxHttpRoutesBytes`. */
  #oversizedNamespaces = "";
  #wake: () => void = () => {};

  constructor(options: ProxyControllerOptions, signal: AbortSignal) {
    this.#options = options;
    this.#signal = signal;
    this.ready = new Promise((resolve) => {
      this.#markReady = resolve;
    });
    this.#services = options.informers.of(serviceKind);
    this.#slices = options.informers.of(endpointSliceKind);
    this.#syncedServices = watchSyncedServices(this.#services);
    this.#closedServices = watchClosedServices(this.#services);
    const notifyChange = () => this.#onChange();
    const keyOf = ({ metadata }: Observed<Service>) => `${metadata.namespace}/${metadata.name}`;
    const noteClusterIp = (service: Observed<Service>) => {
      const { clusterIP = "" } = service.spec;
      if (parseIpv4(clusterIP) === undefined || cidrsOverlap(options.serviceCidr, `${clusterIP}/32`))
        this.#extraClusterIps.delete(keyOf(service));
      else this.#extraClusterIps.set(keyOf(service), clusterIP);
    };
    const forgetClusterIp = (service: Observed<Service>) => void this.#extraClusterIps.delete(keyOf(service));
    this.#services.on({ add: noteClusterIp, update: noteClusterIp, delete: forgetClusterIp });
    const nodes = options.dns?.nodes;
    const zoneOf = (node: Observed<Node> | undefined) => node?.metadata.labels?.[zoneLabel];
    let reservedPorts: ReadonlySet<string> | undefined;
    const ruleOptions: RuleOptions = {
      ...options,
      dnsAddress: options.dns?.address,
      isRestricted: (address) => this.#restrictedAddresses.has(address),
      routedEndpoints: (service, port) => this.#routedEndpoints.get(service)?.get(port),
      get reservedPorts() {
        return reservedPorts;
      },
      get zone() {
        return options.nodeName === undefined ? undefined : zoneOf(nodes?.get(undefined, options.nodeName));
      },
    };
    this.#observedServices = new ObservedServices(
      this.#services,
      this.#slices,
      options.dns?.namespaces,
      ruleOptions,
      notifyChange,
    );
    const noteServerPorts = (service: Observed<Service>) => {
      if (!isKubernetesService(service)) return;
      // The `kubernetes` Service records which ports the cluster's servers listen on. If that list is missing, such as
      // while the Service is re-created, keep the previous list.
      reservedPorts = heldPortsOf(service) ?? reservedPorts;
      this.#observedServices.recomputeAll();
    };
    this.#services.on({ add: noteServerPorts, update: noteServerPorts });
    this.#nodes = nodes ?? options.informers.of(nodeKind);
    const onNodeAddressesChanged = () => this.#restrictedAddresses.size > 0 && notifyChange();
    this.#nodes.on({
      add: onNodeAddressesChanged,
      update: (node, old) => nodeAddresses(node).join() !== nodeAddresses(old).join() && onNodeAddressesChanged(),
      delete: onNodeAddressesChanged,
    });
    this.#nodes.on({
      update: (node, old) => {
        if (node.metadata.name === options.nodeName && portConflictsKey(node) !== portConflictsKey(old)) notifyChange();
      },
    });
    this.#relayStandby = new RelayStandby(options.clock, notifyChange, signal);
    const noteStandby = (node: Observed<Node>, old?: Observed<Node>) => {
      if (node.metadata.name !== options.nodeName || options.publicRelay?.current() === undefined) return;
      if (isInService(node) !== isInService(old)) notifyChange();
    };
    this.#nodes.on({ add: (node) => noteStandby(node), update: noteStandby });
    nodes?.on({
      update: (node, old) => {
        if (node.metadata.name !== options.nodeName || zoneOf(node) === zoneOf(old)) return;
        this.#observedServices.recomputeAll();
        notifyChange();
      },
    });
    // Ignore pods without host ports, because pods change often and few of them have any.
    const podChanged = (pod: Observed<Pod>) => {
      if (hasHostPorts(pod)) this.#onChange();
    };
    options.pods?.on({ add: podChanged, update: podChanged, delete: podChanged });
    options.publicRelay?.onChange(notifyChange);
    this.#dns = options.dns && new ObservedDns(options.dns, notifyChange);
    const backends = { services: this.#services, slices: this.#slices };
    this.#pace = new Pace(options.clock, signal);
    const onRouteChange = (change: RouteChange) =>
      change === "openAddition" ? this.#pace.defer(notifyChange) : notifyChange();
    this.#routes = options.http && new ObservedRoutes({ ...options.http, ...backends }, onRouteChange, signal);
    signal.addEventListener("abort", () => {
      for (const waiter of this.#waiters) waiter.resolve();
      this.#pollTimer?.cancel();
      this.#wake();
    });
  }

  async run(): Promise<void> {
    const { clock, log, pods, coalesceMs = 3 } = this.#options;
    // Wait for all caches. The proxy keeps its rules while the controller restarts, and a state built from partial data
    // would remove rules that are still needed.
    await Promise.all([
      this.#services.synced,
      this.#slices.synced,
      this.#nodes.synced,
      pods?.synced,
      this.#dns?.synced,
      this.#routes?.synced,
      this.#options.publicRelay?.synced,
      this.#options.waitsForNetworkPolicies ? this.#policiesKnown.promise : undefined,
    ]);
    while (!this.#signal.aborted) {
      if (this.#acknowledgedChangeCount === this.#changeCount) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
        await sleep(clock, coalesceMs, this.#signal);
        continue;
      }
      try {
        await this.#applyState();
        this.#failures = undefined;
        this.#acknowledgedAtMs = clock.now();
        this.#markReady();
      } catch (error) {
        if (this.#signal.aborted) return;
        const cause = describeError(error);
        const previousFailureCount = this.#failures?.count ?? 0;
        if (cause !== this.#failures?.cause)
          log.error("the proxy could not apply its state; retrying", { error: cause });
        this.#failures = { count: previousFailureCount + 1, cause };
        await sleep(clock, backoffDelayMs(previousFailureCount, initialBackoffMs, maxBackoffMs), this.#signal);
      }
    }
  }

  problem(): string | undefined {
    if (this.#failures === undefined || this.#failures.count < persistentFailureCount) return undefined;
    return `Service routing and DNS are out of date on this node: ${this.#failures.cause.split("\n")[0]}`;
  }

  health(): ProxyHealth {
    const node = this.#nodes.get(undefined, this.#options.nodeName ?? "");
    return { updatedAtMs: this.#acknowledgedAtMs, isFailing: this.problem() !== undefined, node };
  }

  appliedRoutes(): AppliedRoutes | undefined {
    const state = this.#appliedState;
    const translation = this.#appliedTranslation;
    if (state?.http === undefined || translation === undefined) return undefined;
    this.#appliedRoutes ??= { state, targets: this.#routes?.checkTargets(translation, state.http) ?? [] };
    return this.#appliedRoutes;
  }

  async waitUntilDrained(address: string, signal: AbortSignal, podUid?: string): Promise<void> {
    const { clock, log, drainTimeoutMs = 5000 } = this.#options;
    if (this.#signal.aborted || signal.aborted) return;
    await new Promise<void>((resolve) => {
      const finish = () => {
        timeout.cancel();
        signal.removeEventListener("abort", finish);
        this.#waiters.delete(waiter);
        resolve();
      };
      const timeout = clock.schedule(drainTimeoutMs, () => {
        log.warn(
          "timed out waiting for a pod's removal from its Services: it is still a ready endpoint, or the proxy is unreachable; stopping the pod anyway",
          {
            address,
            waitedMs: drainTimeoutMs,
            offered: hasReadyEndpoint(this.#slices.list(), address, podUid),
          },
        );
        finish();
      });
      const waiter: DrainWaiter = { address, podUid, changeCountWhenNotReady: undefined, resolve: finish };
      this.#waiters.add(waiter);
      signal.addEventListener("abort", finish, { once: true });
      this.#resolveIfDrained(waiter);
    });
  }

  setRestrictedPods(addresses: ReadonlySet<string>, admitted: AdmittedClients): void {
    const hasChanged = addresses.symmetricDifference(this.#restrictedAddresses).size > 0;
    this.#restrictedAddresses = addresses;
    this.#admittedClients = admitted;
    this.#policiesKnown.resolve();
    if (hasChanged) this.#observedServices.recomputeUserspaceServices();
    if (hasChanged || addresses.size > 0) this.#onChange();
  }

  peersOfReplaced(namespace: string, address: string): ReadonlySet<string> | undefined {
    const lists = this.#slices.list(namespace).map(({ endpoints }) => endpoints);
    const own = lists.filter((list) => list.some(({ addresses }) => addresses.includes(address))).flat();
    const isReplaced = own.some(({ conditions }) => conditions?.ready && !conditions.terminating);
    return isReplaced ? new Set(lists.flat().flatMap(({ addresses }) => addresses)) : undefined;
  }

  hasOtherNodes(): boolean {
    return this.#nodes.list().length > 1;
  }

  setHeldServices(services: readonly string[]): void {
    this.#heldServices = services;
    this.#onChange();
  }

  isHolding(namespace: string): boolean {
    return this.#heldServices.some((service) => service.startsWith(`${namespace}/`));
  }

  #onChange(): void {
    this.#changeCount++;
    for (const waiter of this.#waiters) this.#resolveIfDrained(waiter);
    this.#wake();
  }

  #resolveIfDrained(waiter: DrainWaiter): void {
    if (!this.#slices.hasSynced) return;
    if (hasReadyEndpoint(this.#slices.list(), waiter.address, waiter.podUid)) {
      waiter.changeCountWhenNotReady = undefined;
      return;
    }
    waiter.changeCountWhenNotReady ??= this.#changeCount;
    const isAcknowledged =
      this.#appliedState !== undefined && this.#acknowledgedChangeCount >= waiter.changeCountWhenNotReady;
    const isUnused = this.#appliedState !== undefined && !routesTo(this.#appliedState, waiter.address);
    if (isAcknowledged || (isUnused && !routesTo(this.#lastSentState, waiter.address))) waiter.resolve();
  }

  async #applyState(): Promise<void> {
    const { link, log, serviceCidr, clusterCidr, nodePortRange } = this.#options;
    const changeCount = this.#changeCount;
    const node = this.#nodes.get(undefined, this.#options.nodeName ?? "");
    const routes = this.#pace.run(() => this.#routes?.desiredProxyState(node && [...unavailablePorts(node).keys()]));
    this.#setRoutedEndpoints(routedEndpoints(routes?.forwardedPorts ?? [], serviceCidr));
    const services = this.#observedServices.current();
    const hostPorts = await this.#syncHostPorts(services.wildcardListeners);
    // `keptPorts` is the state's name for the ports that the proxy must not forward, because host processes use them.
    const keptPorts = hostPorts.exemptPorts;
    this.#reportServiceProblems(services.problems);
    const dnsState = this.#dns?.current(services.dnsRecords, this.#ownDnsAddresses());
    const syncedServices = this.#syncedServices();
    const http = routes && {
      ...withClosedServices(
        withSharedCas(this.#httpState(routes, services.listeners, hostPorts.listeners)),
        this.#closedServices(),
      ),
      ...(this.#heldServices.length > 0 && { heldServices: this.#heldServices }),
      ...(syncedServices.length > 0 && { syncedServices }),
    };
    const otherClusterIps = [...this.#extraClusterIps.values()].sort();
    const ipv6Ports = await this.#syncIpv6Ports(services.listeners, hostPorts.listeners);
    const publicRelay = this.#relayState(http, services.listeners);
    const extrasJson = JSON.stringify([hostPorts.listeners, keptPorts, http, otherClusterIps, ipv6Ports, publicRelay]);
    // `ownEndpoints` are the IPs of the endpoints on this node.
    const { listeners, ownEndpoints, healthChecks } = services;
    const appliedServices = this.#appliedServices;
    const areServicesUnchanged =
      appliedServices?.listeners === listeners &&
      appliedServices.ownEndpoints === ownEndpoints &&
      appliedServices.healthChecks === healthChecks;
    if (!areServicesUnchanged || dnsState !== this.#appliedState?.names || extrasJson !== this.#appliedExtrasJson) {
      const state: ProxyState = {
        version: 1,
        generation: ++this.#generation,
        serviceCidr,
        ...(otherClusterIps.length === 0 ? {} : { otherClusterIps }),
        clusterCidr,
        nodePortRange,
        listeners: hostPorts.listeners.length === 0 ? listeners : withHostListeners(listeners, hostPorts.listeners),
        ownEndpoints,
        keptPorts,
        healthChecks,
        ...(ipv6Ports.length === 0 ? {} : { ipv6Ports }),
        ...(dnsState === undefined ? {} : { names: dnsState }),
        ...(http === undefined ? {} : { http: { ...http, settings: this.#options.httpSettings ?? {} } }),
        ...(publicRelay && { publicRelay }),
      };
      this.#lastSentState = state;
      await link.apply(state);
      log.debug("sent a new state to the proxy", { generation: state.generation, listeners: state.listeners.length });
      this.#appliedState = state;
      this.#appliedServices = services;
      this.#appliedExtrasJson = extrasJson;
    }
    this.#appliedTranslation = routes?.translation;
    this.#appliedRoutes = undefined;
    this.#acknowledgedChangeCount = changeCount;
    for (const waiter of this.#waiters) this.#resolveIfDrained(waiter);
  }

  #relayState(http: HttpState | undefined, listeners: readonly Listener[]): RelayState | undefined {
    const settings = this.#options.publicRelay?.current();
    if (settings === undefined) return undefined;
    const state = planRelay(settings, {
      http,
      listeners,
      apiServer: this.#options.apiServer,
      admittedClients: this.#admittedClients,
      servicesOf: (namespace) => this.#services.list(namespace),
    });
    const node = this.#nodes.get(undefined, this.#options.nodeName ?? "");
    return this.#relayStandby.update(node) ? { ...state, isStandby: true } : state;
  }

  /** Stores the endpoints that Gateway routes assign to Service ports, and recomputes the affected Services. */
  #setRoutedEndpoints(routed: RoutedEndpoints): void {
    for (const key of [...this.#routedEndpoints.keys(), ...routed.keys()]) this.#observedServices.recompute(key);
    this.#routedEndpoints = routed;
  }

  #httpState(
    { http: translated, translation }: { readonly http: HttpState; readonly translation: Translation },
    serviceListeners: readonly Listener[],
    hostListeners: readonly Listener[],
  ): HttpState {
    const { nodeName = "", serverPorts } = this.#options;
    const { reservedPorts } = this.#observedServices;
    const routes = withUnavailablePorts(translated, this.#nodes.get(undefined, nodeName), {
      serverPorts,
      reservedPorts,
    });
    if (routes.listeners.length === 0 || this.#restrictedAddresses.size === 0) return routes;
    const addresses = this.#nodes.list().flatMap(nodeAddresses);
    const frontends = new RestrictedFrontendIndex(
      [...serviceListeners, ...hostListeners],
      addresses,
      this.#restrictedAddresses,
    );
    const restricted = applyRoutePolicies(routes, this.#admittedClients, frontends);
    // Objects whose routes do not fit within the limit are "shed": they are not served.
    const { http, shed: namespaceByShedObject } = applySizeLimit(restricted, translation, maxHttpRoutesBytes);
    const namespaces = [...new Set(namespaceByShedObject.values())].sort().join(", ");
    if (namespaces !== "" && namespaces !== this.#oversizedNamespaces)
      this.#options.log.warn(
        `some routes are not served: with the address ranges of their NetworkPolicies, the routes exceed ${maxHttpRoutesBytes >> 20} MiB. Remove routes or address ranges`,
        { namespaces },
      );
    this.#oversizedNamespaces = namespaces;
    return http;
  }

  /** Returns the additional addresses on which this node serves DNS, taken from the kube-dns EndpointSlices. */
  #ownDnsAddresses(): string[] {
    return dnsAddressesOf(this.#observedServices.slicesOf("kube-system/kube-dns"), this.#options.nodeName);
  }

  async #syncHostPorts(wildcardListeners: readonly Listener[]): Promise<Pick<HostPorts, "listeners" | "exemptPorts">> {
    const { clock, pods, listeningPorts, serviceCidr, serverPorts } = this.#options;
    this.#pollTimer?.cancel();
    const hostPortPods = pods?.list().filter(hasHostPorts) ?? [];
    const needsListeningPorts = hostPortPods.length > 0 || wildcardListeners.length > 0;
    const hostProcessPorts = needsListeningPorts ? await listeningPorts?.() : [];
    const { rejected, ...result } = computeHostPorts(hostPortPods, {
      serviceCidr,
      serverPorts,
      reservedPorts: this.#routes && this.#observedServices.reservedPorts,
      listeningPorts: hostProcessPorts,
      wildcardListeners,
    });
    this.#reportRejectedHostPorts(rejected);
    if (needsListeningPorts && !this.#signal.aborted)
      this.#pollTimer = clock.schedule(listeningPortsPollMs, () => this.#onChange());
    return result;
  }

  async #syncIpv6Ports(...listenerLists: (readonly Listener[])[]): Promise<Ipv6Plan["ports"]> {
    const { clock, events, hostIpv6, pods, nodeIp, clusterCidr } = this.#options;
    if (hostIpv6 === undefined) return [];
    const requests = ipv6Requests(listenerLists.flat(), {
      nodeIp,
      service: (key) => this.#services.byKey(key),
      pod: (key) => pods?.byKey(key),
    });
    if (requests.length === 0) return [];
    this.#pollTimer?.cancel();
    if (!this.#signal.aborted) this.#pollTimer = clock.schedule(listeningPortsPollMs, () => this.#onChange());
    // The ports stay closed if the host cannot be read, which must not hold up the IPv4 rules.
    const host = await hostIpv6().catch((error: unknown) => {
      this.#options.log.warn("cannot publish ports over IPv6", { error: describeError(error) });
      return undefined;
    });
    if (host === undefined) return [];
    const { ports, closed } = planIpv6Ports(requests, host, clusterCidr, this.#admittedClients);
    const keyOf = ({ owner, message }: Ipv6Plan["closed"][number]) => `${owner.metadata.uid} ${message}`;
    for (const one of closed)
      if (!this.#reportedClosedPorts.has(keyOf(one))) events?.report(one.owner, "Normal", "ClosedToIPv6", one.message);
    this.#reportedClosedPorts = new Set(closed.map(keyOf));
    return ports;
  }

  #reportServiceProblems(problems: readonly ServiceProblem[]): void {
    if (problems === this.#reportedProblems) return;
    const alreadyReported = new Set(this.#reportedProblems.map(problemKey));
    this.#reportedProblems = problems;
    for (const problem of problems) {
      if (alreadyReported.has(problemKey(problem))) continue;
      const { service, reason, message } = problem;
      const { namespace, name } = service.metadata;
      this.#options.log.warn("part of a Service's configuration is not applied", {
        service: `${namespace}/${name}`,
        message,
      });
      this.#options.events?.report(service, "Warning", reason, message);
    }
  }

  /** Reports each rejected host port once, for as long as it stays rejected. */
  #reportRejectedHostPorts(rejected: readonly RejectedHostPort[]): void {
    const { log, events } = this.#options;
    const reported = new Set<string>();
    for (const { pod, port, reason } of rejected) {
      const { namespace, name, uid } = pod.metadata;
      const key = `${uid} ${port} ${reason}`;
      reported.add(key);
      if (this.#reportedHostPorts.has(key)) continue;
      log.warn("a host port is not forwarded to its pod", { pod: `${namespace}/${name}`, port, why: reason });
      events?.report(pod, "Warning", "HostPortConflict", `host port ${port} is not forwarded to this pod: ${reason}`);
    }
    this.#reportedHostPorts = reported;
  }
}

/**
 * Whether a listener or a DNS record (`names`) in the state points to the address. A listener's `inside` field lists
 * its endpoints for clients inside the cluster.
 */
function routesTo(state: ProxyState | undefined, address: string): boolean {
  const hasAddress = (endpoint: { readonly address: string }) => endpoint.address === address;
  return (
    state !== undefined &&
    (state.listeners.some(({ endpoints, inside }) => endpoints.some(hasAddress) || inside?.some(hasAddress)) ||
      state.names?.services.some(({ endpoints }) => endpoints.some(({ members }) => members.some(hasAddress))) === true)
  );
}

const problemKey = ({ service, message }: ServiceProblem) => `${service.metadata.uid} ${message}`;

const nodeAddresses = ({ status }: Observed<Node>) =>
  (status.addresses ?? []).flatMap(({ address = "" }) => (parseIpv4(address) === undefined ? [] : address));

/**
 * Merges the Service listeners and host port listeners, sorted by key. A key that ends in "/all" marks a load balancer
 * port on all of the node's addresses. Such a port replaces a NodePort with the same number.
 */
function withHostListeners(serviceListeners: readonly Listener[], hostListeners: readonly Listener[]): Listener[] {
  const portOf = ({ frontend, protocol }: Listener) => `${frontend.port}/${protocol}`;
  const loadBalancerPorts = new Set(hostListeners.filter(({ key }) => key.endsWith("/all")).map(portOf));
  const isDisplaced = (listener: Listener) =>
    listener.frontend.type === "nodePort" && !listener.key.endsWith("/all") && loadBalancerPorts.has(portOf(listener));
  return [...serviceListeners, ...hostListeners]
    .filter((listener) => !isDisplaced(listener))
    .sort((a, b) => (a.key < b.key ? -1 : 1));
}
