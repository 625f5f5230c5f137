import { compareRoutes } from "../hosts.ts";
import type { HttpBackend, HttpHost, HttpRoute, TlsRoute } from "../http_state.ts";
import { type HostOwners, namespaceOfRoute } from "../owners/host_owners.ts";
import { coversHost } from "./attachment.ts";
import type { LiveListener } from "./listeners.ts";

/** A route at a listener, for one of the hosts that they have in common. */
export interface Placement {
  readonly listener: LiveListener;
  readonly host: string;
  /** The route's own hostname that matched `host`. A more specific one has precedence. */
  readonly declaredHost: string;
}

export interface ListenerRoute extends Placement {
  readonly route: HttpRoute;
}

/** A TLSRoute, TCPRoute or UDPRoute. */
export interface ListenerStream extends Placement {
  readonly namespace: string;
  readonly backends: readonly HttpBackend[];
}

const width = (host: string) => (host === "" ? 2 : host.startsWith("*.") ? 1 : 0);
export const bySpecificity = (a: string, b: string) => width(a) - width(b) || b.length - a.length;

/**
 * For each Gateway, the listener whose hostname matches `name` best. The wildcard of another namespace's ListenerSet is
 * ignored for a host that it may not serve, because it would hide the owner's routes.
 */
function bestListeners(listeners: readonly LiveListener[], name: string, owners: HostOwners): Set<LiveListener> {
  const bestOf = new Map<string, LiveListener>();
  for (const listener of listeners) {
    const { uid } = listener.gateway.metadata;
    const best = bestOf.get(uid);
    if (!coversHost(listener.hostname, name)) continue;
    const { namespace = "" } = listener.parent.metadata;
    if (namespace !== listener.gateway.metadata.namespace && !owners.reaches(namespace, name, listener.id)) continue;
    if (best === undefined || bySpecificity(listener.hostname, best.hostname) < 0) bestOf.set(uid, listener);
  }
  return new Set(bestOf.values());
}

/**
 * The hosts of one port. For each host, only a Gateway's best-matching listener applies. Gateways share the node's
 * address, so their routes are merged into one table. `placed` has the older routes first.
 */
export function gatewayHosts(
  listeners: readonly LiveListener[],
  placed: readonly ListenerRoute[],
  owners: HostOwners,
): HttpHost[] {
  const httpListeners = listeners.filter(({ spec }) => spec.protocol !== "TLS");
  if (httpListeners.length === 0) return [];
  const names = new Set([...httpListeners.map(({ hostname }) => hostname), ...placed.map(({ host }) => host)]);
  const isBroad = ({ host }: ListenerRoute) => width(host) > 0;
  const broad = placed.filter(isBroad);
  const exact = Map.groupBy(
    placed.filter((placement) => !isBroad(placement)),
    ({ host }) => host,
  );
  // Hosts without routes here are included, so that a table with another namespace's routes does not serve them.
  return [...new Set([...names, ...owners.hosts()])].sort().flatMap((name) => {
    const applicable = bestListeners(httpListeners, name, owners);
    const covering = [...(exact.get(name) ?? []), ...broad].filter(
      ({ listener, host }) => applicable.has(listener) && coversHost(host, name),
    );
    const admitted = covering.filter(({ listener, route }) =>
      owners.reaches(namespaceOfRoute(route) ?? "", name, listener.id),
    );
    if (!names.has(name) && admitted.length === covering.length) return [];
    admitted.sort((a, b) => byPrecedence(a, b) || compareRoutes(a.route, b.route));
    return {
      name,
      ...(name.startsWith("*.") ? { wildcardLabels: "many" } : {}),
      routes: admitted.map(({ route }) => route),
    };
  });
}

const byPrecedence = (a: Placement, b: Placement) =>
  bySpecificity(a.host, b.host) || bySpecificity(a.declaredHost, b.declaredHost);

/**
 * The TLSRoutes of one port. `placed` has the older routes first. The table also lists the names that a wildcard's
 * route must not get: those of other listeners, and those of other namespaces.
 */
export function tlsRoutesOf(
  listeners: readonly LiveListener[],
  placed: readonly ListenerStream[],
  httpsHosts: readonly string[],
  owners: HostOwners,
): TlsRoute[] {
  const byHost = Map.groupBy(placed, ({ host }) => host);
  const broad = placed.filter(({ host }) => width(host) > 0);
  const https = new Set(httpsHosts);
  const others = [...listeners.map(({ hostname }) => hostname), ...https, ...owners.hosts()];
  const covered = others.filter((name) => broad.some(({ host }) => coversHost(host, name)));
  return [...new Set([...byHost.keys(), ...covered])].sort().map((name) => {
    const applicable = bestListeners(listeners, name, owners);
    const [best] = [...(byHost.get(name) ?? []), ...(https.has(name) ? [] : broad)]
      .filter(
        ({ listener, host, namespace }) =>
          applicable.has(listener) && coversHost(host, name) && owners.reaches(namespace, name, listener.id),
      )
      .sort(byPrecedence);
    if (best === undefined) return { name, mode: "https", backends: [] };
    return { name, mode: best.listener.isPassthrough ? "passthrough" : "terminate", backends: best.backends };
  });
}
