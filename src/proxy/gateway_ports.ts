/** Computes the endpoints of Gateways' TCP and UDP listeners, and the ports that the ingress proxy must not open. */

import type { ForwardedPort } from "../ingress/gateway/gateway_routes.ts";
import { type HttpState, keptPortProblem } from "../ingress/http_state.ts";
import { unavailablePorts } from "../ingress/node_condition.ts";
import type { Node } from "../kinds/core/node.ts";
import type { Observed } from "../kinds/kind.ts";
import { formatPort } from "../wherry_api/networking/held_ports.ts";
import { hostReportOf } from "../wherry_api/node/host_report.ts";
import type { RuleOptions } from "./rules.ts";
import type { EndpointAddress } from "./state.ts";

/** Endpoints, keyed by "NAMESPACE/SERVICE" and then by "PORT/PROTOCOL". */
export type RoutedEndpoints = ReadonlyMap<string, ReadonlyMap<string, readonly EndpointAddress[]>>;

export function routedEndpoints(ports: readonly ForwardedPort[], serviceCidr: string): RoutedEndpoints {
  // An endpoint at which every connection is rejected. The kernel rejects traffic to unassigned addresses in the
  // Service CIDR, and the CIDR's first address is never assigned.
  const rejectEndpoint = { address: serviceCidr.split("/")[0] ?? "", port: 9 };
  const byService = new Map<string, Map<string, readonly EndpointAddress[]>>();
  for (const port of ports) {
    const endpoints = weightedEndpoints(port.backends, rejectEndpoint);
    for (const key of port.candidateServiceKeys)
      byService.set(key, (byService.get(key) ?? new Map()).set(formatPort(port), endpoints));
  }
  return byService;
}

/**
 * The minimum number of slots (entries in the endpoint list) to divide among the backends. With 100 slots, weights are
 * accurate to about 1%.
 */
const minSlots = 100;

const gcd = (a: number, b: number): number => (b === 0 ? a : gcd(b, a % b));

/**
 * Returns a list in which each endpoint is repeated in proportion to its backend's weight, because the kernel picks
 * uniformly from the list. If a backend has no endpoints, its share goes to `rejectEndpoint`, as the Gateway API
 * requires.
 */
export function weightedEndpoints(
  backends: ForwardedPort["backends"],
  rejectEndpoint: EndpointAddress,
): readonly EndpointAddress[] {
  if (backends.length === 1 || backends.every(({ endpoints }) => endpoints.length === 0))
    return backends[0]?.endpoints ?? [];
  const totalWeight = backends.reduce((sum, { weight }) => sum + weight, 0);
  const totalSlots = Math.max(minSlots, 2 * backends.reduce((sum, { endpoints }) => sum + endpoints.length, 0));
  const shares = backends.flatMap(({ weight, endpoints }) => {
    const slots = Math.max(1, Math.round((totalSlots * weight) / totalWeight));
    const targets = endpoints.length === 0 ? [rejectEndpoint] : endpoints;
    return targets.map((endpoint, at) => ({ endpoint, count: Math.ceil((slots - at) / targets.length) }));
  });
  const nonZeroShares = shares.filter(({ count }) => count > 0);
  const divisor = nonZeroShares.reduce((common, { count }) => gcd(common, count), 0);
  // Interleave the endpoints, because the userspace proxy uses round robin.
  return nonZeroShares
    .flatMap(({ endpoint, count }) =>
      Array.from({ length: count / divisor }, (_, at) => ({ endpoint, position: (at + 0.5) / count })),
    )
    .sort((a, b) => a.position - b.position)
    .map(({ endpoint }) => endpoint);
}

/**
 * Returns the ports that the proxy could not open because a host process uses them. A port stays in the result until
 * the Node's host report no longer lists it, so the proxy does not take it while that process or the host restarts.
 */
function portsOfHostProcesses(node: Observed<Node> | undefined): number[] {
  if (node === undefined) return [];
  const reportedPorts = hostReportOf(node)?.ports ?? [];
  return [...unavailablePorts(node).keys()].filter((port) => reportedPorts.includes(formatPort({ port })));
}

/** Changes whenever a change of the Node affects which ports the proxy tries to open. */
export const portConflictsKey = (node: Observed<Node>): string =>
  `${[...unavailablePorts(node).keys()]} ${portsOfHostProcesses(node)}`;

const isIngressPort = (port: number) => port === 80 || port === 443;

/**
 * Marks a listener as unavailable if a Wherry server or a host process uses its port. `serverPorts` are the local
 * server's ports, and `reservedPorts` includes the ports of all servers.
 */
export function withUnavailablePorts(
  state: HttpState,
  node: Observed<Node> | undefined,
  { serverPorts = [], reservedPorts }: Pick<RuleOptions, "serverPorts" | "reservedPorts">,
): HttpState {
  const hostProcessPorts = portsOfHostProcesses(node);
  const listeners = state.listeners.map((listener) => {
    const { port } = listener;
    const isServerPort =
      serverPorts.includes(port) || (!isIngressPort(port) && reservedPorts?.has(formatPort({ port })));
    if (isServerPort) return { ...listener, unavailable: `port ${port} is in use by the Wherry server` };
    return hostProcessPorts.includes(port) ? { ...listener, unavailable: keptPortProblem(port) } : listener;
  });
  return { ...state, listeners };
}
