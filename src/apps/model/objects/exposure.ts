/**
 * Extracts the published ports and HTTP routes of Kubernetes objects, as strings that can be stored and compared.
 */

import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf, isRecord, listAt } from "../../../lib/record.ts";
import { parseRouters, routersAnnotation } from "../../../wherry_api/networking/routers.ts";
import { containerPortsOf, ingressRulesOf, rulePathsOf, servicePortsOf, serviceTypeOf } from "./fields.ts";
import { containersOf } from "./workloads.ts";

const portText = (address: unknown, port: unknown, protocol: unknown) =>
  `${address || "0.0.0.0"}:${port}/${String(protocol ?? "TCP").toLowerCase()}`;

/** The ports of a LoadBalancer Service, or the host ports of a workload. */
export function externalPortsOf(object: AnyObject): string[] {
  if (object.kind === "Service" && serviceTypeOf(object) === "LoadBalancer")
    return servicePortsOf(object).map((one) => portText("", one.port, one.protocol));
  return containersOf(object)
    .flatMap(containerPortsOf)
    .filter((one) => one.hostPort)
    .map((one) => portText(one.hostIP, one.hostPort, one.protocol));
}

/**
 * A placeholder `targetPort` that keeps a Service port closed. No container has a port with this name, so the Service
 * port has no endpoints.
 */
export const closedTargetPort = "wherry-closed";

/** Whether two published ports (such as "0.0.0.0:80/tcp") conflict on one host. */
export function portsConflict(a: string, b: string): boolean {
  const portAndProtocol = (port: string) => port.slice(port.lastIndexOf(":") + 1);
  return a === b || (portAndProtocol(a) === portAndProtocol(b) && [a, b].some((port) => port.startsWith("0.0.0.0:")));
}

export function routesOf(object: AnyObject): string[] {
  if (object.kind !== "Ingress") return [];
  const routes = ingressRulesOf(object).flatMap((rule) =>
    rulePathsOf(rule).map((one) => `${rule.host ?? "*"}${one.path ?? "/"}`),
  );
  return fieldOf(object, "spec", "defaultBackend") ? [...routes, "*/"] : routes;
}

/** Whether the Ingress only returns 503, as versions before 0.3.0 stored it for a service with refused labels. */
export function isClosedByLabels(object: { readonly metadata?: unknown }): boolean {
  const text = fieldOf(object.metadata, "annotations", routersAnnotation);
  const routers = parseRouters(typeof text === "string" ? text : undefined)?.routers ?? [];
  return routers.length > 0 && routers.every(({ problem }) => problem !== undefined);
}

export const openRoutesOf = (object: AnyObject): string[] => (isClosedByLabels(object) ? [] : routesOf(object));

/** Returns the routes of an Ingress's rules, each with its backend as "SERVICE:PORT". */
export const backendRoutesOf = (object: AnyObject): { route: string; backend: string }[] =>
  ingressRulesOf(object).flatMap((rule) =>
    rulePathsOf(rule).map((path) => {
      const service = path.backend?.service;
      const port = service?.port?.number ?? service?.port?.name;
      const route = `${rule.host ?? "*"}${path.path ?? "/"}`;
      return { route, backend: `${service?.name}:${port}` };
    }),
  );

/** Returns the hostnames of an Ingress, each once. */
export const domainsOf = (object: AnyObject): string[] =>
  [...new Set(routesOf(object).map((route) => route.replace(/\/.*/, "")))].filter((host) => host !== "*");

export type Direction = "Ingress" | "Egress";

/** Whether a NetworkPolicy has a rule that allows all traffic in the direction. */
export function allowsAllTraffic(policy: AnyObject, direction: Direction): boolean {
  return listAt(policy, "spec", direction.toLowerCase()).some(
    (rule) => isRecord(rule) && Object.values(rule).every((list) => [list ?? []].flat().length === 0),
  );
}

export function isolatesDirection(policy: AnyObject, direction: Direction): boolean {
  const types = listAt(policy, "spec", "policyTypes");
  if (types.length > 0) return types.includes(direction);
  return direction === "Ingress" || listAt(policy, "spec", "egress").length > 0;
}
