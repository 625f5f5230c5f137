/**
 * Pure functions that plan the externally reachable addresses and ports of all Services. Load balancers are planned
 * first, then external IPs. A Service "holds" a port if it has the exclusive right to the port's traffic. The held
 * ports are recorded in the Service's PortsHeld condition.
 */

import type { Node } from "../../kinds/core/node.ts";
import { usesAllNodeAddresses } from "../../kinds/core/service/annotations.ts";
import type { Observed } from "../../kinds/kind.ts";
import { cidrsOverlap, parseIpv4 } from "../../lib/ipv4.ts";
import {
  addressPoolEntry,
  formatPort,
  heldPortsOf,
  httpPortEntry,
  isKubernetesService,
  isReservedForHttp,
} from "../../wherry_api/networking/held_ports.ts";
import { hostReportOf, isTunnelPort } from "../../wherry_api/node/host_report.ts";
import {
  type AddressResult,
  hasPortConflict,
  isManagedLoadBalancer,
  type LoadBalancerView,
  planAddresses,
  selectsPod,
} from "./load_balancer_plan.ts";
import { describeHolder, loadBalancerIpsOf, nodePortsOf, olderFirst, PortOwners, portsOf } from "./port_owners.ts";
import type { ObservedService } from "./service_pods.ts";

export interface PortPlanView extends LoadBalancerView {
  /** True if Wherry assigns load balancer addresses. False if another controller assigns all of them. */
  readonly assignsAddresses: boolean;
  /** "HOST:PORT" of every Raft peer: the servers, and the witnesses that only vote. */
  readonly peerAddresses?: readonly string[];
  /** Whether a namespace exists. By default, every namespace does. */
  hasNamespace?(name: string): boolean;
}

export interface ServicePlan extends AddressResult {
  /** The entries of the Service's PortsHeld condition. */
  readonly heldPorts: ReadonlySet<string>;
  /** Why a node port or a port of an external IP is not forwarded. */
  readonly conflicts: readonly string[];
}

/** The maximum number of (external IP, port) pairs per Service. Each pair needs a kernel rule on every node. */
const maxExternalPorts = 10_000;

const isOrWasExposed = ({ spec: { type, externalIPs }, status }: ObservedService) =>
  type === "LoadBalancer" || type === "NodePort" || Boolean(externalIPs?.length || status.conditions?.length);

/**
 * Returns a plan for each Service that has or had an externally reachable port. The Service default/kubernetes comes
 * last.
 */
export function planPorts(view: PortPlanView): ServicePlan[] {
  const { pool, assignsAddresses, serverPorts } = view;
  const usesNodeAddresses = (service: ObservedService) =>
    assignsAddresses && pool === undefined && isManagedLoadBalancer(service);
  const services = view.services
    .filter((service) => isOrWasExposed(service) && !isKubernetesService(service))
    .sort(olderFirst);
  const owners = new PortOwners({ ...view, services, usesNodeAddresses });
  const results = new Map((assignsAddresses ? planAddresses(view, owners) : []).map((entry) => [entry.service, entry]));
  const resultOf = (service: ObservedService) =>
    results.get(service) ?? { service, addresses: loadBalancerIpsOf(service) };
  for (const service of services) {
    if (usesNodeAddresses(service) || service.spec.type !== "LoadBalancer") continue;
    const { addresses } = resultOf(service);
    for (const port of portsOf(service)) {
      for (const address of loadBalancerIpsOf(service))
        if (!addresses.includes(address)) owners.release(service, address, port);
      for (const address of addresses) owners.grantIfFree(service, address, port);
    }
  }
  const kubernetesService = view.services.find(isKubernetesService);
  const externalIps = new ExternalIpPlanner(view, owners, heldPortsOf(kubernetesService) !== undefined);
  const httpEntries = httpPortEntries(view, services, heldPortsOf(kubernetesService));
  const plans = services.map((service): ServicePlan => {
    const nodePortConflicts = nodePortsOf(service).flatMap((port) => {
      const holder =
        owners.describeOtherHolder(service, undefined, port) ??
        (isReservedForHttp(httpEntries, port, service.metadata.namespace) ? "Ingresses or Gateways" : undefined);
      return holder === undefined ? [] : `node port ${port} is taken by ${holder}`;
    });
    const conflicts = [...nodePortConflicts, ...externalIps.grant(service)];
    return { ...resultOf(service), heldPorts: owners.heldBy(service), conflicts };
  });
  if (kubernetesService === undefined) return plans;
  const reservedEntries = new Set([...serverPorts.map((port) => formatPort({ port })), ...httpEntries]);
  if (pool !== undefined) reservedEntries.add(addressPoolEntry);
  return [...plans, { ...resultOf(kubernetesService), heldPorts: reservedEntries, conflicts: [] }];
}

/**
 * Returns the PortsHeld entries that reserve ports for Ingresses and Gateways. If a namespace was using such a port
 * before it was reserved, an extra entry allows that namespace to keep using the port.
 */
function httpPortEntries(
  { httpPorts = [], hostPods, hasNamespace = () => true }: PortPlanView,
  services: readonly ObservedService[],
  oldEntries: ReadonlySet<string> = new Set(),
): Set<string> {
  const exemptNamespacesOf = (port: string): string[] => {
    const prefix = httpPortEntry(port, "");
    if (oldEntries.has(httpPortEntry(port)))
      return [...oldEntries].flatMap((entry) => (entry.startsWith(prefix) ? entry.slice(prefix.length) : []));
    const pods = hostPods.filter(({ spec }) =>
      [...spec.containers, ...(spec.initContainers ?? [])].some(({ ports }) =>
        ports?.some(({ hostPort = 0, protocol }) => formatPort({ port: hostPort, protocol }) === port),
      ),
    );
    const users = [...pods, ...services.filter((service) => nodePortsOf(service).includes(port))];
    return users.map(({ metadata }) => metadata.namespace ?? "");
  };
  const entriesOf = (port: string) =>
    [undefined, ...exemptNamespacesOf(port).filter(hasNamespace)].map((namespace) => httpPortEntry(port, namespace));
  return new Set(httpPorts.flatMap((port) => entriesOf(formatPort({ port }))));
}

class ExternalIpPlanner {
  readonly #view: PortPlanView;
  readonly #owners: PortOwners;
  readonly #hasPortsHeldConditions: boolean;
  readonly #servicesOnAllAddresses: readonly ObservedService[];
  readonly #clusterIps: ReadonlySet<string | undefined>;

  constructor(view: PortPlanView, owners: PortOwners, hasPortsHeldConditions: boolean) {
    this.#view = view;
    this.#owners = owners;
    this.#hasPortsHeldConditions = hasPortsHeldConditions;
    this.#servicesOnAllAddresses = view.services.filter(usesAllNodeAddresses);
    this.#clusterIps = new Set(view.services.map(({ spec }) => spec.clusterIP));
  }

  /** Grants the Service the free ports on its external IPs. Returns a message for each port that is taken. */
  grant(service: ObservedService): string[] {
    const addresses = [...new Set(service.spec.externalIPs)].filter((address) => parseIpv4(address) !== undefined);
    const ports = portsOf(service);
    if (addresses.length * ports.length > maxExternalPorts)
      return [`the external IPs times the ports of a Service may not exceed ${maxExternalPorts}`];
    return addresses.flatMap((address) =>
      ports.flatMap((port) => {
        const holder =
          this.#describeReservation(service, address, port) ?? this.#describeHolder(service, address, port);
        if (holder === undefined) this.#owners.grantIfFree(service, address, port);
        else this.#owners.release(service, address, port);
        return holder === undefined ? [] : `port ${port} of the external IP ${address} is taken by ${holder}`;
      }),
    );
  }

  /**
   * Returns what the port is reserved for, or undefined if it is not reserved. A Service loses a reserved port even if
   * it currently holds the port.
   */
  #describeReservation(service: ObservedService, address: string, port: string): string | undefined {
    if (loadBalancerIpsOf(service).includes(address) && this.#owners.holds(service, address, port)) return undefined;
    // Reserve the servers' ports on every address, because the Node objects do not list all addresses that use them.
    // Missing are those of witnesses and joining nodes, and the floating API address.
    if (this.#owners.isServerPort(port)) return "the Wherry server";
    const isPeer = this.#view.peerAddresses?.some((peer) => {
      const [, host = "", peerPort] = /^(.*):(\d+)$/.exec(peer) ?? [];
      // If the peer's host is a DNS name, treat it as a match, because it could resolve to this address.
      return formatPort({ port: Number(peerPort) }) === port && (host === address || parseIpv4(host) === undefined);
    });
    if (isPeer) return "a Wherry server or witness";
    const isTunnel = (node: Observed<Node>) =>
      isTunnelPort(node, port) && node.status.addresses?.some((entry) => entry.address === address);
    if (this.#view.nodes.some(isTunnel)) return "the pod network";
    if (this.#clusterIps.has(address)) return "a Service's cluster IP";
    const isPodAddress = this.#view.nodes.some(
      ({ spec }) => spec.podCIDR && cidrsOverlap(spec.podCIDR, `${address}/32`),
    );
    return isPodAddress ? "the pod network" : undefined;
  }

  #describeHolder(service: ObservedService, address: string, port: string): string | undefined {
    const { nodes, hostPods, httpPorts = [], pool } = this.#view;
    const holder = this.#owners.describeOtherHolder(service, address, port);
    // Right after an upgrade from a release without PortsHeld conditions, nothing records which ports a Service already
    // uses. Skip the remaining checks in that case, so that the Service keeps those ports.
    if (holder !== undefined || !this.#hasPortsHeldConditions || this.#owners.holds(service, address, port))
      return holder;
    if (pool?.has(address)) return "the load balancer pool";
    const node =
      nodes.find(({ status }) => status.addresses?.some((entry) => entry.address === address)) ??
      nodes.find((entry) => hostReportOf(entry)?.otherAddresses?.includes(address));
    if (node === undefined || this.#owners.holds(service, undefined, port)) return undefined;
    // `address` may be a secondary address of the node. A LoadBalancer Service with the wherry.io/all-addresses
    // annotation listens on those too, so it conflicts if it holds the port.
    const balancer = this.#servicesOnAllAddresses.find((entry) => this.#owners.holds(entry, undefined, port));
    if (balancer !== undefined) return describeHolder("Service", balancer.metadata, service);
    if (httpPorts.some((entry) => formatPort({ port: entry }) === port)) return "Ingresses or Gateways";
    const pods = hostPods.filter(({ spec }) => spec.nodeName === node.metadata.name);
    const pod = pods.find((entry) => hasPortConflict(entry, service, [port]));
    if (pod !== undefined) return describeHolder("pod", pod.metadata, service);
    const hasOwnHostNetworkPod = pods.some((entry) => entry.spec.hostNetwork && selectsPod(service, entry));
    return hostReportOf(node)?.ports.includes(port) && !hasOwnHostNetworkPod
      ? `a process on ${node.metadata.name}`
      : undefined;
  }
}
