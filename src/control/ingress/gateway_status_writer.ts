import type { GatewayRoutes } from "../../ingress/gateway/gateway_routes.ts";
import { type Gateway, gatewayKind } from "../../kinds/gateway/gateway.ts";
import { gatewayClassKind } from "../../kinds/gateway/gateway_class.ts";
import { grpcRouteKind } from "../../kinds/gateway/grpc_route.ts";
import { httpRouteKind } from "../../kinds/gateway/http_route.ts";
import { editable, type Kind, type KubeObject, type Observed } from "../../kinds/kind.ts";
import type { ControlContext } from "../context.ts";
import type { Failures } from "../failures.ts";
import { same } from "../same.ts";
import { classStatus, gatewayStatus, routeStatus } from "./gateway_status.ts";

/** Writes the status of each Gateway API object. */
export async function writeGatewayStatuses(
  { client, clock }: Pick<ControlContext, "client" | "clock">,
  { classes, gateways, routes }: GatewayRoutes,
  addressesOf: (gateway: Observed<Gateway>) => Promise<readonly string[]>,
  failures: Failures,
): Promise<void> {
  const write = async <T extends KubeObject>(kind: Kind<T>, object: Observed<T>, status: unknown) => {
    if (status === undefined || same((object as { readonly status?: unknown }).status, status)) return;
    // Sound: an observed object is one of its kind.
    const changed = { ...editable(object), status } as unknown as T;
    await failures.attempt(() => client.updateStatus(kind, changed));
  };
  const nowMs = clock.now();
  for (const one of classes) await write(gatewayClassKind, one, classStatus(one, nowMs));
  for (const one of gateways)
    await failures.attempt(async () =>
      write(gatewayKind, one.gateway, gatewayStatus(one, await addressesOf(one.gateway), nowMs)),
    );
  for (const one of routes)
    await write<KubeObject>(
      one.kind === "HTTPRoute" ? httpRouteKind : grpcRouteKind,
      one.route,
      routeStatus(one, nowMs),
    );
}
