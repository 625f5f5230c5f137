/**
 * Limits how many routes one namespace can add to the routing tables, because every node rebuilds the tables on each
 * change.
 */

import type { KubeObject, Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import { routeKindOf } from "../../wherry_api/networking/ingress_route.ts";
import { routersAnnotation } from "../../wherry_api/networking/routers.ts";
import { classify } from "../annotations/catalog.ts";

/** The maximum number of routes per namespace. Ingresses and Gateway API routes are counted separately. */
export const maxRoutes = 10_000;
/**
 * Large annotations count towards the limit, because each route holds a copy of them. An Ingress path counts as one
 * route, plus one extra route for every 2 KiB of annotations and path text.
 */
const bytesPerExtraRoute = 2048;

/** The maximum size of the routes and certificates of all namespaces together. size_limit.ts enforces it. */
export const maxStateBytes = 16 * 1024 * 1024;

/** Identifies an object as "kind/namespace/name" in lower case. Its route keys start with this text. */
export const sourceKeyOf = (kind: string, { metadata }: Observed<KubeObject>): string =>
  `${kind.toLowerCase()}/${metadata.namespace}/${metadata.name}`;

export const ingressKeyOf = (ingress: Observed<Ingress>): string => sourceKeyOf(routeKindOf(ingress), ingress);

/**
 * Explains why the object with the key `sourceKey` is not served: `oversizedNamespace` uses more than its share of
 * `maxStateBytes`.
 */
export function tooLargeMessage(sourceKey: string, oversizedNamespace: string): string {
  const [kind, sourceNamespace] = sourceKey.split("/");
  const subject = kind === "gateway" || kind === "listenerset" ? "its certificates are not served" : "not served";
  return (
    `${subject}${oversizedNamespace === sourceNamespace ? "" : ` on the hosts of namespace "${oversizedNamespace}"`}: the cluster's routes ` +
    `and certificates exceed the limit of ${maxStateBytes >> 20} MiB, and namespace "${oversizedNamespace}" uses more than its ` +
    "share. In that namespace, remove routes, or shrink the Secrets, ConfigMaps and annotations that they use"
  );
}

export const routeLimitMessage =
  `a namespace can have ${maxRoutes} routes, and this one has more. A rule without a host counts once for each ` +
  "host of the namespace. Remove rules, or move some hosts to another namespace";

/**
 * Counts a namespace's routes. A route without a host, or with a wildcard, counts once per host, because it is copied
 * into each host's table.
 */
export class RouteCounter {
  readonly #hosts = new Set<string>();
  #exactHostRoutes = 0;
  #wildcardRoutes = 0;

  /** Adds the routes and returns true, unless they would exceed the limit. */
  tryAdd(rules: readonly { readonly host: string; readonly routes: number }[]): boolean {
    const newHosts = new Set(rules.map(({ host }) => host).filter((host) => !this.#hosts.has(host)));
    let exactHostRoutes = this.#exactHostRoutes;
    let wildcardRoutes = this.#wildcardRoutes;
    for (const { host, routes } of rules) {
      if (host === "" || host.startsWith("*.")) wildcardRoutes += routes;
      else exactHostRoutes += routes;
    }
    if (exactHostRoutes + wildcardRoutes * (this.#hosts.size + newHosts.size) > maxRoutes) return false;
    [this.#exactHostRoutes, this.#wildcardRoutes] = [exactHostRoutes, wildcardRoutes];
    for (const host of newHosts) this.#hosts.add(host);
    return true;
  }
}

/**
 * Returns the Ingresses that are not served because of the limit. Smaller Ingresses are served first, with ties going
 * to the older Ingress.
 */
export function ingressesOverRouteLimit(candidates: readonly Observed<Ingress>[]): ReadonlySet<Observed<Ingress>> {
  const overLimit = new Set<Observed<Ingress>>();
  for (const ingresses of Map.groupBy(candidates, ({ metadata }) => metadata.namespace).values()) {
    const counter = new RouteCounter();
    const routeCounts = ingresses
      .map(countRoutes)
      .sort((a, b) => a.totalRoutes - b.totalRoutes || (a.ageSortKey < b.ageSortKey ? -1 : 1));
    const dropped = routeCounts.filter(({ rules }) => !counter.tryAdd(rules));
    for (const { ingress } of dropped) overLimit.add(ingress);
    // If a dropped Ingress had access control, also drop the namespace's other Ingresses that match its hosts.
    // Otherwise, requests for the protected paths could fall through to an unprotected route.
    const protectedHosts = new Set(
      dropped.flatMap(({ rules, hasAccessControl }) => (hasAccessControl ? rules.map(({ host }) => host) : [])),
    );
    if (protectedHosts.size === 0) continue;
    const overlaps = (host: string) => host === "" || host.startsWith("*.") || protectedHosts.has(host);
    for (const { ingress, rules } of routeCounts) if (rules.some(({ host }) => overlaps(host))) overLimit.add(ingress);
  }
  return overLimit;
}

interface IngressRouteCount {
  readonly ingress: Observed<Ingress>;
  readonly rules: readonly { readonly host: string; readonly routes: number }[];
  readonly totalRoutes: number;
  /** A sort key that puts older Ingresses first. */
  readonly ageSortKey: string;
  /** Whether the Ingress has access-control annotations. */
  readonly hasAccessControl: boolean;
}

const routeCountCache = new WeakMap<Observed<Ingress>, IngressRouteCount>();

export const hasAccessControl = (ingress: Observed<Ingress>): boolean => countRoutes(ingress).hasAccessControl;

function countRoutes(ingress: Observed<Ingress>): IngressRouteCount {
  const cached = routeCountCache.get(ingress);
  if (cached !== undefined) return cached;
  const { metadata, spec } = ingress;
  const settings = Object.entries(metadata.annotations ?? {}).filter(([key]) => classify(key) !== undefined);
  const settingBytes = settings.reduce((sum, [, value]) => sum + value.length, 0);
  const routesForPath = (path = "") => 1 + Math.floor((settingBytes + path.length) / bytesPerExtraRoute);
  const rules = (spec.rules ?? []).map(({ host = "", http }) => ({
    host: host.toLowerCase(),
    routes: http?.paths.reduce((sum, { path }) => sum + routesForPath(path), 0) ?? routesForPath(),
  }));
  if (spec.defaultBackend !== undefined) rules.push({ host: "", routes: routesForPath() });
  // Each TLS entry counts as four routes, because every node has to watch the entry's Secret.
  if (spec.tls?.length) rules.push({ host: `(tls of ${metadata.name})`, routes: spec.tls.length * 4 });
  const routeCount = {
    ingress,
    rules,
    totalRoutes: rules.reduce((sum, { routes }) => sum + routes, 0),
    ageSortKey: `${metadata.creationTimestamp} ${metadata.name}`,
    hasAccessControl:
      settings.some(([key]) => classify(key)?.restrictsAccess) || routersAnnotation in (metadata.annotations ?? {}),
  };
  routeCountCache.set(ingress, routeCount);
  return routeCount;
}
