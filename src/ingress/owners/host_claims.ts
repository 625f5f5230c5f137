/**
 * Lists the hostname claims of Ingresses, Gateways and routes. A claim records that a namespace uses a hostname, and
 * `HostOwners` picks each hostname's owner from the claims. An ordinary rule makes a claim of kind "route". A rule that
 * only adds to another route, such as a canary, makes a lower-ranked claim of kind "secondary". Does no I/O.
 */

import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import type { IngressClass } from "../../kinds/networking/ingress_class.ts";
import { consoleHosts } from "../../wherry_api/networking/console_ingress.ts";
import { shareHostsAnnotation } from "../../wherry_api/networking/host_record.ts";
import { Annotations } from "../annotations/reader.ts";
import { wwwAlias } from "../annotations/redirects.ts";
import { type AttachedRoute, attachRoutes, servedGateways } from "../gateway/attachment.ts";
import type { GatewayObjects } from "../gateway/gateway_objects.ts";
import { grpcRules, httpRules } from "../gateway/rules.ts";
import { createServingCheck } from "../ingress_classes.ts";
import { effectiveTlsOf, isChallengePath } from "../managed_tls.ts";
import { defaultBackendPseudoHost, type HostClaim } from "./host_owners.ts";
import { pseudoHostForPath } from "./hostless_paths.ts";
import { ingressesOverRouteLimit } from "./namespace_limits.ts";

interface Claimant {
  readonly namespace?: string | undefined;
  readonly name: string;
  readonly creationTimestamp: string;
  readonly annotations?: Readonly<Record<string, string>> | undefined;
}

function claimFactoryFor({ namespace = "", name, creationTimestamp, annotations }: Claimant) {
  const sharedWith = annotations?.[shareHostsAnnotation]?.split(/[\s,]+/);
  const ageSortKey = `${creationTimestamp} ${namespace}/${name}`;
  return (host: string, kind: HostClaim["kind"]): HostClaim => ({ namespace, host, kind, ageSortKey, sharedWith });
}

export function ingressClaims(objects: {
  readonly ingresses: readonly Observed<Ingress>[];
  readonly classes: readonly Observed<IngressClass>[];
}): HostClaim[] {
  const servingReasonOf = createServingCheck(objects.classes);
  const served = objects.ingresses.filter((ingress) => servingReasonOf(ingress) !== undefined);
  const overLimit = ingressesOverRouteLimit(served);
  return served.flatMap((ingress) => (overLimit.has(ingress) ? [] : claimsOfIngress(ingress)));
}

function claimsOfIngress(ingress: Observed<Ingress>): HostClaim[] {
  const createClaim = claimFactoryFor(ingress.metadata);
  const reservedHosts = consoleHosts(ingress);
  if (reservedHosts.length > 0) return reservedHosts.map((host) => createClaim(host, "console"));
  const { rules = [], defaultBackend } = ingress.spec;
  const annotations = new Annotations(ingress.metadata.annotations ?? {});
  const isCanary = annotations.flag("canary") === true;
  const hasAliases = annotations.flag("from-to-www-redirect") === true;
  const claims: HostClaim[] = [];
  for (const rule of rules) {
    const host = (rule.host ?? "").toLowerCase();
    const isAcmeSolver = rule.http?.paths.every(({ path = "" }) => isChallengePath(path)) === true;
    claims.push(createClaim(host, isCanary || isAcmeSolver ? "secondary" : "route"));
    if (host === "" && !isCanary)
      for (const { path = "" } of rule.http?.paths ?? [])
        if (!isChallengePath(path)) claims.push(createClaim(pseudoHostForPath(path), "route"));
    const alias = hasAliases ? wwwAlias(host) : undefined;
    if (alias !== undefined) claims.push(createClaim(alias, "secondary"));
  }
  if (defaultBackend !== undefined && !isCanary)
    claims.push(createClaim("", "route"), createClaim(defaultBackendPseudoHost, "route"));
  for (const { hosts = [], secretName } of effectiveTlsOf(ingress))
    if (secretName)
      for (const host of hosts.length > 0 ? hosts : [""]) claims.push(createClaim(host.toLowerCase(), "certificate"));
  return claims;
}

/**
 * Returns the hostname claims of Gateway API objects. A listener's hostname is claimed by its Gateway or ListenerSet.
 * If a route names a more specific hostname than its listener, the route claims that hostname.
 */
export function gatewayClaims(objects: Omit<GatewayObjects, "service" | "slices" | "secret">): HostClaim[] {
  const objectsWithoutBackends = { ...objects, service: () => undefined, slices: () => [], secret: () => undefined };
  const { listeners } = servedGateways(objectsWithoutBackends);
  const claims: HostClaim[] = [];
  for (const { parent, hostname, id, isAccepted, proxyPort } of [...listeners.values()].flat())
    if (isAccepted && proxyPort !== undefined)
      claims.push({ ...claimFactoryFor(parent.metadata)(hostname, "route"), isMultiLabel: true, listener: id });
  for (const attachedRoute of attachRoutes(objectsWithoutBackends, listeners)) {
    const { kind: routeKind, route, parents } = attachedRoute;
    if (routeKind === "TCPRoute" || routeKind === "UDPRoute") continue;
    const createClaim = claimFactoryFor(route.metadata);
    for (const { listener, hosts } of parents.flatMap((parent) => parent.listeners))
      for (const host of hosts) {
        const kind = host === listener.hostname ? "secondary" : "route";
        claims.push({ ...createClaim(host, kind), isMultiLabel: true, listener: listener.id });
        // A route without a hostname claims its paths instead. A path claim applies to the whole Gateway, so its
        // `listener` field holds the Gateway's UID. If the claim applied to one listener, an HTTPS redirect on that
        // listener would block the same path on the other listeners.
        for (const path of host === "" && !objects.hasAddressPool ? pathsOf(attachedRoute, objectsWithoutBackends) : [])
          claims.push({
            ...createClaim(pseudoHostForPath(path, listener.port), "route"),
            listener: listener.gateway.metadata.uid,
          });
      }
  }
  return claims;
}

function pathsOf({ kind, route }: AttachedRoute, objects: GatewayObjects): string[] {
  const noPolicy = () => undefined;
  if (kind !== "HTTPRoute" && kind !== "GRPCRoute") return [];
  const { routes } = kind === "HTTPRoute" ? httpRules(route, noPolicy, objects) : grpcRules(route, noPolicy, objects);
  return routes.map(({ path }) => path.value).filter((path) => !isChallengePath(path));
}
