/**
 * The route filters that decide whether a request is served.
 *
 * Add each new restriction as a new filter type, never as a new field. A proxy of the previous version rejects an
 * unknown type, but would silently ignore an unknown field.
 */
export type HttpAccessFilter =
  | AllowedSources
  | DeniedSources
  | BasicAuth
  | ForwardAuth
  | TraefikForwardAuth
  | SatisfyAny
  | RateLimit
  | ClientCertificateFilter;

/** Only these clients are served; others get 403. */
export interface AllowedSources {
  readonly type: "sources";
  /** CIDRs or addresses, IPv4 and IPv6. */
  readonly allowed: readonly string[];
  /** Replaces 403. */
  readonly status?: number;
}

/** These clients get 403. */
export interface DeniedSources {
  readonly type: "deniedSources";
  readonly denied: readonly string[];
}

/** Responds with 401 unless the request has a valid user name and password. */
export interface BasicAuth {
  readonly type: "basicAuth";
  readonly realm: string;
  /** Lines of an htpasswd file. */
  readonly users: readonly string[];
  /** Whether the Authorization header is forwarded. */
  readonly keepsHeader?: boolean;
  /** The header that tells the backend the user's name, in lower case. */
  readonly userHeader?: string;
}

/** A request is served if a subrequest gets 2xx. Otherwise the client gets that response. Names are in lower case. */
export interface TraefikForwardAuth {
  readonly type: "traefikForwardAuth";
  readonly backend: AuthBackend;
  readonly url: string;
  /** Whether the X-Forwarded-* headers that an earlier middleware has set are passed on. A client's never are. */
  readonly trustsEarlierHeaders: boolean;
  /** The headers to send. Empty stands for all. */
  readonly requestHeaders: readonly string[];
  /** The response's headers that replace the request's. */
  readonly responseHeaders: readonly string[];
  readonly responseHeaderPattern?: string;
  /** The names of the response's cookies that an admitted client gets. */
  readonly cookies: readonly string[];
  readonly signInUrl?: string;
  /** Unless set, a relative Location is resolved against `url`. */
  readonly keepsLocation: boolean;
  readonly keepsMethod: boolean;
  readonly maxBodyBytes?: number;
}

/** A request is served if a subrequest to an authentication service gets a 2xx response. */
export type ForwardAuth = { readonly type: "forwardAuth" } & AuthService;

export type AuthService =
  | { readonly subrequest: AuthSubrequest; readonly backend: AuthBackend; readonly authority: string }
  /**
   * In this variant, the authentication service is behind the same ingress proxy, which routes the subrequest
   * internally. The subrequest may go only to the hosts of the protected Ingress, listed in `ownHosts`.
   */
  | {
      readonly subrequest: AuthSubrequest;
      readonly ownHosts: readonly string[];
      /** The host to use instead of the request's host. */
      readonly fixedHost?: string;
      readonly isSecure: boolean;
    };

/** The fields of HttpBackend that an authentication service uses. */
export interface AuthBackend {
  readonly key: string;
  readonly weight: number;
  readonly endpoints: readonly { readonly address: string; readonly port: number }[];
  readonly dnsName?: { readonly name: string; readonly port: number };
  readonly tls?: { readonly serverName?: string; readonly verify?: { readonly name: string } };
  readonly protocol: "http" | "https" | "h2c" | "h2";
}

/**
 * The request that the proxy sends to the authentication service. Fields marked "template" may contain the variables
 * defined in auth_variables.ts.
 */
export interface AuthSubrequest {
  readonly method: string;
  /** Template: path and query. */
  readonly target: string;
  /**
   * Headers for the subrequest, with lower-case names and template values. They replace the default headers, and an
   * empty value removes a header.
   */
  readonly headers: readonly { readonly name: string; readonly value: string }[];
  /** The lower-case names of the headers to copy from the authentication service's response to the original request. */
  readonly responseHeaders: readonly string[];
  /** Template: where a client is redirected instead of getting 401. */
  readonly signInUrl?: string;
  /** Whether the authentication service's Set-Cookie headers are passed to the client even in an error response. */
  readonly alwaysSetCookie: boolean;
  readonly timeoutMs: number;
  readonly cache?: AuthCacheSettings;
}

export interface AuthCacheSettings {
  /** Template: the cache key. */
  readonly key: string;
  /**
   * How long to cache a response, by status. The first matching entry applies, and an entry without `statuses` matches
   * every status.
   */
  readonly durations: readonly { readonly statuses?: readonly number[]; readonly ms: number }[];
}

interface SatisfyAnyBase {
  readonly type: "satisfyAny";
  readonly allowed?: readonly string[];
  /** Address ranges that are excluded from `allowed`. These clients can still get access by authenticating. */
  readonly denied?: readonly string[];
  readonly basicAuth?: BasicAuth;
}

/** A request is served if it passes any one of the checks: source address, password or authentication service. */
export type SatisfyAny = SatisfyAnyBase | (SatisfyAnyBase & AuthService);

/** Limits for each client address. A request over a limit gets 503. */
export interface RateLimit {
  readonly type: "rateLimit";
  /** Routes with the same zone share their counters. */
  readonly zone: string;
  /** The rate limits. `burst` is the number of requests that may exceed the rate. */
  readonly rates: readonly { readonly requests: number; readonly perMs: number; readonly burst: number }[];
  /** The maximum number of requests in flight. */
  readonly connections?: number;
  /** The CIDRs of clients that are exempt from the limits. */
  readonly exempt: readonly string[];
  /** Replaces 503 for a request over a rate. */
  readonly status?: number;
}

/** Verifies the client's TLS certificate and describes it in the ssl-client-* request headers. */
export interface ClientCertificateFilter {
  readonly type: "clientCertificate";
  /**
   * The trusted CA certificates, in PEM format. If the PEM text is large, it is stored once in `HttpState.sharedPems`,
   * and this field holds the lookup key instead. The same applies to `crl`.
   */
  readonly ca: string;
  /** The certificate revocation lists, in PEM format. */
  readonly crl?: string;
  /**
   * "on", "optional" and "optional_no_ca" work as in nginx's ssl_verify_client. "any" admits every client, and only
   * reports the verification result to the backend.
   */
  readonly verify: "on" | "optional" | "optional_no_ca" | "any";
  /**
   * Disconnects a client without a valid certificate at the TLS handshake. Takes effect only if every route of the host
   * sets this field and has the same CA.
   */
  readonly inHandshake?: true;
  /** The maximum number of intermediate CAs. */
  readonly depth: number;
  /** A regular expression that must match part of the subject (RFC 2253). */
  readonly subjectPattern?: string;
  /** Where a client with a missing or invalid certificate is redirected instead of getting 400. */
  readonly errorPage?: string;
  readonly passCertificate: boolean;
}

export const clientCertificateHeaders: readonly string[] = [
  "ssl-client-cert",
  "ssl-client-verify",
  "ssl-client-subject-dn",
  "ssl-client-issuer-dn",
];

export const accessFilterTypes: readonly string[] = [
  "sources",
  "deniedSources",
  "basicAuth",
  "forwardAuth",
  "traefikForwardAuth",
  "satisfyAny",
  "rateLimit",
  "clientCertificate",
] satisfies HttpAccessFilter["type"][];
