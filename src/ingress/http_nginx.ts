/** The parts of the proxy's state that reproduce ingress-nginx where it differs from the Gateway API. */

/** Text with nginx variables. */
export type HttpTemplate = readonly (string | HttpVariable)[];

export type HttpVariable =
  | { readonly variable: RequestVariable }
  /** A group of the route's regular expression. */
  | { readonly variable: "capture"; readonly group: number }
  /** The name is in lower case. */
  | { readonly variable: "header" | "cookie" | "arg"; readonly name: string };

/** nginx's variables of the same names. "host_port" is the ":8080" of the Host header, or empty. */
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
  /** Decoded. */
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
  /** In lower case. "*" allows every origin. */
  readonly origins: readonly string[];
  /** Set on every response to an allowed origin, besides Access-Control-Allow-Origin. */
  readonly headers: readonly { readonly name: string; readonly value: string }[];
}

export type NginxFilter = NginxRewrite | NginxRedirect | NginxRequestHeader | NginxCors;

/** Which requests go to a canary backend. */
export interface HttpCanary {
  /** Without `value` and `pattern`, the values "always" and "never" decide. The name is in lower case. */
  readonly header?: { readonly name: string; readonly value?: string; readonly pattern?: string };
  /** A cookie whose values "always" and "never" decide. */
  readonly cookie?: string;
  /** The share of the remaining requests, from 0 to 1. */
  readonly share: number;
}

/** A client that sends this cookie reaches the same endpoint again. */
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
