/**
 * Configuration types for the ingress proxy's ingress-nginx features. The Gateway API lacks these features, or defines
 * them differently.
 */

/** Text with nginx variables. */
export type HttpTemplate = readonly (string | HttpVariable)[];

export type HttpVariable =
  | { readonly variable: RequestVariable }
  /** A capture group of the route's regular expression. */
  | { readonly variable: "capture"; readonly group: number }
  /** A request header, cookie or query argument. The name is in lower case. */
  | { readonly variable: "header" | "cookie" | "arg"; readonly name: string };

/**
 * Variables with the same meaning as in nginx. The extra variable "host_port" is the Host header's port, such as
 * ":8080", or empty.
 */
export type RequestVariable =
  | "uri"
  | "request_uri"
  | "args"
  | "is_args"
  | "scheme"
  | "host"
  | "http_host"
  | "host_port"
  | "server_port"
  | "remote_addr"
  | "request_method";

export interface NginxQuery {
  readonly query?: HttpTemplate;
  /** Whether the client's query is appended. */
  readonly keepsQuery: boolean;
}

export interface NginxRewrite extends NginxQuery {
  readonly type: "nginxRewrite";
  /** The new path, not percent-encoded. */
  readonly path: HttpTemplate;
}

export interface NginxRedirect extends NginxQuery {
  readonly type: "nginxRedirect";
  readonly status: number;
  readonly url: HttpTemplate;
}

/** Sets a request header, or removes it if the value is empty. The name is in lower case, and may be "host". */
export interface NginxRequestHeader {
  readonly type: "nginxRequestHeader";
  readonly name: string;
  readonly value: HttpTemplate;
}

export interface NginxCors {
  readonly type: "nginxCors";
  /** The allowed origins, in lower case. "*" allows every origin. */
  readonly origins: readonly string[];
  /** The headers to add to every response for an allowed origin, in addition to Access-Control-Allow-Origin. */
  readonly headers: readonly { readonly name: string; readonly value: string }[];
}

export type NginxFilter = NginxRewrite | NginxRedirect | NginxRequestHeader | NginxCors;

/** Which requests go to a canary backend. */
export interface HttpCanary {
  /**
   * A header that selects the canary. Its name is in lower case. If neither `value` nor `pattern` is set, the header
   * value "always" selects the canary and "never" selects the main backend.
   */
  readonly header?: { readonly name: string; readonly value?: string; readonly pattern?: string };
  /** The name of a cookie. The value "always" selects the canary, and "never" selects the main backend. */
  readonly cookie?: string;
  /** The fraction of requests, from 0 to 1, that goes to the canary if neither the header nor the cookie decides. */
  readonly share: number;
}

/** A session affinity cookie. A client that sends it is routed to the same endpoint again. */
export interface AffinityCookie {
  readonly name: string;
  /** Default: "/". */
  readonly path?: string;
  readonly domain?: string;
  readonly maxAgeSeconds?: number;
  readonly expiresSeconds?: number;
  /** The cookie is always Secure over HTTPS. This makes it Secure over HTTP too. */
  readonly secure?: boolean;
  readonly sameSite?: "None" | "Lax" | "Strict";
  /** Omits SameSite=None for browsers that would reject the cookie. */
  readonly conditionalSameSiteNone?: boolean;
}
