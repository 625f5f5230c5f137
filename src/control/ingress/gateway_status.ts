import { rfc3339 } from "../../env/clock.ts";
import { type Finding, gatewayController, holds } from "../../ingress/gateway/gateway_objects.ts";
import type { GatewayReport, RouteReport } from "../../ingress/gateway/gateway_routes.ts";
import type { Gateway } from "../../kinds/gateway/gateway.ts";
import type { GatewayClass } from "../../kinds/gateway/gateway_class.ts";
import { type Condition, gatewayGroup } from "../../kinds/gateway/gateway_kind.ts";
import type { ParentRef, Route, RouteParentStatus } from "../../kinds/gateway/route.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";

type Conditions = readonly DeepReadonly<Condition>[];

/**
 * Builds conditions with their lastTransitionTime. Conditions of other types belong to other controllers and are kept.
 */
function conditionsOf(
  findings: readonly Finding[],
  before: Conditions,
  generation: number | bigint,
  nowMs: number,
): DeepReadonly<Condition>[] {
  const ours = findings.map((finding) => {
    const old = before.find(({ type }) => type === finding.type);
    const lastTransitionTime = old?.status === finding.status ? old.lastTransitionTime : rfc3339(nowMs);
    return { ...finding, lastTransitionTime, observedGeneration: Number(generation) };
  });
  return [...ours, ...before.filter(({ type }) => !findings.some((finding) => finding.type === type))];
}

/** Of the published suite's names for what an implementation can do; its core is implied by Gateway, HTTPRoute and GRPCRoute. */
const features = [
  "GRPCRoute",
  "GRPCRouteNamedRouteRule",
  "Gateway",
  "GatewayHTTPListenerIsolation",
  "GatewayPort8080",
  "HTTPRoute",
  "HTTPRoute303RedirectStatusCode",
  "HTTPRoute307RedirectStatusCode",
  "HTTPRoute308RedirectStatusCode",
  "HTTPRouteBackendProtocolH2C",
  "HTTPRouteBackendProtocolWebSocket",
  "HTTPRouteBackendRequestHeaderModification",
  "HTTPRouteBackendTimeout",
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
  "HTTPRouteSchemeRedirect",
  "ReferenceGrant",
];

export function classStatus(
  { metadata, status }: Observed<GatewayClass>,
  nowMs: number,
): DeepReadonly<GatewayClass["status"]> {
  const findings = [holds("Accepted", "Accepted", "Wherry serves Gateways of this class")];
  return {
    ...status,
    conditions: conditionsOf(findings, status?.conditions ?? [], metadata.generation ?? 0, nowMs),
    supportedFeatures: features.map((name) => ({ name })),
  };
}

/** `addresses`: where the nodes are reached. */
export function gatewayStatus(
  { gateway, findings, listeners }: GatewayReport,
  addresses: readonly string[],
  nowMs: number,
): DeepReadonly<Gateway["status"]> {
  const { metadata, status } = gateway;
  const generation = metadata.generation ?? 0;
  const all = findings.map(
    (finding): Finding =>
      finding.type === "Programmed" && finding.status === "True" && addresses.length === 0
        ? {
            ...finding,
            status: "False",
            reason: "AddressNotAssigned",
            message: "no node is ready, or no address is free",
          }
        : finding,
  );
  return {
    ...status,
    addresses: addresses.map((value) => ({ type: "IPAddress", value })),
    conditions: conditionsOf(all, status?.conditions ?? [], generation, nowMs),
    listeners: listeners.map(({ findings: found, ...listener }) => {
      const before = status?.listeners?.find(({ name }) => name === listener.name);
      return { ...listener, conditions: conditionsOf(found, before?.conditions ?? [], generation, nowMs) };
    }),
  };
}

/** Undefined: nothing is to be said of it, nor was anything said. */
export function routeStatus(
  { route, parents }: RouteReport,
  nowMs: number,
): DeepReadonly<Route<unknown>["status"]> | undefined {
  const before = route.status?.parents ?? [];
  const isOurs = ({ controllerName }: DeepReadonly<RouteParentStatus>) => controllerName === gatewayController;
  if (parents.length === 0 && !before.some(isOurs)) return undefined;
  const ours = parents.map(({ parentRef, findings }) => {
    const key = keyOf(parentRef);
    const old = before.find((one) => isOurs(one) && keyOf(one.parentRef) === key);
    const conditions = conditionsOf(findings, old?.conditions ?? [], route.metadata.generation ?? 0, nowMs);
    return { parentRef, controllerName: gatewayController, conditions };
  });
  return { ...route.status, parents: [...before.filter((one) => !isOurs(one)), ...ours] };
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
