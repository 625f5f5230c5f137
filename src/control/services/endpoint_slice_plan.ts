import type { Node } from "../../kinds/core/node.ts";
import { servesUnready } from "../../kinds/core/service/annotations.ts";
import type { Endpoint, EndpointPort, EndpointSlice } from "../../kinds/discovery/endpoint_slice.ts";
import { headlessLabel } from "../../kinds/discovery/endpoint_slice.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { ipFamily } from "../../lib/ip.ts";
import { exclusivePods, gateRefusalOf } from "../../wherry_api/deploy/gate.ts";
import { jsonEqual } from "../json_equal.ts";
import { controllerReference } from "../ownership.ts";
import { isPodReady, isPodTerminal, type ObservedPod } from "../pod_state.ts";
import { endpointHostnameOf, isHeadless, type ObservedService, portsKey, targetPort } from "./service_pods.ts";

export const managedBy = "endpointslice-controller.k8s.io";
export const serviceNameLabel = "kubernetes.io/service-name";
export const managedByLabel = "endpointslice.kubernetes.io/managed-by";
const zoneLabel = "topology.kubernetes.io/zone";

const maxEndpointsPerSlice = 100;

export interface EndpointSliceView {
  readonly service: ObservedService;
  /** The pods that match the Service's selector. */
  readonly pods: readonly ObservedPod[];
  /** The Service's slices that this controller manages. */
  readonly slices: readonly Observed<EndpointSlice>[];
  node(name: string): Observed<Node> | undefined;
}

export interface EndpointSlicePlan {
  readonly create: readonly EndpointSlice[];
  readonly update: readonly EndpointSlice[];
  readonly remove: readonly Observed<EndpointSlice>[];
}

/** Endpoints that can share a slice. */
export interface EndpointGroup {
  readonly family: "IPv4" | "IPv6";
  readonly ports: EndpointPort[];
  readonly endpoints: Map<string, Endpoint>;
}

/**
 * Plans the changes to a Service's EndpointSlices. Each pod appears in one slice per address family. Pods with
 * different port numbers are in different slices.
 */
export function planEndpointSlices(view: EndpointSliceView): EndpointSlicePlan {
  return distributeEndpointsOverSlices(groupsOf(view), view.slices, (group, endpoints) =>
    sliceOf(view.service, group, endpoints),
  );
}

/**
 * Distributes endpoints over slices. Existing endpoints stay in their slice, new endpoints fill slices with free
 * capacity, and slices that become empty are deleted.
 */
export function distributeEndpointsOverSlices(
  groups: readonly EndpointGroup[],
  slices: readonly Observed<EndpointSlice>[],
  sliceOf: (group: EndpointGroup, endpoints: Endpoint[]) => EndpointSlice,
): EndpointSlicePlan {
  const create: EndpointSlice[] = [];
  const update: EndpointSlice[] = [];
  const unusedSlices = new Set(slices);
  for (const group of groups) {
    const unassignedEndpoints = new Map(group.endpoints);
    const reusedSlices: { readonly slice: Observed<EndpointSlice>; readonly endpoints: Endpoint[] }[] = [];
    for (const slice of slices) {
      if (!unusedSlices.has(slice) || slice.addressType !== group.family || !samePorts(slice.ports, group.ports))
        continue;
      const endpoints = slice.endpoints.flatMap((endpoint) => {
        const key = endpointKeyOf(endpoint);
        const desired = unassignedEndpoints.get(key);
        unassignedEndpoints.delete(key);
        return desired === undefined ? [] : [desired];
      });
      reusedSlices.push({ slice, endpoints });
      unusedSlices.delete(slice);
    }
    for (const { endpoints } of reusedSlices) {
      for (const [key, endpoint] of unassignedEndpoints) {
        if (endpoints.length >= maxEndpointsPerSlice) break;
        endpoints.push(endpoint);
        unassignedEndpoints.delete(key);
      }
    }
    const hasEndpoints = reusedSlices.some(({ endpoints }) => endpoints.length > 0);
    // A group without endpoints keeps one empty slice as a placeholder.
    let needsPlaceholder = !hasEndpoints && group.endpoints.size === 0;
    for (const { slice, endpoints } of reusedSlices) {
      if (endpoints.length === 0 && !needsPlaceholder) {
        unusedSlices.add(slice);
        continue;
      }
      if (endpoints.length === 0) needsPlaceholder = false;
      const desired = sliceOf(group, endpoints);
      if (isUpToDate(slice, desired)) continue;
      const copy = mutableCopy(slice);
      copy.endpoints = endpoints;
      copy.metadata.labels = desired.metadata?.labels;
      copy.metadata.ownerReferences = desired.metadata?.ownerReferences;
      update.push(copy);
    }
    const unplaced = [...unassignedEndpoints.values()];
    for (let at = 0; at < unplaced.length; at += maxEndpointsPerSlice)
      create.push(sliceOf(group, unplaced.slice(at, at + maxEndpointsPerSlice)));
    if (reusedSlices.length === 0 && group.endpoints.size === 0) create.push(sliceOf(group, []));
  }
  return { create, update, remove: [...unusedSlices] };
}

/**
 * Groups endpoints by family and ports. A family without endpoints gets an empty group, which becomes a placeholder
 * slice.
 */
function groupsOf({ service, pods, node }: EndpointSliceView): EndpointGroup[] {
  const groups: EndpointGroup[] = [];
  const isReadyAndNotTerminating = (pod: ObservedPod) =>
    isPodReady(pod) && pod.metadata.deletionTimestamp === undefined;
  // A Service can have an annotation that requests this fallback: while no pod is ready, traffic goes to the pods that
  // are running but unready.
  const usesUnreadyPods = servesUnready(service) && !pods.some(isReadyAndNotTerminating);
  const exclusive = exclusivePods(pods);
  const isServing = (pod: ObservedPod) =>
    exclusive.length > 0
      ? exclusive.includes(pod)
      : isPodReady(pod) || (usesUnreadyPods && isRunning(pod) && gateRefusalOf(pod) === undefined);
  for (const ipFamilyName of service.spec.ipFamilies ?? ["IPv4"]) {
    const family = ipFamilyName === "IPv6" ? "IPv6" : "IPv4";
    const byPorts = new Map<string, EndpointGroup>();
    for (const pod of pods) {
      const address = addressOf(pod, family);
      if (isPodTerminal(pod) || address === undefined) continue;
      const ports = portsOf(service, pod);
      const key = portsKey(ports);
      const group = byPorts.get(key) ?? { family, ports, endpoints: new Map() };
      byPorts.set(key, group);
      const endpoint = endpointOf(service, pod, address, node, isServing(pod));
      group.endpoints.set(endpointKeyOf(endpoint), endpoint);
    }
    if (byPorts.size === 0) groups.push({ family, ports: [], endpoints: new Map() });
    else groups.push(...byPorts.values());
  }
  return groups;
}

const isRunning = ({ status }: ObservedPod) => status.containerStatuses?.some(({ state }) => state?.running) === true;

function addressOf(pod: ObservedPod, family: "IPv4" | "IPv6"): string | undefined {
  const addresses = pod.status.podIPs?.map(({ ip }) => ip) ?? (pod.status.podIP ? [pod.status.podIP] : []);
  return addresses.find((ip) => ipFamily(ip) === family);
}

function portsOf(service: ObservedService, pod: ObservedPod): EndpointPort[] {
  return (service.spec.ports ?? []).flatMap((port) => {
    const number = targetPort(pod, port);
    if (number === undefined) return [];
    const { name = "", protocol = "TCP", appProtocol } = port;
    return [{ name, port: number, protocol, ...(appProtocol === undefined ? {} : { appProtocol }) }];
  });
}

function endpointOf(
  service: ObservedService,
  pod: ObservedPod,
  address: string,
  node: EndpointSliceView["node"],
  serving: boolean,
): Endpoint {
  const { namespace, name, uid } = pod.metadata;
  const terminating = pod.metadata.deletionTimestamp !== undefined;
  const hostname = endpointHostnameOf(service, pod);
  const { nodeName } = pod.spec;
  const zone = nodeName ? node(nodeName)?.metadata.labels?.[zoneLabel] : undefined;
  // A terminating pod gets no new connections, even if its readiness probe still passes.
  const ready = service.spec.publishNotReadyAddresses === true || (serving && !terminating);
  const hints = ready ? hintsOf(service, nodeName, zone) : {};
  return {
    addresses: [address],
    conditions: { ready, serving, terminating },
    ...(Object.keys(hints).length === 0 ? {} : { hints }),
    ...(hostname === undefined ? {} : { hostname }),
    ...(nodeName ? { nodeName } : {}),
    ...(zone === undefined ? {} : { zone }),
    targetRef: { kind: "Pod", ...(namespace === undefined ? {} : { namespace }), name, uid },
  };
}

/** The topology hints for `trafficDistribution`: the endpoint's zone, and its node for PreferSameNode. */
function hintsOf(
  { spec }: ObservedService,
  nodeName: string | undefined,
  zone: string | undefined,
): NonNullable<Endpoint["hints"]> {
  const { trafficDistribution = "" } = spec;
  if (!["PreferClose", "PreferSameZone", "PreferSameNode"].includes(trafficDistribution)) return {};
  return {
    ...(zone === undefined ? {} : { forZones: [{ name: zone }] }),
    ...(nodeName && trafficDistribution === "PreferSameNode" ? { forNodes: [{ name: nodeName }] } : {}),
  };
}

/** Returns a key that identifies an endpoint: the UID of its pod, or else its addresses. */
export const endpointKeyOf = (endpoint: DeepReadonly<Endpoint>) =>
  endpoint.targetRef?.uid ?? endpoint.addresses.join(",");

function samePorts(a: DeepReadonly<EndpointPort[]> | undefined, b: readonly EndpointPort[]): boolean {
  return jsonEqual(a ?? [], b);
}

function sliceOf(service: ObservedService, group: EndpointGroup, endpoints: Endpoint[]): EndpointSlice {
  const { name, namespace } = service.metadata;
  const { [headlessLabel]: _reserved, ...labels } = service.metadata.labels ?? {};
  return {
    metadata: {
      generateName: `${name}-`,
      ...(namespace === undefined ? {} : { namespace }),
      labels: {
        ...labels,
        [serviceNameLabel]: name,
        [managedByLabel]: managedBy,
        ...(isHeadless(service) ? { [headlessLabel]: "" } : {}),
      },
      ownerReferences: [controllerReference(service)],
    },
    addressType: group.family,
    endpoints,
    ports: group.ports,
  };
}

function isUpToDate(slice: Observed<EndpointSlice>, desired: EndpointSlice): boolean {
  const labels = slice.metadata.labels ?? {};
  const owners = slice.metadata.ownerReferences ?? [];
  return (
    jsonEqual(labels, desired.metadata?.labels) &&
    jsonEqual(owners, desired.metadata?.ownerReferences) &&
    jsonEqual(slice.endpoints, desired.endpoints)
  );
}
