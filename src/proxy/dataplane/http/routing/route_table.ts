import type { HttpHost, HttpRoute } from "../../../../ingress/http_state.ts";
import { literalPrefix } from "../../../../ingress/regex/regex_plan.ts";
import { isGuarded } from "../../../../ingress/route_guards.ts";
import { pathInterpretations } from "./path_interpretations.ts";
import type { Pattern } from "./pattern.ts";
import { normalisePath, pathOf, utf8ByteString } from "./request_path.ts";
import { type Condition, compilePathMatcher, conditionsOf, type RoutedRequest } from "./route_conditions.ts";

export { headerValue } from "./route_conditions.ts";

export interface Match<T> {
  readonly route: HttpRoute;
  /** The value that the `dataFor` callback of `RouteTable` returned for the route. */
  readonly data: T;
  /** The normalised request path, without the query. */
  readonly path: string;
  /** The match of a regular expression, followed by its groups. */
  readonly captures: readonly (string | undefined)[];
  /**
   * Other routes whose access control the request must also pass:
   * - More specific routes that also match the request, but come after `route` in the match order.
   * - Routes that match the path as a backend might interpret it, for example "/admin;x" as "/admin".
   */
  readonly alsoGuardedBy?: readonly Match<T>[];
}

/**
 * Why no route was selected:
 * - "none": no route matches.
 * - "badPath": the path climbs above the root or has an invalid escape, or backends could interpret it in too many ways
 *   to check.
 * - "tooLong": the path is too long to match against a regular expression.
 */
export type NoMatch = "none" | "badPath" | "tooLong";

interface Entry<T> {
  readonly route: HttpRoute;
  readonly data: T;
  readonly matchPath: Pattern;
  readonly conditions: readonly Condition[];
  /**
   * The routes that are more specific than this route, but are tried later. This route's regular expression may match
   * requests that are meant for them.
   */
  readonly shadowedEntries: Entry<T>[];
}

interface HostRoutes<T> {
  readonly entries: readonly Entry<T>[];
  /** Whether any route of the host has access control. */
  readonly hasAccessControl: boolean;
}

interface Wildcard<T> extends HostRoutes<T> {
  /** The host name without the "*", such as ".example.com". */
  readonly suffix: string;
  /** Whether the "*" matches only a single DNS label. */
  readonly isOneLabel: boolean;
}

/**
 * The hosts and routes of one listener. Await `pendingRe2Load()` before calling `find`, because the regular expression
 * library may still be loading.
 */
export class RouteTable<T> {
  readonly #exact = new Map<string, HostRoutes<T>>();
  /** The wildcard hosts, longest suffix first. */
  readonly #wildcards: Wildcard<T>[] = [];
  #defaultHost: HostRoutes<T> = { entries: [], hasAccessControl: false };

  constructor(hosts: readonly HttpHost[], dataFor: (route: HttpRoute) => T) {
    for (const { name, wildcardLabels, routes } of hosts) {
      const entries = routes.map((route) => entryOf(route, dataFor(route)));
      const host = { entries, hasAccessControl: routes.some(isGuarded) };
      if (host.hasAccessControl) recordShadowedRoutes(entries);
      if (name === "") this.#defaultHost = host;
      else if (name.startsWith("*."))
        this.#wildcards.push({ ...host, suffix: name.slice(1), isOneLabel: wildcardLabels === "one" });
      else this.#exact.set(name, host);
    }
    this.#wildcards.sort((a, b) => b.suffix.length - a.suffix.length);
  }

  find(request: RoutedRequest): Match<T> | NoMatch {
    const rawPath = pathOf(request.target);
    const path = normalisePath(rawPath);
    if (path === undefined) return "badPath";
    const { entries, hasAccessControl } = this.#routesOf(request.host);
    const match = firstMatch(entries, path, request);
    if (typeof match === "string" || !hasAccessControl) return match;

    // A backend may interpret the path differently from the proxy, for example "/admin;x" as "/admin". So look up the
    // route for each possible interpretation, and apply that route's access control too.
    const interpretations = pathInterpretations(rawPath);
    if (interpretations === undefined) return "badPath";
    const candidates = [...(match.alsoGuardedBy ?? [])];
    for (const interpretation of interpretations) {
      const other = interpretation === path ? "none" : firstMatch(entries, interpretation, request);
      if (other === "tooLong") return other;
      if (other !== "none") candidates.push(other, ...(other.alsoGuardedBy ?? []));
    }
    if (candidates.length === 0) return match;
    return { ...match, alsoGuardedBy: candidates.filter(({ route }) => route !== match.route && isGuarded(route)) };
  }

  /**
   * Finds a route by its key in the table called `hostName`, whatever its conditions. `isMatched` is false if the route
   * does not match the path of `target`.
   */
  findByKey(hostName: string, key: string, target: string): { match: Match<T>; isMatched: boolean } | undefined {
    const table = hostName === "" ? this.#defaultHost : this.#routesOf(hostName);
    const entries = table.entries.filter(({ route }) => route.key === key);
    const path = normalisePath(pathOf(target)) ?? "/";
    const entry = entries.find(({ matchPath }) => Array.isArray(matchPath(path))) ?? entries[0];
    if (entry === undefined) return undefined;
    const captures = entry.matchPath(path);
    const isMatched = captures !== undefined && captures !== "tooLong";
    return { match: { route: entry.route, data: entry.data, path, captures: isMatched ? captures : [] }, isMatched };
  }

  #routesOf(host: string): HostRoutes<T> {
    const exact = this.#exact.get(host);
    if (exact !== undefined) return exact;
    for (const wildcard of this.#wildcards) {
      const prefixLength = host.length - wildcard.suffix.length;
      if (prefixLength <= 0 || !host.endsWith(wildcard.suffix)) continue;
      if (!wildcard.isOneLabel || !host.slice(0, prefixLength).includes(".")) return wildcard;
    }
    return this.#defaultHost;
  }
}

function firstMatch<T>(
  entries: readonly Entry<T>[],
  path: string,
  request: RoutedRequest,
): Match<T> | "none" | "tooLong" {
  for (const { route, data, matchPath, conditions, shadowedEntries } of entries) {
    const captures = matchPath(path);
    if (captures === undefined) continue;
    if (captures === "tooLong") return captures;
    if (conditions.length > 0 && !conditions.every((condition) => condition(request))) continue;
    const shadowedMatch = shadowedEntries.length === 0 ? "none" : firstMatch(shadowedEntries, path, request);
    if (shadowedMatch === "none") return { route, data, path, captures };
    if (shadowedMatch === "tooLong") return shadowedMatch;
    return { route, data, path, captures, alsoGuardedBy: [shadowedMatch, ...(shadowedMatch.alsoGuardedBy ?? [])] };
  }
  return "none";
}

function entryOf<T>(route: HttpRoute, data: T): Entry<T> {
  const entry = { route, data, conditions: conditionsOf(route), shadowedEntries: [] };
  const matchPath = compilePathMatcher(route.path);
  if (matchPath !== undefined) return { ...entry, matchPath };
  if (!isGuarded(route)) return { ...entry, matchPath: () => undefined };
  // This route has access control and an unusable pattern. Skipping it would pass its requests to an unprotected route,
  // so respond with 503 to every path that the pattern could match.
  const prefix = utf8ByteString(literalPrefix(route.path.value)).toLowerCase();
  return {
    ...entry,
    route: { ...route, filters: [{ type: "answer", status: 503, body: "Service Unavailable\n" }] },
    matchPath: (path) => (path.toLowerCase().startsWith(prefix) ? [] : undefined),
  };
}

/**
 * Fills in each entry's `shadowedEntries`. Longer patterns are tried first, so an unprotected "/(.*)" receives the
 * requests that are meant for a protected "/api". Recording "/api" as shadowed makes its access control apply to those
 * requests anyway.
 */
function recordShadowedRoutes<T>(entries: readonly Entry<T>[]): void {
  const literalPrefixes = entries.map(({ route: { path } }) =>
    // Treat a dot without a quantifier, as in "/.env", as a literal dot, because that is almost always the intent.
    path.type === "regex" ? literalPrefix(path.value.replace(/(?<!\\)\.(?![*+?{])/g, "\\.")) : path.value,
  );
  for (const [at, { route, shadowedEntries }] of entries.entries()) {
    const literal = literalPrefixes[at] ?? "";
    if (literal === route.path.value) continue;
    const isShadowed = (otherIndex: number) =>
      otherIndex > at && (literalPrefixes[otherIndex]?.length ?? 0) > Math.max(1, literal.length);
    shadowedEntries.push(...entries.filter((_, otherIndex) => isShadowed(otherIndex)));
  }
}
