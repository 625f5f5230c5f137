/**
 * Decides which Service holds each port on the nodes' addresses and on external addresses. A Service "holds" a port if
 * it has the exclusive right to the port's traffic. Held ports are recorded in the Service's PortsHeld condition.
 * DESIGN.md has the rules.
 */

import type { Node } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";
import { formatPort, heldPortEntry, heldPortsOf, isKubernetesService } from "../../wherry_api/networking/held_ports.ts";
import type { ObservedService } from "./service_pods.ts";

export interface PortOwnersInput {
  readonly services: readonly ObservedService[];
  readonly nodes: readonly Observed<Node>[];
  /** The TCP ports on which Wherry's own server process listens. */
  readonly serverPorts: readonly number[];
  /** Whether the Service's load balancer uses the addresses of the nodes. */
  usesNodeAddresses(service: ObservedService): boolean;
}

interface PortHolding {
  readonly service: ObservedService;
  /** The address on which the port is held, or undefined for the addresses of all nodes. */
  readonly address: string | undefined;
  /** True for a node port. The API server allocates node ports, so they are not recorded in the PortsHeld condition. */
  readonly isNodePort?: true;
}

export const portsOf = ({ spec }: ObservedService): string[] => (spec.ports ?? []).map(formatPort);

export function loadBalancerIpsOf({ status }: ObservedService): string[] {
  return (status.loadBalancer?.ingress ?? []).flatMap(({ ip }) => (ip ? [ip] : []));
}

export function nodePortsOf({ spec: { ports = [], healthCheckNodePort } }: ObservedService): string[] {
  return [
    ...ports.flatMap(({ nodePort, protocol }) => (nodePort ? formatPort({ port: nodePort, protocol }) : [])),
    ...(healthCheckNodePort ? [formatPort({ port: healthCheckNodePort })] : []),
  ];
}

export function olderFirst({ metadata: a }: ObservedService, { metadata: b }: ObservedService): number {
  if (a.creationTimestamp !== b.creationTimestamp) return a.creationTimestamp < b.creationTimestamp ? -1 : 1;
  return `${a.namespace}/${a.name}` < `${b.namespace}/${b.name}` ? -1 : 1;
}

/**
 * Describes a port's holder, for a message that is shown on the Service `messageTarget`. If the holder is in another
 * namespace, its name is hidden.
 */
export function describeHolder(
  kind: "Service" | "pod",
  { namespace, name }: { readonly namespace?: string | undefined; readonly name: string },
  messageTarget: ObservedService,
): string {
  return namespace === messageTarget.metadata.namespace
    ? `${kind} ${namespace}/${name}`
    : `a ${kind} in namespace "${namespace}"`;
}

/**
 * Tracks which Service holds each port. The constructor loads the current holders from the Services' statuses. Callers
 * then assign further ports with `grantIfFree`.
 */
export class PortOwners {
  readonly #byPort = new Map<string, PortHolding[]>();
  readonly #held = new Map<ObservedService, Set<string>>();
  readonly #nodeAddresses: ReadonlySet<string | undefined>;
  readonly #serverPorts: ReadonlySet<string>;

  constructor({ services, nodes, serverPorts, usesNodeAddresses }: PortOwnersInput) {
    this.#nodeAddresses = new Set(nodes.flatMap(({ status }) => status.addresses?.map(({ address }) => address) ?? []));
    this.#serverPorts = new Set(serverPorts.map((port) => formatPort({ port })));
    const oldestFirst = services.filter((service) => !isKubernetesService(service)).sort(olderFirst);
    const balancerAddresses = (service: ObservedService) =>
      usesNodeAddresses(service) ? [undefined] : loadBalancerIpsOf(service);
    for (const service of oldestFirst) {
      const recordedPorts = heldPortsOf(service);
      if (recordedPorts === undefined) continue;
      const addresses = new Set([...balancerAddresses(service), ...(service.spec.externalIPs ?? [])]);
      const ports = new Set(portsOf(service));
      for (const entry of recordedPorts) {
        const [, address, port = ""] = /^(?:(.*):)?(.*)$/.exec(entry) ?? [];
        if (addresses.has(address) && ports.has(port)) this.grantIfFree(service, address, port);
      }
    }
    for (const service of oldestFirst)
      for (const port of nodePortsOf(service)) this.#add(port, { service, address: undefined, isNodePort: true });
    // A Service with a load balancer IP but no PortsHeld condition got that IP from a version before 0.2.1. Grant it
    // each of its ports that is free.
    for (const service of oldestFirst)
      if (heldPortsOf(service) === undefined && loadBalancerIpsOf(service).length > 0)
        for (const address of balancerAddresses(service))
          for (const port of portsOf(service)) this.grantIfFree(service, address, port);
  }

  isNodeAddress(address: string | undefined): boolean {
    return address === undefined || this.#nodeAddresses.has(address);
  }

  isServerPort(port: string): boolean {
    return this.#serverPorts.has(port);
  }

  /**
   * Returns a description of the port's holder, for a message about `service`. Returns undefined if the port is free or
   * `service` holds it.
   */
  describeOtherHolder(service: ObservedService, address: string | undefined, port: string): string | undefined {
    if (this.isNodeAddress(address) && this.isServerPort(port)) return "the Wherry server";
    const overlaps = (other: string | undefined) =>
      other === address ||
      (other === undefined ? this.isNodeAddress(address) : address === undefined && this.isNodeAddress(other));
    const isRelevant = (holding: PortHolding) =>
      holding.service === service ? !holding.isNodePort && holding.address === address : overlaps(holding.address);
    // The earliest holder keeps the port, even if the same port number is later allocated as another Service's node
    // port.
    const first = this.#byPort.get(port)?.find(isRelevant);
    if (first === undefined || first.service === service) return undefined;
    return `${first.isNodePort ? "the node port of " : ""}${describeHolder("Service", first.service.metadata, service)}`;
  }

  /** Grants the port to the Service. Does nothing if the port has another holder. */
  grantIfFree(service: ObservedService, address: string | undefined, port: string): void {
    if (this.holds(service, address, port) || this.describeOtherHolder(service, address, port) !== undefined) return;
    this.#add(port, { service, address });
    this.#held.set(service, (this.#held.get(service) ?? new Set<string>()).add(heldPortEntry(address, port)));
  }

  holds(service: ObservedService, address: string | undefined, port: string): boolean {
    return this.#held.get(service)?.has(heldPortEntry(address, port)) === true;
  }

  release(service: ObservedService, address: string, port: string): void {
    const others = this.#byPort
      .get(port)
      ?.filter((holding) => holding.service !== service || holding.address !== address);
    this.#byPort.set(port, others ?? []);
    this.#held.get(service)?.delete(heldPortEntry(address, port));
  }

  /** The entries of the Service's PortsHeld condition. */
  heldBy(service: ObservedService): ReadonlySet<string> {
    return this.#held.get(service) ?? new Set();
  }

  #add(port: string, holding: PortHolding): void {
    const holdings = this.#byPort.get(port);
    if (holdings === undefined) this.#byPort.set(port, [holding]);
    else holdings.push(holding);
  }
}
