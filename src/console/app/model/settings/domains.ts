/**
 * Lists an app's domains, and plans the Ingress and Service changes that add or remove a domain. The functions here are
 * pure.
 */

import { forwardsAllPorts } from "../../../../kinds/core/service/annotations.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import type { Ingress } from "../../../../kinds/networking/ingress.ts";
import { composeProjectLabel } from "../../../../wherry_api/deploy/compose_label.ts";
import { imagePortsOf } from "../../../../wherry_api/deploy/image_ports.ts";
import { exposedService, withTcpPort } from "../../../../wherry_api/networking/exposed_service.ts";
import {
  defaultHttpPort,
  type HostTls,
  hostIngress,
  hostnameProblem,
  isProtectedProject,
  serviceBackend,
  tcpPortsOf,
} from "../../../../wherry_api/networking/host_ingress.ts";
import type { App, ClusterObjects } from "../apps.ts";
import type { Workload } from "./workload.ts";

type RoutedApp = Pick<App, "name" | "namespace" | "metadata" | "template" | "services" | "ingresses">;
type Path = NonNullable<NonNullable<Observed<Ingress>["spec"]["rules"]>[number]["http"]>["paths"][number];

export interface Domain {
  readonly host: string;
  readonly ingress: Observed<Ingress>;
  /** The host's paths that go to this app. */
  readonly paths: readonly Path[];
}

const routesTo = ({ services }: Pick<App, "services">, { backend }: Path) =>
  services.some(({ metadata }) => metadata.name === backend.service?.name);

export function domainsOf(app: Pick<App, "services" | "ingresses">): Domain[] {
  return app.ingresses.flatMap((ingress) =>
    [...Map.groupBy(ingress.spec.rules ?? [], ({ host = "" }) => host)].flatMap(([host, rules]) => {
      const paths = rules.flatMap(({ http }) => http?.paths ?? []).filter((path) => routesTo(app, path));
      return host === "" || paths.length === 0 ? [] : [{ host, ingress, paths }];
    }),
  );
}

/**
 * Returns the app's ports that a domain can be routed to. `defaultPort` is the port to preselect, and is undefined
 * unless one port is clearly the HTTP port.
 */
export function portsOf({ services, template, pods }: Pick<App, "services" | "template" | "pods">) {
  // Prefer ClusterIP Services. An app's LoadBalancer Service targets the same container ports, but it lists the port
  // numbers that are published on the host.
  const clusterIpServices = services.filter(({ spec }) => (spec.type ?? "ClusterIP") === "ClusterIP");
  const servicePorts = (clusterIpServices.length > 0 ? clusterIpServices : services).flatMap(
    ({ spec }) => spec.ports ?? [],
  );
  const containerPorts = [...template.containers, { ports: pods.flatMap(imagePortsOf) }].flatMap(({ ports = [] }) =>
    ports.map(({ containerPort, name, protocol }) => ({ port: containerPort, name, protocol })),
  );
  const all = tcpPortsOf<{ port: number; protocol?: string | undefined }>(
    servicePorts.length > 0 ? servicePorts : containerPorts,
  );
  const unique = all.filter(({ port }, index) => all.findIndex((other) => other.port === port) === index);
  return { ports: unique.map(({ port }) => port), defaultPort: defaultHttpPort(unique)?.port };
}

/**
 * Returns why the host cannot be added, or undefined if it can. A host that already belongs to an Ingress is rejected,
 * because a second Ingress would either not be served or bypass the first Ingress's access control.
 */
export function domainProblem(host: string, ingresses: readonly Observed<Ingress>[]): string | undefined {
  const problem = hostnameProblem(host);
  if (problem !== undefined) return `"${host}" ${problem}`;
  const other = ingresses.find(({ spec }) => spec.rules?.some((rule) => rule.host === host))?.metadata;
  return other && `${host} is already a host of the Ingress ${other.namespace}/${other.name}`;
}

export interface NewDomain {
  readonly host: string;
  readonly port: number;
  readonly tls: HostTls | undefined;
}

/**
 * Plans the same objects that `wherry expose --host` creates. If their names are taken, a suffix is appended.
 * Throws if the domain would bypass a protection.
 */
export function planDomain(
  app: RoutedApp,
  workload: Workload,
  { host, port, tls }: NewDomain,
  objects: Pick<ClusterObjects, "services" | "ingresses">,
) {
  const project = app.metadata.labels?.[composeProjectLabel];
  const nearby = objects.ingresses.filter(({ metadata }) => metadata.namespace === app.namespace);
  if (isProtectedProject(project, nearby))
    throw new Error(
      `${host} would not get the password or allow-list of ${project}. Edit that project, and add the domain there.`,
    );
  const unusedName = (baseName: string, existingObjects: readonly { readonly metadata: App["metadata"] }[]) => {
    for (let number = 1; ; number++) {
      const name = number === 1 ? baseName : `${baseName.slice(0, 58)}-${number}`;
      if (!existingObjects.some(({ metadata }) => metadata.namespace === app.namespace && metadata.name === name))
        return name;
    }
  };
  const servicePorts = app.services.flatMap(({ metadata, spec }) =>
    tcpPortsOf(spec.ports ?? []).map((one) => ({ ...one, service: metadata.name })),
  );
  const existingPort =
    servicePorts.find((one) => one.port === port) ?? servicePorts.find((one) => one.targetPort === port);
  // A Compose app has a Service that forwards all ports, even those that it does not declare. An Ingress can refer only
  // to a declared port, so add the port to that Service.
  const composeService = app.services.find(
    (service) => forwardsAllPorts(service) && service.metadata.name === app.name,
  );
  if (existingPort === undefined && composeService !== undefined) {
    const { name, resourceVersion } = composeService.metadata;
    const patch = {
      metadata: { resourceVersion },
      spec: { ports: withTcpPort(composeService.spec.ports ?? [], port) },
    };
    const ingress = hostIngress(unusedName(name, objects.ingresses), host, serviceBackend(name, port), tls);
    return { ingress, servicePatch: { name, patch } };
  }
  const preferredName = app.name.replaceAll(".", "-").slice(0, 58);
  const isNameAvailable = unusedName(preferredName, objects.services) === preferredName;
  const serviceName =
    existingPort?.service ?? (isNameAvailable ? preferredName : unusedName(`${preferredName}-http`, objects.services));
  const backend = serviceBackend(serviceName, existingPort?.port ?? port);
  const ingress = hostIngress(unusedName(serviceName, objects.ingresses), host, backend, tls);
  if (existingPort !== undefined) return { ingress };
  // Omit the Compose project label. With it, the next `compose up` would report the Service as an orphan, because the
  // Service is not in the Compose file.
  const { [composeProjectLabel]: _, ...labels } = app.metadata.labels ?? {};
  const { matchLabels: selector = labels, matchExpressions = [] } = workload.spec?.selector ?? {};
  if (Object.keys(selector).length === 0 || matchExpressions.length > 0)
    throw new Error(`A Service cannot select the pods of ${app.name} by labels alone. Create a Service for it first.`);
  return {
    ingress,
    service: exposedService({ name: serviceName, labels, selector, ports: [{ port, protocol: "TCP" }] }),
  };
}

/**
 * Returns the Ingress's rules and TLS entries after removing the app's paths on `host`. Returns undefined if the
 * Ingress would be empty.
 */
export function withoutDomain(app: Pick<App, "services">, { spec }: Observed<Ingress>, host: string) {
  const rules = (spec.rules ?? []).flatMap((rule) => {
    if (rule.host !== host) return [rule];
    const paths = rule.http?.paths.filter((path) => !routesTo(app, path)) ?? [];
    return paths.length === 0 ? [] : [{ host, http: { paths } }];
  });
  if (rules.length === 0 && spec.defaultBackend === undefined) return undefined;
  const isHostUnused = !rules.some((rule) => rule.host === host);
  const tls = spec.tls?.flatMap((entry) => {
    if (!isHostUnused || !entry.hosts?.includes(host)) return [entry];
    return entry.hosts.length === 1 ? [] : [{ ...entry, hosts: entry.hosts.filter((one) => one !== host) }];
  });
  return { rules, tls };
}
