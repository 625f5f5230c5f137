import { compareRoutes } from "../hosts.ts";
import type { HttpHost, HttpRoute } from "../http_state.ts";
import { type HostOwners, namespaceOfRoute } from "../owners/host_owners.ts";
import { coversHost } from "./attachment.ts";
import type { LiveListener } from "./listeners.ts";

/** A route at a listener, for one of the hosts that they have in common. */
export interface ListenerRoute {
  readonly listener: LiveListener;
  readonly host: string;
  readonly route: HttpRoute;
}

const width = (host: string) => (host === "" ? 2 : host.startsWith("*.") ? 1 : 0);
const byExactness = (a: string, b: string) => width(a) - width(b) || b.length - a.length;

/**
 * The hosts of one port. Of a Gateway's listeners only the one whose hostname fits a host best has a say for it; the Gateways share the node's
 * address, so their routes stand in one table. `placed` has the older routes first.
 */
export function gatewayHosts(
  listeners: readonly LiveListener[],
  placed: readonly ListenerRoute[],
  owners: HostOwners,
): HttpHost[] {
  const names = new Set([...listeners.map(({ hostname }) => hostname), ...placed.map(({ host }) => host)]);
  const isBroad = ({ host }: ListenerRoute) => width(host) > 0;
  const broad = placed.filter(isBroad);
  const exact = Map.groupBy(
    placed.filter((one) => !isBroad(one)),
    ({ host }) => host,
  );
  // Hosts without routes here are included, so that a table with another namespace's routes does not serve them.
  return [...new Set([...names, ...owners.hosts()])].sort().flatMap((name) => {
    const bestOf = new Map<string, LiveListener>();
    for (const listener of listeners) {
      const { uid } = listener.gateway.metadata;
      const best = bestOf.get(uid);
      if (!coversHost(listener.hostname, name)) continue;
      if (best === undefined || byExactness(listener.hostname, best.hostname) < 0) bestOf.set(uid, listener);
    }
    const asked = new Set(bestOf.values());
    const covering = [...(exact.get(name) ?? []), ...broad].filter(
      ({ listener, host }) => asked.has(listener) && coversHost(host, name),
    );
    const fitting = covering.filter(({ listener, route }) =>
      owners.reaches(namespaceOfRoute(route) ?? "", name, listener.id),
    );
    if (!names.has(name) && fitting.length === covering.length) return [];
    fitting.sort((a, b) => byExactness(a.host, b.host) || compareRoutes(a.route, b.route));
    return {
      name,
      ...(name.startsWith("*.") ? { wildcardLabels: "many" } : {}),
      routes: fitting.map(({ route }) => route),
    };
  });
}
