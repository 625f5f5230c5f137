import type { HttpHost, HttpPathMatch, HttpRoute } from "./http_state.ts";
import { type HostOwners, namespaceOfRoute } from "./owners/host_owners.ts";

/** A route for a host: "shop.example.com", "*.example.com", or "" for every host. */
export interface HostRoute {
  readonly host: string;
  readonly route: HttpRoute;
}

const typeOrder: Readonly<Record<HttpPathMatch["type"], number>> = { exact: 0, prefix: 1, textPrefix: 1, regex: 1 };

/**
 * Sorts exact paths first, then longer paths, then routes with more conditions. Ties keep their input order, so the
 * oldest route stays first.
 */
export function compareRoutes(a: HttpRoute, b: HttpRoute): number {
  return (
    typeOrder[a.path.type] - typeOrder[b.path.type] ||
    b.path.value.length - a.path.value.length ||
    Number(b.path.type === "prefix") - Number(a.path.type === "prefix") ||
    Number(b.method !== undefined) - Number(a.method !== undefined) ||
    (b.headers?.length ?? 0) - (a.headers?.length ?? 0) ||
    (b.query?.length ?? 0) - (a.query?.length ?? 0)
  );
}

/** ingress-nginx tries regular expressions of equal length in reverse alphabetical order. */
function compareRegexes({ path: a }: HttpRoute, { path: b }: HttpRoute): number {
  if (a.type !== "regex" || b.type !== "regex") return Number(a.type === "regex") - Number(b.type === "regex");
  return a.value === b.value ? 0 : a.value > b.value ? -1 : 1;
}

/**
 * Builds one routing table for each host. The proxy consults only the most specific table, so each table also gets a
 * copy of the matching wildcard rules and host-less rules. If a namespace owns the host, rules from other namespaces
 * are copied only if the owner allows it. `fallbacks`, such as default backends, come after all rules.
 */
export function buildHostRouteTables(
  rules: readonly HostRoute[],
  fallbacks: readonly HostRoute[],
  owners: HostOwners,
): HttpHost[] {
  const byHost = new Map<string, HttpRoute[]>();
  for (const { host, route } of rules) {
    const routes = byHost.get(host);
    if (routes) routes.push(route);
    else byHost.set(host, [route]);
  }
  for (const { host } of fallbacks) if (!byHost.has(host)) byHost.set(host, []);
  for (const routes of byHost.values()) routes.sort((a, b) => compareRoutes(a, b) || compareRegexes(a, b));
  const fallbacksByHost = Map.groupBy(fallbacks, ({ host }) => host);
  // Also consider the hosts that a namespace owns but that have no Ingress rules. If such a host had no table, its
  // requests could match a wildcard or host-less route that the owner does not allow.
  return [...new Set([...byHost.keys(), ...owners.hosts()])].sort().flatMap((name) => {
    const candidates = [...new Set([name, name.replace(/^[^.]+/, "*"), ""])];
    const routes = [
      ...candidates.flatMap((host) => byHost.get(host) ?? []),
      ...candidates.flatMap((host) => fallbacksByHost.get(host)?.map(({ route }) => route) ?? []),
    ];
    const allowedRoutes = routes.filter((route) => {
      const namespace = namespaceOfRoute(route);
      return namespace === undefined || owners.allowsFallbackRoutes(namespace, name);
    });
    if (!byHost.has(name) && allowedRoutes.length === routes.length) return [];
    return {
      name,
      ...(name.startsWith("*.") ? { wildcardLabels: "one" } : {}),
      routes: dropUnreachableRoutes(allowedRoutes),
    };
  });
}

/** Drops all routes after the first catch-all route, because they are unreachable. */
function dropUnreachableRoutes(routes: readonly HttpRoute[]): readonly HttpRoute[] {
  const catchAllIndex = routes.findIndex(
    ({ path, method, headers, query }) =>
      path.type === "prefix" && path.value === "/" && method === undefined && !headers?.length && !query?.length,
  );
  return catchAllIndex < 0 ? routes : routes.slice(0, catchAllIndex + 1);
}
