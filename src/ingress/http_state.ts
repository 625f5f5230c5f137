import type { HttpAccessFilter } from "./http_access.ts";
import type { AffinityCookie, HttpCanary, HttpTemplate, NginxFilter } from "./http_nginx.ts";
import type { HttpSettings } from "./http_settings.ts";
import type { MiddlewareFilter } from "./http_traefik.ts";

/**
 * The complete desired state of a node's ingress proxy, with Ingresses and Gateways fully resolved. `ingress/` computes
 * it from API objects, and `proxy/dataplane/http/` applies it in the proxy process, which keeps running while the
 * control plane restarts.
 */
export interface HttpState {
  readonly listeners: readonly HttpListener[];
  /**
   * The certificates for TLS listeners. The first certificate that matches the SNI name is used, or else a self-signed
   * one.
   */
  readonly certificates: readonly HttpCertificate[];
  /**
   * Large client CAs and revocation lists, keyed by digest. Filters contain the digest instead of the PEM text. See
   * `withSharedCas`.
   */
  readonly sharedPems?: Readonly<Record<string, string>>;
  /** The Services, as "namespace/name", whose new requests wait. */
  readonly heldServices?: readonly string[];
  /** The Services of the apps with `--sync-writes`. */
  readonly syncedServices?: readonly SyncedService[];
  /** Overrides for the default settings. */
  readonly settings?: Partial<HttpSettings>;
  /**
   * Set if a Gateway has a TCP or UDP listener. Those listeners are not in `listeners`, and a node normally reports no
   * IngressReady condition if `listeners` is empty. This flag makes the node report the condition anyway.
   */
  readonly hasForwardedPorts?: true;
  /** The Service addresses and ports that the proxy must never connect to. */
  readonly restrictedFrontends?: RestrictedFrontends;
}

export interface SyncedService {
  /** "namespace/name" */
  readonly service: string;
  /** "namespace/project" */
  readonly app: string;
}

/**
 * The frontends (Service addresses and ports) whose pods are protected by a NetworkPolicy. The proxy must not connect
 * to these frontends, because that would bypass the policy.
 */
export interface RestrictedFrontends {
  /** Frontends with a specific address, as "ADDRESS:PORT". */
  readonly addressed: readonly string[];
  /** Node ports and host ports. They are restricted on every local address and on each of `nodeAddresses`. */
  readonly nodePorts: readonly number[];
  /** The IP addresses of the cluster's nodes. */
  readonly nodeAddresses: readonly string[];
}

/** A port on which the proxy listens. */
export interface HttpListener {
  readonly port: number;
  /** The address to listen on. Defaults to every IPv4 and IPv6 address. */
  readonly address?: string;
  /**
   * The port that clients connect to. It differs from `port` (the default) if a Service maps another port to this
   * listener.
   */
  readonly publicPort?: number;
  readonly tls: boolean;
  /**
   * The routing tables, one per hostname. Only the most specific match is used: "shop.example.com", then
   * "*.example.com", then "".
   */
  readonly hosts: readonly HttpHost[];
  /** The TLSRoutes of a port with `tls`. The most specific name that matches the client's SNI applies. */
  readonly tlsRoutes?: readonly TlsRoute[];
  /**
   * The reason why the proxy must not open this port. It is set if the port is reserved for another process, even if
   * that process is not listening at the moment. The proxy reports this text instead of opening the port.
   */
  readonly unavailable?: string;
}

export interface TlsRoute {
  /** The SNI name, in lower case. "*.example.com" matches one or more labels. */
  readonly name: string;
  /**
   * "passthrough" forwards the encrypted stream to the backends, and "terminate" decrypts it first. "https" serves the
   * name from the listener's `hosts`, even if a wildcard TLSRoute matches it.
   */
  readonly mode: "passthrough" | "terminate" | "https";
  /**
   * The backends, chosen by weight. The connection is reset if the chosen backend has no endpoints. These backends
   * support only the IP allowlist filter (type "sources").
   */
  readonly backends: readonly HttpBackend[];
}

export interface HttpCertificate {
  /**
   * Set only for a client certificate, which the proxy presents to backends. `HttpBackend.tls.clientCertificate` refers
   * to this ID. A client certificate has no `hosts`.
   */
  readonly id?: string;
  /** The hostnames, in lower case. "*.example.com" matches one label. */
  readonly hosts: readonly string[];
  /** The full chain, in PEM format. */
  readonly certificate: string;
  readonly key: string;
}

export interface HttpHost {
  /**
   * The hostname, in lower case. "" matches every host. "*.example.com" matches one or more labels, or exactly one
   * label if `wildcardLabels` is "one" (as for Ingresses).
   */
  readonly name: string;
  readonly wildcardLabels?: "one" | "many";
  /** The first matching route handles the request. If none matches, the response is 404. */
  readonly routes: readonly HttpRoute[];
}

export interface HttpRoute {
  /** Identifies the route in logs and metrics, such as "ingress/namespace/name/0". */
  readonly key: string;
  /** The label of the Compose project that the route's requests are counted and logged for. */
  readonly app?: string;
  /** The service of `app` that the request log names. The default is the backend's Service. */
  readonly service?: string;
  /** Set if the route's requests stay out of the request log. */
  readonly isUnlogged?: true;
  readonly path: HttpPathMatch;
  /** The HTTP method to match. By default, every method matches. */
  readonly method?: string;
  /** The header conditions, all of which must match. Names are in lower case. */
  readonly headers?: readonly HttpValueMatch[];
  readonly query?: readonly HttpValueMatch[];
  /** Applied in this order, before the request is forwarded. */
  readonly filters?: readonly HttpFilter[];
  /**
   * The backends, chosen by weight. With no backends, the response is 500 (as in the Gateway API) unless a filter
   * responds. If the chosen backend has no endpoints, the response is 503.
   */
  readonly backends: readonly HttpBackend[];
  /** A larger request body gets 413. If absent, there is no limit. */
  readonly maxBodyBytes?: number;
  /**
   * The maximum time between two reads from the backend, once the request has been sent. It also limits how long a
   * WebSocket can be idle.
   */
  readonly readTimeoutMs?: number;
  /** The timeout for a backend that stops reading the request body. */
  readonly sendTimeoutMs?: number;
  /**
   * Limits on retrying with other endpoints. A non-idempotent request is never resent once any of it has been written.
   */
  readonly retries?: { readonly maxAttempts?: number; readonly timeoutMs?: number };
  /** The Gateway API's retry policy. If set, `retries` is ignored. `attempts` does not include the initial attempt. */
  readonly retryPolicy?: { readonly attempts: number; readonly codes: readonly number[]; readonly backoffMs: number };
  /** The timeout from the start of an attempt until the response headers. Exceeding it gives 504. */
  readonly responseTimeoutMs?: number;
  /** The timeout for the whole exchange. */
  readonly requestTimeoutMs?: number;
  readonly connectTimeoutMs?: number;
}

export type HttpPathMatch =
  | { readonly type: "exact"; readonly value: string }
  /** Compares path segments: "/foo" matches "/foo", "/foo/" and "/foo/bar", but not "/foobar". */
  | { readonly type: "prefix"; readonly value: string }
  /** Compares characters: "/foo" also matches "/foobar". */
  | { readonly type: "textPrefix"; readonly value: string }
  /** PCRE syntax, anchored at the start. */
  | { readonly type: "regex"; readonly value: string; readonly ignoreCase?: boolean };

export interface HttpValueMatch {
  readonly name: string;
  readonly type: "exact" | "regex";
  readonly value: string;
}

export interface HttpBackend {
  /** "namespace/service:port" */
  readonly key: string;
  readonly weight: number;
  /** Only the ready endpoints. */
  readonly endpoints: readonly { readonly address: string; readonly port: number }[];
  /**
   * An external host to connect to instead of `endpoints`. The proxy resolves the name, and picks up changes to its DNS
   * records.
   */
  readonly dnsName?: { readonly name: string; readonly port: number };
  /** The TLS settings for the protocols "https" and "h2". Without `verify`, any certificate is accepted. */
  readonly tls?: {
    /** Sent as SNI. */
    readonly serverName?: string;
    readonly verify?: BackendVerification;
    /** The `id` of the certificate to present. */
    readonly clientCertificate?: string;
  };
  /** The protocol that the backend's pods speak. gRPC uses "h2c". */
  readonly protocol: "http" | "https" | "h2c" | "h2";
  readonly filters?: readonly HttpFilter[];
  readonly affinityCookie?: AffinityCookie;
  /** The template for a hash key. Requests with the same key go to the same endpoint. */
  readonly hashBy?: HttpTemplate;
  /**
   * The conditions under which a request goes to this canary backend instead of the route's first backend. A canary
   * backend has weight 0, so it gets no other requests.
   */
  readonly canary?: HttpCanary;
}

/**
 * How a backend's certificate is verified. It must be valid for `name`, and signed by `ca` (PEM). If `ca` is absent,
 * the public CAs are trusted.
 */
export interface BackendVerification {
  readonly name: string;
  readonly ca?: string;
  /** If present, the certificate must match one of these subject alternative names instead of `name`. */
  readonly altNames?: readonly { readonly type: "DNS" | "URI"; readonly value: string }[];
}

export interface HttpHeaderChange {
  readonly set?: readonly { readonly name: string; readonly value: string }[];
  readonly add?: readonly { readonly name: string; readonly value: string }[];
  readonly remove?: readonly string[];
  /** If set, a response is changed only if it has one of these status codes. */
  readonly statuses?: readonly number[];
}

export type HttpFilter =
  | HttpAccessFilter
  | NginxFilter
  | MiddlewareFilter
  | { readonly type: "requestHeaders"; readonly change: HttpHeaderChange }
  | { readonly type: "responseHeaders"; readonly change: HttpHeaderChange }
  /** Responds with a redirect. Absent fields keep the request's values. */
  | {
      readonly type: "redirect";
      readonly scheme?: "http" | "https";
      readonly host?: string;
      readonly port?: number;
      readonly path?: HttpPathChange;
      readonly status: number;
      /** True to skip the redirect if the visitor may have used HTTPS to reach a proxy in front of this one. */
      readonly onlyIfPlainHttp?: boolean;
      /** A query parameter that the redirect adds. A request that has it is not redirected again, so nothing loops. */
      readonly marker?: string;
    }
  | { readonly type: "rewrite"; readonly host?: string; readonly path?: HttpPathChange }
  /** Sends a copy of the request to another backend, and discards the response. */
  | { readonly type: "mirror"; readonly backend: HttpBackend; readonly percent?: number }
  | {
      readonly type: "cors";
      readonly origins: readonly string[];
      readonly methods: readonly string[];
      readonly headers: readonly string[];
      readonly exposed?: readonly string[];
      readonly credentials: boolean;
      readonly maxAgeSeconds?: number;
    }
  /** Sends a fixed response, such as for an ACME challenge or for a route whose access control cannot be enforced. */
  | { readonly type: "answer"; readonly status: number; readonly body?: string; readonly contentType?: string };

/** A change to the request's path. `value` is percent-encoded. */
export type HttpPathChange =
  | { readonly type: "full"; readonly value: string }
  /** Replaces the part that the route's prefix matched. */
  | { readonly type: "prefix"; readonly value: string }
  /**
   * The value may refer to capture groups of the route's regular expression, such as $1. This type appears only in
   * state files from versions before 0.6.0.
   */
  | { readonly type: "regex"; readonly value: string };

/** The problem of a port that is free, but that the proxy leaves to the host process that had it. */
export const keptPortProblem = (port: number) =>
  `port ${port} stays reserved, usually for a minute or two, in case the program that used it is only restarting`;
