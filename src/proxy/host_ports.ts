/** Host ports: ports of the node that are forwarded to its pods. Pure. */
import type { Pod } from "../kinds/core/pod.ts";
import { isHeldForHttp } from "../kinds/core/service/held_ports.ts";
import type { Observed } from "../kinds/kind.ts";
import { isStrictSubnet, parseCidr } from "../lib/ip.ts";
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
  /** The port record of the `kubernetes` Service. Undefined on a node that serves no Ingresses or Gateways. */
  readonly httpRecord?: ReadonlySet<string> | undefined;
  readonly listeningPorts?: readonly HostListeningPort[] | undefined;
  /** Service listeners on all addresses of the node. Host processes take precedence over them. */
  readonly everywhere?: readonly Listener[] | undefined;
}

export interface RejectedHostPort {
  readonly pod: Observed<Pod>;
  /** For example "22/TCP". */
  readonly port: string;
  readonly why: string;
}

export interface HostPorts {
  /** Sorted by key. */
  readonly listeners: Listener[];
  /** The host ports that are not forwarded. */
  readonly refused: RejectedHostPort[];
  /** Host-local sockets on a forwarded port. Connections to their addresses are exempt from forwarding. */
  readonly kept: HostListeningPort[];
}

/**
 * Computes the host port listeners of the pods that have an IP and have not terminated. A host port is rejected if it
 * would intercept:
 * - a port of the server, without which the pod could not be deleted;
 * - a port of a host process, such as the SSH server that an administrator needs for repairs;
 * - a Service's address, whose traffic the pod would get while the Service has no endpoints.
 */
export function hostPorts(
  pods: Iterable<Observed<Pod>>,
  { serviceCidr, serverPorts = [], httpRecord, listeningPorts = [], everywhere = [] }: HostPortOptions,
): HostPorts {
  const services = parseCidr(serviceCidr);
  const isOfService = (address: string): boolean => {
    const host = parseCidr(`${address}/32`);
    return host !== undefined && services !== undefined && isStrictSubnet(host, services);
  };
  const listeners: Listener[] = [];
  const refused: RejectedHostPort[] = [];
  const kept: HostListeningPort[] = [];
  for (const pod of pods) {
    const { phase, podIP } = pod.status;
    if (!podIP || phase === "Succeeded" || phase === "Failed" || !hasHostPorts(pod)) continue;
    const { namespace, name } = pod.metadata;
    for (const { ports = [] } of containersOf(pod.spec))
      for (const { containerPort, hostIP = "", hostPort, protocol = "TCP" } of ports) {
        if (!hostPort || (protocol !== "TCP" && protocol !== "UDP") || hostIP.includes(":")) continue;
        const key = `${namespace}/${name}:${hostIP === "0.0.0.0" ? "" : hostIP}.${hostPort}/${protocol}/host`;
        const programs = listeningPorts.filter((one) => one.protocol === protocol && one.port === hostPort);
        const refuse = (why: string) => refused.push({ pod, port: `${hostPort}/${protocol}`, why });
        if (protocol === "TCP" && serverPorts.includes(hostPort)) refuse("the Wherry server listens on that port");
        else if (!hostIP.startsWith("127.") && isHeldForHttp(httpRecord, `${hostPort}/${protocol}`, namespace))
          refuse(
            "Ingresses or Gateways hold that port. Use an Ingress or another port, or start the node with --disable ingress",
          );
        else if (isOfService(hostIP)) refuse("the address belongs to a Service");
        else if (programs.some((one) => meets(one, hostIP))) refuse("a process on the host listens on that port");
        else {
          const isEverywhere = hostIP === "" || hostIP === "0.0.0.0";
          if (isEverywhere) kept.push(...programs);
          listeners.push({
            key,
            protocol,
            frontend: isEverywhere
              ? { type: "nodePort", port: hostPort }
              : { type: "clusterIP", address: hostIP, port: hostPort },
            exposure: "host",
            endpoints: [{ address: podIP, port: containerPort }],
          });
        }
      }
  }
  for (const listener of everywhere) {
    const { protocol, frontend } = listener;
    const programs = listeningPorts.filter((one) => one.protocol === protocol && one.port === frontend.port);
    if (programs.some(({ address }) => address === "0.0.0.0")) continue;
    kept.push(...programs);
    listeners.push(listener);
  }
  // The kernel lists sockets in any order. Sort them, so that a different order does not cause a new state.
  kept.sort((a, b) => (`${a.protocol}${a.port} ${a.address}` < `${b.protocol}${b.port} ${b.address}` ? -1 : 1));
  listeners.sort((a, b) => (a.key < b.key ? -1 : 1));
  return { listeners, refused, kept };
}

/**
 * Whether the host port conflicts with a host process. A process on a loopback or link-local address does not conflict
 * with a wildcard host port: it is exempted instead (`kept`).
 */
function meets({ address }: HostListeningPort, hostIP: string): boolean {
  if (address === "0.0.0.0" || address === hostIP) return true;
  return (hostIP === "" || hostIP === "0.0.0.0") && !/^(127|169\.254)\./.test(address);
}
