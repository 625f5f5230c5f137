/**
 * Lists a Compose service's published ports, with the reasons to keep each one private. The planner, the leader and the
 * findings share it, so it accepts manifests and live objects. See "Local ports" in apps/plan/DESIGN.md. Pure.
 */
import { fieldOf, isRecord, listAt } from "../../lib/record.ts";
import { accessRestrictionTypes } from "../networking/access_restrictions.ts";
import { localPortsOf, loopbackAddress, portIn, publicPortsOf } from "../networking/local_ports.ts";
import { middlewareProtections } from "../networking/middleware_protections.ts";
import { middlewaresAnnotation, parseRouters, routersAnnotation } from "../networking/routers.ts";
import { composeProjectLabel } from "./compose_label.ts";
import { isDataPort } from "./data_servers.ts";
import { templateOf } from "./exact_images.ts";
import { type ContainerView, describeLive } from "./service_description.ts";

export const protections = ["login", "allow-list", "client-certificate"] as const;
export type Protection = (typeof protections)[number];
export type PrivacyReason = "database" | Protection;

export interface ComposePort {
  /** The name of the service's workload. */
  readonly service: string;
  /** The Service that publishes the port, or the workload if it is a host port. */
  readonly publisher: { readonly kind: string; readonly name: string };
  /** The port of the servers, such as "5433/TCP". */
  readonly port: string;
  /** The port of the container, such as "5432/TCP". */
  readonly target: string;
  /** Set if it is bound to one address of the servers. */
  readonly address?: string;
  /** True if it is served only at 127.0.0.1. */
  readonly isLocal: boolean;
  /** True if the owner has given it a host address, or has marked it as public. */
  readonly isChosen: boolean;
  readonly reasons: readonly PrivacyReason[];
}

/** The objects of the workload's namespace. */
export interface Surroundings {
  readonly services: readonly unknown[];
  readonly ingresses: readonly unknown[];
  /** Traefik's Middleware objects. */
  readonly middlewares?: readonly unknown[];
  readonly pods?: readonly unknown[];
  /** The containers that are known to have a database engine, although their objects may not show it. */
  readonly withEngine?: readonly string[];
  /** Where the app's own web server, behind this Service, passes requests. */
  readonly upstreamsOf?: (service: string) => readonly { readonly host: string; readonly port: number }[];
}

const nameOf = (object: unknown) => String(fieldOf(object, "metadata", "name"));

/** Whether the object is the load balancer that was made from a Compose service's `ports`. */
export const isComposeLoadBalancer = (service: unknown): boolean =>
  fieldOf(service, "spec", "type") === "LoadBalancer" &&
  fieldOf(service, "metadata", "labels", composeProjectLabel) !== undefined &&
  nameOf(service).endsWith("-published");

/** Whether any host can reach a port that should be private, although its owner has not chosen that. */
export const isExposed = ({ isLocal, isChosen, reasons }: ComposePort): boolean =>
  !isLocal && !isChosen && reasons.length > 0;

export function composePortsOf(kind: string, workload: unknown, around: Surroundings): ComposePort[] {
  if (fieldOf(workload, "metadata", "labels", composeProjectLabel) === undefined) return [];
  const service = nameOf(workload);
  const template = templateOf(workload);
  const containers = ["initContainers", "containers"].flatMap((key) => listAt(template, "spec", key));
  const containerPorts = containers.flatMap((container) => listAt(container, "ports"));
  const services = around.services.filter((one) => selects(one, template));
  const loadBalancers = services.filter(isComposeLoadBalancer);
  const hostPorts = containerPorts.filter((port) => fieldOf(port, "hostPort"));
  if (loadBalancers.length === 0 && hostPorts.length === 0) return [];

  const directRoutes = around.ingresses.flatMap((ingress) => [
    ...protectedBackendsOf(ingress),
    ...backendsBehindMiddlewares(ingress, around.middlewares ?? []),
  ]);
  const proxiedRoutes = directRoutes.flatMap(({ service: proxy, types }) =>
    (around.upstreamsOf?.(String(proxy)) ?? []).map(({ host, port }): Backend => ({ service: host, port, types })),
  );
  const routes = [...directRoutes, ...proxiedRoutes];
  const reasonsFor = (target: string): PrivacyReason[] => {
    const declares = (one: unknown) => listAt(one, "ports").some((port) => portIn(port, "containerPort") === target);
    const container = containers.find(declares);
    const routed = routes.filter((backend) => targetOf(backend, services, containerPorts) === target);
    return [
      ...(isDatabase(workload, container, target, around) ? (["database"] as const) : []),
      ...protections.filter((type) => routed.some(({ types }) => types.includes(type))),
    ];
  };
  const ofLoadBalancers = loadBalancers.flatMap((loadBalancer) =>
    listAt(loadBalancer, "spec", "ports").map((entry): ComposePort => {
      const port = portIn(entry, "port");
      const target = portIn(entry, "targetPort");
      return {
        service,
        publisher: { kind: "Service", name: nameOf(loadBalancer) },
        port,
        target,
        isLocal: localPortsOf(loadBalancer).includes(port),
        isChosen: publicPortsOf(loadBalancer).includes(port),
        reasons: reasonsFor(target),
      };
    }),
  );
  const ofWorkload = hostPorts.map((entry): ComposePort => {
    const port = portIn(entry, "hostPort");
    const target = portIn(entry, "containerPort");
    const address = String(fieldOf(entry, "hostIP") ?? "");
    return {
      service,
      publisher: { kind, name: service },
      port,
      target,
      ...(!["", "0.0.0.0", "::"].includes(address) && { address }),
      isLocal: address.startsWith("127."),
      isChosen: address !== "" || publicPortsOf(workload).includes(port),
      reasons: reasonsFor(target),
    };
  });
  return [...ofLoadBalancers, ...ofWorkload];
}

function selects(service: unknown, template: unknown): boolean {
  const selector = Object.entries(fieldOf(service, "spec", "selector") ?? {});
  return (
    selector.length > 0 && selector.every(([key, value]) => fieldOf(template, "metadata", "labels", key) === value)
  );
}

function isDatabase(workload: unknown, container: unknown, target: string, around: Surroundings): boolean {
  if (!isRecord(container)) return false;
  // Safe cast: the conversion has written the container, or the API has validated it.
  const view = container as ContainerView;
  const hasEngine =
    around.withEngine?.includes(String(container.name)) === true ||
    describeLive(workload, view, around.pods).engine !== undefined;
  return isDataPort(view, Number.parseInt(target, 10), hasEngine);
}

interface Backend {
  readonly service: unknown;
  /** The number or the name of the Service's port. */
  readonly port: unknown;
  /** The types of access restriction of the route that leads here. */
  readonly types: readonly string[];
}

/** Returns the container port that the backend leads to. Undefined if it is not one of `services`. */
function targetOf(backend: Backend, services: readonly unknown[], containerPorts: readonly unknown[]) {
  const service = services.find((one) => nameOf(one) === backend.service);
  if (service === undefined) return undefined;
  const entry = listAt(service, "spec", "ports").find(
    (one) =>
      portIn(one, "port").endsWith("/TCP") && [fieldOf(one, "port"), fieldOf(one, "name")].includes(backend.port),
  );
  const target = fieldOf(entry, "targetPort") ?? backend.port;
  const named = containerPorts.find((one) => fieldOf(one, "name") === target);
  return `${fieldOf(named, "containerPort") ?? target}/TCP`;
}

const backendWith = (types: readonly string[], backend: unknown): Backend => ({
  service: fieldOf(backend, "service", "name"),
  port: fieldOf(backend, "service", "port", "number") ?? fieldOf(backend, "service", "port", "name"),
  types,
});

/** The annotation's Middleware objects apply to all routes. Those of an IngressRoute apply to one router each. */
function backendsBehindMiddlewares(ingress: unknown, middlewares: readonly unknown[]): Backend[] {
  if (middlewares.length === 0) return [];
  const annotationOf = (key: string) => String(fieldOf(ingress, "metadata", "annotations", key) ?? "");
  const ofEveryRoute = middlewareProtections(annotationOf(middlewaresAnnotation).split(/[\s,]+/), middlewares);
  const paths = listAt(ingress, "spec", "rules").flatMap((rule) => listAt(rule, "http", "paths"));
  const backends = [...paths.map((path) => fieldOf(path, "backend")), fieldOf(ingress, "spec", "defaultBackend")];
  const ofRouters = (parseRouters(annotationOf(routersAnnotation))?.routers ?? []).flatMap((router) => {
    const names = router.middlewares.map(({ name }) => name);
    const types = middlewareProtections(names, middlewares);
    return (router.services ?? []).map(({ name, port }): Backend => ({ service: name, port, types }));
  });
  return [...backends.map((backend) => backendWith(ofEveryRoute, backend)), ...ofRouters];
}

function protectedBackendsOf(ingress: unknown): Backend[] {
  // Safe cast: annotations are strings.
  const annotations = (fieldOf(ingress, "metadata", "annotations") ?? {}) as Readonly<Record<string, string>>;
  const allTypes = accessRestrictionTypes(annotations);
  if (allTypes.length === 0) return [];
  const { [routersAnnotation]: routersText, ...ofEveryRoute } = annotations;
  const { routers = [], middlewares = {} } = parseRouters(routersText) ?? {};
  // The middlewares of Compose labels apply only to the routers that name them.
  const protectedRouters = routers.filter((router) =>
    router.middlewares.some(({ name }) => /Auth$|^ip|^chain$/.test(Object.keys(middlewares[name] ?? {}).join())),
  );
  const backendOf = (backend: unknown, isOfProtectedRouter: boolean) =>
    backendWith(isOfProtectedRouter ? allTypes : accessRestrictionTypes(ofEveryRoute), backend);
  const ofRules = listAt(ingress, "spec", "rules").flatMap((rule) =>
    listAt(rule, "http", "paths").map((path) => {
      const host = String(fieldOf(rule, "host"));
      const isProtected = protectedRouters.some(
        (router) => (router.hosts.length === 0 || router.hosts.includes(host)) && router.path === fieldOf(path, "path"),
      );
      return backendOf(fieldOf(path, "backend"), isProtected);
    }),
  );
  const ofRouters = protectedRouters
    .flatMap(({ services = [] }) => services)
    .map(({ name, port }): Backend => ({ service: name, port, types: allTypes }));
  return [...ofRules, ...ofRouters, backendOf(fieldOf(ingress, "spec", "defaultBackend"), false)];
}

/** Returns a copy of the workload that binds these host ports to 127.0.0.1. */
export function withLoopbackHostPorts<Workload>(workload: Workload, ports: readonly ComposePort[]): Workload {
  const copy = structuredClone(workload);
  const containers = ["initContainers", "containers"].flatMap((key) => listAt(templateOf(copy), "spec", key));
  for (const container of containers.filter(isRecord)) {
    const entries = listAt(container, "ports").filter(isRecord);
    for (const { port, address } of ports) {
      const sameNumber = entries.filter((one) => portIn(one, "hostPort") === port);
      const entry = sameNumber.find(({ hostIP }) => (address === undefined ? !hostIP : hostIP === address));
      if (entry === undefined) continue;
      // The API refuses a port that is listed twice.
      if (sameNumber.some(({ hostIP }) => hostIP === loopbackAddress))
        container.ports = listAt(container, "ports").filter((one) => one !== entry);
      else entry.hostIP = loopbackAddress;
    }
  }
  return copy;
}

/** The entries of `wherry.io/bypassed-protections` for a port. */
export const bypassEntriesOf = ({ port, reasons }: ComposePort): string[] =>
  reasons.filter((reason) => reason !== "database").map((reason) => `${port}:${reason}`);

const protectionNames: Readonly<Record<Protection, string>> = {
  login: "password",
  "allow-list": "allow-list",
  "client-certificate": "client certificate",
};

/** Completes "port 3000 of web ...". */
export function reasonText({ reasons }: ComposePort): string {
  const names = reasons.flatMap((reason) => (reason === "database" ? [] : protectionNames[reason]));
  return reasons.includes("database")
    ? "belongs to a database, a cache or a search engine"
    : `leads around the ${names.join(" and the ")} of its domain`;
}

/** Formats "53/UDP" as a Compose file does: "53/udp", and "80" for TCP. */
export const composeText = (port: string): string => port.replace("/TCP", "").toLowerCase();

/** The entry of `ports` that opens the port to every host. */
export const publicEntryOf = ({ port, target }: ComposePort): string =>
  `0.0.0.0:${Number.parseInt(port, 10)}:${composeText(target)}`;
