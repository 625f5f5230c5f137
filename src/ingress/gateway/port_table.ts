import { compareRoutes } from "../hosts.ts";
import type { HttpBackend, HttpHost, HttpRoute, TlsRoute } from "../http_state.ts";
import { type HostOwners, namespaceOfRoute } from "../owners/host_owners.ts";
import { coversHost } from "./attachment.ts";
import type { ResolvedListener } from "./listeners.ts";

/**
 * Assigns a route to a listener. `host` is the intersection of one of the route's hostnames with the listener's
 * hostname. For example, "*.example.com" and "a.example.com" give "a.example.com".
 */
export interface RouteAssignment {
  readonly listener: ResolvedListener;
  readonly host: string;
  /** The hostname in the route's spec that matched `host`. A more specific hostname takes precedence. */
  readonly declaredHost: string;
}

export interface ListenerRoute extends RouteAssignment {
  readonly route: HttpRoute;
}

/** A TLSRoute, TCPRoute or UDPRoute. */
export interface ListenerStreamRoute extends RouteAssignment {
  readonly namespace: string;
  /** The route, as "kind/namespace/name". */
  readonly source: string;
  readonly backends: readonly HttpBackend[];
}

const wildcardRank = (host: string) => (host === "" ? 2 : host.startsWith("*.") ? 1 : 0);
export const bySpecificity = (a: string, b: string) => wildcardRank(a) - wildcardRank(b) || b.length - a.length;

/**
 * Returns, for each Gateway, the listener whose hostname best matches the host `name`.
 *
 * A ListenerSet can add listeners from another namespace to a Gateway. Such a listener is skipped if its namespace may
 * not serve the host. Otherwise, it could become the best match and hide the routes of the namespace that owns the
 * host.
 */
function bestListeners(
  listeners: readonly ResolvedListener[],
  name: string,
  owners: HostOwners,
): Set<ResolvedListener> {
  const bestByGateway = new Map<string, ResolvedListener>();
  for (const listener of listeners) {
    const { uid } = listener.gateway.metadata;
    const best = bestByGateway.get(uid);
    if (!coversHost(listener.hostname, name)) continue;
    const { namespace = "" } = listener.parent.metadata;
    if (namespace !== listener.gateway.metadata.namespace && !owners.allowsFallbackRoutes(namespace, name, listener.id))
      continue;
    if (best === undefined || bySpecificity(listener.hostname, best.hostname) < 0) bestByGateway.set(uid, listener);
  }
  return new Set(bestByGateway.values());
}

/**
 * Builds the per-host routing tables for one port. For each host, only a Gateway's best-matching listener applies.
 * Gateways share the node's address, so their routes are merged into one table. `assignments` must be sorted oldest
 * first.
 */
export function gatewayHosts(
  listeners: readonly ResolvedListener[],
  assignments: readonly ListenerRoute[],
  owners: HostOwners,
): HttpHost[] {
  const httpListeners = listeners.filter(({ spec }) => spec.protocol !== "TLS");
  if (httpListeners.length === 0) return [];
  const hostsOnPort = new Set([
    ...httpListeners.map(({ hostname }) => hostname),
    ...assignments.map(({ host }) => host),
  ]);
  const isWildcard = ({ host }: ListenerRoute) => wildcardRank(host) > 0;
  const wildcardRoutes = assignments.filter(isWildcard);
  const exactRoutesByHost = Map.groupBy(
    assignments.filter((assignment) => !isWildcard(assignment)),
    ({ host }) => host,
  );
  // Also consider the hosts that a namespace owns but that have no listener or route on this port. If a wildcard route
  // that is not allowed to serve such a host would match it, the host gets a separate table without that route.
  // Otherwise it needs no table.
  return [...new Set([...hostsOnPort, ...owners.hosts()])].sort().flatMap((name) => {
    const applicableListeners = bestListeners(httpListeners, name, owners);
    const matchingRoutes = [...(exactRoutesByHost.get(name) ?? []), ...wildcardRoutes].filter(
      ({ listener, host }) => applicableListeners.has(listener) && coversHost(host, name),
    );
    const allowedRoutes = matchingRoutes.filter(({ listener: { id, gateway }, route }) => {
      const namespace = namespaceOfRoute(route) ?? "";
      if (owners.allowsFallbackRoutes(namespace, name, id)) return true;
      return namespace === gateway.metadata.namespace && owners.isServedThrough(name, gateway.metadata.uid);
    });
    if (!hostsOnPort.has(name) && allowedRoutes.length === matchingRoutes.length) return [];
    allowedRoutes.sort((a, b) => byPrecedence(a, b) || compareRoutes(a.route, b.route));
    return {
      name,
      ...(name.startsWith("*.") ? { wildcardLabels: "many" } : {}),
      routes: allowedRoutes.map(({ route }) => route),
    };
  });
}

const byPrecedence = (a: RouteAssignment, b: RouteAssignment) =>
  bySpecificity(a.host, b.host) || bySpecificity(a.declaredHost, b.declaredHost);

/**
 * Builds the SNI table for one port's TLSRoutes. `assignments` must be sorted oldest first.
 *
 * A wildcard TLSRoute must not capture a host that belongs to another listener or namespace. Such a host gets an entry
 * with the mode "https", so the proxy handles its connections as ordinary HTTPS.
 */
export function tlsRoutesOf(
  listeners: readonly ResolvedListener[],
  assignments: readonly ListenerStreamRoute[],
  httpsHosts: readonly string[],
  owners: HostOwners,
): TlsRoute[] {
  const byHost = Map.groupBy(assignments, ({ host }) => host);
  const wildcardRoutes = assignments.filter(({ host }) => wildcardRank(host) > 0);
  const httpsHostSet = new Set(httpsHosts);
  const otherHosts = [...listeners.map(({ hostname }) => hostname), ...httpsHostSet, ...owners.hosts()];
  const hostsUnderWildcards = otherHosts.filter((name) => wildcardRoutes.some(({ host }) => coversHost(host, name)));
  return [...new Set([...byHost.keys(), ...hostsUnderWildcards])].sort().map((name) => {
    const applicableListeners = bestListeners(listeners, name, owners);
    const [best] = [...(byHost.get(name) ?? []), ...(httpsHostSet.has(name) ? [] : wildcardRoutes)]
      .filter(
        ({ listener, host, namespace }) =>
          applicableListeners.has(listener) &&
          coversHost(host, name) &&
          owners.allowsFallbackRoutes(namespace, name, listener.id),
      )
      .sort(byPrecedence);
    if (best === undefined) return { name, mode: "https", backends: [] };
    return { name, mode: best.listener.isPassthrough ? "passthrough" : "terminate", backends: best.backends };
  });
}
