/**
 * Determines whether clients can reach a Gateway's ports, and at which addresses. This module has no side effects. The
 * ingress proxy serves HTTP and TLS listeners, on the port `proxyPort`. TCP and UDP listeners have no `proxyPort`,
 * because a Service forwards their traffic.
 */

import type { GatewayPort, PortProblem } from "../../ingress/gateway/gateway_objects.ts";
import { gatewayServiceName, portServiceName } from "../../ingress/gateway/gateway_service.ts";
import type { GatewayReport } from "../../ingress/gateway/reports.ts";
import { ingressReadyCondition, unavailablePorts } from "../../ingress/node_condition.ts";
import type { Node } from "../../kinds/core/node.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import {
  formatPort,
  heldPortEntry,
  heldPortsOf,
  isKubernetesService,
  isReservedForHttp,
  publishedPortsOf,
} from "../../wherry_api/networking/held_ports.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import { isPodTerminal, type ObservedPod } from "../pod_state.ts";
import { hostPortsOf } from "../services/load_balancer_plan.ts";
import { loadBalancerIpsOf, nodePortsOf } from "../services/port_owners.ts";
import { servingAddresses } from "./serving_nodes.ts";

export interface GatewayPortsView {
  readonly hasAddressPool: boolean;
  readonly services: readonly Observed<Service>[];
  readonly nodes: readonly Observed<Node>[];
  /** The pods that have host ports. */
  readonly hostPortPods: readonly ObservedPod[];
  /** Why a Gateway's Service could not be written, by "NAMESPACE/NAME". */
  readonly serviceErrors: ReadonlyMap<string, string>;
}

const unavailableProblem = (message: string): PortProblem => ({ state: "unavailable", message });
const pendingProblem = (message: string): PortProblem => ({ state: "pending", message });

/**
 * Returns "NAMESPACE/NAME" of the Service that exposes the port, or undefined if the ingress proxy listens on the port
 * directly.
 */
export function serviceKeyOf(
  { gateway, port, transport, proxyPort }: GatewayPort,
  hasAddressPool: boolean,
): string | undefined {
  if (!hasAddressPool && proxyPort !== undefined) return undefined;
  return `${gateway.metadata.namespace}/${hasAddressPool ? gatewayServiceName(gateway) : portServiceName(gateway, port, transport)}`;
}

/**
 * Whether the Gateway requests specific addresses, which requires an address pool. Without a pool, a port opens on
 * every address of every node, which would expose a Gateway that is meant to be private.
 */
export const needsAddressPool = ({ gateway }: GatewayPort): boolean =>
  gateway.spec.addresses?.some(({ value }) => value) === true;

export class GatewayPorts {
  readonly #view: GatewayPortsView;
  readonly #services: ReadonlyMap<string | undefined, Observed<Service>>;
  /** The ready nodes that run the ingress proxy. */
  readonly #proxyNodes: readonly Observed<Node>[];
  /**
   * The host ports that Wherry reserves for itself. They are recorded in the status of the `kubernetes` Service (see
   * held_ports.ts).
   */
  readonly #reservedPorts: ReadonlySet<string> | undefined;

  constructor(view: GatewayPortsView) {
    this.#view = view;
    this.#services = new Map(
      view.services.map((entry) => [`${entry.metadata.namespace}/${entry.metadata.name}`, entry]),
    );
    this.#proxyNodes = view.nodes.filter(
      (node) => isNodeReady(node) && node.status.conditions?.some(({ type }) => type === ingressReadyCondition),
    );
    this.#reservedPorts = heldPortsOf(view.services.find(isKubernetesService));
  }

  /** Returns the reason why clients cannot reach the port as configured, or undefined if they can. */
  reachabilityProblem(port: GatewayPort): PortProblem | undefined {
    if (this.#view.hasAddressPool || !needsAddressPool(port)) return this.#portProblem(port);
    const cause = "without --load-balancer-pool, spec.addresses cannot restrict a port to some of the nodes' addresses";
    if (port.proxyPort === undefined)
      return unavailableProblem(`${cause}: remove spec.addresses to open the port on all`);
    // Versions before 0.1.1 ignored spec.addresses and served such HTTP listeners. For compatibility, keep serving them
    // and only report the problem.
    return this.#portProblem(port) ?? { state: "partial", message: `${cause}, so this port is open on all` };
  }

  #portProblem(port: GatewayPort): PortProblem | undefined {
    const { proxyPort } = port;
    const serviceProblem = this.#serviceProblem(port);
    if (serviceProblem !== undefined) return serviceProblem;
    if (this.#proxyNodes.length === 0) return pendingProblem("no ready node runs the ingress proxy");
    if (proxyPort === undefined) return this.#view.hasAddressPool ? undefined : this.#coverageProblem(port);
    const conflictingOwner = this.#describeConflictingOwner(port, formatPort({ port: proxyPort }));
    if (conflictingOwner !== undefined)
      return unavailableProblem(`port ${proxyPort} of the nodes is taken by ${conflictingOwner}: choose another port`);
    const problems = this.#proxyNodes.flatMap((node) => {
      const problem = unavailablePorts(node).get(proxyPort) ?? this.#hostPortProblem(node, proxyPort);
      return problem === undefined ? [] : `on node ${node.metadata.name} ${problem}`;
    });
    if (problems.length === 0) return undefined;
    return {
      state: problems.length < this.#proxyNodes.length ? "partial" : "unavailable",
      message: problems.join("; "),
    };
  }

  /** Returns the Gateway's addresses, sorted. */
  addresses({ gateway, ports }: GatewayReport): string[] {
    if (this.#view.hasAddressPool) {
      const service = this.#services.get(`${gateway.metadata.namespace}/${gatewayServiceName(gateway)}`);
      return service === undefined ? [] : loadBalancerIpsOf(service);
    }
    const forwardedPorts = ports.filter(({ proxyPort }) => proxyPort === undefined);
    const proxyAddresses =
      forwardedPorts.length > 0 && forwardedPorts.length === ports.length ? [] : servingAddresses(this.#view.nodes);
    return [
      ...new Set([...proxyAddresses, ...forwardedPorts.flatMap((port) => this.#forwardingAddresses(port))]),
    ].sort();
  }

  #serviceProblem(port: GatewayPort): PortProblem | undefined {
    const key = serviceKeyOf(port, this.#view.hasAddressPool);
    if (key === undefined) return undefined;
    const service = this.#services.get(key);
    const name = formatPort({ port: port.port, protocol: port.transport });
    if (service !== undefined && publishedPortsOf(service).some((entry) => formatPort(entry) === name))
      return undefined;
    const error = this.#view.serviceErrors.get(key);
    if (error !== undefined) return pendingProblem(`cannot write the Service ${key}: ${error}`);
    const condition = service?.status.conditions?.find(
      ({ type, status }) => type === "AddressAssigned" && status === "False",
    );
    if (condition?.reason === "PortTaken") return unavailableProblem(`${condition.message}: choose another port`);
    return pendingProblem(condition?.message ?? `waiting for the LoadBalancer Service ${key} to get an address`);
  }

  /** The Service's addresses, except those of nodes that do not serve Gateways. */
  #forwardingAddresses(port: GatewayPort): string[] {
    const service = this.#services.get(serviceKeyOf(port, /* hasAddressPool */ false));
    const excludedAddresses = this.#view.nodes
      .filter((node) => !this.#proxyNodes.includes(node))
      .flatMap(nodeAddresses);
    return service === undefined
      ? []
      : loadBalancerIpsOf(service).filter((address) => !excludedAddresses.includes(address));
  }

  /** Returns a problem if a forwarded TCP or UDP port is not open on every node that serves Gateways. */
  #coverageProblem(port: GatewayPort): PortProblem | undefined {
    const addresses = this.#forwardingAddresses(port);
    if (addresses.length === 0) return pendingProblem("no node that runs the ingress proxy has the port");
    const isEverywhere = servingAddresses(this.#proxyNodes).every((address) => addresses.includes(address));
    return isEverywhere ? undefined : { state: "partial", message: `the port is open only on ${addresses.join(", ")}` };
  }

  /**
   * Checks whether the Wherry server or another Service has claimed the port, so that its traffic would not reach the
   * ingress proxy. Returns a description of that owner, or undefined.
   */
  #describeConflictingOwner({ gateway }: GatewayPort, port: string): string | undefined {
    // The port is taken if the Wherry server has reserved it. Ports 80 and 443 are exceptions: even if the API server
    // listens on one of them, the ingress proxy can still use that port on worker nodes. On a control plane node, the
    // conflict is reported in that node's status instead.
    if (this.#reservedPorts?.has(port) && port !== "443/TCP" && port !== "80/TCP") return "the Wherry server";
    const conflictingPortEntries = [
      port,
      ...this.#proxyNodes.flatMap(nodeAddresses).map((address) => heldPortEntry(address, port)),
    ];
    const conflictingService = this.#view.services.find((service) => {
      const { namespace, name } = service.metadata;
      if (
        isKubernetesService(service) ||
        (namespace === gateway.metadata.namespace && name === gatewayServiceName(gateway))
      )
        return false;
      const heldPorts = heldPortsOf(service);
      if (conflictingPortEntries.some((entry) => heldPorts?.has(entry))) return true;
      return nodePortsOf(service).includes(port) && !isReservedForHttp(this.#reservedPorts, port, namespace);
    });
    return conflictingService && `a Service in namespace "${conflictingService.metadata.namespace}"`;
  }

  #hostPortProblem(node: Observed<Node>, port: number): string | undefined {
    const name = formatPort({ port });
    const pod = this.#view.hostPortPods.find(
      (entry) =>
        entry.spec.nodeName === node.metadata.name &&
        !isPodTerminal(entry) &&
        hostPortsOf(entry).includes(name) &&
        !isReservedForHttp(this.#reservedPorts, name, entry.metadata.namespace),
    );
    return pod && `port ${port} is a host port of a pod in namespace "${pod.metadata.namespace}"`;
  }
}

const nodeAddresses = ({ status }: Observed<Node>) => (status.addresses ?? []).flatMap(({ address }) => address ?? []);
