import type { GatewayRoutes } from "../../ingress/gateway/gateway_routes.ts";
import type { GatewayReport } from "../../ingress/gateway/reports.ts";
import { backendTlsPolicyKind } from "../../kinds/gateway/backend_tls_policy.ts";
import { gatewayKind } from "../../kinds/gateway/gateway.ts";
import { gatewayClassKind } from "../../kinds/gateway/gateway_class.ts";
import { grpcRouteKind } from "../../kinds/gateway/grpc_route.ts";
import { httpRouteKind } from "../../kinds/gateway/http_route.ts";
import { listenerSetKind } from "../../kinds/gateway/listener_set.ts";
import { tcpRouteKind, tlsRouteKind, udpRouteKind } from "../../kinds/gateway/stream_routes.ts";
import { type Kind, type KubeObject, mutableCopy, type Observed } from "../../kinds/kind.ts";
import type { ControlContext } from "../context.ts";
import type { ErrorCollector } from "../error_collector.ts";
import { jsonEqual } from "../json_equal.ts";
import { classStatus, gatewayStatus, listenerSetStatus, policyStatus, routeStatus } from "./gateway_status.ts";

const routeKinds = {
  HTTPRoute: httpRouteKind,
  GRPCRoute: grpcRouteKind,
  TLSRoute: tlsRouteKind,
  TCPRoute: tcpRouteKind,
  UDPRoute: udpRouteKind,
};

/** Writes the status of each Gateway API object. */
export async function writeGatewayStatuses(
  { client, clock }: Pick<ControlContext, "client" | "clock">,
  { classes, gateways, routes, policies }: GatewayRoutes,
  addressesOf: (report: GatewayReport) => readonly string[],
  failures: ErrorCollector,
): Promise<void> {
  const write = async <T extends KubeObject>(kind: Kind<T>, object: Observed<T>, status: unknown) => {
    if (status === undefined || jsonEqual((object as { readonly status?: unknown }).status, status)) return;
    // Safe cast: this is the observed object with a new status.
    const changed = { ...mutableCopy(object), status } as unknown as T;
    await failures.attempt(() => client.updateStatus(kind, changed));
  };
  const nowMs = clock.now();
  for (const entry of classes) await write(gatewayClassKind, entry, classStatus(entry, nowMs));
  for (const entry of gateways) {
    await write(gatewayKind, entry.gateway, gatewayStatus(entry, addressesOf(entry), nowMs));
    for (const setReport of entry.listenerSets)
      await write(listenerSetKind, setReport.listenerSet, listenerSetStatus(setReport, nowMs));
  }
  for (const entry of routes) await write<KubeObject>(routeKinds[entry.kind], entry.route, routeStatus(entry, nowMs));
  for (const entry of policies) await write(backendTlsPolicyKind, entry.policy, policyStatus(entry, nowMs));
}
