import { rfc3339 } from "../../env/clock.ts";
import type { PolicyReport } from "../../ingress/gateway/backend_tls.ts";
import {
  falseCondition,
  type GatewayCondition,
  trueCondition,
  withAppendedMessage,
} from "../../ingress/gateway/gateway_objects.ts";
import {
  type GatewayReport,
  hasTrueCondition,
  insecureValidationType,
  type ListenerReport,
} from "../../ingress/gateway/reports.ts";
import type { RouteReport } from "../../ingress/gateway/route_assignments.ts";
import type { BackendTLSPolicy } from "../../kinds/gateway/backend_tls_policy.ts";
import type { Gateway, GatewayListenerStatus } from "../../kinds/gateway/gateway.ts";
import { type GatewayClass, gatewayControllerName } from "../../kinds/gateway/gateway_class.ts";
import { type Condition, gatewayGroup } from "../../kinds/gateway/gateway_kind.ts";
import type { ListenerSet } from "../../kinds/gateway/listener_set.ts";
import type { ParentRef, Route } from "../../kinds/gateway/route.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";

type Conditions = readonly DeepReadonly<Condition>[];

/**
 * Adds lastTransitionTime and observedGeneration to the desired conditions. Preserves existing conditions of other
 * types, which other controllers may have set.
 */
function mergeConditions(
  desired: readonly GatewayCondition[],
  existing: Conditions,
  generation: number | bigint,
  nowMs: number,
): DeepReadonly<Condition>[] {
  const updated = desired.map((condition) => {
    const old = existing.find(({ type }) => type === condition.type);
    const lastTransitionTime = old?.status === condition.status ? old.lastTransitionTime : rfc3339(nowMs);
    return { ...condition, lastTransitionTime, observedGeneration: Number(generation) };
  });
  return [...updated, ...existing.filter(({ type }) => !desired.some((condition) => condition.type === type))];
}

/**
 * The supported features, sorted as the Gateway API requires. `bun run gateway-conformance` tests exactly these
 * features.
 */
const features = [
  "BackendTLSPolicy",
  "BackendTLSPolicySANValidation",
  "GRPCRoute",
  "GRPCRouteNamedRouteRule",
  "GRPCRouteRequestHeaderModifier",
  "Gateway",
  "GatewayAddressEmpty",
  "GatewayBackendClientCertificate",
  "GatewayFrontendClientCertificateValidation",
  "GatewayFrontendClientCertificateValidationInsecureFallback",
  "GatewayHTTPListenerIsolation",
  "GatewayInfrastructure",
  "GatewayPort8080",
  "GatewayRouteHostnameIntersectionPrecedence",
  "GatewayStaticAddresses",
  "HTTPRoute",
  "HTTPRoute303RedirectStatusCode",
  "HTTPRoute307RedirectStatusCode",
  "HTTPRoute308RedirectStatusCode",
  "HTTPRouteBackendProtocolH2C",
  "HTTPRouteBackendProtocolWebSocket",
  "HTTPRouteBackendRequestHeaderModification",
  "HTTPRouteBackendTimeout",
  "HTTPRouteBackendURLRewrite",
  "HTTPRouteCORS",
  "HTTPRouteDestinationPortMatching",
  "HTTPRouteHostRewrite",
  "HTTPRouteMethodMatching",
  "HTTPRouteNamedRouteRule",
  "HTTPRouteParentRefPort",
  "HTTPRoutePathRedirect",
  "HTTPRoutePathRewrite",
  "HTTPRoutePortRedirect",
  "HTTPRouteQueryParamMatching",
  "HTTPRouteRequestMirror",
  "HTTPRouteRequestMultipleMirrors",
  "HTTPRouteRequestPercentageMirror",
  "HTTPRouteRequestTimeout",
  "HTTPRouteResponseHeaderModification",
  "HTTPRouteRetryCodes",
  "HTTPRouteRetryConnectionError",
  "HTTPRouteSchemeRedirect",
  "ListenerSet",
  "ReferenceGrant",
  "TCPRoute",
  "TLSRoute",
  "TLSRouteModeMixed",
  "TLSRouteModeTerminate",
  "UDPRoute",
];

export function classStatus(
  { metadata, spec, status }: Observed<GatewayClass>,
  nowMs: number,
): DeepReadonly<GatewayClass["status"]> {
  const remark = spec.parametersRef && "parametersRef is not supported and has no effect";
  const desired = [
    withAppendedMessage(trueCondition("Accepted", "Accepted", "Wherry serves Gateways of this class"), remark),
  ];
  return {
    ...status,
    conditions: mergeConditions(desired, status?.conditions ?? [], metadata.generation ?? 0, nowMs),
    supportedFeatures: features.map((name) => ({ name })),
  };
}

/** Returns a False Programmed condition if the Gateway has no address, or lacks an address that it requested. */
function addressProblem({ spec }: Observed<Gateway>, addresses: readonly string[]): GatewayCondition | undefined {
  const missing = spec.addresses?.find(({ value }) => value && !addresses.includes(value))?.value;
  if (missing !== undefined)
    return falseCondition(
      "Programmed",
      "AddressNotUsable",
      `${missing} is not assigned: a Gateway has one free address of --load-balancer-pool, or else the nodes' addresses`,
    );
  return addresses.length === 0
    ? falseCondition("Programmed", "AddressNotAssigned", "no node is ready, or no address is free")
    : undefined;
}

function listenerStatuses(
  listeners: readonly ListenerReport[],
  existing: readonly DeepReadonly<GatewayListenerStatus>[] | undefined,
  generation: number | bigint,
  nowMs: number,
) {
  return listeners.map(({ conditions: desired, ...listener }) => {
    const old = existing?.find(({ name }) => name === listener.name);
    return { ...listener, conditions: mergeConditions(desired, old?.conditions ?? [], generation, nowMs) };
  });
}

export function gatewayStatus(
  { gateway, conditions: desired, listeners, listenerSets }: GatewayReport,
  addresses: readonly string[],
  nowMs: number,
): DeepReadonly<Gateway["status"]> {
  const { metadata, status } = gateway;
  const generation = metadata.generation ?? 0;
  const problem = addressProblem(gateway, addresses);
  const finalConditions = desired.map((entry) =>
    entry.type === "Programmed" && entry.reason !== "Invalid" ? (problem ?? entry) : entry,
  );
  const stillApplies = ({ type }: DeepReadonly<Condition>) =>
    type !== insecureValidationType || hasTrueCondition({ conditions: desired }, type);
  return {
    ...status,
    // The CRD allows at most 16 addresses.
    addresses: addresses.slice(0, 16).map((value) => ({ type: "IPAddress", value })),
    conditions: mergeConditions(finalConditions, status?.conditions?.filter(stillApplies) ?? [], generation, nowMs),
    listeners: listenerStatuses(listeners, status?.listeners, generation, nowMs),
    // Write attachedListenerSets only if the Gateway uses ListenerSets. Older CRDs lack this field, so the API server
    // would prune it. The stored status would then never match the desired status, and the controller would rewrite it
    // forever.
    ...((listenerSets.length > 0 || gateway.spec.allowedListeners || status?.attachedListenerSets) && {
      attachedListenerSets: listenerSets.filter((set) => hasTrueCondition(set, "Accepted")).length,
    }),
  };
}

export function listenerSetStatus(
  { listenerSet, conditions: desired, listeners }: GatewayReport["listenerSets"][number],
  nowMs: number,
): DeepReadonly<ListenerSet["status"]> {
  const { metadata, status } = listenerSet;
  const generation = metadata.generation ?? 0;
  return {
    ...status,
    conditions: mergeConditions(desired, status?.conditions ?? [], generation, nowMs),
    listeners: listenerStatuses(listeners, status?.listeners, generation, nowMs),
  };
}

const isWherryEntry = ({ controllerName }: { readonly controllerName: string }) =>
  controllerName === gatewayControllerName;

/** Returns the route's new status, or undefined if Wherry has no entries to add or remove. */
export function routeStatus(
  { route, parents }: RouteReport,
  nowMs: number,
): DeepReadonly<Route<unknown>["status"]> | undefined {
  const existing = route.status?.parents ?? [];
  if (parents.length === 0 && !existing.some(isWherryEntry)) return undefined;
  const updated = parents.map(({ parentRef, conditions: desired }) => {
    const key = keyOf(parentRef);
    const old = existing.find((entry) => isWherryEntry(entry) && keyOf(entry.parentRef) === key);
    const conditions = mergeConditions(desired, old?.conditions ?? [], route.metadata.generation ?? 0, nowMs);
    return { parentRef, controllerName: gatewayControllerName, conditions };
  });
  return { ...route.status, parents: [...existing.filter((entry) => !isWherryEntry(entry)), ...updated] };
}

/** Returns the policy's new status, or undefined if Wherry has no entries to add or remove. */
export function policyStatus(
  { policy, ancestors }: PolicyReport,
  nowMs: number,
): DeepReadonly<BackendTLSPolicy["status"]> | undefined {
  const existing = policy.status?.ancestors ?? [];
  if (ancestors.length === 0 && !existing.some(isWherryEntry)) return undefined;
  const updated = ancestors.map(({ gateway: { metadata }, conditions: desired }) => {
    const ancestorRef = {
      group: gatewayGroup,
      kind: "Gateway",
      namespace: metadata.namespace ?? "",
      name: metadata.name,
    };
    const old = existing.find((entry) => isWherryEntry(entry) && keyOf(entry.ancestorRef) === keyOf(ancestorRef));
    const conditions = mergeConditions(desired, old?.conditions ?? [], policy.metadata.generation ?? 0, nowMs);
    return { ancestorRef, controllerName: gatewayControllerName, conditions };
  });
  return { ...policy.status, ancestors: [...existing.filter((entry) => !isWherryEntry(entry)), ...updated] };
}

function keyOf({
  group = gatewayGroup,
  kind = "Gateway",
  namespace,
  name,
  sectionName,
  port,
}: DeepReadonly<ParentRef>) {
  return JSON.stringify([group, kind, namespace, name, sectionName, port]);
}
