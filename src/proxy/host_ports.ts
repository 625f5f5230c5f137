/** Computes the listeners for pods' host ports (`hostPort`). */

import type { Pod } from "../kinds/core/pod.ts";
import type { Observed } from "../kinds/kind.ts";
import { isStrictSubnet, parseCidr } from "../lib/ip.ts";
import { equalJson } from "../lib/json/fields.ts";
import { isReservedForHttp } from "../wherry_api/networking/held_ports.ts";
import type { HostListeningPort, Listener } from "./state.ts";

/** Whether the pod has host ports that need forwarding. */
export function hasHostPorts({ spec }: Observed<Pod>): boolean {
  return !spec.hostNetwork && containersOf(spec).some(({ ports }) => ports?.some(({ hostPort }) => hostPort));
}

const containersOf = ({ containers, initContainers = [] }: Observed<Pod>["spec"]) => [...containers, ...initContainers];

export interface HostPortOptions {
  readonly serviceCidr: string;
  /** The TCP ports on which this server listens. */
  readonly serverPorts?: readonly number[] | undefined;
  /**
   * The ports that are reserved for Wherry's servers, Ingresses and Gateways. The list is stored on the `kubernetes`
   * Service. Undefined on a node that serves no Ingresses or Gateways.
   */
  readonly reservedPorts?: ReadonlySet<string> | undefined;
  /** The sockets on which host processes listen. */
  readonly listeningPorts?: readonly HostListeningPort[] | undefined;
  /**
   * The listeners of Services that are exposed on all addresses of the node, or only at 127.0.0.1. If a host process
   * listens on the same port, the host process takes precedence and keeps its traffic.
   */
  readonly wildcardListeners?: readonly Listener[] | undefined;
}

export interface RejectedHostPort {
  readonly pod: Observed<Pod>;
  /** For example "22/TCP". */
  readonly port: string;
  readonly reason: string;
}

export interface HostPorts {
  /** Sorted by key. */
  readonly listeners: Listener[];
  /** The host ports that are not forwarded. */
  readonly rejected: RejectedHostPort[];
  /**
   * The sockets of host processes that are exempt from forwarding. For example, a resolver on 127.0.0.53:53 stays
   * reachable even if a pod has host port 53.
   */
  readonly exemptPorts: HostListeningPort[];
}

/**
 * Computes the host port listeners of the pods that have an IP and have not terminated. A host port is rejected if it
 * would intercept:
 * - a port of the Wherry server, because the API would become unreachable, even for deleting the pod;
 * - a port of a host process, such as the SSH server that an administrator needs for repairs;
 * - a Service's address, because the pod would get that traffic while the Service has no endpoints.
 */
export function computeHostPorts(
  pods: Iterable<Observed<Pod>>,
  { serviceCidr, serverPorts = [], reservedPorts, listeningPorts = [], wildcardListeners = [] }: HostPortOptions,
): HostPorts {
  const serviceNetwork = parseCidr(serviceCidr);
  const isServiceAddress = (address: string): boolean => {
    const host = parseCidr(`${address}/32`);
    return host !== undefined && serviceNetwork !== undefined && isStrictSubnet(host, serviceNetwork);
  };
  const listeners: Listener[] = [];
  const rejected: RejectedHostPort[] = [];
  const exemptPorts: HostListeningPort[] = [];
  for (const pod of pods) {
    const { phase, podIP } = pod.status;
    if (!podIP || phase === "Succeeded" || phase === "Failed" || !hasHostPorts(pod)) continue;
    const { namespace, name } = pod.metadata;
    for (const { ports = [] } of containersOf(pod.spec))
      for (const { containerPort, hostIP = "", hostPort, protocol = "TCP" } of ports) {
        if (!hostPort || (protocol !== "TCP" && protocol !== "UDP") || hostIP.includes(":")) continue;
        const key = `${namespace}/${name}:${hostIP === "0.0.0.0" ? "" : hostIP}.${hostPort}/${protocol}/host`;
        const hostSockets = listeningPorts.filter((socket) => socket.protocol === protocol && socket.port === hostPort);
        const reject = (reason: string) => rejected.push({ pod, port: `${hostPort}/${protocol}`, reason });
        if (protocol === "TCP" && serverPorts.includes(hostPort)) reject("the Wherry server listens on that port");
        else if (!hostIP.startsWith("127.") && isReservedForHttp(reservedPorts, `${hostPort}/${protocol}`, namespace))
          reject(
            "Ingresses or Gateways hold that port. Use an Ingress or another port, or start the node with --disable ingress",
          );
        else if (isServiceAddress(hostIP)) reject("the address belongs to a Service");
        else if (hostSockets.some((socket) => conflicts(socket, hostIP)))
          reject("a process on the host listens on that port");
        else {
          const isWildcard = hostIP === "" || hostIP === "0.0.0.0";
          if (isWildcard) exemptPorts.push(...hostSockets);
          listeners.push({
            key,
            protocol,
            // Host ports reuse the frontend types of Services. A "nodePort" frontend listens on all addresses of the
            // node. A "clusterIP" frontend listens on one given address, which need not be a ClusterIP.
            frontend: isWildcard
              ? { type: "nodePort", port: hostPort }
              : { type: "clusterIP", address: hostIP, port: hostPort },
            exposure: "host",
            endpoints: [{ address: podIP, port: containerPort }],
          });
        }
      }
  }
  for (const listener of wildcardListeners) {
    const { protocol, frontend } = listener;
    const hostSockets = listeningPorts.filter(
      (socket) => socket.protocol === protocol && socket.port === frontend.port,
    );
    if (frontend.type === "clusterIP") {
      // Load balancers with addresses of their own can have the same port, and so can a pod.
      const isTaken =
        hostSockets.some((socket) => conflicts(socket, frontend.address)) ||
        listeners.some((other) => other.protocol === protocol && equalJson(other.frontend, frontend));
      if (!isTaken) listeners.push(listener);
      continue;
    }
    if (hostSockets.some(({ address }) => address === "0.0.0.0")) continue;
    exemptPorts.push(...hostSockets);
    listeners.push(listener);
  }
  // The kernel lists sockets in any order. Sort them, so that a different order is not mistaken for a change.
  exemptPorts.sort((a, b) => (`${a.protocol}${a.port} ${a.address}` < `${b.protocol}${b.port} ${b.address}` ? -1 : 1));
  listeners.sort((a, b) => (a.key < b.key ? -1 : 1));
  return { listeners, rejected, exemptPorts };
}

/**
 * Whether a host port conflicts with a host process's socket. A socket on a loopback or link-local address does not
 * conflict with a wildcard host port. It is exempted from forwarding instead (see `HostPorts.exemptPorts`).
 */
function conflicts({ address }: HostListeningPort, hostIP: string): boolean {
  if (address === "0.0.0.0" || address === hostIP) return true;
  return (hostIP === "" || hostIP === "0.0.0.0") && !/^(127|169\.254)\./.test(address);
}
