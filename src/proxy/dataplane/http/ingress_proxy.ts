import type { Clock, Timer } from "../../../env/clock.ts";
import type { Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import type { HttpBackend, HttpListener, HttpState } from "../../../ingress/http_state.ts";
import { createSelfSigned } from "../../../protocols/tls/self_signed.ts";
import type { PathAnswers, PathAnswersQuery } from "../../../wherry_api/networking/path_answers.ts";
import { AnswerCounter } from "../../answers/answer_counter.ts";
import type { Flush } from "../../flushes.ts";
import type { Probe, ProbeResult } from "../../probe.ts";
import type { RequestCounts } from "../../request_counts.ts";
import type { HttpServer, HttpStatus } from "../dataplane.ts";
import type { ConnectionBudget } from "../relay/tcp.ts";
import { AccessControl } from "./access/access_control.ts";
import { AccessLog } from "./access_log.ts";
import { Deadlines } from "./deadlines.ts";
import { routeRequest } from "./decision.ts";
import { SharedListenerState } from "./edge/edge.ts";
import { Exchange, type ExchangeDependencies } from "./exchange.ts";
import { createRequestIdGenerator } from "./filters/forwarded.ts";
import { HoldQueues } from "./hold_queues.ts";
import type { RelayedVisitor } from "./interfaces.ts";
import { Listener, type ListenerOptions } from "./listener.ts";
import { maskedPath } from "./masked_path.ts";
import { RouteMetrics } from "./metrics.ts";
import { OutputGates } from "./output_gate.ts";
import { probePod, probePort, tokenHost } from "./probe.ts";
import { RequestCounter } from "./request_counter.ts";
import { RequestLog } from "./request_log.ts";
import { probeRoute } from "./route_probe.ts";
import { BackendRegistry, backendsCalledByFilters } from "./routing/live_route.ts";
import { RouteTable } from "./routing/route_table.ts";
import { Certificates, KeyPairCache } from "./tls/certificates.ts";
import { ClientTrustTable } from "./tls/client_trust.ts";
import type { KeyPair, SocketProvider, Wire } from "./transport/wire.ts";
import { BackendResolver, type Lookup } from "./upstream/backend_resolver.ts";
import { EndpointRegistry } from "./upstream/endpoints.ts";
import { RestrictedTargets } from "./upstream/restricted_targets.ts";

export interface IngressProxyOptions {
  readonly socketProvider: SocketProvider;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** The path of the access log. Requests are logged only while this file exists (see `AccessLog`). */
  readonly accessLogPath: string;
  /** The directory of the apps' request logs. */
  readonly requestLogPath: string;
  /** The limit on client connections, shared with the Service proxy. */
  readonly budget: ConnectionBudget;
  /** Resolves the DNS names of backends outside the cluster. */
  readonly lookup: Lookup;
  readonly flush: Flush;
  /** The IP addresses of all interfaces of this host. */
  readonly localAddresses?: () => readonly string[];
}

/** How often to retry listening on a port that another process holds. */
const retryIntervalMs = 5000;
const selfSignedCertificateName = "wherry.invalid";

/**
 * The HTTP reverse proxy for Ingresses and Gateways. It serves the listeners, routes and certificates of an
 * `HttpState`.
 */
export class IngressProxy implements HttpServer {
  readonly #options: IngressProxyOptions;
  readonly #listenerOptions: ListenerOptions;
  readonly #endpoints: EndpointRegistry;
  readonly #restrictedTargets: RestrictedTargets;
  readonly #backends: BackendRegistry;
  readonly #metrics = new Map<string, RouteMetrics>();
  readonly #listeners = new Map<string, Listener>();
  /** Listeners that accept no new clients but still have connections. */
  readonly #draining = new Set<Listener>();
  /** Listeners without a port or a route. They answer the probes through the relay while there is no Ingress. */
  readonly #emptyListeners = new Map<boolean, Listener>();
  readonly #keyPairs: KeyPairCache;
  readonly #sharedState: SharedListenerState;
  #certificates: Certificates;
  #selfSignedPair: KeyPair | undefined;
  #retryTimer: Timer | undefined;

  constructor(options: IngressProxyOptions) {
    const { socketProvider, clock, random, log, budget, lookup } = options;
    this.#options = options;
    const sharedState = new SharedListenerState(clock, log, budget);
    this.#sharedState = sharedState;
    socketProvider.onInternalError((error) =>
      log.error("reset a connection after an internal error in the ingress proxy", {
        error: error instanceof Error ? (error.stack ?? error.message) : String(error),
      }),
    );
    const monotonicMs = () => clock.monotonicMs();
    const dependencies: ExchangeDependencies = {
      monotonicMs,
      nowMs: () => clock.now(),
      sharedState,
      randomFraction: () => random.fraction(),
      requestId: createRequestIdGenerator((length) => random.bytes(length)),
      deadlines: new Deadlines(clock),
      access: new AccessControl({
        clock,
        log,
        routeLocally: (client, request, isSecure) => {
          const table = this.#ingressListener(isSecure)?.table;
          return table && routeRequest(client, request, table, dependencies);
        },
      }),
      holds: new HoldQueues(sharedState),
      gates: new OutputGates(sharedState, options.flush),
      accessLog: new AccessLog(options.accessLogPath, clock),
      requestCounter: new RequestCounter(),
      answerCounter: new AnswerCounter(maskedPath),
      requestLog: new RequestLog(options.requestLogPath, clock),
    };
    const backendResolver = new BackendResolver({
      lookup,
      clusterNetworks: () => sharedState.settings.clusterNetworks,
      warn: (message, fields) => sharedState.warnRateLimited(message, fields),
    });
    this.#restrictedTargets = new RestrictedTargets(options.localAddresses ?? (() => []));
    this.#endpoints = new EndpointRegistry({
      socketProvider,
      clock,
      addressesOf: (name) => backendResolver.addressesOf(name),
      clientCertificate: (id) => this.#certificates.byId(id),
      isRestricted: (address, port) => this.#restrictedTargets.has(address, port),
    });
    this.#backends = new BackendRegistry(this.#endpoints, monotonicMs);
    this.#keyPairs = new KeyPairCache((hosts, reason) => log.warn("cannot use a TLS certificate", { hosts, reason }));
    this.#certificates = this.#certificatesOf([]);
    this.#listenerOptions = {
      socketProvider,
      sharedState,
      dependencies,
      // Anyone can ask for the probes' name, so the default certificate would reveal its domains through the relay.
      keyPairFor: (name) => (name === tokenHost ? this.#selfSigned() : this.#certificates.forServerName(name)),
      ingressTable: (isSecure) => this.#ingressListener(isSecure)?.table,
    };
  }

  get status(): HttpStatus {
    // Every request in flight has a deadline, so requests need no counter of their own.
    const exchanges = this.#listenerOptions.dependencies.deadlines.items.filter((item) => item instanceof Exchange);
    const busy = new Set(exchanges.flatMap(({ drainingService }) => drainingService ?? []));
    const heldRequests = exchanges.filter(({ isDelayed }) => isDelayed).length;
    return {
      ...(heldRequests > 0 && { heldRequests }),
      ...(busy.size > 0 && { busyServices: [...busy] }),
      listeners: [...this.#listeners.values()].map(({ port, address, problem }) => ({
        port,
        ...(address === undefined ? {} : { address }),
        ...(problem === undefined ? {} : { problem }),
      })),
    };
  }

  /** Request metrics, by route key. */
  get metrics(): Readonly<Record<string, RouteMetrics>> {
    return Object.fromEntries(this.#metrics);
  }

  takeRequests(): readonly RequestCounts[] {
    return this.#listenerOptions.dependencies.requestCounter.take();
  }

  pathAnswers(query: PathAnswersQuery): readonly PathAnswers[] {
    return this.#listenerOptions.dependencies.answerCounter.read(query);
  }

  flushLog(): Promise<void> {
    return this.#listenerOptions.dependencies.requestLog.flush();
  }

  async probe(probe: Probe): Promise<ProbeResult> {
    const listener = [...this.#listeners.values()].find(({ port, boundPort }) => (port || boundPort) === probe.port);
    const dependencies = { ...this.#options, requestId: this.#listenerOptions.dependencies.requestId };
    if (probe.type === "pod") return probePod(probe, dependencies);
    if (listener === undefined) return { outcome: "unknown" };
    if (probe.type === "route")
      return probeRoute(probe, listener, {
        ...dependencies,
        listeners: [...this.#listeners.values()],
        temporaryEndpoint: (address, backend) => this.#endpoints.createTemporary(address, backend),
      });
    // Such a port would reject the probe itself.
    const isSpecial = !listener.servesHttp || this.#sharedState.settings.proxyProtocolFrom.length > 0;
    return isSpecial || !listener.isOpen ? { outcome: "unknown" } : probePort(probe, listener, dependencies);
  }

  acceptRelayed(wire: Wire, firstBytes: Uint8Array, visitor: RelayedVisitor): void {
    const listener = this.#ingressListener(visitor.isSecure) ?? this.#emptyListener(visitor.isSecure);
    listener.acceptRelayed(wire, firstBytes, visitor);
  }

  #emptyListener(tls: boolean): Listener {
    const config = { port: tls ? 443 : 80, tls, hosts: [] };
    const table = new RouteTable([], (route) => this.#backends.createLiveRoute(route, this.#metricsOf(route.key)));
    const listener = this.#emptyListeners.get(tls) ?? new Listener(config, table, this.#listenerOptions);
    this.#emptyListeners.set(tls, listener);
    return listener;
  }

  /** The ports that are actually bound. Used by tests, which listen on port 0. */
  get boundPorts(): readonly number[] {
    return [...this.#listeners.values()].map(({ boundPort }) => boundPort);
  }

  /**
   * Applies a state. Routes, certificates and endpoints take effect immediately. Returns:
   * - `lastPickMs`: the latest time at which a request may have been sent to an endpoint that this state removes.
   * - `opened`: a promise that resolves once the proxy has tried to open every port.
   */
  apply(state: HttpState): { readonly lastPickMs: number; readonly opened: Promise<void> } {
    this.#certificates = this.#certificatesOf(state.certificates);
    this.#sharedState.configure(state.settings);
    this.#restrictedTargets.configure(state.restrictedFrontends);
    const usesProxyProtocol = this.#sharedState.settings.proxyProtocolFrom.length > 0;
    const desiredListeners = new Map<string, Listener>();
    const backends: HttpBackend[] = [];
    for (const listener of state.listeners) {
      const table = new RouteTable(listener.hosts, (route) => {
        backends.push(...route.backends, ...backendsCalledByFilters(route));
        return this.#backends.createLiveRoute(route, this.#metricsOf(route.key));
      });
      const key = `${listenerKey(listener)}${usesProxyProtocol ? "/proxy" : ""}`;
      const liveListener = this.#listeners.get(key) ?? new Listener(listener, table, this.#listenerOptions);
      liveListener.table = table;
      liveListener.clientTrusts = new ClientTrustTable([listener], liveListener.clientTrusts, state.sharedPems);
      const { tlsRoutes = [] } = listener;
      backends.push(...tlsRoutes.flatMap((route) => route.backends));
      liveListener.tlsRoutes = new Map(
        tlsRoutes.map(({ name, mode, backends }) => [
          name,
          { mode, backends: backends.map((backend) => this.#backends.acquire(backend)) },
        ]),
      );
      liveListener.servesHttp = listener.hosts.length > 0;
      desiredListeners.set(key, liveListener);
    }
    const lastPickMs = this.#backends.commit(backends);
    // A connection must not keep the empty routes once there are others.
    if (state.listeners.length > 0) {
      for (const listener of this.#emptyListeners.values()) this.#stopAndDrain(listener);
      this.#emptyListeners.clear();
    }
    const obsoleteListeners = [...this.#listeners].filter(([key]) => !desiredListeners.has(key));
    for (const [key] of obsoleteListeners) this.#listeners.delete(key);
    for (const [key, listener] of desiredListeners) this.#listeners.set(key, listener);
    this.#updateMetrics(state);
    this.#listenerOptions.dependencies.answerCounter.configure(backends.map(({ key }) => key));
    this.#listenerOptions.dependencies.gates.configure(state.syncedServices ?? []);
    this.#listenerOptions.dependencies.holds.configure(state.heldServices ?? []);
    // Open new listeners before closing old ones, so that no client is refused while a port's socket is replaced. A
    // socket is replaced, for example, when its port gets its first TLSRoute.
    const opened = this.#openListeners().finally(() => {
      for (const [, listener] of obsoleteListeners) this.#stopAndDrain(listener);
    });
    return { lastPickMs, opened };
  }

  /**
   * Starts handing the ports over to the next proxy process, which will get all new clients. Requests in flight finish
   * normally.
   */
  handOver(): void {
    this.#retryTimer?.cancel();
    for (const listener of this.#listeners.values()) listener.handOver();
  }

  /** Stops accepting clients. */
  stop(): void {
    this.#retryTimer?.cancel();
    for (const listener of [...this.#listeners.values(), ...this.#emptyListeners.values()])
      this.#stopAndDrain(listener);
    this.#listeners.clear();
    this.#listenerOptions.dependencies.holds.configure([]);
    this.#endpoints.close();
  }

  /** Resets every connection. */
  abort(): void {
    for (const listener of [...this.#listeners.values(), ...this.#draining]) listener.abort();
  }

  /** Returns the listener of port 443 or port 80. A listener on port 0 also matches, because tests use that port. */
  #ingressListener(isSecure: boolean): Listener | undefined {
    for (const listener of this.#listeners.values())
      if (listener.publicListener.isSecure === isSecure && [isSecure ? 443 : 80, 0].includes(listener.port))
        return listener;
    return undefined;
  }

  #stopAndDrain(listener: Listener): void {
    listener.stop();
    for (const old of this.#draining) if (old.connectionCount === 0) this.#draining.delete(old);
    if (listener.connectionCount > 0) this.#draining.add(listener);
  }

  async #openListeners(): Promise<void> {
    const { log } = this.#options;
    for (const listener of this.#listeners.values()) {
      if (listener.isOpen) continue;
      const previousProblem = listener.problem;
      await listener.open();
      const { problem, port } = listener;
      // Log only once, so that a persistent problem does not fill the disk.
      if (problem !== undefined && problem !== previousProblem)
        log.warn("cannot serve HTTP on a port", { port, problem });
    }
    const isAnyClosed = [...this.#listeners.values()].some(({ isOpen }) => !isOpen);
    if (isAnyClosed) this.#retryLater();
  }

  #retryLater(): void {
    this.#retryTimer?.cancel();
    this.#retryTimer = this.#options.clock.schedule(retryIntervalMs, () => void this.#openListeners());
  }

  #certificatesOf(certificates: HttpState["certificates"]): Certificates {
    return new Certificates(certificates, this.#keyPairs, () => this.#selfSigned());
  }

  #selfSigned(): KeyPair {
    this.#selfSignedPair ??= createSelfSigned(selfSignedCertificateName, this.#options.clock.now());
    return this.#selfSignedPair;
  }

  #metricsOf(key: string): RouteMetrics {
    const routeMetrics = this.#metrics.get(key) ?? new RouteMetrics();
    this.#metrics.set(key, routeMetrics);
    return routeMetrics;
  }

  #updateMetrics(state: HttpState): void {
    const routes = state.listeners.flatMap(({ hosts }) => hosts.flatMap(({ routes }) => routes));
    const routeKeys = new Set(routes.map(({ key }) => key));
    for (const key of this.#metrics.keys()) if (!routeKeys.has(key)) this.#metrics.delete(key);
    for (const { key, backends } of routes)
      if (backends.length > 0) this.#metrics.get(key)?.setFirstEndpoint(backends[0]?.endpoints[0]);
  }
}

/** Identifies a listener. If any of these fields changes, the listener is replaced. */
const listenerKey = ({ address, port, tls, tlsRoutes, unavailable }: HttpListener) =>
  JSON.stringify([address, port, tls, tlsRoutes !== undefined, unavailable]);
