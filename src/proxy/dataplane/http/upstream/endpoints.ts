import { createHash } from "node:crypto";
import type { Clock, Timer } from "../../../../env/clock.ts";
import type { HttpBackend } from "../../../../ingress/http_state.ts";
import type { EndpointAddress } from "../../../state.ts";
import type { UpstreamEvents, UpstreamRequest, UpstreamRequestHead } from "../interfaces.ts";
import type { HeaderCasing } from "../messages/fields.ts";
import type { KeyPair, SocketProvider, WireConnectCallbacks } from "../transport/wire.ts";
import { Http1BackendConnection, type Http1ConnectionPool } from "./endpoint_http1.ts";
import { Http2BackendConnection } from "./endpoint_http2.ts";

export type EndpointProtocol = HttpBackend["protocol"];

/** A connection that can take a request now. */
export interface EndpointConnection {
  request(head: UpstreamRequestHead, events: UpstreamEvents, headerCasing?: HeaderCasing): UpstreamRequest;
}

export interface ConnectCallbacks {
  connected(connection: EndpointConnection): void;
  connectFailed(reason: string): void;
}

export interface EndpointOptions {
  readonly socketProvider: SocketProvider;
  readonly clock: Clock;
  /** Resolves an endpoint that has a DNS name instead of an address. */
  readonly addressesOf: (name: string) => Promise<readonly string[]>;
  readonly clientCertificate: (id: string) => KeyPair | undefined;
  /** True if the proxy must not connect to this address and port, because doing so would bypass a NetworkPolicy. */
  readonly isRestricted: (address: string, port: number) => boolean;
}

/** The maximum number of idle connections per endpoint. */
const maxIdleConnections = 256;
/** How long an idle connection is kept. Many backends close it sooner, some after only 5 s. */
const idleTimeoutMs = 60_000;
/**
 * A backend may close an idle connection just as a request is sent on it. A request that cannot be retried therefore
 * avoids connections that have been idle for longer than this. The value must be below common idle timeouts, such as
 * Gunicorn's 2 s.
 */
const maxIdleWithoutRetryMs = 1000;
const sweepIntervalMs = 10_000;

/** How to reach an endpoint. */
interface EndpointTarget extends EndpointAddress, Pick<HttpBackend, "protocol" | "tls"> {
  /** Whether `address` is a DNS name rather than an IP address. */
  readonly isDnsName: boolean;
}

/** One endpoint with one protocol, and its connection pool. */
export class Endpoint implements EndpointAddress, Http1ConnectionPool {
  readonly address: string;
  readonly port: number;
  readonly protocol: EndpointProtocol;
  /** Whether the endpoint is still configured. If false, it gets no new requests and pools no connections. */
  isConfigured = true;
  readonly #target: EndpointTarget;
  readonly #options: EndpointOptions;
  readonly #scheduleSweep: () => void;
  /** The idle HTTP/1.1 connections. The most recently used one is last, and is reused first. */
  readonly #idleConnections: Http1BackendConnection[] = [];
  /** The HTTP/2 connections, each of which is shared by many requests. */
  readonly #http2Connections: Http2BackendConnection[] = [];
  /** The requests that wait for a new HTTP/2 connection. */
  #http2Waiters: ConnectCallbacks[] | undefined;
  #http2Attempt: { cancel(): void } | undefined;
  #affinityToken: string | undefined;
  /**
   * For a DNS name, the index of the resolved address to try next. After a successful connection, the same address is
   * tried first again.
   */
  #nextAddressIndex = 0;
  /** The IP addresses that this endpoint has connected to. */
  readonly #dialedAddresses = new Set<string>();

  constructor(target: EndpointTarget, options: EndpointOptions, scheduleSweep: () => void) {
    this.address = target.address;
    this.port = target.port;
    this.protocol = target.protocol;
    this.#target = target;
    this.#options = options;
    this.#scheduleSweep = scheduleSweep;
  }

  /** Identifies the endpoint in an affinity cookie without revealing its address. */
  get affinityToken(): string {
    this.#affinityToken ??= createHash("sha256").update(`${this.address}:${this.port}`).digest("hex").slice(0, 32);
    return this.#affinityToken;
  }

  /** Returns a pooled connection, if there is a suitable one. */
  takePooledConnection(canRetry: boolean): EndpointConnection | undefined {
    if (this.#isHttp2) return this.#takeHttp2();
    const newestIdle = this.#idleConnections.at(-1);
    if (newestIdle === undefined) return undefined;
    if (!canRetry && this.#options.clock.monotonicMs() - newestIdle.idleSinceMs > maxIdleWithoutRetryMs)
      return undefined;
    this.#idleConnections.pop();
    return newestIdle;
  }

  /** Whether the endpoint may have an open connection to an address that a NetworkPolicy now restricts. */
  get hasDialedRestrictedAddress(): boolean {
    return [...this.#dialedAddresses].some((address) => this.#options.isRestricted(address, this.port));
  }

  get #isHttp2(): boolean {
    return this.protocol === "h2c" || this.protocol === "h2";
  }

  #takeHttp2(): Http2BackendConnection | undefined {
    const connection = this.#http2Connections.find(({ canAcceptRequest }) => canAcceptRequest);
    if (connection !== undefined) connection.lastUsedMs = this.#options.clock.monotonicMs();
    return connection;
  }

  /** Opens an HTTP connection. No callback is called after `cancel`. */
  connect(callbacks: ConnectCallbacks): { cancel(): void } {
    if (this.#isHttp2) return this.#connectHttp2(callbacks);
    return this.openSocket({
      opened: (wire) => callbacks.connected(new Http1BackendConnection(wire, this)),
      failed: (error) => callbacks.connectFailed(error.message),
    });
  }

  /** Opens a TCP or TLS socket (a `Wire`) without starting HTTP on it. */
  openSocket(callbacks: WireConnectCallbacks): { cancel(): void } {
    if (!this.#target.isDnsName) return this.#dial(this.address, callbacks);
    let attempt: { cancel(): void } | undefined;
    let isCancelled = false;
    const tryNext = (addresses: readonly string[], remaining: number, error: Error) => {
      if (isCancelled) return;
      if (remaining === 0) return callbacks.failed(error);
      const index = this.#nextAddressIndex++;
      attempt = this.#dial(addresses[index % addresses.length] ?? "", {
        opened: (wire) => {
          this.#nextAddressIndex = index;
          callbacks.opened(wire);
        },
        failed: (error) => tryNext(addresses, remaining - 1, error),
      });
    };
    void this.#options
      .addressesOf(this.address)
      .catch(() => [])
      .then((addresses) => tryNext(addresses, addresses.length, new Error(`${this.address} has no usable address`)));
    return {
      cancel() {
        isCancelled = true;
        attempt?.cancel();
      },
    };
  }

  #dial(address: string, callbacks: WireConnectCallbacks): { cancel(): void } {
    const {
      port,
      protocol,
      isDnsName,
      tls: { serverName = isDnsName ? this.address : "", verify } = {},
    } = this.#target;
    if (this.#options.isRestricted(address, port)) {
      const error = new Error(`${address}:${port} forwards to pods with a NetworkPolicy: use their Service's name`);
      return this.#options.clock.schedule(0, () => callbacks.failed(error));
    }
    this.#dialedAddresses.add(address);
    const certificateId = this.#target.tls?.clientCertificate;
    const pair = certificateId === undefined ? undefined : this.#options.clientCertificate(certificateId);
    const tls = { serverName, protocols: protocol === "h2" ? ["h2"] : [], verify, pair };
    const isSecure = protocol === "https" || protocol === "h2";
    return this.#options.socketProvider.connect({ address, port, ...(isSecure ? { tls } : {}) }, callbacks);
  }

  /** Opens one HTTP/2 connection for all requests that arrive while it is being established. */
  #connectHttp2(callbacks: ConnectCallbacks): { cancel(): void } {
    const waiters = this.#http2Waiters ?? [];
    waiters.push(callbacks);
    const cancel = () => {
      const at = waiters.indexOf(callbacks);
      if (at >= 0) waiters.splice(at, 1);
      // Cancel the connection attempt once no request is waiting for it. Otherwise a stalled handshake would block
      // every later request.
      if (waiters.length > 0 || this.#http2Waiters !== waiters) return;
      this.#http2Waiters = undefined;
      this.#http2Attempt?.cancel();
    };
    if (this.#http2Waiters !== undefined) return { cancel };
    this.#http2Waiters = waiters;
    const { clock, socketProvider } = this.#options;
    const settle = (notify: (callbacks: ConnectCallbacks) => void) => {
      this.#http2Waiters = undefined;
      for (const waiter of waiters.splice(0)) notify(waiter);
    };
    this.#http2Attempt = this.openSocket({
      opened: (wire) => {
        const onLost = (connection: Http2BackendConnection) => {
          const at = this.#http2Connections.indexOf(connection);
          if (at >= 0) this.#http2Connections.splice(at, 1);
        };
        const connection = new Http2BackendConnection(
          wire,
          this.protocol === "h2" ? "https" : "http",
          socketProvider,
          () => clock.monotonicMs(),
          onLost,
        );
        connection.lastUsedMs = clock.monotonicMs();
        if (this.isConfigured) this.#http2Connections.push(connection);
        settle((waiter) => waiter.connected(connection));
        if (!this.isConfigured) connection.drain();
        else this.#scheduleSweep();
      },
      failed: (error) => settle((waiter) => waiter.connectFailed(error.message)),
    });
    return { cancel };
  }

  connectionIdle(connection: Http1BackendConnection): void {
    if (!this.isConfigured || this.#idleConnections.length >= maxIdleConnections) {
      connection.close();
      return;
    }
    connection.idleSinceMs = this.#options.clock.monotonicMs();
    this.#idleConnections.push(connection);
    if (this.#idleConnections.length === 1) this.#scheduleSweep();
  }

  connectionLost(connection: Http1BackendConnection): void {
    const at = this.#idleConnections.indexOf(connection);
    if (at >= 0) this.#idleConnections.splice(at, 1);
  }

  /** Closes connections that have been idle for too long. Returns whether any connection remains. */
  sweep(): boolean {
    const idleCutoffMs = this.#options.clock.monotonicMs() - idleTimeoutMs;
    while ((this.#idleConnections[0]?.idleSinceMs ?? Number.POSITIVE_INFINITY) < idleCutoffMs)
      this.#idleConnections.shift()?.close();
    for (const connection of [...this.#http2Connections])
      if (connection.http2.streamCount === 0 && connection.lastUsedMs < idleCutoffMs) connection.drain();
    return this.#idleConnections.length + this.#http2Connections.length > 0;
  }

  remove(): void {
    this.isConfigured = false;
    for (const connection of this.#idleConnections.splice(0)) connection.close();
    for (const connection of this.#http2Connections.splice(0)) connection.drain();
  }
}

/**
 * Tracks the backend endpoints in the proxy's configuration. For each configuration update, call `acquireAll` for every
 * backend, then call `commit`. An endpoint that stays configured keeps its `Endpoint` object and its connection pool.
 */
export class EndpointRegistry {
  readonly #options: EndpointOptions;
  #currentEndpoints = new Map<string, Endpoint>();
  #nextEndpoints = new Map<string, Endpoint>();
  #sweepTimer: Timer | undefined;

  constructor(options: EndpointOptions) {
    this.#options = options;
  }

  /** Returns a backend's endpoints, and marks them as used by the next configuration. */
  acquireAll({ endpoints, dnsName, protocol, tls }: HttpBackend): Endpoint[] {
    const addresses = dnsName === undefined ? endpoints : [{ address: dnsName.name, port: dnsName.port }];
    const commonFields = { protocol, isDnsName: dnsName !== undefined, ...(tls === undefined ? {} : { tls }) };
    return addresses.map(({ address, port }) => this.#acquire({ address, port, ...commonFields }));
  }

  /** Returns an endpoint that is in no configuration, and therefore pools no connections. */
  createTemporary({ address, port }: EndpointAddress, { protocol, tls }: HttpBackend): Endpoint {
    const target = { address, port, protocol, isDnsName: false, ...(tls && { tls }) };
    const endpoint = new Endpoint(target, this.#options, this.#scheduleSweep);
    endpoint.remove();
    return endpoint;
  }

  #acquire(target: EndpointTarget): Endpoint {
    const key = `${target.protocol} ${target.address}:${target.port} ${JSON.stringify(target.tls)}`;
    const existing = this.#nextEndpoints.get(key) ?? this.#currentEndpoints.get(key);
    const endpoint =
      existing?.hasDialedRestrictedAddress === false
        ? existing
        : new Endpoint(target, this.#options, this.#scheduleSweep);
    this.#nextEndpoints.set(key, endpoint);
    return endpoint;
  }

  /** Activates the next configuration, and removes the endpoints that were not acquired since the last commit. */
  commit(): void {
    for (const [key, endpoint] of this.#currentEndpoints)
      if (this.#nextEndpoints.get(key) !== endpoint) endpoint.remove();
    this.#currentEndpoints = this.#nextEndpoints;
    this.#nextEndpoints = new Map();
  }

  close(): void {
    this.#nextEndpoints = new Map();
    this.commit();
    this.#sweepTimer?.cancel();
  }

  readonly #scheduleSweep = (): void => {
    this.#sweepTimer ??= this.#options.clock.schedule(sweepIntervalMs, () => {
      this.#sweepTimer = undefined;
      let hasConnections = false;
      for (const endpoint of this.#currentEndpoints.values()) if (endpoint.sweep()) hasConnections = true;
      if (hasConnections) this.#scheduleSweep();
    });
  };
}
