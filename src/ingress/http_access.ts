/**
 * The filters of a route that decide whether a request is served. An older proxy process rejects an unknown filter type
 * but ignores an unknown field, so a new restriction needs a new type.
 */
export type HttpAccessFilter =
  | AllowedSources
  | DeniedSources
  | BasicAuth
  | ForwardAuth
  | SatisfyAny
  | RateLimit
  | ClientCertificate;

/** Only these clients are served; others get 403. */
export interface AllowedSources {
  readonly type: "sources";
  /** CIDRs or addresses, IPv4 and IPv6. */
  readonly allowed: readonly string[];
}

/** These clients get 403. */
export interface DeniedSources {
  readonly type: "deniedSources";
  readonly denied: readonly string[];
}

/** 401 without a valid user name and password. The Authorization header is not forwarded. */
export interface BasicAuth {
  readonly type: "basicAuth";
  readonly realm: string;
  /** Lines of an htpasswd file. */
  readonly users: readonly string[];
}

/** A request is served if a subrequest to an authentication service gets a 2xx response. */
export type ForwardAuth = { readonly type: "forwardAuth" } & AuthService;

export type AuthService =
  | { readonly subrequest: AuthSubrequest; readonly backend: AuthBackend; readonly authority: string }
  /**
   * The proxy routes the subrequest itself, like a request for the same host. Only the routes of `ownHosts`, the hosts
   * of the protected Ingress, are considered.
   */
  | {
      readonly subrequest: AuthSubrequest;
      readonly ownHosts: readonly string[];
      /** Replaces the request's host. */
      readonly fixedHost?: string;
      readonly isSecure: boolean;
    };

/** The fields of HttpBackend that an authentication service uses. */
export interface AuthBackend {
  readonly key: string;
  readonly weight: number;
  readonly endpoints: readonly { readonly address: string; readonly port: number }[];
  readonly dnsName?: { readonly name: string; readonly port: number };
  readonly tls?: { readonly serverName?: string };
  readonly protocol: "http" | "https" | "h2c" | "h2";
}

/** Fields marked "template" may contain the variables of auth_variables.ts. */
export interface AuthSubrequest {
  readonly method: string;
  /** Template: path and query. */
  readonly target: string;
  /** Names in lower case, values are templates. They replace the default headers; an empty value removes a header. */
  readonly headers: readonly { readonly name: string; readonly value: string }[];
  /** Copied from the service's response to the request. Names in lower case. */
  readonly responseHeaders: readonly string[];
  /** Template: where a client is redirected instead of getting 401. */
  readonly signInUrl?: string;
  /** Whether the service's cookies are also set on error responses. */
  readonly alwaysSetCookie: boolean;
  readonly timeoutMs: number;
  readonly cache?: AuthCacheSettings;
}

export interface AuthCacheSettings {
  /** Template. */
  readonly key: string;
  /** The first that matches applies. Without `statuses`, it matches every status. */
  readonly durations: readonly { readonly statuses?: readonly number[]; readonly ms: number }[];
}

interface Alternatives {
  readonly type: "satisfyAny";
  readonly allowed?: readonly string[];
  /** Exceptions from `allowed`. These clients can still authenticate. */
  readonly denied?: readonly string[];
  readonly basicAuth?: BasicAuth;
}

/** A request is served if its source, its password or the authentication service admits it. */
export type SatisfyAny = Alternatives | (Alternatives & AuthService);

/** Limits for each client address. A request over a limit gets 503. */
export interface RateLimit {
  readonly type: "rateLimit";
  /** Routes with the same zone share their counters. */
  readonly zone: string;
  /** `burst`: how many requests may be ahead of the rate. */
  readonly rates: readonly { readonly requests: number; readonly perMs: number; readonly burst: number }[];
  /** Requests in flight. */
  readonly connections?: number;
  /** CIDRs of clients without limits. */
  readonly exempt: readonly string[];
}

/** Verifies the client's TLS certificate and describes it in the ssl-client-* request headers. */
export interface ClientCertificate {
  readonly type: "clientCertificate";
  /** PEM. */
  readonly ca: string;
  /** PEM. */
  readonly crl?: string;
  /** "any" admits every client, and only reports the result to the backend. */
  readonly verify: "on" | "optional" | "optional_no_ca" | "any";
  /** If every route of the host has this and the same CA, a client without a valid certificate is disconnected. */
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
  "satisfyAny",
  "rateLimit",
  "clientCertificate",
] satisfies HttpAccessFilter["type"][];
