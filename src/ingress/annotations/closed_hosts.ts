/**
 * Closes a host (all its routes return 503) if one of its Ingresses has a host-wide access restriction that cannot be
 * enforced.
 */

import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import { matchesHost } from "../certificates.ts";
import type { HttpHost, HttpRoute } from "../http_state.ts";
import { type HostOwners, namespaceOfRoute } from "../owners/host_owners.ts";
import { ingressKeyOf } from "../owners/namespace_limits.ts";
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
            `restricts the whole host with ${annotationKeys.join(", ")}, which cannot be enforced`,
          undefined,
          { advice: `Fix that Ingress, or annotate it with ${waiverAnnotation}=${annotationKeys.join(",")}` },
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
  // Routes can also need closing on a host that stays open, because an Ingress's wildcard rules, hostless rules and
  // default backend are copied to other hosts. For example, if *.example.com is closed, the copies of its routes on
  // shop.example.com are closed too. A copy stays open only if its Ingress also has an open host (`openHosts`) that
  // matches shop.example.com.
  const affected = ingresses.map((ingress) => ({
    keyPrefix: `${ingressKeyOf(ingress)}/`,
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
    // those paths. If the Ingress also has another restriction that cannot be enforced, the unknown paths must not be
    // served. Any route of the host might match them, so the whole host is closed. (The test is `> 1` because
    // `restrictions` includes this annotation.)
    const hasUnknownRestrictedPaths = scope === "paths" && restrictions.length > 1;
    return scope === "host" || hasUnknownRestrictedPaths || (isMaster && !implemented) ? [key] : [];
  });
}

export function hostsOf({ spec: { rules = [] } }: Observed<Ingress>): string[] {
  return rules.length === 0 ? [""] : [...new Set(rules.map(({ host = "" }) => host.toLowerCase()))];
}
