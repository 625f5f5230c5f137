import { describeError } from "../../../env/log.ts";
import { type HttpListener, keptPortProblem } from "../../../ingress/http_state.ts";
import { Http1ClientConnection } from "./edge/client_http1.ts";
import { Http2ClientConnection } from "./edge/client_http2.ts";
import { ClientLink, type HttpConnectionOwner, type LinkOwner } from "./edge/client_link.ts";
import type { SharedListenerState } from "./edge/edge.ts";
import { errorPage, type LocalResponse } from "./error_pages.ts";
import { Exchange, type ExchangeDependencies, type RouteSource } from "./exchange.ts";
import type {
  Client,
  ClientConnection,
  ClientEvents,
  ClientRequest,
  PublicListener,
  RelayedVisitor,
} from "./interfaces.ts";
import {
  conflictingProcesses,
  countSockets,
  enableAcceptQueueMigration,
  type ListeningProcess,
  wildcardAddress,
} from "./listening_processes.ts";
import { tokenExchange, tokenHost } from "./probe.ts";
import { relayedResponse } from "./relayed_requests.ts";
import type { LiveRoute } from "./routing/live_route.ts";
import type { RouteTable } from "./routing/route_table.ts";
import { ClientTrustTable } from "./tls/client_trust.ts";
import { backendFor, findByServerName, TlsRouteConnection, type TlsRouteTable } from "./tls_routes.ts";
import type { AcceptedWire, KeyPair, ListeningSocket, SocketProvider, TlsHost, Wire } from "./transport/wire.ts";

export interface ListenerOptions {
  readonly socketProvider: SocketProvider;
  readonly sharedState: SharedListenerState;
  readonly dependencies: ExchangeDependencies;
  readonly keyPairFor: (serverName: string) => KeyPair;
  /** Returns the route table of port 443 if `isSecure` is true, and of port 80 otherwise. */
  readonly ingressTable: (isSecure: boolean) => RouteTable<LiveRoute> | undefined;
}

/**
 * How long a port is left to a process that has closed it. The control plane extends this (`HttpListener.unavailable`),
 * but only for a process that it has seen at the node's IP. A change of that mark replaces the listener, so a port that
 * the control plane releases is opened at once.
 */
const keepPortMs = 30_000;

/** During a handover, how often to check whether the next proxy process is listening on the port. */
const successorPollMs = 50;
/** The error codes from listening on IPv6 on a host that has IPv6 disabled. */
const ipv6DisabledErrors = /EAFNOSUPPORT|EADDRNOTAVAIL|EPROTONOSUPPORT/;

/** Listens on one port of the node, and tracks the clients that are connected to it. */
export class Listener implements HttpConnectionOwner, LinkOwner {
  readonly publicListener: PublicListener;
  isDraining = false;
  table: RouteTable<LiveRoute>;
  readonly usesSniRouting: boolean;
  tlsRoutes: TlsRouteTable = new Map();
  /** False on a port that has only TLSRoutes. */
  servesHttp = true;
  clientTrusts = new ClientTrustTable([]);
  /** Why the port is not open, as a message for the operator. */
  problem: string | undefined;
  readonly #options: ListenerOptions;
  readonly #config: HttpListener;
  /** Whether connections may start with a PROXY protocol header. */
  readonly #supportsProxyProtocol: boolean;
  /** The open TCP connections. Each link's `wire` is its socket. */
  readonly #links = new Set<ClientLink>();
  /** The connections on which `drain` has been called. */
  readonly #drainingConnections = new WeakSet<ClientConnection>();
  /** The listening sockets: IPv4 first, then IPv6 if the host supports it. */
  #sockets: readonly ListeningSocket[] = [];
  #opening: Promise<void> | undefined;
  /** Until when the port is left to the process that was last seen on it, on the monotonic clock. */
  #keptUntilMs = 0;

  constructor(config: HttpListener, table: RouteTable<LiveRoute>, options: ListenerOptions) {
    this.#config = config;
    this.table = table;
    this.#options = options;
    this.usesSniRouting = config.tlsRoutes !== undefined;
    this.#supportsProxyProtocol = options.sharedState.settings.proxyProtocolFrom.length > 0;
    const { publicPort = config.port } = config;
    this.publicListener = { port: publicPort, portText: String(publicPort), isSecure: config.tls };
  }

  get port(): number {
    return this.#config.port;
  }

  get address(): string | undefined {
    return this.#config.address;
  }

  /** The port that is actually bound. For tests, which listen on port 0. */
  get boundPort(): number {
    return this.#sockets[0]?.port ?? 0;
  }

  get connectionCount(): number {
    return this.#links.size;
  }

  get isOpen(): boolean {
    return this.#sockets.length > 0;
  }

  /** Tries to listen on the port. Never throws: a failure is stored in `problem`. */
  open(): Promise<void> {
    this.#opening ??= this.#open().finally(() => {
      this.#opening = undefined;
    });
    return this.#opening;
  }

  async #open(): Promise<void> {
    const { port, address = wildcardAddress, unavailable } = this.#config;
    const { dependencies } = this.#options;
    if (unavailable !== undefined && unavailable !== keptPortProblem(port)) {
      this.problem = unavailable;
      return;
    }
    // Check for other processes first. With SO_REUSEPORT, the bind could succeed even though the port is in use, and
    // each process would then get half of the clients.
    const otherProcesses = port === 0 ? [] : conflictingProcesses(address, port).filter((other) => !isProxy(other));
    if (otherProcesses.length > 0) {
      this.problem = `port ${port} is in use by ${namesOf(otherProcesses)}`;
      // A process without a command line is exiting, and may be the previous proxy.
      if (otherProcesses.some(({ command }) => command.length > 0))
        this.#keptUntilMs = dependencies.monotonicMs() + keepPortMs;
      return;
    }
    if (unavailable !== undefined || dependencies.monotonicMs() < this.#keptUntilMs) {
      this.problem = keptPortProblem(port);
      return;
    }
    try {
      const ipv4 = await this.#listen(address, port);
      this.#sockets = [ipv4, ...(address === wildcardAddress ? await this.#listenIpv6(ipv4.port) : [])];
      this.problem = undefined;
      // The listener may have been removed from the configuration while the sockets were being opened.
      if (this.isDraining) this.stop();
    } catch (error) {
      this.problem = `cannot listen on ${address}:${port}: ${describeError(error)}`;
    }
  }

  /**
   * Listens on IPv6 with a separate socket. This keeps IPv4 working on hosts without IPv6, and lets the IPv4 socket
   * share its port with a proxy before 0.2.0 process that listens only on IPv4.
   */
  async #listenIpv6(port: number): Promise<ListeningSocket[]> {
    try {
      return [await this.#listen("::", port)];
    } catch (error) {
      const code = error instanceof Error && "code" in error ? String(error.code) : "";
      if (!ipv6DisabledErrors.test(code))
        this.#options.sharedState.warnRateLimited(`cannot listen on [::]:${port}; serving IPv4 only`, {
          error: describeError(error),
        });
      return [];
    }
  }

  readonly #tlsHost = (name: string): TlsHost => ({
    pair: this.#options.keyPairFor(name),
    clientTrust: this.clientTrusts.forServerName(name),
  });

  #listen(address: string, port: number): Promise<ListeningSocket> {
    const options = {
      address,
      port,
      // A PROXY header, or the ClientHello with the server name for routing, must be read before TLS starts.
      readsBeforeTls: this.#supportsProxyProtocol || this.usesSniRouting,
      ...(this.#config.tls ? { tlsHost: this.#tlsHost } : {}),
    };
    return this.#options.socketProvider.listen(options, (wire) => this.#accept(wire));
  }

  #accept(wire: AcceptedWire): void {
    const link = new ClientLink(wire, this.#options.sharedState, this);
    this.#links.add(link);
    link.start(this.#supportsProxyProtocol);
  }

  /** Serves a visitor on a link to the relay, even if the port is not open. No PROXY header is read. */
  acceptRelayed(wire: Wire, firstBytes: Uint8Array, visitor: RelayedVisitor): void {
    const { socketProvider, sharedState } = this.#options;
    const adopted = socketProvider.adopt(wire, this.#config.tls ? this.#tlsHost : undefined);
    const link = new ClientLink(adopted, sharedState, this, visitor);
    this.#links.add(link);
    link.start(false, firstBytes);
  }

  route(link: ClientLink, serverName: string, hello: Uint8Array): void {
    const { wire, relayed } = link;
    if (relayed !== undefined && !relayed.tryUseDomain(serverName)) {
      // The name of the probes skips the TLSRoutes, because one of them may match every name.
      if (serverName === tokenHost) wire.startTls(hello, () => this.serve(link));
      else wire.reset();
      return;
    }
    const route = findByServerName(this.tlsRoutes, serverName);
    if (route === undefined || route.mode === "https") {
      if (this.servesHttp) wire.startTls(hello, () => this.serve(link));
      else wire.reset();
      return;
    }
    const backend = backendFor(route, link.peer.address, this.#options.dependencies.randomFraction);
    if (backend === undefined) {
      wire.reset();
      return;
    }
    const relay = (initialBytes: Uint8Array) => {
      link.protocolHandler = new TlsRouteConnection(link, backend, initialBytes);
    };
    if (route.mode === "passthrough") relay(hello);
    else wire.startTls(hello, () => relay(new Uint8Array()), { offersHttp: false });
  }

  serve(link: ClientLink): void {
    link.protocolHandler =
      link.wire.protocol === "h2" ? new Http2ClientConnection(link, this) : new Http1ClientConnection(link, this);
    this.#drainLateConnections();
  }

  switchToHttp2(link: ClientLink, initialBytes: Uint8Array): void {
    link.protocolHandler = new Http2ClientConnection(link, this);
    link.wire.events.data(initialBytes);
    this.#drainLateConnections();
  }

  /** Drains a connection whose handshake finished after the port was closed. */
  #drainLateConnections(): void {
    if (this.isDraining && !this.isOpen) this.#drainConnections();
  }

  get afterEvents(): (callback: () => void) => void {
    return this.#options.socketProvider.afterEvents;
  }

  createExchange(client: Client, request: ClientRequest, relayed?: RelayedVisitor): ClientEvents {
    if (request.host === tokenHost) return tokenExchange(client, request);
    return new Exchange(client, request, relayed ? this.#routesFor(relayed) : this, this.#options.dependencies);
  }

  #routesFor(visitor: RelayedVisitor): RouteSource {
    return {
      tableFor: () => this.table,
      responseBeforeRouting: (client, request) =>
        relayedResponse(visitor, request, this.table) ?? this.responseBeforeRouting(client, request),
    };
  }

  /** A browser reuses an HTTP/2 connection for every host of its certificate, even one that a TLSRoute serves. */
  responseBeforeRouting(client: Client, { host }: ClientRequest): LocalResponse | undefined {
    if (this.tlsRoutes.size === 0 || client.version !== "2") return undefined;
    return (findByServerName(this.tlsRoutes, host)?.mode ?? "https") === "https" ? undefined : errorPage(421);
  }

  tableFor(client: Client, request: ClientRequest): RouteTable<LiveRoute> {
    const { isSecure } = client.publicListener;
    return isSecure === this.publicListener.isSecure ? this.table : this.#tableForScheme(isSecure, request);
  }

  /**
   * Selects the route table for a request whose original scheme, as reported by a trusted proxy, differs from this
   * port's scheme. For example, a load balancer may terminate TLS and forward to port 80. A request for an Ingress then
   * uses the routes of port 443. A request for a Gateway always uses this listener's routes.
   */
  #tableForScheme(isSecure: boolean, request: ClientRequest): RouteTable<LiveRoute> {
    const otherSchemeTable = this.#options.ingressTable(isSecure);
    if (otherSchemeTable === undefined || this.#options.ingressTable(!isSecure) !== this.table) return this.table;
    // Whether the route that matches the request belongs to an Ingress. Returns undefined if no route matches.
    const matchesIngressRoute = (table: RouteTable<LiveRoute>) => {
      const match = table.find(request);
      return typeof match === "string" ? undefined : /^ingress(route)?\//.test(match.route.key);
    };
    return matchesIngressRoute(this.table) !== false && matchesIngressRoute(otherSchemeTable) === true
      ? otherSchemeTable
      : this.table;
  }

  linkClosed(link: ClientLink): void {
    this.#links.delete(link);
    link.relayed?.closed();
  }

  /** Stops accepting clients. Each open connection closes when its in-flight requests have finished. */
  stop(): void {
    enableAcceptQueueMigration();
    for (const socket of this.#sockets) socket.stop();
    this.#sockets = [];
    this.#drainConnections();
  }

  /** Like `stop`, but keeps accepting clients until the next proxy process listens on the port. */
  handOver(): void {
    this.#drainConnections();
    this.#awaitSuccessor();
  }

  #awaitSuccessor(): void {
    if (!this.isOpen) return;
    if (countSockets(this.#config.address ?? wildcardAddress, this.boundPort) > 1) this.stop();
    else this.#options.sharedState.clock.schedule(successorPollMs, () => this.#awaitSuccessor());
  }

  #drainConnections(): void {
    this.isDraining = true;
    for (const { protocolHandler } of this.#links) {
      if (protocolHandler === undefined || this.#drainingConnections.has(protocolHandler)) continue;
      this.#drainingConnections.add(protocolHandler);
      protocolHandler.drain();
    }
  }

  abort(): void {
    for (const { wire } of this.#links) wire.reset();
  }
}

/** Whether the process is another Wherry proxy, which shares the port during a handover. */
function isProxy({ command }: ListeningProcess): boolean {
  return command.includes("data-plane") && command.includes("--directory");
}

/** Names each program once, by its lowest process ID, because a web server's workers all share the socket. */
function namesOf(processes: readonly ListeningProcess[]): string {
  return processes
    .toSorted((a, b) => a.pid - b.pid)
    .filter((one, at, all) => all.findIndex(({ processName }) => processName === one.processName) === at)
    .map(nameOf)
    .join(" and ");
}

function nameOf({ processName, pid }: ListeningProcess): string {
  return processName === "" ? `process ${pid}` : `${processName} (process ${pid})`;
}
