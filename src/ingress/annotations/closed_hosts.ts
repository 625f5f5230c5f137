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
import { closedReason, closedRouteFilter } from "./closing.ts";
import { Annotations, isWaived, waiverAnnotation } from "./reader.ts";

/**
 * Reports the affected Ingresses, and returns a function that closes their hosts in a listener's routing table. Other
 * namespaces' routes are closed only if the restriction comes from the namespace that owns the host.
 */
export function createHostCloser(
  servedIngresses: readonly Observed<Ingress>[],
  owners: HostOwners,
  reporter: (ingress: Observed<Ingress>) => Report,
): (hosts: readonly HttpHost[]) => readonly HttpHost[] {
  /** The closed hosts and affected Ingresses, keyed by the namespace of the Ingress that caused the closure. */
  const closures = new Map<string, { readonly names: Set<string>; readonly affected: Set<Observed<Ingress>> }>();
  let byHost: ReadonlyMap<string, readonly { readonly ingress: Observed<Ingress> }[]> | undefined;
  for (const restrictingIngress of servedIngresses) {
    const keys = hostWideRestrictions(restrictingIngress);
    if (keys.length === 0) continue;
    const { namespace = "" } = restrictingIngress.metadata;
    const closure = closures.get(namespace) ?? { names: new Set(), affected: new Set() };
    closures.set(namespace, closure);
    closure.affected.add(restrictingIngress);
    byHost ??= Map.groupBy(
      servedIngresses.flatMap((ingress) => hostsOf(ingress).map((host) => ({ host, ingress }))),
      ({ host }) => host,
    );
    for (const host of hostsOf(restrictingIngress)) {
      if (closure.names.has(host)) continue;
      closure.names.add(host);
      for (const { ingress } of byHost.get(host) ?? []) {
        const { namespace: otherNamespace = "" } = ingress.metadata;
        if (ingress === restrictingIngress || !owners.hostSettingsApply(namespace, otherNamespace, host)) continue;
        closure.affected.add(ingress);
        reporter(ingress)(
          closedReason,
          `${host || "the default host"} returns 503 because ${describeIngress(restrictingIngress, otherNamespace)} ` +
            `restricts the whole host with ${keys.join(", ")}, which cannot be enforced. ` +
            `Fix that Ingress, or annotate it with ${waiverAnnotation}=${keys.join(",")}`,
        );
      }
    }
  }
  return (hosts) =>
    [...closures].reduce(
      (tables, [namespace, { names, affected }]) =>
        closeTables(tables, names, [...affected], (routeNamespace, host) =>
          owners.hostSettingsApply(namespace, routeNamespace, host),
        ),
      hosts,
    );
}

function closeTables(
  hosts: readonly HttpHost[],
  names: ReadonlySet<string>,
  ingresses: readonly Observed<Ingress>[],
  governs: (namespace: string, host: string) => boolean,
): HttpHost[] {
  // Other hosts' tables must be checked too, because they contain copies of wildcard rules, rules without a host and
  // default backends.
  const affected = ingresses.map((ingress) => ({
    keyPrefix: `ingress/${ingress.metadata.namespace}/${ingress.metadata.name}/`,
    openHosts: hostsOf(ingress).filter((host) => !names.has(host)),
  }));
  const isClosed = (host: string, { key }: HttpRoute, namespace = namespaceOfRoute({ key })) =>
    names.has(host)
      ? namespace !== undefined && governs(namespace, host)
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
    .omissions()
    .filter(({ key, restrictsAccess }) => restrictsAccess && !isWaived(key, annotations[waiverAnnotation]));
  // In F5's NGINX Ingress Controller, "minion" Ingresses inherit the annotations of their host's "master" Ingress.
  const isMaster = annotations["nginx.org/mergeable-ingress-type"]?.trim() === "master";
  return restrictions.flatMap(({ key }) => {
    const { scope, implemented } = classify(key) ?? {};
    // An unsupported annotation may change how paths match. If the Ingress has another access-control annotation, the
    // paths that it protects are then unknown, and any route of the host might serve them.
    const hidesRestrictedPaths = scope === "paths" && restrictions.length > 1;
    return scope === "host" || hidesRestrictedPaths || (isMaster && !implemented) ? [key] : [];
  });
}

export function hostsOf({ spec: { rules = [] } }: Observed<Ingress>): string[] {
  return rules.length === 0 ? [""] : [...new Set(rules.map(({ host = "" }) => host.toLowerCase()))];
}
