/** Pure functions that resolve a route's Service or host to the addresses that the proxy connects to. */
import type { Service, ServicePort } from "../kinds/core/service.ts";
import type { EndpointSlice } from "../kinds/discovery/endpoint_slice.ts";
import type { Observed } from "../kinds/kind.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import { parseBackendHost } from "./backend_hosts.ts";
import type { HttpBackend } from "./http_state.ts";

type Endpoint = HttpBackend["endpoints"][number];
type Port = DeepReadonly<ServicePort>;

/** The current Services and their EndpointSlices. */
export interface ServiceObjects {
  /** Default: "cluster.local". */
  readonly clusterDomain?: string | undefined;
  service(namespace: string, name: string): Observed<Service> | undefined;
  serviceByClusterIp?(address: string): Observed<Service> | undefined;
  slices(namespace: string, serviceName: string): readonly Observed<EndpointSlice>[];
}

/** The part of a backend that the Service determines. */
export type BackendTarget = Pick<HttpBackend, "endpoints" | "dnsName"> & Partial<Pick<HttpBackend, "protocol">>;

/** The resolved target, or a `problem` to report in an event. */
export type TargetLookupResult = { readonly target: BackendTarget } | { readonly problem: string };

export type PortLookupResult =
  | {
      /** The Service that the route refers to. For an ExternalName Service, this is the alias, not its target. */
      readonly service: Observed<Service>;
      readonly port: Port;
      readonly target: BackendTarget;
    }
  | { readonly problem: string };

/** The maximum length of a chain of ExternalName Services. The cluster DNS server has the same limit. */
const maxAliases = 8;

/**
 * Finds a Service's port by name or number, and resolves the port to endpoints or a DNS name. Follows ExternalName
 * Services.
 */
export function findServicePort(
  objects: ServiceObjects,
  namespace: string,
  name: string,
  portNameOrNumber: string | number,
  protocol = "TCP",
): PortLookupResult {
  const service = objects.service(namespace, name);
  if (service === undefined) return { problem: noSuchService(namespace, name) };
  const declaredPort = findDeclaredPort(service, portNameOrNumber, protocol);
  if (service.spec.type !== "ExternalName") {
    if (declaredPort === undefined) return { problem: noSuchPort(service, portNameOrNumber, protocol) };
    return { service, port: declaredPort, target: { endpoints: endpointsOfPort(objects, service, declaredPort) } };
  }
  // As in ingress-nginx, an ExternalName Service does not have to list a port that is requested by number. If it does
  // list the port, its targetPort applies.
  const port =
    declaredPort ??
    (typeof portNameOrNumber === "number" && portNameOrNumber > 0 ? { port: portNameOrNumber } : undefined);
  if (port === undefined) return { problem: noSuchPort(service, portNameOrNumber) };
  const host = service.spec.externalName ?? "";
  const targetPort = (typeof port.targetPort === "number" && port.targetPort) || port.port;
  const found = resolveHost(objects, host, targetPort, [service]);
  if ("problem" in found) return { problem: `Service "${name}" is an ExternalName for ${host}, but ${found.problem}` };
  return { service, port, target: found.target };
}

/**
 * Finds where requests for `host` go. The name or cluster IP of a Service becomes that Service's endpoints, so that
 * NetworkPolicies apply to them. Any other name is left for the proxy to resolve.
 */
export function findBackendForHost(objects: ServiceObjects, host: string, port: number): TargetLookupResult {
  return resolveHost(objects, host, port, []);
}

function resolveHost(
  objects: ServiceObjects,
  host: string,
  port: number,
  visitedAliases: readonly Observed<Service>[],
): TargetLookupResult {
  const parsed = parseBackendHost(host, objects.clusterDomain);
  switch (parsed.type) {
    case "rejected":
      return { problem: parsed.problem };
    case "address": {
      const service = objects.serviceByClusterIp?.(parsed.address);
      if (service !== undefined) return resolveService(objects, service, port, visitedAliases);
      return { target: { endpoints: [{ address: parsed.address, port }] } };
    }
    case "service": {
      const service = objects.service(parsed.namespace, parsed.name);
      if (service === undefined) return { problem: noSuchService(parsed.namespace, parsed.name) };
      if (parsed.hostname === undefined) return resolveService(objects, service, port, visitedAliases);
      return { target: { endpoints: podEndpointsAtPort(objects, service, port, parsed.hostname) } };
    }
    case "name": {
      // Treat "service.namespace" as a Service if that Service exists, as a pod's DNS search path would.
      const [, name = "", namespace = ""] = /^([^.]+)\.([^.]+)$/.exec(host.toLowerCase()) ?? [];
      const service = name === "" ? undefined : objects.service(namespace, name);
      if (service !== undefined) return resolveService(objects, service, port, visitedAliases);
      return { target: { endpoints: [], dnsName: { name: parsed.name, port } } };
    }
  }
}

/** Returns the endpoints that a client would reach by resolving the Service's DNS name and connecting to `port`. */
function resolveService(
  objects: ServiceObjects,
  service: Observed<Service>,
  port: number,
  visitedAliases: readonly Observed<Service>[],
): TargetLookupResult {
  const { type, externalName = "", clusterIP } = service.spec;
  if (type === "ExternalName") {
    const chain = [...visitedAliases, service].map(({ metadata }) => `${metadata.namespace}/${metadata.name}`);
    if (new Set(chain).size < chain.length) return { problem: `ExternalNames form a loop: ${chain.join(" -> ")}` };
    if (chain.length > maxAliases) return { problem: `more than ${maxAliases} ExternalNames refer to each other` };
    return resolveHost(objects, externalName, port, [...visitedAliases, service]);
  }
  // The name of a headless Service resolves directly to its pods, so `port` is not mapped to a targetPort.
  if (clusterIP === "None") return { target: { endpoints: podEndpointsAtPort(objects, service, port) } };
  const declaredPort = findDeclaredPort(service, port);
  if (declaredPort === undefined) return { problem: noSuchPort(service, port) };
  return { target: { endpoints: endpointsOfPort(objects, service, declaredPort) } };
}

const portsOf = ({ spec }: Observed<Service>, wantedProtocol: string) =>
  (spec.ports ?? []).filter(({ protocol = "TCP" }) => protocol === wantedProtocol);

function findDeclaredPort(
  service: Observed<Service>,
  portNameOrNumber: string | number,
  protocol = "TCP",
): Port | undefined {
  return portsOf(service, protocol).find(({ port, name }) =>
    typeof portNameOrNumber === "number" ? port === portNameOrNumber : name === portNameOrNumber,
  );
}

const noSuchService = (namespace: string, name: string) => `there is no Service "${name}" in namespace "${namespace}"`;

function noSuchPort(service: Observed<Service>, portNameOrNumber: string | number, protocol = "TCP"): string {
  const ports = portsOf(service, protocol).map(({ port, name }) => (name ? `${port} (${name})` : `${port}`));
  return `Service "${service.metadata.name}" has no ${protocol} port ${portNameOrNumber}: it has ${ports.join(", ") || "none"}`;
}

function endpointsOfPort(
  objects: ServiceObjects,
  { metadata }: Observed<Service>,
  { name = "", protocol = "TCP" }: Port,
): Endpoint[] {
  return usableEndpoints(
    objects.slices(metadata.namespace ?? "", metadata.name),
    ({ ports }) => ports?.find((item) => (item.name ?? "") === name && (item.protocol ?? "TCP") === protocol)?.port,
  );
}

/**
 * Returns the address of each of the Service's pods, combined with `port`. If `hostname` is given, returns only the pod
 * with that hostname.
 */
function podEndpointsAtPort(
  objects: ServiceObjects,
  { metadata }: Observed<Service>,
  port: number,
  hostname?: string,
): Endpoint[] {
  const slices = objects.slices(metadata.namespace ?? "", metadata.name).map((slice) => ({
    ...slice,
    endpoints: slice.endpoints.filter(
      (item) => hostname === undefined || hostname === (item.hostname ?? item.addresses[0]?.replaceAll(".", "-")),
    ),
  }));
  return usableEndpoints(slices, () => port);
}

/**
 * Returns the ready endpoints, sorted and deduplicated. If none is ready, returns the terminating endpoints that are
 * still serving (KEP-1669).
 */
function usableEndpoints(
  slices: readonly Observed<EndpointSlice>[],
  portOf: (slice: Observed<EndpointSlice>) => number | undefined,
): Endpoint[] {
  const ready = new Map<string, Endpoint>();
  const terminating = new Map<string, Endpoint>();
  for (const slice of slices) {
    const port = portOf(slice);
    if (slice.addressType !== "IPv4" || !port) continue;
    for (const { addresses, conditions = {} } of slice.endpoints) {
      // All addresses of one endpoint belong to the same pod, so use only the first.
      const [address] = addresses;
      if (address === undefined) continue;
      const found = { address, port };
      if (conditions.ready !== false) ready.set(`${address}:${port}`, found);
      else if (conditions.serving !== false && conditions.terminating === true)
        terminating.set(`${address}:${port}`, found);
    }
  }
  const usable = ready.size > 0 ? ready : terminating;
  return [...usable].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, endpoint]) => endpoint);
}
