/**
 * Pure functions that assign addresses to LoadBalancer Services. A Service never loses its address to a newer Service.
 * A Service "holds" a port if it has the exclusive right to the port's traffic. `PortOwners` tracks who holds each
 * port, and DESIGN.md has the rules.
 */

import { unavailablePorts } from "../../ingress/node_condition.ts";
import type { Node } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";
import { matchesMap } from "../../kinds/meta/label_selector.ts";
import { hostReportOf, isTunnelPort } from "../../wherry_api/node/host_report.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import { jsonEqual } from "../json_equal.ts";
import { isPodTerminal, type ObservedPod } from "../pod_state.ts";
import type { AddressPool } from "./load_balancer_pool.ts";
import { describeHolder, loadBalancerIpsOf, olderFirst, PortOwners, portsOf } from "./port_owners.ts";
import type { ObservedService } from "./service_pods.ts";

/** The class that selects this controller. Services without a class are handled too. */
export const loadBalancerClass = "wherry.io/load-balancer";
const excludedLabel = "node.kubernetes.io/exclude-from-external-load-balancers";
/** MetalLB's annotations, newer names first. */
const addressAnnotations = ["metallb.io/loadBalancerIPs", "metallb.universe.tf/loadBalancerIPs"];
const sharingAnnotations = ["metallb.io/allow-shared-ip", "metallb.universe.tf/allow-shared-ip"];

export interface LoadBalancerView {
  readonly services: readonly ObservedService[];
  readonly nodes: readonly Observed<Node>[];
  /** Pods that use the host network or a host port. */
  readonly hostPods: readonly ObservedPod[];
  /** The nodes where the Service has a ready endpoint. */
  nodesWithEndpoints(service: ObservedService): ReadonlySet<string>;
  /** The addresses to assign to Services. Without a pool, Services get the nodes' addresses. */
  readonly pool?: AddressPool | undefined;
  /** The TCP ports on which every server listens. */
  readonly serverPorts: readonly number[];
  /**
   * The TCP ports on which nodes serve Ingresses and Gateways. A Service that already holds such a port keeps it, but
   * no other Service can acquire it.
   */
  readonly httpPorts?: readonly number[];
}

export interface AddressResult {
  readonly service: ObservedService;
  /** The assigned addresses, sorted. */
  readonly addresses: readonly string[];
  /** Why the Service has no address, or lacks the address that it requested. */
  readonly problem?: { readonly reason: string; readonly message: string } | undefined;
}

export function isManagedLoadBalancer({ spec }: ObservedService): boolean {
  const { type, loadBalancerClass: requestedClass } = spec;
  return type === "LoadBalancer" && (requestedClass === undefined || requestedClass === loadBalancerClass);
}

/**
 * Returns a result for each Service that this controller handles, except terminating Services. If there is no address
 * pool, also records the granted ports in `owners`.
 */
export function planAddresses(
  view: LoadBalancerView,
  owners = new PortOwners({
    ...view,
    usesNodeAddresses: (service) => view.pool === undefined && isManagedLoadBalancer(service),
  }),
): AddressResult[] {
  const managedServices = view.services.filter(
    (service) => isManagedLoadBalancer(service) && service.metadata.deletionTimestamp === undefined,
  );
  const hasAddress = (service: ObservedService) => loadBalancerIpsOf(service).length > 0;
  const holdsAllPorts = (service: ObservedService) =>
    loadBalancerIpsOf(service).some((address) =>
      portsOf(service).every((port) => owners.holds(service, address, port)),
    );
  // Plan in this order: Services that already hold all of their ports, other Services that have an address, and then
  // the rest. The order matters if two Services share a pool address and one of them adds a conflicting port. The
  // unchanged Service is planned first, so it keeps the address.
  const ranks = new Map(
    managedServices.map((service) => [service, Number(hasAddress(service)) + Number(holdsAllPorts(service))]),
  );
  managedServices.sort((a, b) => (ranks.get(b) ?? 0) - (ranks.get(a) ?? 0) || olderFirst(a, b));
  return view.pool === undefined
    ? planNodeAddresses(managedServices, view, owners)
    : planPool(managedServices, view, view.pool, owners);
}

function planNodeAddresses(
  managedServices: readonly ObservedService[],
  view: LoadBalancerView,
  owners: PortOwners,
): AddressResult[] {
  const usableNodes = view.nodes.filter(({ metadata }) => metadata.labels?.[excludedLabel] === undefined);
  const readyNodes = usableNodes.filter(isNodeReady);
  // If no node is ready, as during a cluster restart, use all nodes so that Services do not lose their addresses.
  const nodes = readyNodes.length > 0 ? readyNodes : usableNodes;
  const decide = (service: ObservedService, ports: readonly string[]): AddressResult => {
    const currentAddresses = loadBalancerIpsOf(service);
    // In calls to `owners`, an undefined address stands for the addresses of all nodes.
    const newPorts = ports.filter((port) => !owners.holds(service, undefined, port));
    for (const port of ports) {
      const holder = owners.describeOtherHolder(service, undefined, port);
      if (holder !== undefined)
        return rejectionResult(service, "PortTaken", `port ${port} of the nodes is taken by ${holder}`);
    }
    // `httpPorts` also lists ports that a Gateway requested but did not get. Check it after the holders above, so that
    // the error names the port's real holder instead of that Gateway.
    const httpPortConflict = view.httpPorts?.find((port) => newPorts.includes(`${port}/TCP`));
    if (httpPortConflict !== undefined) {
      const isUsedOnEveryHost = nodes.length > 0 && nodes.every((node) => unavailablePorts(node).has(httpPortConflict));
      const holder = isUsedOnEveryHost ? "a process on each host" : "Ingresses or Gateways";
      return rejectionResult(service, "PortTaken", `port ${httpPortConflict}/TCP of the nodes is taken by ${holder}`);
    }
    const endpointNodes = service.spec.externalTrafficPolicy === "Local" ? view.nodesWithEndpoints(service) : undefined;
    const candidates = nodes.filter(({ metadata }) => endpointNodes?.has(metadata.name) ?? true);
    const conflicts: string[] = [];
    const availableNodes = candidates.filter((node) => {
      const { name } = node.metadata;
      const pods = view.hostPods.filter(({ spec }) => spec.nodeName === name);
      const hasNodeAddress = currentAddresses.includes(nodeAddress(node) ?? "");
      // If the Service already uses this node, a pod from another namespace cannot take the ports that the Service
      // holds. Such a pod can conflict only with newly added ports.
      const contestedPorts = ({ metadata }: ObservedPod) =>
        hasNodeAddress && metadata.namespace !== service.metadata.namespace ? newPorts : ports;
      const pod = pods.find((entry) => hasPortConflict(entry, service, contestedPorts(entry)));
      if (pod !== undefined) conflicts.push(`${describeHolder("pod", pod.metadata, service)} on ${name}`);
      // Likewise, if the Service already uses this node, a host process can conflict only with newly added ports. The
      // port of the pod network's tunnel is always checked, because the tunnel takes precedence over any Service.
      const portsToCheck = hasNodeAddress
        ? ports.filter((entry) => newPorts.includes(entry) || isTunnelPort(node, entry))
        : ports;
      if (pod !== undefined || (hasNodeAddress && portsToCheck.length === 0)) return pod === undefined;
      const report = hostReportOf(node);
      const port = portsToCheck.find((entry) => report?.ports.includes(entry));
      // If one of the Service's own pods uses this node's host network, that pod may be the process on the port. The
      // port then does not count as taken.
      const isTaken = port !== undefined && !pods.some((entry) => entry.spec.hostNetwork && selectsPod(service, entry));
      if (isTaken) conflicts.push(`a process on ${name} (${port})`);
      return report !== undefined && !isTaken;
    });
    const addresses = [...new Set(availableNodes.flatMap((node) => nodeAddress(node) ?? []))].sort();
    if (addresses.length > 0) {
      for (const port of ports) owners.grantIfFree(service, undefined, port);
      return { service, addresses };
    }
    if (conflicts.length > 0)
      return rejectionResult(service, "PortTaken", `its ports are taken by ${conflicts.join(", ")}`);
    const why =
      endpointNodes === undefined
        ? "no node is ready"
        : "no ready node runs a ready pod of this Service, and externalTrafficPolicy is Local";
    return rejectionResult(service, "NoNode", why);
  };
  return managedServices.map((service) => {
    const result = decide(service, portsOf(service));
    const heldPorts = portsOf(service).filter((port) => owners.holds(service, undefined, port));
    if (result.problem?.reason !== "PortTaken" || heldPorts.length === 0) return result;
    // If one port is rejected, keep the addresses for the ports that the Service already holds. Nodes forward only the
    // held ports.
    return { ...result, addresses: decide(service, heldPorts).addresses };
  });
}

const rejectionResult = (service: ObservedService, reason: string, message: string): AddressResult => ({
  service,
  addresses: [],
  problem: { reason, message },
});

function nodeAddress({ status }: Observed<Node>): string | undefined {
  const addressOfType = (addressType: string) =>
    status.addresses?.find(({ type, address }) => type === addressType && !address?.includes(":"))?.address;
  return addressOfType("ExternalIP") ?? addressOfType("InternalIP");
}

/**
 * Whether one of the pod's host ports conflicts with `ports`. The Service's own pods, such as those of an ingress
 * controller, do not conflict, because the traffic reaches them whether it goes through the Service or the host port.
 */
export function hasPortConflict(pod: ObservedPod, service: ObservedService, ports: readonly string[]): boolean {
  if (isPodTerminal(pod)) return false;
  return !selectsPod(service, pod) && hostPortsOf(pod).some((port) => ports.includes(port));
}

export function selectsPod({ metadata, spec: { selector = {} } }: ObservedService, pod: ObservedPod): boolean {
  const canMatch = pod.metadata.namespace === metadata.namespace && Object.keys(selector).length > 0;
  return canMatch && matchesMap(selector, pod.metadata.labels);
}

/** Whether the pod can be reached at its node's address. */
export function usesHostAddress(pod: ObservedPod): boolean {
  return pod.spec.hostNetwork === true || hostPortsOf(pod).length > 0;
}

export function hostPortsOf({ spec }: ObservedPod): string[] {
  if (spec.hostNetwork) return [];
  return [...spec.containers, ...(spec.initContainers ?? [])].flatMap(({ ports = [] }) =>
    ports.flatMap(({ hostPort, protocol = "TCP" }) => (hostPort ? [`${hostPort}/${protocol}`] : [])),
  );
}

/**
 * Assigns addresses from `--load-balancer-pool`. If a Service requests an unavailable address, it keeps its current
 * address.
 */
function planPool(
  managedServices: readonly ObservedService[],
  view: LoadBalancerView,
  pool: AddressPool,
  owners: PortOwners,
): AddressResult[] {
  const nodeNameByAddress = new Map(
    view.nodes.flatMap(({ metadata, status }) =>
      (status.addresses ?? []).map(({ address = "" }) => [address, metadata.name] as const),
    ),
  );
  const servicesByAddress = new Map<string, ObservedService[]>();
  /** Why the Service cannot have the address, or undefined if it can. */
  const whyUnavailable = (service: ObservedService, address: string): string | undefined => {
    if (!pool.has(address))
      return `${address} is not in the pool ${pool}: request an address from the pool, or add this one to --load-balancer-pool`;
    const node = nodeNameByAddress.get(address);
    if (node !== undefined) return `${address} is the address of node ${node}`;
    const other = servicesByAddress.get(address)?.find((entry) => !mayShare(entry, service));
    if (other !== undefined)
      return `${describeHolder("Service", other.metadata, service)} has ${address}${sharingAdvice(other, service)}`;
    for (const port of portsOf(service)) {
      const holder = owners.describeOtherHolder(service, address, port);
      if (holder !== undefined) return `port ${port} of ${address} is taken by ${holder}`;
    }
    return undefined;
  };
  const assign = (service: ObservedService, address: string) =>
    servicesByAddress.set(address, [...(servicesByAddress.get(address) ?? []), service]);
  const decide = (service: ObservedService, currentAddress: string | undefined): AddressResult => {
    const requestedAddress = requestedAddressOf(service);
    const keepCurrentAddress = (problem?: AddressResult["problem"]): AddressResult => {
      if (currentAddress !== undefined) assign(service, currentAddress);
      return { service, addresses: currentAddress === undefined ? [] : [currentAddress], problem };
    };
    if (requestedAddress === undefined) {
      if (currentAddress !== undefined) return keepCurrentAddress();
      const isFree = (address: string) => whyUnavailable(service, address) === undefined;
      const sharedAddress = sharingKeyOf(service) && [...servicesByAddress.keys()].find(isFree);
      const freeAddress = sharedAddress || pool.firstFree(isFree);
      if (freeAddress === undefined)
        return keepCurrentAddress({ reason: "PoolExhausted", message: `every address of the pool ${pool} is taken` });
      assign(service, freeAddress);
      return { service, addresses: [freeAddress] };
    }
    const why = requestedAddress.includes(":")
      ? `${requestedAddress} is not an IPv4 address`
      : whyUnavailable(service, requestedAddress);
    if (why !== undefined) return keepCurrentAddress({ reason: "AddressRefused", message: why });
    assign(service, requestedAddress);
    return { service, addresses: [requestedAddress] };
  };
  // Reserve the current addresses first, so that neither an explicit request nor a new Service takes them.
  const currentAddresses = new Map<ObservedService, string>();
  for (const service of managedServices) {
    const keptAddress = loadBalancerIpsOf(service).find((address) => whyUnavailable(service, address) === undefined);
    if (keptAddress === undefined) continue;
    currentAddresses.set(service, keptAddress);
    assign(service, keptAddress);
  }
  return managedServices.map((service) => {
    const keptAddress = currentAddresses.get(service);
    if (keptAddress !== undefined) {
      const others = (servicesByAddress.get(keptAddress) ?? []).filter((entry) => entry !== service);
      if (others.length > 0) servicesByAddress.set(keptAddress, others);
      else servicesByAddress.delete(keptAddress);
    }
    return decide(service, keptAddress);
  });
}

/** The value of the first of these annotations that is set, or "". */
function annotationOf({ metadata }: ObservedService, names: readonly string[]): string {
  return names.map((name) => metadata.annotations?.[name]?.trim()).find((value) => value) ?? "";
}

/** The address that the Service requests. From a dual-stack list, the first IPv4 address is used. */
function requestedAddressOf(service: ObservedService): string | undefined {
  const listedAddresses = annotationOf(service, addressAnnotations)
    .split(",")
    .map((address) => address.trim());
  return (
    listedAddresses.find((address) => address.includes(".")) ||
    listedAddresses[0] ||
    service.spec.loadBalancerIP ||
    undefined
  );
}

const sharingKeyOf = (service: ObservedService) => annotationOf(service, sharingAnnotations);

/**
 * Whether two Services may share an address. As in MetalLB, they must have the same sharing key and no port in common.
 * If either uses externalTrafficPolicy Local, they must also have the same selector.
 */
function mayShare(service: ObservedService, other: ObservedService): boolean {
  const key = sharingKeyOf(service);
  if (key === "" || key !== sharingKeyOf(other)) return false;
  if (portsOf(service).some((port) => portsOf(other).includes(port))) return false;
  const usesClusterPolicy = (service: ObservedService) => service.spec.externalTrafficPolicy !== "Local";
  return (
    (usesClusterPolicy(service) && usesClusterPolicy(other)) || jsonEqual(service.spec.selector, other.spec.selector)
  );
}

function sharingAdvice(holder: ObservedService, requester: ObservedService): string {
  const key = sharingKeyOf(holder);
  if (key === "" || key !== sharingKeyOf(requester))
    return `; to share it, both need the same value of the annotation ${sharingAnnotations[0]}`;
  const port = portsOf(holder).find((each) => portsOf(requester).includes(each));
  return port === undefined
    ? "; with externalTrafficPolicy Local, only Services that select the same pods can share an address"
    : ` with port ${port}`;
}
