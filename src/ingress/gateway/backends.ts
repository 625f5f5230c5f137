import { gatewayGroup } from "../../kinds/gateway/gateway_kind.ts";
import type { BackendRef, ServiceRef } from "../../kinds/gateway/route.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { HttpBackend, HttpFilter } from "../http_state.ts";
import { findServicePort } from "../service_backends.ts";
import type { PolicyTarget } from "./backend_tls.ts";
import { type Finding, fails, type GatewayObjects } from "./gateway_objects.ts";
import { isGranted } from "./grants.ts";

/** The route that refers to Services, and the protocol to use if a Service does not specify one. */
export interface Referring {
  readonly kind: string;
  readonly namespace: string;
  readonly protocol: HttpBackend["protocol"];
  /** The result of the BackendTLSPolicies for a Service's port. */
  tlsFor(target: PolicyTarget): HttpBackend["tls"] | "invalid";
  /** Called for each invalid reference. */
  report(problem: Finding): void;
}

const protocols: ReadonlyMap<string, HttpBackend["protocol"]> = new Map([
  ["kubernetes.io/h2c", "h2c"],
  ["kubernetes.io/ws", "http"],
  ["kubernetes.io/wss", "https"],
  ["http", "http"],
  ["https", "https"],
  ["h2c", "h2c"],
]);

/** The response to the share of requests that goes to an invalid reference. */
const lost: HttpFilter = { type: "answer", status: 500, body: "Internal Server Error\n", contentType: "text/plain" };

/** Returns undefined if the Service does not exist, or if this route cannot use it. */
export function backendOf(
  { group = "", kind = "Service", name, namespace, port }: DeepReadonly<ServiceRef>,
  weight: number,
  by: Referring,
  objects: GatewayObjects,
): HttpBackend | undefined {
  const inNamespace = namespace ?? by.namespace;
  const invalid = (reason: string, message: string) => {
    by.report(fails("ResolvedRefs", reason, message));
    return undefined;
  };
  if (group !== "" || kind !== "Service")
    return invalid("InvalidKind", `${kind} "${name}" is not supported as a backend: use a Service`);
  const from = { group: gatewayGroup, kind: by.kind, namespace: by.namespace };
  if (!isGranted(objects.grants, from, { group, kind, namespace: inNamespace, name }))
    return invalid(
      "RefNotPermitted",
      `no ReferenceGrant in ${inNamespace} allows this route to refer to Service "${name}"`,
    );
  const found = findServicePort(objects, inNamespace, name, port ?? 0, by.kind === "UDPRoute" ? "UDP" : "TCP");
  if ("problem" in found) return invalid("BackendNotFound", found.problem);
  // An ExternalName could reach another namespace without a ReferenceGrant, so the Gateway API advises against it.
  if (found.service.spec.type === "ExternalName")
    return invalid(
      "BackendNotFound",
      `Service "${name}" is an ExternalName, which only an Ingress can use: refer to the target Service with a ReferenceGrant, or create a Service without a selector and an EndpointSlice`,
    );
  const tls = by.tlsFor({ namespace: inNamespace, name, portName: found.port.name });
  if (tls === "invalid")
    return invalid("BackendNotFound", `the BackendTLSPolicy of Service "${name}" is invalid: see its status`);
  const { appProtocol = "" } = found.port;
  const isHttp = by.kind === "HTTPRoute" || by.kind === "GRPCRoute";
  const protocol = (isHttp ? protocols.get(appProtocol) : undefined) ?? by.protocol;
  return {
    key: `${inNamespace}/${name}:${port}`,
    weight,
    endpoints: found.target.endpoints,
    ...(tls === undefined
      ? { protocol }
      : { protocol: protocol === "h2c" || by.kind === "GRPCRoute" ? "h2" : "https", tls }),
  };
}

/** Resolves the weighted backends. An invalid reference keeps its weight, and responds with 500. */
export function backendsOf(
  refs: readonly DeepReadonly<BackendRef>[],
  filtersOf: (ref: DeepReadonly<BackendRef>) => readonly HttpFilter[],
  by: Referring,
  objects: GatewayObjects,
): HttpBackend[] {
  const backends = refs.flatMap((ref) => {
    const { weight = 1, name } = ref;
    const found = backendOf(ref, weight, by, objects);
    if (weight === 0) return [];
    const filters = found === undefined ? [lost] : filtersOf(ref);
    const backend = found ?? { key: `${by.namespace}/${name}`, weight, endpoints: [], protocol: by.protocol };
    return [{ ...backend, ...(filters.length === 0 ? {} : { filters }) }];
  });
  return backends.every(({ filters }) => filters?.[0] === lost) ? [] : backends;
}
