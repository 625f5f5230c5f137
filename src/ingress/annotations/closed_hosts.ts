/**
 * Closes a host (all its routes return 503) if one of its Ingresses has a host-wide access restriction that cannot be
 * enforced.
 */

import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import { matchesHost } from "../certificates.ts";
import type { HttpHost, HttpRoute } from "../http_state.ts";
import { type HostOwners, namespaceOfRoute } from "../owners/host_owners.ts";
import { describeIngress, type Report } from "../report.ts";
import { classify } from "./catalog.ts";
import { closedRouteEventReason, closedRouteFilter } from "./closing.ts";
import { Annotations, isWaived, waiverAnnotation } from "./reader.ts";

/**
 * Returns a function that closes the restricted hosts in a listener's routing table. Also reports an event on the other
 * Ingresses that this affects.
 *
 * Several namespaces may share a host, but only one of them owns it. If the restricting Ingress is in the owning
 * namespace, the host's routes are closed in every namespace. Otherwise they are closed only in the namespace of that
 * Ingress.
 */
export function createHostCloser(
  servedIngresses: readonly Observed<Ingress>[],
  owners: HostOwners,
  reporterFor: (ingress: Observed<Ingress>) => Report,
): (hosts: readonly HttpHost[]) => readonly HttpHost[] {
  /** The closed hosts and the affected Ingresses, keyed by the namespace of the restricting Ingress. */
  const closedByNamespace = new Map<
    string,
    { readonly hostnames: Set<string>; readonly affected: Set<Observed<Ingress>> }
  >();
  let byHost: ReadonlyMap<string, readonly { readonly ingress: Observed<Ingress> }[]> | undefined;
  for (const restrictingIngress of servedIngresses) {
    const annotationKeys = hostWideRestrictions(restrictingIngress);
    if (annotationKeys.length === 0) continue;
    const { namespace = "" } = restrictingIngress.metadata;
    const closed = closedByNamespace.get(namespace) ?? { hostnames: new Set(), affected: new Set() };
    closedByNamespace.set(namespace, closed);
    closed.affected.add(restrictingIngress);
    byHost ??= Map.groupBy(
      servedIngresses.flatMap((ingress) => hostsOf(ingress).map((host) => ({ host, ingress }))),
      ({ host }) => host,
    );
    for (const host of hostsOf(restrictingIngress)) {
      if (closed.hostnames.has(host)) continue;
      closed.hostnames.add(host);
      for (const { ingress } of byHost.get(host) ?? []) {
        const { namespace: otherNamespace = "" } = ingress.metadata;
        if (ingress === restrictingIngress || !owners.hostSettingsApply(namespace, otherNamespace, host)) continue;
        closed.affected.add(ingress);
        reporterFor(ingress)(
          closedRouteEventReason,
          `${host || "the default host"} returns 503 because ${describeIngress(restrictingIngress, otherNamespace)} ` +
            `restricts the whole host with ${annotationKeys.join(", ")}, which cannot be enforced. ` +
            `Fix that Ingress, or annotate it with ${waiverAnnotation}=${annotationKeys.join(",")}`,
        );
      }
    }
  }
  return (hosts) =>
    [...closedByNamespace].reduce(
      (tables, [namespace, { hostnames, affected }]) =>
        closeRoutes(tables, hostnames, [...affected], (routeNamespace, host) =>
          owners.hostSettingsApply(namespace, routeNamespace, host),
        ),
      hosts,
    );
}

function closeRoutes(
  hosts: readonly HttpHost[],
  closedHostnames: ReadonlySet<string>,
  ingresses: readonly Observed<Ingress>[],
  restrictionAppliesTo: (namespace: string, host: string) => boolean,
): HttpHost[] {
  // A host that stays open can have routes from an affected Ingress too, because wildcard rules, hostless rules and
  // default backends are copied to other hosts. Close such a copy, unless one of the Ingress's own open hosts
  // (`openHosts`) matches the host that has the copy.
  const affected = ingresses.map((ingress) => ({
    keyPrefix: `ingress/${ingress.metadata.namespace}/${ingress.metadata.name}/`,
    openHosts: hostsOf(ingress).filter((host) => !closedHostnames.has(host)),
  }));
  const isClosed = (host: string, { key }: HttpRoute, namespace = namespaceOfRoute({ key })) =>
    closedHostnames.has(host)
      ? namespace !== undefined && restrictionAppliesTo(namespace, host)
      : affected.some(
          ({ keyPrefix, openHosts }) =>
            key.startsWith(keyPrefix) &&
            !openHosts.includes("") &&
            !openHosts.includes(host) &&
            !matchesHost(openHosts, host),
        );
  return hosts.map((host) => ({
    ...host,
    routes: host.routes.map((route) =>
      isClosed(host.name, route)
        ? { key: route.key, path: route.path, filters: [closedRouteFilter], backends: [] }
        : route,
    ),
  }));
}

/** Returns the keys of the access-control annotations that cannot be enforced and that affect the whole host. */
function hostWideRestrictions({ metadata: { annotations = {} } }: Observed<Ingress>): string[] {
  const restrictions = new Annotations(annotations)
    .listUnapplied()
    .filter(({ key, restrictsAccess }) => restrictsAccess && !isWaived(key, annotations[waiverAnnotation]));
  // In F5's NGINX Ingress Controller, "minion" Ingresses inherit the annotations of their host's "master" Ingress.
  const isMaster = annotations["nginx.org/mergeable-ingress-type"]?.trim() === "master";
  return restrictions.flatMap(({ key }) => {
    const { scope, implemented } = classify(key) ?? {};
    // An unsupported annotation with scope "paths" changes which paths the Ingress matches, so Wherry does not know
    // those paths. Such an annotation is itself one entry in `restrictions`. A second entry means that the unknown
    // paths need protection. Any route of the host might serve them, so the whole host is closed.
    const hasUnknownRestrictedPaths = scope === "paths" && restrictions.length > 1;
    return scope === "host" || hasUnknownRestrictedPaths || (isMaster && !implemented) ? [key] : [];
  });
}

export function hostsOf({ spec: { rules = [] } }: Observed<Ingress>): string[] {
  return rules.length === 0 ? [""] : [...new Set(rules.map(({ host = "" }) => host.toLowerCase()))];
}
