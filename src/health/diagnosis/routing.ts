/**
 * Finds the Services and Ingresses that route to an app. All objects passed to a function here must be in the same
 * namespace.
 */

import type { Pod } from "../../kinds/core/pod.ts";
import { forwardsAllPorts } from "../../kinds/core/service/annotations.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";

type Labels = Readonly<Record<string, string>>;

/** Whether the Service's selector matches the labels. A Service without a selector matches nothing. */
export function serviceSelects({ spec }: Observed<Service>, labels: Labels | undefined): boolean {
  const selectorEntries = Object.entries(spec.selector ?? {});
  return selectorEntries.length > 0 && selectorEntries.every(([key, value]) => labels?.[key] === value);
}

/**
 * Returns the Services that select the app. Also returns a Service that has the app's name but selects no pod, because
 * its selector is probably wrong.
 */
export function servicesOfApp(
  app: { readonly name: string; readonly labels: Labels | undefined; readonly pods: readonly Observed<Pod>[] },
  services: readonly Observed<Service>[],
  allPods: readonly Observed<Pod>[],
): Observed<Service>[] {
  return services.filter((service) => {
    const isSelected = ({ metadata }: Observed<Pod>) => serviceSelects(service, metadata.labels);
    if (serviceSelects(service, app.labels) || app.pods.some(isSelected)) return true;
    const hasSelector = Object.keys(service.spec.selector ?? {}).length > 0;
    return service.metadata.name === app.name && hasSelector && !allPods.some(isSelected);
  });
}

export function backendsOf({ spec: { rules = [], defaultBackend } }: Observed<Ingress>) {
  const backends = [defaultBackend, ...rules.flatMap(({ http }) => http?.paths.map(({ backend }) => backend) ?? [])];
  return backends.flatMap((backend) => backend?.service ?? []);
}

export function ingressesRoutingTo(
  services: readonly Observed<Service>[],
  ingresses: readonly Observed<Ingress>[],
): Observed<Ingress>[] {
  const names = new Set(services.map(({ metadata }) => metadata.name));
  return ingresses.filter((ingress) => backendsOf(ingress).some(({ name }) => names.has(name)));
}

type Backend = ReturnType<typeof backendsOf>[number];
type ServicePort = NonNullable<Observed<Service>["spec"]["ports"]>[number];

export const backendTargetsPort = ({ port: wanted }: Backend, { name, port }: ServicePort) =>
  wanted?.name ? wanted.name === name : wanted?.number === port;

/** Whether one of the Ingresses routes to this port of the Service. */
export function isRouted(service: Observed<Service>, port: ServicePort, ingresses: readonly Observed<Ingress>[]) {
  return ingresses
    .flatMap(backendsOf)
    .some((one) => one.name === service.metadata.name && backendTargetsPort(one, port));
}

/** The ports of the Service that its pods are expected to listen on. */
export function expectedPorts(service: Observed<Service>, ingresses: readonly Observed<Ingress>[]): ServicePort[] {
  const { ports = [], type = "ClusterIP" } = service.spec;
  // A Service created from a Compose file forwards all ports, and may list ports that are unused. For such a Service,
  // expect only the ports that an Ingress routes to.
  const mayListUnusedPorts = type === "ClusterIP" && forwardsAllPorts(service);
  return ports.filter((port) => !mayListUnusedPorts || isRouted(service, port, ingresses));
}
