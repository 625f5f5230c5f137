import type { Service, ServicePort } from "../kinds/core/service.ts";
import type { EndpointSlice } from "../kinds/discovery/endpoint_slice.ts";
import type { Observed } from "../kinds/kind.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import type { HttpBackend } from "./http_state.ts";

type Endpoint = HttpBackend["endpoints"][number];

/** Services and what is behind them, as they are known now. */
export interface ServiceObjects {
  service(namespace: string, name: string): Observed<Service> | undefined;
  /** Of a Service. */
  slices(namespace: string, serviceName: string): readonly Observed<EndpointSlice>[];
}

/** The part of a backend that the Service determines. */
export type BackendTarget = Pick<HttpBackend, "endpoints" | "dnsName"> & Partial<Pick<HttpBackend, "protocol">>;

export type FoundPort =
  | {
      readonly port: DeepReadonly<ServicePort>;
      readonly endpoints: readonly Endpoint[];
      readonly target: BackendTarget;
    }
  /** Why it leads nowhere, for people. */
  | { readonly problem: string };

/** A Service's port, by its name or its number, and the pods that answer there. */
export function findServicePort(
  objects: ServiceObjects,
  namespace: string,
  name: string,
  wanted: string | number,
): FoundPort {
  const service = objects.service(namespace, name);
  if (service === undefined) return { problem: `there is no Service "${name}" in namespace "${namespace}"` };
  if (service.spec.type === "ExternalName")
    return {
      problem: `Service "${name}" is an ExternalName, which leads out of the cluster and is not served: give it no selector and an EndpointSlice with the addresses`,
    };
  const ports = (service.spec.ports ?? []).filter(({ protocol = "TCP" }) => protocol === "TCP");
  const port = ports.find((one) => (typeof wanted === "number" ? one.port === wanted : one.name === wanted));
  if (port === undefined) {
    const there = ports.map((one) => (one.name ? `${one.port} (${one.name})` : `${one.port}`)).join(", ");
    return { problem: `Service "${name}" has no TCP port ${wanted}: it has ${there || "none"}` };
  }
  const endpoints = endpointsOf(objects.slices(namespace, name), port.name ?? "");
  return { port, endpoints, target: { endpoints } };
}

/** Ready ones, each once, in the order of their addresses; where there is none, those that still serve while they end (KEP-1669). */
function endpointsOf(slices: readonly Observed<EndpointSlice>[], portName: string): Endpoint[] {
  const ready = new Map<string, Endpoint>();
  const ending = new Map<string, Endpoint>();
  for (const { addressType, ports = [], endpoints } of slices) {
    if (addressType !== "IPv4") continue;
    const port = ports?.find((one) => (one.name ?? "") === portName && (one.protocol ?? "TCP") === "TCP")?.port;
    if (!port) continue;
    for (const { addresses, conditions = {} } of endpoints) {
      // The addresses of one endpoint are the same pod: consumers use the first.
      const [address] = addresses;
      if (address === undefined) continue;
      const found = { address, port };
      if (conditions.ready !== false) ready.set(`${address}:${port}`, found);
      else if (conditions.serving !== false && conditions.terminating === true) ending.set(`${address}:${port}`, found);
    }
  }
  const used = ready.size > 0 ? ready : ending;
  return [...used].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, endpoint]) => endpoint);
}
