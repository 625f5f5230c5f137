/**
 * The settings of a node's ingress proxy: timeouts, limits, and which load balancers to trust. See
 * docs/kubernetes/reference/ingress-proxy.md.
 */
export interface HttpSettings {
  /** CIDRs of the peers whose `X-Forwarded-*` headers are trusted. */
  readonly trustedProxies: readonly string[];
  /** CIDRs of the peers that start every connection with a PROXY protocol header. */
  readonly proxyProtocolFrom: readonly string[];
  /**
   * The pod and Service CIDRs. If a backend is specified by DNS name, the name must not resolve to an address in these
   * CIDRs, because the proxy could then be used to bypass NetworkPolicies.
   */
  readonly clusterNetworks: readonly string[];
  /** The timeout for a connection without a request. */
  readonly idleTimeoutMs: number;
  /**
   * The timeout for receiving a request's headers. The same duration limits connection setup (the PROXY header plus the
   * TLS handshake).
   */
  readonly headerTimeoutMs: number;
  /** The timeout for a client that stops sending its request body, or stops reading the response. */
  readonly bodyTimeoutMs: number;
  /** The timeout for a backend that stops reading the request body, or does not start its response. */
  readonly backendTimeoutMs: number;
  /** The idle timeout for a WebSocket, a gRPC call or a streaming response. Traffic in either direction resets it. */
  readonly streamTimeoutMs: number;
  /**
   * The maximum number of client connections. On an HTTP/2 connection, each concurrent request after the first counts
   * as another connection.
   */
  readonly maxConnections: number;
  readonly maxConnectionsPerClient: number;
  readonly maxBufferedBytes: number;
  readonly maxBufferedBytesPerClient: number;
}

export const defaultHttpSettings: HttpSettings = {
  trustedProxies: [],
  proxyProtocolFrom: [],
  clusterNetworks: [],
  idleTimeoutMs: 75_000,
  headerTimeoutMs: 60_000,
  bodyTimeoutMs: 60_000,
  backendTimeoutMs: 3_600_000,
  streamTimeoutMs: 24 * 3_600_000,
  maxConnections: 10_000,
  maxConnectionsPerClient: 2000,
  maxBufferedBytes: 256 << 20,
  maxBufferedBytesPerClient: 96 << 20,
};
