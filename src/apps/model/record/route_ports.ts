/** Finds the container port of each route of a Compose project. Does no I/O. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf } from "../../../lib/record.ts";
import { imagePortName, imagePortsCondition, mayServeHttp } from "../../../wherry_api/deploy/image_ports.ts";
import type { RoutePort } from "../../compose/service/deployed_route.ts";
import { conditionsOf, ingressRulesOf, rulePathsOf, servicePortsOf } from "../objects/fields.ts";
import { containersOf } from "../objects/workloads.ts";

const nameLabel = "app.kubernetes.io/name";

/** `objects` are the project's. A route is left out if its port is up to an image that no pod has reported on. */
export function routePortsOf(objects: readonly AnyObject[]): RoutePort[] {
  const findService = (name: unknown) =>
    objects.find(({ kind, metadata }) => kind === "Service" && metadata?.name === name);
  const paths = objects
    .filter(({ kind, metadata }) => kind === "Ingress" && /-routes(-\w+){0,2}$/.test(metadata?.name ?? ""))
    .flatMap(ingressRulesOf)
    .flatMap((rule) => rulePathsOf(rule).map((path) => ({ host: rule.host, path })));
  return paths.flatMap(({ host, path }): RoutePort[] => {
    const backend = path.backend?.service;
    const workload = fieldOf(findService(backend?.name), "spec", "selector", nameLabel);
    if (typeof workload !== "string") return [];
    const knownPorts = servicePortsOf(findService(workload)).map((one) => Number(one.port));
    const entry = { route: `${host}${path.path}`, workload, knownPorts };
    if (backend?.name === workload) {
      const port = backend?.port?.number;
      return typeof port === "number" ? [{ ...entry, port }] : [];
    }
    const own = objects.filter(({ metadata }) => metadata?.labels?.[nameLabel] === workload);
    const port = own
      .flatMap((one) => (one.kind === "Pod" ? [] : containersOf(one)))
      .flatMap(({ ports }) => ports ?? [])
      .find(({ name }) => name === imagePortName)?.containerPort;
    if (port !== undefined) return [{ ...entry, port, isDomain: true }];
    const reportedPorts = own
      .flatMap(conditionsOf)
      .filter((one) => one.type === imagePortsCondition)
      .flatMap((one) => String(one.message).split(",").map(Number));
    return reportedPorts.some(mayServeHttp) ? [entry] : [];
  });
}

/** Adds the entries of `older` whose routes `newer` lacks. */
export const mergeRoutePorts = (newer: readonly RoutePort[], older: readonly RoutePort[] = []): RoutePort[] => [
  ...newer,
  ...older.filter(
    (old) =>
      !newer.some(
        ({ route, workload, isDomain }) =>
          route === old.route || (isDomain && old.isDomain && workload === old.workload),
      ),
  ),
];
