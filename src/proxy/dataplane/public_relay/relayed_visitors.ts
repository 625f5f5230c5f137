import type { Clock } from "../../../env/clock.ts";
import type { Log } from "../../../env/log.ts";
import { CidrSet, clientKey } from "../../../lib/cidr/cidr_set.ts";
import { ClientLimits, type Usage } from "../../../protocols/proxy/client_limits.ts";
import type { RelayedPort } from "../../relay_state.ts";
import type { ProxyState } from "../../state.ts";
import type { HttpServer } from "../dataplane.ts";
import type { SocketProvider } from "../http/transport/wire.ts";
import type { ConnectionBudget } from "../relay/tcp.ts";
import type { OfferedVisitor } from "./link_pool.ts";
import { PortConnection } from "./port_connection.ts";
import { localNetworksOf, publicAddress } from "./visitor_address.ts";

export interface RelayedVisitorsOptions {
  readonly sockets: SocketProvider;
  readonly http: Pick<HttpServer, "acceptRelayed">;
  readonly budget: ConnectionBudget;
  /** The Unix socket on which the API server accepts relayed visitors. */
  readonly apiSocketPath: string;
  readonly clock: Clock;
  readonly log: Log;
}

interface Connection {
  isStillPublished(): boolean;
  reset(): void;
}

/** The relay may use this share of a server's connections, so that visitors on the LAN are served during a flood. */
const maxShare = 0.8;
const maxConnections = 8000;
const warnIntervalMs = 60_000;

/** Decides which of the relay's visitors are served, without trusting the relay. */
export class RelayedVisitors {
  readonly #options: RelayedVisitorsOptions;
  readonly #connections = new Set<Connection>();
  readonly #limits: ClientLimits;
  #listedDomains: ReadonlySet<string> = new Set();
  #withdrawnDomains: ReadonlySet<string> = new Set();
  #domains: ReadonlySet<string> = new Set();
  #privateRoutes: ReadonlySet<string> = new Set();
  #ports = new Map<number, RelayedPort & { readonly allowed: readonly CidrSet[] }>();
  #localNetworks = new CidrSet([]);
  readonly #lastWarningMs = new Map<string, number>();
  #isAccepting = false;
  #isStopped = false;

  constructor(options: RelayedVisitorsOptions) {
    this.#options = options;
    const limits = {
      maxConnections: Math.min(maxConnections, Math.floor(options.budget.limit * maxShare)),
      maxConnectionsPerClient: 2000,
      maxBufferedBytes: 128 << 20,
      maxBufferedBytesPerClient: 32 << 20,
    };
    this.#limits = new ClientLimits(limits, (limit, client) =>
      this.#warn("reset a visitor of the relay because a limit was reached", { limit, client }),
    );
  }

  /** Closes the connections that the state no longer admits. */
  apply(state: ProxyState): void {
    const { domains = [], privateRoutes = [], ports = [] } = state.publicRelay ?? {};
    this.#isAccepting = state.publicRelay !== undefined;
    this.#listedDomains = new Set(domains);
    this.#privateRoutes = new Set(privateRoutes.map(({ domain, key }) => `${domain} ${key}`));
    this.#ports = new Map(
      ports.map((port) => [port.port, { ...port, allowed: port.allowLists.map((list) => new CidrSet(list)) }]),
    );
    this.#localNetworks = localNetworksOf(state);
    this.#closeUnpublished();
  }

  /** Stops serving the domains that the relay reports as withdrawn. A report replaces the last, and adds no domain. */
  setWithdrawn(domains: readonly string[]): void {
    this.#withdrawnDomains = new Set(domains.filter((domain) => this.#listedDomains.has(domain)));
    this.#closeUnpublished();
  }

  #closeUnpublished(): void {
    this.#domains = this.#listedDomains.difference(this.#withdrawnDomains);
    for (const connection of this.#connections)
      if (!this.#isAccepting || !connection.isStillPublished()) connection.reset();
  }

  add(offered: OfferedVisitor): void {
    const { budget } = this.#options;
    const address = publicAddress(offered.address, this.#localNetworks);
    // A visitor who left before the relay accepted the connection has no address.
    if (address === undefined && offered.address !== "")
      this.#warn("refused a visitor of the relay because its address is not public", {
        address: offered.address.replace(/[^\w.:]/g, "?"),
      });
    const isHttp = offered.port === 80 || offered.port === 443;
    const port = address === undefined || isHttp ? undefined : this.#portFor(offered.port, address);
    if (address === undefined || !this.#isAccepting || this.#isStopped || (!isHttp && port === undefined)) {
      offered.answer("decline");
      return;
    }
    const usage = budget.open < budget.limit ? this.#limits.admit(clientKey(address)) : undefined;
    if (usage === undefined) {
      budget.refused++;
      offered.answer("decline");
    } else if (port === undefined) this.#serveHttp({ ...offered, address }, usage);
    else this.#servePort({ ...offered, address }, port, usage);
  }

  #portFor(number: number, address: string): RelayedPort | undefined {
    const port = this.#ports.get(number);
    return port?.allowed.every((list) => list.has(address)) ? port : undefined;
  }

  #serveHttp({ wire, address, port, firstBytes, answer }: OfferedVisitor, usage: Usage): void {
    // A browser sends the requests for several domains over one connection.
    const usedDomains = new Set<string>();
    const usedRoutes = new Set<string>();
    const connection: Connection = {
      isStillPublished: () => usedDomains.isSubsetOf(this.#domains) && usedRoutes.isDisjointFrom(this.#privateRoutes),
      reset: () => wire.reset(),
    };
    this.#connections.add(connection);
    answer("accept");
    this.#options.http.acceptRelayed(wire, firstBytes, {
      address,
      isSecure: port === 443,
      tryUseDomain: (domain) => {
        if (this.#domains.has(domain)) usedDomains.add(domain);
        return this.#domains.has(domain);
      },
      tryUseRoute: (domain, key) => {
        const route = `${domain} ${key}`;
        if (this.#privateRoutes.has(route)) return false;
        usedRoutes.add(route);
        return true;
      },
      closed: () => this.#release(connection, usage),
    });
  }

  #servePort(offered: OfferedVisitor, { port, target, isApi }: RelayedPort, usage: Usage): void {
    const { budget, apiSocketPath } = this.#options;
    const { address } = offered;
    const connection: Connection = {
      isStillPublished: () => {
        const current = this.#portFor(port, address);
        return current !== undefined && current.isApi === isApi;
      },
      reset: () => portConnection.evict(),
    };
    this.#connections.add(connection);
    budget.open++;
    const portConnection: PortConnection = new PortConnection(offered, {
      ...this.#options,
      target: isApi ? { ...target, unixPath: apiSocketPath } : target,
      charge: (bytes) => this.#limits.charge(usage, portConnection, bytes),
      onClosed: () => {
        budget.open--;
        this.#release(connection, usage);
      },
    });
  }

  #release(connection: Connection, usage: Usage): void {
    if (this.#connections.delete(connection)) this.#limits.release(usage);
  }

  /** Logs each message once a minute at most, so that the relay cannot fill the disk. */
  #warn(message: string, fields: Readonly<Record<string, string>>): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs - (this.#lastWarningMs.get(message) ?? Number.NEGATIVE_INFINITY) < warnIntervalMs) return;
    this.#lastWarningMs.set(message, nowMs);
    this.#options.log.warn(message, fields);
  }

  /** Declines new visitors, so that the relay offers them to another process. */
  stop(): void {
    this.#isStopped = true;
  }

  closeAll(): void {
    for (const connection of this.#connections) connection.reset();
  }
}
