/**
 * Applies client certificate requirements per host. As in ingress-nginx, if one Ingress requires client certificates,
 * the other routes of its host require them too. If several namespaces share a host, one of them is the host's owner:
 * - A requirement from the owner applies to all routes of the host.
 * - A requirement from another namespace applies only to that namespace's routes.
 */

import { isDeepStrictEqual } from "node:util";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import type { HttpFilter, HttpHost, HttpRoute } from "../http_state.ts";
import { isChallengePath } from "../managed_tls.ts";
import { type HostOwners, namespaceOfRoute } from "../owners/host_owners.ts";
import { describeIngress, type Report } from "../report.ts";
import { clientCertificateFilter } from "./client_certificates.ts";
import { hostsOf } from "./closed_hosts.ts";
import { closedRouteEventReason, closedRouteFilter } from "./closing.ts";
import type { AnnotationContext } from "./context.ts";
import { Annotations } from "./reader.ts";

interface Requirement {
  readonly source: Observed<Ingress>;
  /**
   * The filter to add to the host's routes. If the requirement cannot be enforced, this is `closedRouteFilter`, which
   * returns 503.
   */
  readonly filter: HttpFilter;
}

/**
 * Returns a function that adds the client certificate filters to a listener's routing table. Also reports an event on
 * each Ingress that is affected by another Ingress's conflicting or unenforceable requirement.
 */
export function createClientCertificateEnforcer(
  servedIngresses: readonly Observed<Ingress>[],
  objects: AnnotationContext["objects"],
  owners: HostOwners,
  reporterFor: (ingress: Observed<Ingress>) => Report,
): (hosts: readonly HttpHost[], isSecure: boolean) => readonly HttpHost[] {
  const requirements = new Map<string, Requirement>();
  const filters = new Map(servedIngresses.map((ingress) => [ingress, filterOf(ingress, objects)]));
  // Keep one requirement per namespace and host, normally that of the oldest Ingress. A requirement that cannot be
  // enforced takes precedence, so that the affected routes return 503.
  for (const [source, filter] of filters)
    if (filter !== undefined)
      for (const key of hostsOf(source).map((host) => `${source.metadata.namespace} ${host}`))
        if (filter === closedRouteFilter || !requirements.has(key)) requirements.set(key, { source, filter });
  if (requirements.size === 0) return (hosts) => hosts;
  const requirementsOf: RequirementLookup = (namespace, host) =>
    [...new Set([namespace, owners.ownerOf(host)])].flatMap(
      (candidate) => requirements.get(`${candidate} ${host}`) ?? [],
    );
  for (const [ingress, routeFilter] of filters)
    if (routeFilter !== closedRouteFilter)
      for (const host of hostsOf(ingress))
        for (const requirement of requirementsOf(ingress.metadata.namespace, host)) {
          const otherIngress = describeIngress(requirement.source, ingress.metadata.namespace);
          reportRequirementProblem(host, otherIngress, requirement.filter, routeFilter, reporterFor(ingress));
        }
  return (hosts, isSecure) => applyRequirements(hosts, requirementsOf, isSecure);
}

/** Looks up the requirements for a namespace's routes on a host: first the namespace's own, then the host owner's. */
type RequirementLookup = (namespace: string | undefined, host: string) => Requirement[];

function filterOf(ingress: Observed<Ingress>, objects: AnnotationContext["objects"]): HttpFilter | undefined {
  const annotations = new Annotations(ingress.metadata.annotations ?? {});
  const certificateProblems = () =>
    annotations.summarizeUnapplied().unenforcedAccessRules.filter((entry) => /^\S*\/auth-tls-/.test(entry));
  const filter = clientCertificateFilter(annotations, { ingress, objects, report() {} });
  if (annotations.has("auth-tls-secret") && certificateProblems().length > 0) return closedRouteFilter;
  return filter?.type === "clientCertificate" ? filter : undefined;
}

function reportRequirementProblem(
  host: string,
  otherIngress: string,
  hostFilter: HttpFilter,
  routeFilter: HttpFilter | undefined,
  report: Report,
) {
  const name = host || "the default host";
  if (hostFilter === closedRouteFilter)
    report(
      closedRouteEventReason,
      `${name} returns 503 because ${otherIngress} requires client certificates for the whole host, which cannot be enforced`,
      undefined,
      { advice: "Fix that Ingress" },
    );
  else if (routeFilter !== undefined && !isDeepStrictEqual(routeFilter, hostFilter))
    report(
      "ClientCertificateConflict",
      `the older ${otherIngress} has other auth-tls-* settings for ${name}. Both apply, so a client must satisfy both. Use the same settings`,
    );
}

function applyRequirements(
  hosts: readonly HttpHost[],
  requirementsOf: RequirementLookup,
  isSecure: boolean,
): HttpHost[] {
  // The routes of a wildcard host or of the default host ("") also appear as copies under more specific hosts. A copy
  // must inherit the original route's requirements, so index the requirements by route key.
  const defaultHostRouteKeys = new Set(hosts.find(({ name }) => name === "")?.routes.map(({ key }) => key));
  const inheritedRequirements = new Map<string, Requirement[]>();
  for (const { name, routes } of hosts) {
    if (name !== "" && !name.startsWith("*.")) continue;
    for (const route of routes) {
      const wildcardRequirements = requirementsOf(namespaceOfRoute(route), name);
      if (wildcardRequirements.length > 0 && (name === "" || !defaultHostRouteKeys.has(route.key)))
        inheritedRequirements.set(route.key, wildcardRequirements);
    }
  }
  return hosts.map((host) => ({
    ...host,
    routes: host.routes.map((route) => {
      if (!isSecure && isOpenOverHttp(route)) return route;
      const namespace = namespaceOfRoute(route);
      const hostRequirements = requirementsOf(namespace, host.name);
      // Only the route's own namespace may override an inherited requirement. Otherwise, any namespace that shares the
      // host could remove the route's protection.
      const overridesInherited = hostRequirements.some(({ source }) => source.metadata.namespace === namespace);
      const routeRequirements = overridesInherited
        ? hostRequirements
        : [...(inheritedRequirements.get(route.key) ?? []), ...hostRequirements];
      return routeRequirements.reduce((guarded, { filter }) => withFilter(guarded, filter), route);
    }),
  }));
}

/**
 * Whether the route needs no client certificate over plain HTTP: an ACME challenge, or a redirect such as the one to
 * HTTPS.
 */
function isOpenOverHttp({ key, path, backends }: HttpRoute): boolean {
  return key.startsWith("acme/") || backends.length === 0 || isChallengePath(path.value);
}

/**
 * Adds the host's client certificate filter to a route. It goes before the route's own filters, so that they can
 * overwrite the ssl-client-* headers that it sets.
 */
function withFilter(route: HttpRoute, filter: HttpFilter): HttpRoute {
  if (filter === closedRouteFilter)
    return { key: route.key, path: route.path, filters: [closedRouteFilter], backends: [] };
  return {
    ...route,
    filters: [filter, ...(route.filters ?? []).filter((routeFilter) => !isDeepStrictEqual(routeFilter, filter))],
  };
}
