import type { Secret } from "../../kinds/core/secret.ts";
import type { Gateway } from "../../kinds/gateway/gateway.ts";
import type { GatewayClass } from "../../kinds/gateway/gateway_class.ts";
import type { GRPCRoute } from "../../kinds/gateway/grpc_route.ts";
import type { HTTPRoute } from "../../kinds/gateway/http_route.ts";
import type { ReferenceGrant } from "../../kinds/gateway/reference_grant.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { SecretUse } from "../secret_uses.ts";
import type { ServiceObjects } from "../service_backends.ts";

/** The controllerName of the GatewayClasses that Wherry serves. */
export const gatewayController = "wherry.io/gateway-controller";
export const ownGatewayClass: GatewayClass = {
  metadata: { name: "wherry" },
  spec: { controllerName: gatewayController, description: "Served by Wherry itself, on every node" },
};

/** What the Gateway API's routes are made of, as it is known now. */
export interface GatewayObjects extends ServiceObjects {
  readonly gatewayClasses: readonly Observed<GatewayClass>[];
  readonly gateways: readonly Observed<Gateway>[];
  readonly httpRoutes: readonly Observed<HTTPRoute>[];
  readonly grpcRoutes: readonly Observed<GRPCRoute>[];
  readonly grants: readonly Observed<ReferenceGrant>[];
  namespaceLabels(name: string): Readonly<Record<string, string>> | undefined;
  secret(namespace: string, name: string, use: SecretUse): Observed<Secret> | undefined;
}

/** A condition without its time: whoever writes it knows when it began. */
export interface Finding {
  readonly type: string;
  readonly status: "True" | "False";
  readonly reason: string;
  readonly message: string;
}

export const holds = (type: string, reason = type, message = ""): Finding => ({
  type,
  status: "True",
  reason,
  message,
});
export const fails = (type: string, reason: string, message: string): Finding => ({
  type,
  status: "False",
  reason,
  message,
});

/** The oldest first; of equals the first by name, as the Gateway API has it. */
export function olderFirst(
  { metadata: a }: { readonly metadata: Stamp },
  { metadata: b }: { readonly metadata: Stamp },
): number {
  if (a.creationTimestamp !== b.creationTimestamp) return a.creationTimestamp < b.creationTimestamp ? -1 : 1;
  return `${a.namespace}/${a.name}` < `${b.namespace}/${b.name}` ? -1 : 1;
}

interface Stamp {
  readonly creationTimestamp: string;
  readonly namespace?: string | undefined;
  readonly name: string;
}
