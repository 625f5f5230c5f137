import type { AllowedNamespaces, Gateway } from "../../kinds/gateway/gateway.ts";
import { gatewayControllerName } from "../../kinds/gateway/gateway_class.ts";
import { gatewayGroup } from "../../kinds/gateway/gateway_kind.ts";
import type { GRPCRoute } from "../../kinds/gateway/grpc_route.ts";
import type { HTTPRoute } from "../../kinds/gateway/http_route.ts";
import type { ListenerSet } from "../../kinds/gateway/listener_set.ts";
import type { ParentRef } from "../../kinds/gateway/route.ts";
import type { StreamRoute } from "../../kinds/gateway/stream_routes.ts";
import type { Observed } from "../../kinds/kind.ts";
import { matchesSelector } from "../../kinds/meta/label_selector.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { HostOwners } from "../owners/host_owners.ts";
import { RouteCounter, routeLimitMessage } from "../owners/namespace_limits.ts";
import {
  falseCondition,
  type GatewayCondition,
  type GatewayObjects,
  olderFirst,
  trueCondition,
} from "./gateway_objects.ts";
import { listenersOf, type ResolvedListener } from "./listeners.ts";

export interface Attachment {
  /**
   * The listeners that the route attaches to. `hosts` is the intersection of the listener's hostname and the route's
   * hostnames. An empty string in `hosts` matches every host.
   */
  readonly listeners: readonly { readonly listener: ResolvedListener; readonly hosts: readonly string[] }[];
  readonly accepted: GatewayCondition;
}

/** The classes and Gateways that Wherry serves, the oldest first, with their ListenerSets and listeners. */
export function servedGateways(objects: GatewayObjects, owners?: HostOwners) {
  const classes = objects.gatewayClasses.filter(({ spec }) => spec.controllerName === gatewayControllerName);
  const classNames = new Set(classes.map(({ metadata }) => metadata.name));
  const setsByParent = Map.groupBy((objects.listenerSets ?? []).toSorted(olderFirst), ({ metadata, spec }) =>
    parentRefKey(spec.parentRef, metadata.namespace),
  );
  /** The listeners, keyed by the Gateway or ListenerSet that declares them. */
  const listenersByParentKey = new Map<string, readonly ResolvedListener[]>();
  const served = objects.gateways.filter(({ spec }) => classNames.has(spec.gatewayClassName)).sort(olderFirst);
  const gateways = served.map((gateway): ServedGateway => {
    const { metadata, spec } = gateway;
    const sets = setsByParent.get(parentKey("Gateway", metadata)) ?? [];
    const allowedNamespaces = { from: "None", ...spec.allowedListeners?.namespaces };
    const allowedSets = sets.filter((set) =>
      allowsNamespace(allowedNamespaces, metadata.namespace, set.metadata.namespace, objects),
    );
    const gatewayListeners = listenersOf(gateway, allowedSets, objects, owners);
    const byParent = Map.groupBy(gatewayListeners, ({ parent }) => parent);
    listenersByParentKey.set(parentKey("Gateway", metadata), byParent.get(gateway) ?? []);
    for (const set of sets) listenersByParentKey.set(parentKey("ListenerSet", set.metadata), byParent.get(set) ?? []);
    return { gateway, sets, listeners: gatewayListeners };
  });
  return { classes, gateways, listeners: listenersByParentKey };
}

export interface ServedGateway {
  readonly gateway: Observed<Gateway>;
  /** All ListenerSets that name the Gateway as their parent. A set that the Gateway does not allow has no listeners. */
  readonly sets: readonly Observed<ListenerSet>[];
  readonly listeners: readonly ResolvedListener[];
}

const parentKey = (
  kind: string,
  { namespace, name }: { readonly namespace?: string | undefined; readonly name: string },
) => `${gatewayGroup}/${kind}/${namespace}/${name}`;

function parentRefKey(ref: DeepReadonly<ParentRef>, ownNamespace: string | undefined): string {
  const { group = gatewayGroup, kind = "Gateway", namespace = ownNamespace, name } = ref;
  return `${group}/${kind}/${namespace}/${name}`;
}

type TypedRoute =
  | { readonly kind: "HTTPRoute"; readonly route: Observed<HTTPRoute> }
  | { readonly kind: "GRPCRoute"; readonly route: Observed<GRPCRoute> }
  | { readonly kind: "TLSRoute" | "TCPRoute" | "UDPRoute"; readonly route: Observed<StreamRoute> };

export type AttachedRoute = TypedRoute & {
  /** The route's parents. Only parents that Wherry serves are included. */
  readonly parents: readonly (Attachment & { readonly parentRef: DeepReadonly<ParentRef> })[];
};

/**
 * Attaches the routes to their listeners, oldest first. A route is rejected if it would exceed its namespace's route
 * limit.
 */
export function attachRoutes(
  objects: GatewayObjects,
  listeners: ReadonlyMap<string, readonly ResolvedListener[]>,
): AttachedRoute[] {
  const allRoutes: TypedRoute[] = [
    ...objects.httpRoutes.toSorted(olderFirst).map((route) => ({ kind: "HTTPRoute", route }) as const),
    ...objects.grpcRoutes.toSorted(olderFirst).map((route) => ({ kind: "GRPCRoute", route }) as const),
    ...(objects.tlsRoutes ?? []).toSorted(olderFirst).map((route) => ({ kind: "TLSRoute", route }) as const),
    ...(objects.tcpRoutes ?? []).toSorted(olderFirst).map((route) => ({ kind: "TCPRoute", route }) as const),
    ...(objects.udpRoutes ?? []).toSorted(olderFirst).map((route) => ({ kind: "UDPRoute", route }) as const),
  ];
  const countersByNamespace = new Map<string | undefined, RouteCounter>();
  return allRoutes.map((entry) => {
    const { metadata, spec } = entry.route;
    const parents = (spec.parentRefs ?? []).flatMap((parentRef) => {
      const parentListeners = listeners.get(parentRefKey(parentRef, metadata.namespace));
      if (parentListeners === undefined) return [];
      return { parentRef, ...attach(entry, parentRef, parentListeners, objects) };
    });
    const matchCount =
      (spec.rules ?? [])
        .map((rule) => ("matches" in rule && Array.isArray(rule.matches) && rule.matches.length) || 1)
        .reduce((a, b) => a + b, 0) || 1;
    const hosts = parents.flatMap((parent) => parent.listeners.flatMap((listener) => listener.hosts));
    const counter = countersByNamespace.get(metadata.namespace) ?? new RouteCounter();
    countersByNamespace.set(metadata.namespace, counter);
    if (counter.tryAdd(hosts.map((host) => ({ host, routes: matchCount })))) return { ...entry, parents };
    const accepted = falseCondition("Accepted", "TooManyRoutes", routeLimitMessage);
    return { ...entry, parents: parents.map(({ parentRef }) => ({ parentRef, listeners: [], accepted })) };
  });
}

/** Whether every name that matches `host` also matches `pattern`. "*.example.com" matches one or more labels. */
export function coversHost(pattern: string, host: string): boolean {
  return pattern === "" || pattern === host || (pattern.startsWith("*.") && host.endsWith(pattern.slice(1)));
}

/** The intersection of two hostname patterns, or undefined if they do not overlap. */
function intersectHosts(a: string, b: string): string | undefined {
  if (coversHost(a, b)) return b;
  return coversHost(b, a) ? a : undefined;
}

/**
 * Resolves one parentRef of a route to listeners. If no listener accepts the route, the Accepted condition gives the
 * reason.
 */
function attach(
  { kind, route }: TypedRoute,
  parent: DeepReadonly<ParentRef>,
  listeners: readonly ResolvedListener[],
  objects: GatewayObjects,
): Attachment {
  const rejection = (reason: string, message: string): Attachment => ({
    listeners: [],
    accepted: falseCondition("Accepted", reason, message),
  });
  const selectedListeners = listeners.filter(
    ({ spec }) =>
      (parent.sectionName === undefined || spec.name === parent.sectionName) &&
      (parent.port === undefined || spec.port === parent.port),
  );
  if (selectedListeners.length === 0)
    return rejection("NoMatchingParent", "the parent has no listener with that sectionName and port");
  const allowingListeners = selectedListeners.filter(
    (listener) =>
      listener.isAccepted &&
      listener.kinds.some((allowed) => allowed.kind === kind && (allowed.group ?? gatewayGroup) === gatewayGroup) &&
      allowsNamespace(
        listener.spec.allowedRoutes?.namespaces,
        listener.parent.metadata.namespace,
        route.metadata.namespace,
        objects,
      ),
  );
  if (allowingListeners.length === 0)
    return rejection(
      "NotAllowedByListeners",
      "no listener allows routes of this kind from this namespace: check the listeners' allowedRoutes",
    );
  const routeHosts = (route.spec.hostnames ?? []).map((host) => host.toLowerCase());
  const matchingListeners = allowingListeners.flatMap((listener) => {
    const hosts = (routeHosts.length === 0 ? [""] : routeHosts).flatMap(
      (host) => intersectHosts(listener.hostname, host) ?? [],
    );
    return hosts.length === 0 ? [] : [{ listener, hosts: [...new Set(hosts)] }];
  });
  if (matchingListeners.length === 0)
    return rejection("NoMatchingListenerHostname", `no listener has a hostname that matches ${routeHosts.join(", ")}`);
  return { listeners: matchingListeners, accepted: trueCondition("Accepted") };
}

function allowsNamespace(
  allowed: DeepReadonly<AllowedNamespaces> | undefined,
  ownNamespace: string | undefined,
  namespace: string | undefined,
  objects: GatewayObjects,
): boolean {
  const { from = "Same", selector } = allowed ?? {};
  if (from === "Same") return namespace === ownNamespace;
  if (from !== "Selector") return from === "All";
  try {
    return matchesSelector(selector, objects.namespaceLabels(namespace ?? ""));
  } catch {
    // The selector has an unknown operator, which the CRD's schema does not reject.
    return false;
  }
}
