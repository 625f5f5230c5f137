/** Lists IngressRoutes in the form of Ingresses. */
import type { Namespace } from "../../kinds/core/namespace.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import type { IngressClass } from "../../kinds/networking/ingress_class.ts";
import { type TraefikObject, traefikController } from "../../kinds/traefik/objects.ts";
import { ingressOfRoute } from "../../wherry_api/networking/ingress_route.ts";
import { forkOf } from "../../wherry_api/storage/fork.ts";

/**
 * If Traefik has an IngressClass, a route without a class gets that one, so Wherry does not serve it. A route in a fork
 * keeps only the hosts that the fork may serve.
 */
export function ingressesOfRoutes(
  routes: readonly Observed<TraefikObject>[],
  classes: readonly Observed<IngressClass>[],
  namespaceOf: (name: string) => Observed<Namespace> | undefined,
): Observed<Ingress>[] {
  const traefikClass = classes.find(({ spec }) => spec.controller === traefikController)?.metadata.name;
  return routes.map((route) => {
    const ingress = ingressOfRoute(route, traefikClass);
    const fork = forkOf(namespaceOf(route.metadata.namespace ?? ""));
    if (fork === undefined) return ingress;
    const isAllowed = (host = "") => fork.hosts?.includes(host) === true;
    const rules = (ingress.spec.rules ?? []).filter(({ host }) => isAllowed(host));
    const tls = (ingress.spec.tls ?? [])
      .map((entry) => ({ ...entry, hosts: (entry.hosts ?? []).filter((host) => isAllowed(host)) }))
      .filter(({ hosts }) => hosts.length > 0);
    return { ...ingress, spec: { ...ingress.spec, rules, tls } };
  });
}
