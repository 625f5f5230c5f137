import type { HttpAccessFilter } from "./http_access.ts";
import type { AffinityCookie, HttpCanary, HttpTemplate, NginxFilter } from "./http_nginx.ts";
import type { HttpSettings } from "./http_settings.ts";

/**
 * The desired state of a node's ingress proxy: Ingresses and Gateways, fully resolved. It is always complete.
 * `ingress/` computes it from API objects (pure), and `proxy/dataplane/http/` applies it in the proxy process, which
 * outlives the control plane.
 */
export interface HttpState {
  readonly listeners: readonly HttpListener[];
  /** By name, for listeners with TLS. The first whose hosts fit the name that the client asks for; without one, the engine's own, self-signed. */
  readonly certificates: readonly HttpCertificate[];
  /** If a setting is absent, its default applies. */
  readonly settings?: Partial<HttpSettings>;
  /** A Gateway has a TCP or UDP listener. The node then reports IngressReady even without a port for HTTP. */
  readonly hasForwardedPorts?: true;
  /** The proxy never connects to these. */
  readonly restrictedFrontends?: RestrictedFrontends;
}

/** Where the kernel forwards TCP to pods that have a NetworkPolicy. */
export interface RestrictedFrontends {
  /** "ADDRESS:PORT" */
  readonly addressed: readonly string[];
  /** On every address of this host, and on `nodeAddresses`. */
  readonly nodePorts: readonly number[];
  readonly nodeAddresses: readonly string[];
}

/** A port of the node, on every address of it or on one. */
export interface HttpListener {
  readonly port: number;
  /** If absent, every IPv4 and IPv6 address. */
  readonly address?: string;
  /** By what clients call it, where a Service leads them here from another port. Absent: `port`. */
  readonly publicPort?: number;
  readonly tls: boolean;
  /** Each host once; the most exact fitting one is asked, and no other: "shop.example.com", then "*.example.com", then "". */
  readonly hosts: readonly HttpHost[];
  /** The TLSRoutes of a port with `tls`. The most exact name that matches the client's SNI applies. */
  readonly tlsRoutes?: readonly TlsRoute[];
  /** The port belongs to another process, so the proxy must not open it even while it is free. Reported as its problem. */
  readonly unavailable?: string;
}

export interface TlsRoute {
  /** In lower case. "*.example.com" matches one label or more. */
  readonly name: string;
  /** "https" exempts the name from a wildcard's route: `hosts` serves it. */
  readonly mode: "passthrough" | "terminate" | "https";
  /** By weight. The connection is reset if the chosen backend has no endpoint. Their only filters are "sources". */
  readonly backends: readonly HttpBackend[];
}

export interface HttpCertificate {
  /** Set if the proxy presents the certificate to backends. It then has no hosts. */
  readonly id?: string;
  /** In lower case; "*.example.com" fits one label. */
  readonly hosts: readonly string[];
  /** PEM, the whole chain. */
  readonly certificate: string;
  readonly key: string;
}

export interface HttpHost {
  /** In lower case; "*.example.com" for one label or more (`labels`: one only, as Ingress has it); "" for every host. */
  readonly name: string;
  readonly wildcardLabels?: "one" | "many";
  /** In the order in which they are tried: the first that fits answers. None fits: 404. */
  readonly routes: readonly HttpRoute[];
}

export interface HttpRoute {
  /** "ingress/namespace/name/0", for logs and figures. */
  readonly key: string;
  readonly path: HttpPathMatch;
  /** Absent: every method. */
  readonly method?: string;
  /** All must fit. Names in lower case. */
  readonly headers?: readonly HttpValueMatch[];
  readonly query?: readonly HttpValueMatch[];
  /** In this order, before the request goes on. */
  readonly filters?: readonly HttpFilter[];
  /** By weight. Empty and without a filter that answers: 500 as the Gateway API has it; one without endpoints: 503. */
  readonly backends: readonly HttpBackend[];
  /** Of the client's body; absent: no limit. 413 beyond it. */
  readonly maxBodyBytes?: number;
  /** Between two reads from the backend, counted from the end of the request. It also limits an idle WebSocket. */
  readonly readTimeoutMs?: number;
  /** How long the backend may accept nothing of the request body. */
  readonly sendTimeoutMs?: number;
  /** When another endpoint is tried. A non-idempotent request is never resent once a byte of it was written. */
  readonly retries?: { readonly maxAttempts?: number; readonly timeoutMs?: number };
  /** The Gateway API's retries, which replace `retries`. `attempts` does not count the first. */
  readonly retryPolicy?: { readonly attempts: number; readonly codes: readonly number[]; readonly backoffMs: number };
  /** From the start of an attempt until the response headers: 504. */
  readonly responseTimeoutMs?: number;
  /** For the whole exchange. */
  readonly requestTimeoutMs?: number;
  readonly connectTimeoutMs?: number;
}

export type HttpPathMatch =
  | { readonly type: "exact"; readonly value: string }
  /** Element by element: "/foo" fits "/foo", "/foo/" and "/foo/bar", not "/foobar". */
  | { readonly type: "prefix"; readonly value: string }
  /** Character by character: "/foo" also matches "/foobar". */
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
  /** Ready ones only. */
  readonly endpoints: readonly { readonly address: string; readonly port: number }[];
  /** A host outside the cluster, in place of `endpoints`. The proxy resolves the name and follows changes. */
  readonly dnsName?: { readonly name: string; readonly port: number };
  /** For "https" and "h2". Without `verify`, any certificate is accepted. */
  readonly tls?: {
    /** Sent as SNI. */
    readonly serverName?: string;
    readonly verify?: BackendVerification;
    /** The `id` of the certificate to present. */
    readonly clientCertificate?: string;
  };
  /** What its pods speak; "h2c" for gRPC. */
  readonly protocol: "http" | "https" | "h2c" | "h2";
  readonly filters?: readonly HttpFilter[];
  readonly affinityCookie?: AffinityCookie;
  /** Requests with the same key reach the same endpoint. */
  readonly hashBy?: HttpTemplate;
  /** It takes these requests from the route's first backend. Its weight is 0. */
  readonly canary?: HttpCanary;
}

/** The certificate must be valid for `name`, and signed by `ca` (PEM) or else by a public CA. */
export interface BackendVerification {
  readonly name: string;
  readonly ca?: string;
  /** If present, one of these must match instead of `name`. */
  readonly altNames?: readonly { readonly type: "DNS" | "URI"; readonly value: string }[];
}

export interface HttpHeaderChange {
  readonly set?: readonly { readonly name: string; readonly value: string }[];
  readonly add?: readonly { readonly name: string; readonly value: string }[];
  readonly remove?: readonly string[];
  /** For a response: applies only to these status codes. */
  readonly statuses?: readonly number[];
}

export type HttpFilter =
  | HttpAccessFilter
  | NginxFilter
  | { readonly type: "requestHeaders"; readonly change: HttpHeaderChange }
  | { readonly type: "responseHeaders"; readonly change: HttpHeaderChange }
  /** Absent parts stay the request's. Answers by itself. */
  | {
      readonly type: "redirect";
      readonly scheme?: "http" | "https";
      readonly host?: string;
      readonly port?: number;
      readonly path?: HttpPathChange;
      readonly status: number;
    }
  | { readonly type: "rewrite"; readonly host?: string; readonly path?: HttpPathChange }
  /** A copy of the request to others, whose answer nobody reads. */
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
  /** Answers by itself: an authority's challenge, or a fault that people shall see. */
  | { readonly type: "answer"; readonly status: number; readonly body?: string; readonly contentType?: string };

/** The value is percent-encoded. */
export type HttpPathChange =
  | { readonly type: "full"; readonly value: string }
  /** What the route's prefix matched is replaced. */
  | { readonly type: "prefix"; readonly value: string }
  /** With $1 … of the route's regular expression. Only in state files of earlier releases. */
  | { readonly type: "regex"; readonly value: string };
