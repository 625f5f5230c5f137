import type { HttpHost, HttpPathMatch, HttpRoute } from "./http_state.ts";

/** A route for a host: "shop.example.com", "*.example.com", or "" for every host. */
export interface HostRoute {
  readonly host: string;
  readonly route: HttpRoute;
}

const typeOrder: Readonly<Record<HttpPathMatch["type"], number>> = { exact: 0, prefix: 1, textPrefix: 1, regex: 1 };

/** Exact paths first, then the longest; then who asks for more of the request. Equals stay in their order: the older one first. */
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

/** Whether what holds for `pattern` holds for `host` too: "*.example.com" for "a.example.com" by one label. */
function covers(pattern: string, host: string): boolean {
  if (pattern === "" || pattern === host) return true;
  return pattern.startsWith("*.") && !host.startsWith("*.") && host.replace(/^[^.]+/, "") === pattern.slice(1);
}

/**
 * One table a host. The engine asks only the most exact one that fits, so each holds the rules of the less exact ones too, after its own: a rule
 * without a host holds for every host. `lastResorts` come after all rules.
 */
export function ingressHosts(rules: readonly HostRoute[], lastResorts: readonly HostRoute[]): HttpHost[] {
  const byHost = new Map<string, HttpRoute[]>();
  for (const { host, route } of rules) {
    const routes = byHost.get(host);
    if (routes) routes.push(route);
    else byHost.set(host, [route]);
  }
  for (const { host } of lastResorts) if (!byHost.has(host)) byHost.set(host, []);
  for (const routes of byHost.values()) routes.sort((a, b) => compareRoutes(a, b) || compareRegexes(a, b));
  return [...byHost.keys()].sort().map((name) => {
    const lessExact =
      name === "" ? [name] : name.startsWith("*.") ? [name, ""] : [name, `*${name.replace(/^[^.]+/, "")}`, ""];
    const routes = lessExact.flatMap((one) => byHost.get(one) ?? []);
    const fitting = lastResorts.filter(({ host }) => covers(host, name));
    fitting.sort((a, b) => b.host.length - a.host.length);
    return {
      name,
      ...(name.startsWith("*.") ? { wildcardLabels: "one" } : {}),
      routes: reachable([...routes, ...fitting.map(({ route }) => route)]),
    };
  });
}

/** What comes after a route that takes every call would never be asked. */
function reachable(routes: readonly HttpRoute[]): readonly HttpRoute[] {
  const last = routes.findIndex(
    ({ path, method, headers, query }) =>
      path.type === "prefix" && path.value === "/" && method === undefined && !headers?.length && !query?.length,
  );
  return last < 0 ? routes : routes.slice(0, last + 1);
}
