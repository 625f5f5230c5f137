import type { Gateway } from "../../kinds/gateway/gateway.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { ServiceObjects } from "../service_backends.ts";

/**
 * The name of the LoadBalancer Service that gives a Gateway a dedicated address. This Service is used if the cluster
 * has a pool of load balancer addresses.
 */
export function gatewayServiceName({ metadata: { name, uid } }: Observed<Gateway>): string {
  return `gateway-${name.slice(0, 40).replace(/[^a-z0-9]+/g, "-")}-${uid.slice(0, 8)}`;
}

/**
 * The name of the LoadBalancer Service that exposes a TCP or UDP listener's port on the nodes. It is used if there is
 * no address pool.
 */
export function portServiceName(
  { metadata: { name, uid } }: Observed<Gateway>,
  port: number,
  transport: string,
): string {
  const stem = name.slice(0, 30).replace(/[^a-z0-9]+/g, "-");
  return `gateway-${stem}-${uid.slice(0, 8)}-${transport.toLowerCase()}-${port}`;
}

/** Returns a function that maps a TCP port of the Gateway to the node port of the Gateway's Service. */
export function createNodePortLookup(
  gateway: Observed<Gateway>,
  { service }: Pick<ServiceObjects, "service">,
): (port: number) => number | undefined {
  const ports = service(gateway.metadata.namespace ?? "", gatewayServiceName(gateway))?.spec.ports ?? [];
  return (port) =>
    ports.find((servicePort) => servicePort.port === port && servicePort.protocol !== "UDP")?.nodePort || undefined;
}
