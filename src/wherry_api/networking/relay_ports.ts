/** Decides which of an app's ports can pass the relay. Pure, and accepts manifests and live objects. */
import { fieldOf, listAt } from "../../lib/record.ts";
import { composeProjectLabel } from "../deploy/compose_label.ts";
import { localPortsOf, portIn } from "./local_ports.ts";

/** The relay's port for the API, whichever port the servers use. */
export const relayApiPort = 6443;

const reservedPorts = new Map([
  [22, "the relay's host needs it for SSH"],
  [80, "the relay uses it for domains. Publish the app's domain instead"],
  [443, "the relay uses it for domains. Publish the app's domain instead"],
  [relayApiPort, "the relay keeps it for the API"],
]);

export type PortPublisher<Service> =
  | { readonly service: Service; readonly problem?: undefined }
  | { readonly service?: undefined; readonly problem: string };

/** Finds the load balancer that has the app's TCP port. `services` are those of the app's namespace. */
export function findPortPublisher<Service>(
  services: readonly Service[],
  app: string,
  port: number,
): PortPublisher<Service> {
  const refusal = (reason: string) => ({ problem: `port ${port} cannot pass the relay: ${reason}` });
  const reserved = reservedPorts.get(port);
  if (reserved !== undefined) return refusal(reserved);
  const loadBalancers = services.filter(
    (one) =>
      fieldOf(one, "spec", "type") === "LoadBalancer" && fieldOf(one, "spec", "selector", composeProjectLabel) === app,
  );
  const having = (protocol: string) =>
    loadBalancers.find((one) =>
      listAt(one, "spec", "ports").some((entry) => portIn(entry, "port") === `${port}/${protocol}`),
    );
  const service = having("TCP");
  if (service === undefined && having("UDP") !== undefined) return refusal("it is UDP, and the relay passes only TCP");
  if (service === undefined)
    return refusal(
      `the app ${app} does not publish it on all addresses of the servers. List it under ports as "${port}:CONTAINER_PORT", without a host address or mode: host`,
    );
  if (localPortsOf(service).includes(`${port}/TCP`))
    return refusal(`it admits only its server. To open it, list it under ports as "0.0.0.0:${port}:CONTAINER_PORT"`);
  return { service };
}
