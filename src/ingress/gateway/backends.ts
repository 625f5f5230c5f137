import { gatewayGroup } from "../../kinds/gateway/gateway_kind.ts";
import type { BackendRef, ServiceRef } from "../../kinds/gateway/route.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { HttpBackend, HttpFilter } from "../http_state.ts";
import { findServicePort } from "../service_backends.ts";
import type { PolicyTarget } from "./backend_tls.ts";
import { falseCondition, type GatewayCondition, type GatewayObjects } from "./gateway_objects.ts";
import { isGranted } from "./grants.ts";

/** The route whose backend references are being resolved. */
export interface ReferringRoute {
  readonly kind: string;
  readonly namespace: string;
  /** The protocol to use if the Service port does not specify one. */
  readonly protocol: HttpBackend["protocol"];
  /** Returns the TLS settings that the BackendTLSPolicies specify for a Service port. */
  tlsFor(target: PolicyTarget): HttpBackend["tls"] | "invalid";
  /** Called for each invalid reference. */
  report(problem: GatewayCondition): void;
}

const protocolsByAppProtocol: ReadonlyMap<string, HttpBackend["protocol"]> = new Map([
  ["kubernetes.io/h2c", "h2c"],
  ["kubernetes.io/ws", "http"],
  ["kubernetes.io/wss", "https"],
  ["http", "http"],
  ["https", "https"],
  ["h2c", "h2c"],
]);

/**
 * A filter that responds with 500. It takes the place of an invalid backend reference, and gets that reference's share
 * of the requests.
 */
const invalidBackendFilter: HttpFilter = {
  type: "answer",
  status: 500,
  body: "Internal Server Error\n",
  contentType: "text/plain",
};

/** Resolves a backend reference. Returns undefined if the Service does not exist, or if this route may not use it. */
export function backendOf(
  { group = "", kind = "Service", name, namespace, port }: DeepReadonly<ServiceRef>,
  weight: number,
  referrer: ReferringRoute,
  objects: GatewayObjects,
): HttpBackend | undefined {
  const serviceNamespace = namespace ?? referrer.namespace;
  const reportInvalid = (reason: string, message: string) => {
    referrer.report(falseCondition("ResolvedRefs", reason, message));
    return undefined;
  };
  if (group !== "" || kind !== "Service")
    return reportInvalid("InvalidKind", `${kind} "${name}" is not supported as a backend: use a Service`);
  const from = { group: gatewayGroup, kind: referrer.kind, namespace: referrer.namespace };
  if (!isGranted(objects.grants, from, { group, kind, namespace: serviceNamespace, name }))
    return reportInvalid(
      "RefNotPermitted",
      `no ReferenceGrant in ${serviceNamespace} allows this route to refer to Service "${name}"`,
    );
  const found = findServicePort(
    objects,
    serviceNamespace,
    name,
    port ?? 0,
    referrer.kind === "UDPRoute" ? "UDP" : "TCP",
  );
  if ("problem" in found) return reportInvalid("BackendNotFound", found.problem);
  // Reject ExternalName Services, as the Gateway API recommends. They could reach another namespace without a
  // ReferenceGrant.
  if (found.service.spec.type === "ExternalName")
    return reportInvalid(
      "BackendNotFound",
      `Service "${name}" is an ExternalName, which only an Ingress can use: refer to the target Service with a ReferenceGrant, or create a Service without a selector and an EndpointSlice`,
    );
  const tls = referrer.tlsFor({ namespace: serviceNamespace, name, portName: found.port.name });
  if (tls === "invalid")
    return reportInvalid("BackendNotFound", `the BackendTLSPolicy of Service "${name}" is invalid: see its status`);
  const { appProtocol = "" } = found.port;
  const isHttp = referrer.kind === "HTTPRoute" || referrer.kind === "GRPCRoute";
  const protocol = (isHttp ? protocolsByAppProtocol.get(appProtocol) : undefined) ?? referrer.protocol;
  return {
    key: `${serviceNamespace}/${name}:${port}`,
    weight,
    endpoints: found.target.endpoints,
    ...(tls === undefined
      ? { protocol }
      : { protocol: protocol === "h2c" || referrer.kind === "GRPCRoute" ? "h2" : "https", tls }),
  };
}

/**
 * Resolves the weighted backends. An invalid reference still gets its share of the requests, and those requests fail
 * with 500. Returns an empty list if no valid reference has a weight above zero.
 */
export function backendsOf(
  refs: readonly DeepReadonly<BackendRef>[],
  filtersOf: (ref: DeepReadonly<BackendRef>) => readonly HttpFilter[],
  referrer: ReferringRoute,
  objects: GatewayObjects,
): HttpBackend[] {
  const backends = refs.flatMap((ref) => {
    const { weight = 1, name } = ref;
    const found = backendOf(ref, weight, referrer, objects);
    if (weight === 0) return [];
    const filters = found === undefined ? [invalidBackendFilter] : filtersOf(ref);
    const backend = found ?? {
      key: `${referrer.namespace}/${name}`,
      weight,
      endpoints: [],
      protocol: referrer.protocol,
    };
    return [{ ...backend, ...(filters.length === 0 ? {} : { filters }) }];
  });
  return backends.every(({ filters }) => filters?.[0] === invalidBackendFilter) ? [] : backends;
}
