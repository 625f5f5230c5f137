/**
 * As in ingress-nginx, client certificates apply to every route of a host, whichever Ingress it comes from. Only the
 * host's owner can require them for the routes of other namespaces.
 */

import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import type { HttpFilter, HttpHost, HttpRoute } from "../http_state.ts";
import { isChallengePath } from "../managed_tls.ts";
import { type HostOwners, namespaceOfRoute } from "../owners/host_owners.ts";
import { describeIngress, type Report } from "../report.ts";
import { clientCertificateFilter } from "./client_certificates.ts";
import { hostsOf } from "./closed_hosts.ts";
import { closed, closedReason } from "./closing.ts";
import type { AnnotationContext } from "./context.ts";
import { Annotations } from "./reader.ts";

interface Requirement {
  readonly cause: Observed<Ingress>;
  /** `closed` if the requirement cannot be enforced. */
  readonly filter: HttpFilter;
}

/** Reports the affected Ingresses, and returns a function that adds the filters to a listener's table. */
export function certificateHosts(
  served: readonly Observed<Ingress>[],
  objects: AnnotationContext["objects"],
  owners: HostOwners,
  reporter: (ingress: Observed<Ingress>) => Report,
): (hosts: readonly HttpHost[], isSecure: boolean) => readonly HttpHost[] {
  const requirements = new Map<string, Requirement>();
  const filters = new Map(served.map((ingress) => [ingress, filterOf(ingress, objects)]));
  // The oldest Ingress decides, but any Ingress that cannot be enforced closes the host.
  for (const [cause, filter] of filters)
    if (filter !== undefined)
      for (const key of hostsOf(cause).map((host) => `${cause.metadata.namespace} ${host}`))
        if (filter === closed || !requirements.has(key)) requirements.set(key, { cause, filter });
  if (requirements.size === 0) return (hosts) => hosts;
  const requirementsOf: RequirementsOf = (namespace, host) =>
    [...new Set([namespace, owners.ownerOf(host)])].flatMap(
      (candidate) => requirements.get(`${candidate} ${host}`) ?? [],
    );
  for (const [ingress, own] of filters)
    if (own !== closed)
      for (const host of hostsOf(ingress))
        for (const requirement of requirementsOf(ingress.metadata.namespace, host)) {
          const other = describeIngress(requirement.cause, ingress.metadata.namespace);
          reportRequirement(host, other, requirement.filter, own, reporter(ingress));
        }
  return (hosts, isSecure) => protect(hosts, requirementsOf, isSecure);
}

/** Returns the requirements of the namespace itself, followed by those of the host's owner. */
type RequirementsOf = (namespace: string | undefined, host: string) => Requirement[];

function filterOf(ingress: Observed<Ingress>, objects: AnnotationContext["objects"]): HttpFilter | undefined {
  const annotations = new Annotations(ingress.metadata.annotations ?? {});
  const problems = () => annotations.rest().missingGuards.filter((entry) => /^\S*\/auth-tls-/.test(entry));
  const filter = clientCertificateFilter(annotations, { ingress, objects, report() {} });
  if (annotations.has("auth-tls-secret") && problems().length > 0) return closed;
  return filter?.type === "clientCertificate" ? filter : undefined;
}

function reportRequirement(
  host: string,
  other: string,
  filter: HttpFilter,
  own: HttpFilter | undefined,
  report: Report,
) {
  const name = host || "the default host";
  if (filter === closed)
    report(
      closedReason,
      `${name} returns 503 because ${other} requires client certificates for the whole host, which cannot be enforced. Fix that Ingress`,
    );
  else if (own !== undefined && !isSame(own, filter))
    report(
      "ClientCertificateConflict",
      `the older ${other} has other auth-tls-* settings for ${name}. Both apply, so a client must satisfy both. Use the same settings`,
    );
}

function protect(hosts: readonly HttpHost[], requirementsOf: RequirementsOf, isSecure: boolean): HttpHost[] {
  // The routes of a wildcard and of the default host are also copied into the tables of more specific hosts.
  const hostless = new Set(hosts.find(({ name }) => name === "")?.routes.map(({ key }) => key));
  const inherited = new Map<string, Requirement[]>();
  for (const { name, routes } of hosts) {
    if (name !== "" && !name.startsWith("*.")) continue;
    for (const route of routes) {
      const found = requirementsOf(namespaceOfRoute(route), name);
      if (found.length > 0 && (name === "" || !hostless.has(route.key))) inherited.set(route.key, found);
    }
  }
  return hosts.map((host) => ({
    ...host,
    routes: host.routes.map((route) => {
      if (!isSecure && isOpenOverHttp(route)) return route;
      const namespace = namespaceOfRoute(route);
      const ofHost = requirementsOf(namespace, host.name);
      // Only the route's namespace can replace what the route inherits, because any namespace can share a host with it.
      const isReplaced = ofHost.some(({ cause }) => cause.metadata.namespace === namespace);
      const all = isReplaced ? ofHost : [...(inherited.get(route.key) ?? []), ...ofHost];
      return all.reduce((guarded, { filter }) => withFilter(guarded, filter), route);
    }),
  }));
}

/** Whether the route is an ACME challenge or a redirect, such as the one to HTTPS. */
function isOpenOverHttp({ key, path, backends }: HttpRoute): boolean {
  return key.startsWith("acme/") || backends.length === 0 || isChallengePath(path.value);
}

/** The filter goes first, because the route's own filter must be the last one to set the ssl-client-* headers. */
function withFilter(route: HttpRoute, filter: HttpFilter): HttpRoute {
  if (filter === closed) return { key: route.key, path: route.path, filters: [closed], backends: [] };
  return { ...route, filters: [filter, ...(route.filters ?? []).filter((own) => !isSame(own, filter))] };
}

const isSame = (a: HttpFilter, b: HttpFilter): boolean => a.type === b.type && JSON.stringify(a) === JSON.stringify(b);
