/**
 * The ingress proxy's state has a size limit (see size_limit.ts). Objects that do not fit are "shed": they are not
 * served. This file reports shed objects in events and in Gateway API statuses.
 */

import type { KubeObject, Observed } from "../../kinds/kind.ts";
import { tooLargeReason } from "../../wherry_api/networking/host_record.ts";
import { falseCondition } from "../gateway/gateway_objects.ts";
import type { GatewayRoutes } from "../gateway/gateway_routes.ts";
import type { IngressFinding, IngressRoutes } from "../ingress_routes.ts";
import { ingressKeyOf, sourceKeyOf, tooLargeMessage } from "./namespace_limits.ts";

export interface ReportedRoutes {
  readonly ingresses: IngressRoutes;
  readonly gateways: GatewayRoutes;
  /** The warnings to raise on Gateway API objects. */
  readonly warnings: readonly { readonly object: Observed<KubeObject>; readonly message: string }[];
}

/** Lists the Gateways, ListenerSets and routes, each with its source key: "kind/namespace/name" in lower case. */
export function gatewayObjectsBySource({ routes, parents }: GatewayRoutes): [string, Observed<KubeObject>][] {
  return [
    ...parents.map(({ kind, parent }): [string, Observed<KubeObject>] => [sourceKeyOf(kind, parent), parent]),
    ...routes.map(({ kind, route }): [string, Observed<KubeObject>] => [sourceKeyOf(kind, route), route]),
  ];
}

/**
 * Adds events and statuses for the shed objects. `namespaceByShedSource` maps each shed object's source key to the
 * namespace that exceeded its share of the size limit.
 */
export function withShedReports(
  ingresses: IngressRoutes,
  gateways: GatewayRoutes,
  namespaceByShedSource: ReadonlyMap<string, string>,
): ReportedRoutes {
  if (namespaceByShedSource.size === 0) return { ingresses, gateways, warnings: [] };
  const messageFor = (source: string) => {
    const namespace = namespaceByShedSource.get(source);
    return namespace === undefined ? undefined : tooLargeMessage(source, namespace);
  };
  const findings = ingresses.served.flatMap((ingress): IngressFinding[] => {
    const message = messageFor(ingressKeyOf(ingress));
    return message === undefined ? [] : [{ ingress, type: "Warning", reason: tooLargeReason, message }];
  });
  const routes = gateways.routes.map((report) => {
    const source = sourceKeyOf(report.kind, report.route);
    const message = messageFor(source);
    // If a route in namespace A uses a hostname of namespace B, the route counts against B's share. If the route was
    // shed only because B exceeded its share, the route gets a warning but keeps its Accepted condition.
    if (message === undefined || namespaceByShedSource.get(source) !== report.route.metadata.namespace) return report;
    const rejection = falseCondition("Accepted", tooLargeReason, message);
    const parents = report.parents.map(({ parentRef, conditions }) => ({
      parentRef,
      conditions: conditions.map((old) => (old.type === "Accepted" && old.status === "True" ? rejection : old)),
    }));
    return { ...report, parents };
  });
  return {
    ingresses: { ...ingresses, findings: [...ingresses.findings, ...findings] },
    gateways: { ...gateways, routes },
    warnings: gatewayObjectsBySource(gateways).flatMap(([source, object]) => {
      const message = messageFor(source);
      return message === undefined ? [] : [{ object, message }];
    }),
  };
}
