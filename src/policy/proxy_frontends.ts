/** Lists the IPs and ports at which the cluster's Ingresses and Gateways are served. */
import type { Node } from "../kinds/core/node.ts";
import type { Gateway } from "../kinds/gateway/gateway.ts";
import type { Observed } from "../kinds/kind.ts";
import { ipFamily } from "../lib/ip.ts";
import type { Frontend } from "./ingress_proxy.ts";

/**
 * Returns the node's ingress IPs and ports. Returns none until the node's proxy has bound the ports, because until then
 * another process might be listening on them.
 */
export function nodeFrontends({ status }: Observed<Node>): Frontend[] {
  const isServing = status.conditions?.some(({ type, status }) => type === "IngressReady" && status === "True");
  return isServing ? frontends(status.addresses?.map(({ address }) => address) ?? [], [80, 443]) : [];
}

export function gatewayFrontends({ spec, status }: Observed<Gateway>): Frontend[] {
  const ports = spec.listeners.flatMap(({ protocol, port }) =>
    protocol === "HTTP" || protocol === "HTTPS" ? [port] : [],
  );
  return frontends(status?.addresses?.map(({ value }) => value) ?? [], ports);
}

function frontends(addresses: readonly string[], ports: readonly number[]): Frontend[] {
  const ipv4 = addresses.filter((address) => ipFamily(address) === "IPv4");
  return ipv4.flatMap((address) => ports.map((port) => ({ address, port })));
}
