import { describeError } from "../../../env/log.ts";
import type { HttpListener } from "../../../ingress/http_state.ts";
import { Http1Client } from "./edge/client_http1.ts";
import { Http2Client } from "./edge/client_http2.ts";
import { ClientLink, type ClientOwner, type LinkOwner } from "./edge/client_link.ts";
import type { SharedListenerState } from "./edge/edge.ts";
import { Exchange, type ExchangeDependencies } from "./exchange.ts";
import type { Client, ClientConnection, ClientEvents, ClientRequest, PublicListener } from "./interfaces.ts";
import {
  countSockets,
  enableAcceptQueueMigration,
  holdersOf,
  type PortHolder,
  wildcardAddress,
} from "./port_holder.ts";
import type { LiveRoute } from "./routing/live_route.ts";
import type { RouteTable } from "./routing/route_table.ts";
import { ClientTrusts } from "./tls/client_trust.ts";
import { backendFor, findByServerName, type TlsRouteTable, TlsStream } from "./tls_routes.ts";
import type { AcceptedWire, KeyPair, SocketProvider, WireListening } from "./transport/wire.ts";

export interface ListenerOptions {
  readonly wires: SocketProvider;
  readonly edge: SharedListenerState;
  readonly dependencies: ExchangeDependencies;
  readonly keyPairFor: (serverName: string) => KeyPair;
  /** Returns the route table of port 443 if `isSecure` is true, and of port 80 otherwise. */
  readonly ingressTable: (isSecure: boolean) => RouteTable<LiveRoute> | undefined;
}

/** During a handover, how often to check whether the next proxy process is listening on the port. */
const successorPollMs = 50;
/** The error codes from listening on IPv6 on a host that has IPv6 disabled. */
const ipv6DisabledErrors = /EAFNOSUPPORT|EADDRNOTAVAIL|EPROTONOSUPPORT/;

/** Listens on one port of the node, and tracks the clients that are connected to it. */
export class Listener implements ClientOwner, LinkOwner {
  readonly publicListener: PublicListener;
  isDraining = false;
  table: RouteTable<LiveRoute>;
  readonly routesByServerName: boolean;
  tlsRoutes: TlsRouteTable = new Map();
  /** False on a port that has only TLSRoutes. */
  servesHttp = true;
  clientTrusts = new ClientTrusts([]);
  /** Why the port is not open, as a message for the operator. */
  problem: string | undefined;
  readonly #options: ListenerOptions;
  readonly #state: HttpListener;
  /** Whether connections may start with a PROXY protocol header. */
  readonly #hasPreamble: boolean;
  /** The open TCP connections. Each link's `wire` is its socket. */
  readonly #links = new Set<ClientLink>();
  /** The connections on which `drain` has been called. */
  readonly #drained = new WeakSet<ClientConnection>();
  /** The listening sockets: IPv4 first, then IPv6 if the host supports it. */
  #sockets: readonly WireListening[] = [];
  #opening: Promise<void> | undefined;

  constructor(state: HttpListener, table: RouteTable<LiveRoute>, options: ListenerOptions) {
    this.#state = state;
    this.table = table;
    this.#options = options;
    this.routesByServerName = state.tlsRoutes !== undefined;
    this.#hasPreamble = options.edge.settings.proxyProtocolFrom.length > 0;
    const { publicPort = state.port } = state;
    this.publicListener = { port: publicPort, portText: String(publicPort), isSecure: state.tls };
  }

  get port(): number {
    return this.#state.port;
  }

  get address(): string | undefined {
    return this.#state.address;
  }

  /** The port that is actually bound. For tests, which listen on port 0. */
  get boundPort(): number {
    return this.#sockets[0]?.port ?? 0;
  }

  get connections(): number {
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
    const { port, address = wildcardAddress, unavailable } = this.#state;
    if (unavailable !== undefined) {
      this.problem = unavailable;
      return;
    }
    // Check for other processes first. With SO_REUSEPORT, the bind could succeed even though the port is in use, and
    // each process would then get half of the clients.
    const otherProcesses = port === 0 ? [] : holdersOf(address, port).filter((holder) => !isProxy(holder));
    if (otherProcesses.length > 0) {
      this.problem = `port ${port} is in use by ${otherProcesses.map(nameOf).join(" and ")}`;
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
   * share its port with an older proxy process that listens only on IPv4.
   */
  async #listenIpv6(port: number): Promise<WireListening[]> {
    try {
      return [await this.#listen("::", port)];
    } catch (error) {
      const code = error instanceof Error && "code" in error ? String(error.code) : "";
      if (!ipv6DisabledErrors.test(code))
        this.#options.edge.warn(`cannot listen on [::]:${port}; serving IPv4 only`, { error: describeError(error) });
      return [];
    }
  }

  #listen(address: string, port: number): Promise<WireListening> {
    const { wires, keyPairFor } = this.#options;
    const tlsHost = (name: string) => ({ pair: keyPairFor(name), clientTrust: this.clientTrusts.forServerName(name) });
    const options = {
      address,
      port,
      // The preamble is the data to read before TLS starts: a PROXY header or the ClientHello.
      hasPreamble: this.#hasPreamble || this.routesByServerName,
      ...(this.#state.tls ? { tlsHost } : {}),
    };
    return wires.listen(options, (wire) => this.#accept(wire));
  }

  #accept(wire: AcceptedWire): void {
    const link = new ClientLink(wire, this.#options.edge, this);
    this.#links.add(link);
    link.start(this.#hasPreamble);
  }

  route(link: ClientLink, serverName: string, hello: Uint8Array): void {
    const { wire } = link;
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
      link.connection = new TlsStream(link, backend, initialBytes);
    };
    if (route.mode === "passthrough") relay(hello);
    else wire.startTls(hello, () => relay(new Uint8Array()), { offersHttp: false });
  }

  serve(link: ClientLink): void {
    link.connection = link.wire.protocol === "h2" ? new Http2Client(link, this) : new Http1Client(link, this);
    this.#drainLateConnections();
  }

  switchToHttp2(link: ClientLink, initialBytes: Uint8Array): void {
    link.connection = new Http2Client(link, this);
    link.wire.events.data(initialBytes);
    this.#drainLateConnections();
  }

  /** Drains a connection whose handshake finished after the port was closed. */
  #drainLateConnections(): void {
    if (this.isDraining && !this.isOpen) this.#drainConnections();
  }

  get afterEvents(): (callback: () => void) => void {
    return this.#options.wires.afterEvents;
  }

  exchange(client: Client, request: ClientRequest): ClientEvents {
    const { isSecure } = client.publicListener;
    const table = isSecure === this.publicListener.isSecure ? this.table : this.#tableForScheme(isSecure, request);
    return new Exchange(client, request, table, this.#options.dependencies);
  }

  /**
   * Selects the route table if a trusted proxy reports a different scheme than this port's. For example, a load
   * balancer may terminate TLS and forward to port 80. A request for an Ingress then uses the routes of port 443. A
   * request for a Gateway always uses this listener's routes.
   */
  #tableForScheme(isSecure: boolean, request: ClientRequest): RouteTable<LiveRoute> {
    const otherSchemeTable = this.#options.ingressTable(isSecure);
    if (otherSchemeTable === undefined || this.#options.ingressTable(!isSecure) !== this.table) return this.table;
    // Returns undefined if no route matches.
    const isIngress = (table: RouteTable<LiveRoute>) => {
      const match = table.find(request);
      return typeof match === "string" ? undefined : match.route.key.startsWith("ingress/");
    };
    return isIngress(this.table) !== false && isIngress(otherSchemeTable) === true ? otherSchemeTable : this.table;
  }

  linkClosed(link: ClientLink): void {
    this.#links.delete(link);
  }

  /** Stops accepting clients. Connections close after their requests. */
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
    if (countSockets(this.#state.address ?? wildcardAddress, this.boundPort) > 1) this.stop();
    else this.#options.edge.clock.schedule(successorPollMs, () => this.#awaitSuccessor());
  }

  #drainConnections(): void {
    this.isDraining = true;
    for (const { connection } of this.#links) {
      if (connection === undefined || this.#drained.has(connection)) continue;
      this.#drained.add(connection);
      connection.drain();
    }
  }

  abort(): void {
    for (const { wire } of this.#links) wire.reset();
  }
}

/** Whether the process is another Wherry proxy, which shares the port during a handover. */
function isProxy({ command }: PortHolder): boolean {
  return command.includes("data-plane") && command.includes("--directory");
}

function nameOf({ processName, pid }: PortHolder): string {
  return processName === "" ? `process ${pid}` : `${processName} (process ${pid})`;
}
