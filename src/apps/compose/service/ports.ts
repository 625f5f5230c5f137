/** Decides how each entry of `ports` is published. */

import type { PortSpec, ServiceSpec } from "../project/service_spec.ts";
import type { ConversionContext } from "./context.ts";
import { isIsolated } from "./networks.ts";

export interface Ports {
  /** The ports that are published through a LoadBalancer Service. */
  readonly loadBalancerPorts: readonly PortSpec[];
  /** The ports that are published as host ports, on the pod's node only. */
  readonly hostPorts: readonly PortSpec[];
  /** The load balancer's ports that are bound only to 0.0.0.0, such as "80/TCP". */
  readonly ipv4OnlyPorts: readonly string[];
  /** The other ports for which the owner has written 0.0.0.0 or [::], and that Wherry therefore never closes. */
  readonly publicPorts: { readonly ofLoadBalancer: readonly string[]; readonly ofHost: readonly string[] };
}

export const isLoopback = ({ host_ip: ip = "" }: PortSpec) => ip.startsWith("127.");
export const hasSpecificHostIp = ({ host_ip: ip = "" }: PortSpec) => !["", "0.0.0.0", "::"].includes(ip);

const portText = ({ published, protocol }: PortSpec) => `${published}/${protocol.toUpperCase()}`;

export function portsOf(context: ConversionContext, service: string, spec: ServiceSpec): Ports {
  const { ports = [] } = spec;
  const { note } = context;
  const where = `services.${service}.ports`;
  const noPorts = {
    loadBalancerPorts: [],
    hostPorts: [],
    ipv4OnlyPorts: [],
    publicPorts: { ofLoadBalancer: [], ofHost: [] },
  };
  if (ports.length === 0) return noPorts;
  if (spec.network_mode === "host") {
    note`PortsOnHostNetwork: ${where}: they are ignored with network_mode: host, as in Docker`;
    return noPorts;
  }
  if (isIsolated(context, service, spec)) {
    note`PortsOnInternalNetwork: ${where}: they are not published, as in Docker, because the service has no network that is not internal`;
    return noPorts;
  }
  const publishable = ports.filter((port) => {
    const { published, target, host_ip: ip = "" } = port;
    const isIpv6 = hasSpecificHostIp(port) && ip.includes(":");
    if (published === undefined || published === 0)
      note`PortNotPublished: ${where}: ${target} is reachable only from other services. To publish it on the servers, use "${target}:${target}"`;
    else if (isIpv6)
      note`PortOnIpv6Address: ${where}: ${published} is not published on ${ip}, because a port cannot be bound to a single IPv6 address`;
    return Boolean(published) && !isIpv6;
  });
  // A port that is listed for both IPv4 and IPv6 is published once.
  const keyOf = (port: PortSpec) => `${port.protocol} ${port.published} ${hasSpecificHostIp(port) ? port.host_ip : ""}`;
  const uniquePorts = [...new Map(publishable.map((port) => [keyOf(port), port])).values()];
  const hostPorts = uniquePorts.filter((port) => port.mode === "host" || hasSpecificHostIp(port));
  const loadBalancerPorts = uniquePorts.filter((port) => !hostPorts.includes(port));
  const ipv4OnlyPorts = loadBalancerPorts
    .filter((port) => publishable.every((other) => keyOf(other) !== keyOf(port) || other.host_ip === "0.0.0.0"))
    .map(portText);
  const publicAmong = (candidates: readonly PortSpec[]) =>
    candidates
      .filter((port) => !hasSpecificHostIp(port))
      .filter((port) => publishable.some((other) => keyOf(other) === keyOf(port) && other.host_ip))
      .map(portText)
      .filter((port) => !ipv4OnlyPorts.includes(port));
  const publicPorts = { ofLoadBalancer: publicAmong(loadBalancerPorts), ofHost: publicAmong(hostPorts) };
  return { loadBalancerPorts, hostPorts, ipv4OnlyPorts, publicPorts };
}
