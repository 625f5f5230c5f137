/** The filters for those of Traefik's middlewares that do not restrict access. Each sees what earlier ones changed. */

interface Header {
  readonly name: string;
  readonly value: string;
}

/** Removes dot segments and repeated slashes from the path, and the headers that only Traefik may set. */
export interface SanitizeRequest {
  readonly type: "sanitizeRequest";
}

/** Removes the first of the prefixes that the path has, and names it in X-Forwarded-Prefix. */
export interface StripPrefix {
  readonly type: "stripPrefix";
  readonly prefixes: readonly string[];
}

export interface AddPrefix {
  readonly type: "addPrefix";
  readonly prefix: string;
}

/** Redirects unless the request already has the scheme and the port. `port` is empty or like ":8443". */
export interface RedirectScheme {
  readonly type: "redirectScheme";
  readonly scheme: string;
  readonly port: string;
  readonly isPermanent: boolean;
}

/** Replaces every match in the request's URL, and redirects if that changes it. */
export interface RedirectRegex {
  readonly type: "redirectRegex";
  readonly pattern: string;
  /** A number stands for that capture group. */
  readonly replacement: readonly (string | number)[];
  readonly isPermanent: boolean;
}

/** Changes the response after all later filters have, because a middleware wraps those that follow it. */
export interface OuterHeaders {
  readonly type: "outerHeaders";
  readonly set: readonly Header[];
  readonly remove: readonly string[];
  /** If present, the filter applies only over HTTPS, or if the request has one of these headers. */
  readonly secureIf?: readonly Header[];
}

export interface TraefikCors {
  readonly type: "traefikCors";
  readonly origins: readonly string[];
  readonly originPatterns: readonly string[];
  /** The headers of a preflight response and of other responses, whatever the origin. */
  readonly preflight: readonly Header[];
  readonly headers: readonly Header[];
  readonly addsVary: boolean;
}

/** Compresses the response with gzip. */
export interface Compress {
  readonly type: "compress";
  readonly minBytes: number;
  /** Media types. An empty `included` stands for all. */
  readonly included: readonly string[];
  readonly excluded: readonly string[];
  /** Whether a request without Accept-Encoding gets gzip too. */
  readonly isDefault: boolean;
}

export type MiddlewareFilter =
  SanitizeRequest | StripPrefix | AddPrefix | RedirectScheme | RedirectRegex | OuterHeaders | TraefikCors | Compress;

export const middlewareFilterTypes: readonly string[] = [
  "sanitizeRequest",
  "stripPrefix",
  "addPrefix",
  "redirectScheme",
  "redirectRegex",
  "outerHeaders",
  "traefikCors",
  "compress",
] satisfies MiddlewareFilter["type"][];

/** The patterns for the first match of `redirectRegex`, and for a later one. Group 1 is the match. */
export const searchPatterns = (pattern: string): [first: string, next: string] => [
  `(${pattern})`,
  `[\\s\\S](${pattern})`,
];
