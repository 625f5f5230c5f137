import type { Service } from "../../kinds/core/service.ts";
import type { KubeObject, Observed } from "../../kinds/kind.ts";
import { checkAnnotation, checkOff, checkValueProblem } from "../../kinds/networking/check_annotation.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { type DomainCheck, domainText } from "../../wherry_api/networking/checks.ts";
import type { HttpBackend, HttpListener, HttpRoute, HttpState } from "../http_state.ts";
import { literalPrefix } from "../regex/regex_plan.ts";
import type { RefusedRule } from "../report.ts";

/** Limits the work for one object, which may have thousands of hosts. Its other domains get no check. */
export const maxTargetsPerRoute = 100;

export type Domain = Pick<DomainCheck, "route" | "host" | "path" | "isChosenPath" | "service">;
export type Finding = Pick<DomainCheck, "result" | "cause" | "reason" | "isBeingReleased">;

/** What to check for one host and backend of an Ingress or a Gateway route. */
export interface CheckTarget {
  readonly domain: Domain;
  /** The listeners that visitors use. The first one must be ours. If another one is not, that is a warning. */
  readonly listeners: readonly HttpListener[];
  /** A result that follows from the objects, or else the route to send a request through. */
  readonly outcome: Finding | ServedRoute;
  /** The Compose project of the Service, if the route gets a request. */
  readonly project?: string | undefined;
}

/** A route in the proxy's table. */
export interface PlacedRoute {
  readonly listener: HttpListener;
  readonly host: string;
  readonly route: HttpRoute;
}

export interface ServedRoute extends PlacedRoute {
  readonly backend: HttpBackend;
}

export type ServiceLookup = (namespace: string, name: string) => Observed<Service> | undefined;

/** Groups the routes by their object's "kind/namespace/name". Routes of TLS listeners come first. */
export function routesBySource({ listeners }: HttpState): Map<string, PlacedRoute[]> {
  const placed = listeners
    .toSorted((a, b) => Number(b.tls) - Number(a.tls))
    .flatMap((listener) =>
      listener.hosts.flatMap(({ name: host, routes }) => routes.map((route) => ({ listener, host, route }))),
    );
  return Map.groupBy(placed, ({ route }) => route.key.split("/", 3).join("/"));
}

/** The routes that forward to the backend, shortest path first, because that is where an app's front page is. */
export function routesTo(backendKey: string, routes: readonly PlacedRoute[]): ServedRoute[] {
  return routes
    .flatMap((placed) => {
      const backend = placed.route.backends.find(({ key, weight }) => key === backendKey && weight > 0);
      return backend === undefined ? [] : { ...placed, backend };
    })
    .sort((a, b) => a.route.path.value.length - b.route.path.value.length);
}

export const routeRefOf = (kind: string, { metadata }: Observed<KubeObject>): Domain["route"] => ({
  kind,
  namespace: metadata.namespace ?? "",
  name: metadata.name,
  createdAt: metadata.creationTimestamp,
});

export const notServed = (domain: Domain, cause: Finding["cause"], why: string): Finding => ({
  result: "notServed",
  cause,
  reason: `${domainText(domain)} is not served: ${why}`,
});

export const refusedFinding = (domain: Domain, why: string, rule: RefusedRule | undefined): Finding => ({
  ...notServed(domain, "refused", why),
  ...(rule?.isBeingReleased && { isBeingReleased: true }),
});

export const notChecked = (domain: Domain, why: string): Finding => ({
  result: "notChecked",
  reason: `${domainText(domain)} is not checked: ${why}`,
});

/** Finds a Service or a port that does not exist. */
export function backendProblem(domain: Domain, port: string | number, lookup: ServiceLookup): Finding | undefined {
  const { namespace = "", name = "" } = domain.service ?? {};
  const service = lookup(namespace, name);
  if (service === undefined)
    return notServed(
      domain,
      "missingService",
      `it leads to the service ${name}, which does not exist. If the service was renamed, point the domain at the new name`,
    );
  const { ports = [], type } = service.spec;
  if (type === "ExternalName" || ports.some((one) => (typeof port === "number" ? one.port : one.name) === port))
    return undefined;
  const existing = ports.map((one) => one.port).join(", ") || "none";
  return notServed(
    domain,
    "missingPort",
    `it leads to port ${port} of the service ${name}, which has no such port (its ports: ${existing})`,
  );
}

/** The request skips logins, but every visitor gets 500 while the service that checks them has no pod. */
function stoppedLoginService(domain: Domain, { filters = [] }: HttpRoute): Finding | undefined {
  const login = filters.find((filter) => filter.type === "forwardAuth" || filter.type === "traefikForwardAuth");
  if (login === undefined || !("backend" in login)) return undefined;
  const { endpoints, dnsName } = login.backend;
  if (endpoints.length > 0 || dnsName !== undefined) return undefined;
  const name = "url" in login ? new URL(login.url).hostname : login.authority;
  const reason = `${domainText(domain)} does not reach the app: its login service ${name} has no ready container`;
  return { result: "unreachable", cause: "closed", reason };
}

/**
 * Decides whether the route gets a request, and for which path. The request skips access control and NetworkPolicies,
 * so it goes only to pods of the route's own namespace, which the route's editors can reach with port forwarding.
 */
export function targetFor(
  domain: Domain,
  object: Observed<KubeObject>,
  served: ServedRoute,
  listeners: readonly HttpListener[],
  lookup: ServiceLookup,
): CheckTarget {
  const setting = object.metadata.annotations?.[checkAnnotation];
  const skip = (why: string): CheckTarget => ({ domain, listeners, outcome: notChecked(domain, why) });
  if (setting === checkOff) return { ...skip(`${checkAnnotation} is "${checkOff}"`), listeners: listeners.slice(0, 1) };
  const settingProblem = setting === undefined ? undefined : checkValueProblem(setting);
  if (settingProblem !== undefined) return skip(`${checkAnnotation} ${settingProblem}`);
  const loginProblem = stoppedLoginService(domain, served.route);
  if (loginProblem !== undefined) return { domain, listeners, outcome: loginProblem };
  const { namespace = "", name = "" } = domain.service ?? {};
  const { type, selector = {} } = lookup(namespace, name)?.spec ?? {};
  if (namespace !== domain.route.namespace || type === "ExternalName" || Object.keys(selector).length === 0)
    return skip("it does not lead to pods of its own namespace");
  if (served.backend.protocol.startsWith("h2")) return skip("its backend uses gRPC or HTTP/2");
  const { type: pathType, value } = served.route.path;
  const literalPath = pathType === "regex" ? literalPrefix(value) : value;
  const routePath = literalPath.startsWith("/") && checkValueProblem(literalPath) === undefined ? literalPath : "/";
  const project = lookup(namespace, name)?.metadata.labels?.[composeProjectLabel];
  const path = setting === undefined ? { path: routePath } : { path: setting, isChosenPath: true };
  return { domain: { ...domain, ...path }, listeners, outcome: served, project };
}
