/**
 * Tracks the ports that each Service holds (has reserved) on node addresses and external IPs. The leader lists them in
 * the Service's PortsHeld status condition, called the "record" below. Users of the namespace cannot write that status,
 * and a re-created Service does not inherit it.
 */

import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";

export const portsHeldCondition = "PortsHeld";
/**
 * The condition that reports port conflicts. It is False while a requested port is unavailable on the nodes or on an
 * external IP.
 */
export const portsAvailableCondition = "PortsAvailable";

/**
 * The `kubernetes` Service. Its PortsHeld condition lists Wherry's own ports. The leader updates this Service last, so
 * once it has the condition, the ports of all other Services have been recorded.
 */
export const kubernetesServiceRef = { namespace: "default", name: "kubernetes" } as const;
export const isKubernetesService = ({ metadata }: Observed<Service>): boolean =>
  metadata.namespace === kubernetesServiceRef.namespace && metadata.name === kubernetesServiceRef.name;

/** Formats a port, such as "80/TCP". */
export const formatPort = ({
  port,
  protocol = "TCP",
}: {
  readonly port: number;
  readonly protocol?: string | undefined;
}) => `${port}/${protocol}`;

/** An entry of the record: "192.0.2.1:80/TCP", or "80/TCP" for the addresses of all nodes. */
export const heldPortEntry = (address: string | undefined, port: string): string =>
  address === undefined ? port : `${address}:${port}`;

/** The entries of the Service's PortsHeld condition, or undefined if it has no such condition. */
export function heldPortsOf(service: Observed<Service> | undefined): ReadonlySet<string> | undefined {
  const record = service?.status?.conditions?.find(({ type }) => type === portsHeldCondition);
  return record && new Set(record.message?.match(/[^\s,]+/g));
}

/**
 * Returns the ports that a LoadBalancer Service forwards, excluding ports that it does not hold. Empty if the Service
 * has no address.
 */
export function publishedPortsOf(service: Observed<Service>) {
  const held = heldPortsOf(service);
  const isHeld = (portText: string, address: string | undefined) =>
    held === undefined || held.has(portText) || held.has(heldPortEntry(address, portText));
  return (service.spec.ports ?? []).filter((port) =>
    service.status.loadBalancer?.ingress?.some(({ ip }) => ip === undefined || isHeld(formatPort(port), ip)),
  );
}

/**
 * An entry in the `kubernetes` Service's record. It means that the servers have an address pool, so each Gateway gets a
 * dedicated address.
 */
export const addressPoolEntry = "address-pool";

export const formatHeldPorts = (held: Iterable<string>): string => [...held].sort().join(", ");

/**
 * Formats an entry for the `kubernetes` Service's record:
 * - "http:80/TCP" means that Ingresses or Gateways hold the port, so it cannot be used as a node port or a host port.
 * - "http:80/TCP@shop" exempts the namespace "shop" from that rule, because it was already using the port.
 */
export const httpPortEntry = (port: string, namespace?: string): string =>
  namespace === undefined ? `http:${port}` : `http:${port}@${namespace}`;

/** Whether Ingresses or Gateways hold `port`, so that `namespace` cannot use it as a node port or a host port. */
export const isReservedForHttp = (record: ReadonlySet<string> | undefined, port: string, namespace = ""): boolean =>
  record?.has(httpPortEntry(port)) === true && !record.has(httpPortEntry(port, namespace));
