import type { ConfigMap } from "../../kinds/core/config_map.ts";
import type { Secret } from "../../kinds/core/secret.ts";
import type { BackendTLSPolicy } from "../../kinds/gateway/backend_tls_policy.ts";
import type { Gateway } from "../../kinds/gateway/gateway.ts";
import { type GatewayClass, gatewayControllerName } from "../../kinds/gateway/gateway_class.ts";
import type { GRPCRoute } from "../../kinds/gateway/grpc_route.ts";
import type { HTTPRoute } from "../../kinds/gateway/http_route.ts";
import type { ListenerSet } from "../../kinds/gateway/listener_set.ts";
import type { ReferenceGrant } from "../../kinds/gateway/reference_grant.ts";
import type { StreamRoute } from "../../kinds/gateway/stream_routes.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { SecretUse } from "../secret_uses.ts";
import type { ServiceObjects } from "../service_backends.ts";

export const builtInGatewayClass: GatewayClass = {
  metadata: { name: "wherry" },
  spec: { controllerName: gatewayControllerName, description: "Served by Wherry itself, on every node" },
};

/** The current objects from which the Gateway API's routes are computed. */
export interface GatewayObjects extends ServiceObjects {
  readonly gatewayClasses: readonly Observed<GatewayClass>[];
  readonly gateways: readonly Observed<Gateway>[];
  readonly httpRoutes: readonly Observed<HTTPRoute>[];
  readonly grpcRoutes: readonly Observed<GRPCRoute>[];
  readonly tlsRoutes?: readonly Observed<StreamRoute>[];
  readonly tcpRoutes?: readonly Observed<StreamRoute>[];
  readonly udpRoutes?: readonly Observed<StreamRoute>[];
  readonly listenerSets?: readonly Observed<ListenerSet>[];
  readonly backendTlsPolicies?: readonly Observed<BackendTLSPolicy>[];
  /** The hosts for which Ingresses terminate TLS on port 443. */
  readonly ingressTlsHosts?: ReadonlySet<string>;
  /**
   * Returns why clients cannot reach the port, or undefined if they can. It is used only to compute statuses, so only
   * the leader provides it.
   */
  portProblem?(port: GatewayPort): PortProblem | undefined;
  /**
   * True if the cluster has a pool of load balancer addresses. Each Gateway is then reached through its own
   * LoadBalancer Service, and the listeners' ports are not opened on the nodes.
   */
  readonly hasAddressPool?: boolean;
  configMap?(namespace: string, name: string): Observed<ConfigMap> | undefined;
  readonly grants: readonly Observed<ReferenceGrant>[];
  namespaceLabels(name: string): Readonly<Record<string, string>> | undefined;
  secret(namespace: string, name: string, use: SecretUse): Observed<Secret> | undefined;
}

/** A port of a Gateway. Several listeners can share it. */
export interface GatewayPort {
  readonly gateway: Observed<Gateway>;
  readonly port: number;
  readonly transport: "TCP" | "UDP";
  /**
   * The port on which the ingress proxy listens for this Gateway port. Undefined for a TCP or UDP listener, which the
   * kernel forwards.
   */
  readonly proxyPort: number | undefined;
}

export interface PortProblem {
  /** "partial" means that only some nodes serve the port. */
  readonly state: "pending" | "unavailable" | "partial";
  readonly message: string;
}

/** A status condition without its transition time, which the status writer adds. */
export interface GatewayCondition {
  readonly type: string;
  readonly status: "True" | "False";
  readonly reason: string;
  readonly message: string;
}

export const trueCondition = (type: string, reason = type, message = ""): GatewayCondition => ({
  type,
  status: "True",
  reason,
  message,
});
export const falseCondition = (type: string, reason: string, message: string): GatewayCondition => ({
  type,
  status: "False",
  reason,
  message,
});

/** Appends a note to the condition's message, for example that a setting has no effect. The status does not change. */
export function withAppendedMessage(condition: GatewayCondition, note: string | undefined): GatewayCondition {
  return note === undefined
    ? condition
    : { ...condition, message: [condition.message, note].filter(Boolean).join("; ") };
}

/** Sorts the oldest first, and then by namespace and name, as the Gateway API specifies. */
export function olderFirst(
  { metadata: a }: { readonly metadata: SortKey },
  { metadata: b }: { readonly metadata: SortKey },
): number {
  if (a.creationTimestamp !== b.creationTimestamp) return a.creationTimestamp < b.creationTimestamp ? -1 : 1;
  return `${a.namespace}/${a.name}` < `${b.namespace}/${b.name}` ? -1 : 1;
}

interface SortKey {
  readonly creationTimestamp: string;
  readonly namespace?: string | undefined;
  readonly name: string;
}
