/** Computes the proxy's listeners from Services and their endpoints. The result does not depend on the input order. */

import { forwardsAllPorts, usesAllNodeAddresses } from "../kinds/core/service/annotations.ts";
import type { Service, ServicePort } from "../kinds/core/service.ts";
import type { EndpointSlice } from "../kinds/discovery/endpoint_slice.ts";
import type { Observed } from "../kinds/kind.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import { isClosed } from "../wherry_api/networking/closed_service.ts";
import { formatPort, heldPortEntry, heldPortsOf, isReservedForHttp } from "../wherry_api/networking/held_ports.ts";
import { localPortsOf, loopbackAddress } from "../wherry_api/networking/local_ports.ts";
import { parseProxyAnnotations } from "./service_annotations.ts";
import { candidatesFor, type NodeTopology, usableEndpoints } from "./service_endpoints.ts";
import type { EndpointAddress, HealthCheck, Listener } from "./state.ts";

/** The label that names an EndpointSlice's Service. */
export const serviceNameLabel = "kubernetes.io/service-name";
/** The label that assigns a Service to another proxy. */
const otherProxyLabel = "service.kubernetes.io/service-proxy-name";
/** Kubernetes' default timeout for sessionAffinity ClientIP. */
const defaultAffinitySeconds = 10_800;

export interface RuleOptions extends NodeTopology {
  /** The endpoint of default/kubernetes while no EndpointSlice provides one. */
  readonly apiServer?: EndpointAddress | undefined;
  /** The server's TCP ports on this node. A Service that intercepted them would make the API unreachable. */
  readonly serverPorts?: readonly number[] | undefined;
  /**
   * The ports that are reserved for Wherry's servers, Ingresses and Gateways, as recorded on the `kubernetes` Service.
   * The leader records them only after it has granted ports to all other Services. So if this is undefined, the leader
   * has not finished granting ports.
   */
  readonly reservedPorts?: ReadonlySet<string> | undefined;
  /**
   * The ClusterIP of the built-in DNS server. A Service with this ClusterIP gets listeners only if it has a selector.
   * The selected pods then replace the built-in server.
   */
  readonly dnsAddress?: string | undefined;
  readonly nodeIp?: string | undefined;
  /** The public addresses that NAT translates to `nodeIp`. */
  readonly externalIps?: readonly string[] | undefined;
  /** Whether NetworkPolicies restrict ingress to the pod at `address`. */
  readonly isRestricted?: ((address: string) => boolean) | undefined;
  /**
   * Returns the backends of a TCPRoute or UDPRoute, if this Service port (such as "53/UDP") belongs to a Gateway's
   * listener.
   */
  readonly routedEndpoints?: ((service: string, port: string) => readonly EndpointAddress[] | undefined) | undefined;
}

/**
 * Returns the listeners of one Service. `slices` must belong to that Service. Headless and ExternalName Services have
 * no listeners. A Service without endpoints has a listener that rejects connections.
 */
export function serviceListeners(
  service: Observed<Service>,
  slices: readonly Observed<EndpointSlice>[],
  options: RuleOptions,
): Listener[] {
  const address = clusterAddress(service);
  if (address === undefined) return [];
  if (address === options.dnsAddress && service.spec.selector === undefined) return [];
  const { relay: userspaceProxyOptions } = parseProxyAnnotations(service);
  const isPortGranted = portGrantChecker(service, options);
  const listeners = (service.spec.ports ?? [])
    .flatMap((port) => portListeners(service, port, address, slices, isPortGranted, options))
    .map((listener) =>
      userspaceProxyOptions === undefined || listener.protocol === "UDP"
        ? listener
        : { ...withoutRestrictedPods(listener, options), relay: userspaceProxyOptions },
    );
  return forwardsAllPorts(service) ? [...listeners, otherPortsListener(service, address, slices, options)] : listeners;
}

/**
 * Implements the annotation wherry.io/all-addresses: returns listeners that publish the Service's ports on all
 * addresses of this node, as Docker does.
 *
 * This requires the node's IP to be one of the Service's load balancer IPs, because only then are the ports known to be
 * free. A port without endpoints gets no listener. Such a listener would reject every connection to that port, even
 * connections to a host process on loopback.
 */
export function wildcardListenersOf(
  service: Observed<Service>,
  regularListeners: readonly Listener[],
  options: RuleOptions,
): Listener[] {
  const { nodeIp } = options;
  if (
    !usesAllNodeAddresses(service) ||
    nodeIp === undefined ||
    !loadBalancerAddresses(service, options).includes(nodeIp)
  )
    return [];
  return regularListeners
    .filter(({ key, sources, endpoints }) => key.endsWith(`/at/${nodeIp}`) && !sources && endpoints.length > 0)
    .map((listener) => ({
      ...listener,
      key: `${listener.key}/all`,
      frontend: { type: "nodePort", port: listener.frontend.port },
    }));
}

/**
 * Implements the annotation wherry.io/local-ports: returns the listeners at 127.0.0.1 that take the place of a load
 * balancer's. As in `wildcardListenersOf`, a port without endpoints gets none.
 */
export function loopbackListenersOf(
  service: Observed<Service>,
  regularListeners: readonly Listener[],
  options: RuleOptions,
): Listener[] {
  if (isClosed(service.metadata)) return [];
  const isPortGranted = portGrantChecker(service, options);
  const addresses = loadBalancerAddresses(service, options);
  return (service.spec.ports ?? []).flatMap((port): Listener[] => {
    const isHeld = addresses.some((address) => isPortGranted(address, port));
    if (!isLocalPort(service, port) || !isHeld || isServerPort(formatPort(port), options)) return [];
    const listener = regularListeners.find(({ key }) => key === listenerKey(service, port));
    if (listener === undefined || listener.endpoints.length === 0) return [];
    const frontend = { type: "clusterIP", address: loopbackAddress, port: port.port } as const;
    return [{ ...listener, key: `${listener.key}/local`, frontend, exposure: "host" }];
  });
}

const isLocalPort = (service: Observed<Service>, port: DeepReadonly<ServicePort>) =>
  localPortsOf(service).includes(formatPort(port));

const listenerKey = (service: Observed<Service>, { name = "", protocol = "TCP" }: DeepReadonly<ServicePort>) =>
  `${keyOf(service)}:${name}/${protocol}`;

/**
 * The port number in an `otherPorts` listener. Such a listener forwards all ports that the Service does not list, so
 * the number is only a placeholder. It must still be a valid port, so that every proxy can read the saved state. Port 9
 * is the discard port.
 */
const placeholderPort = { port: 9 };

function otherPortsListener(
  service: Observed<Service>,
  address: string,
  slices: readonly Observed<EndpointSlice>[],
  options: RuleOptions,
): Listener {
  const placeholderSlices = slices.map((slice) => ({ ...slice, ports: [placeholderPort] }));
  const { cluster, local } = usableEndpoints(candidatesFor(placeholderSlices, placeholderPort, options), options);
  return {
    key: `${keyOf(service)}:*`,
    protocol: "TCP",
    frontend: { type: "clusterIP", address, ...placeholderPort },
    endpoints: service.spec.internalTrafficPolicy === "Local" ? local : cluster,
    otherPorts: true,
  };
}

/**
 * Removes the pods that NetworkPolicies restrict from a listener that uses the userspace proxy. That proxy hides the
 * source IP, so the policies could not be enforced. Both endpoint lists are filtered: `endpoints`, and `inside` (the
 * endpoints for in-cluster clients).
 */
function withoutRestrictedPods(listener: Listener, { isRestricted = () => false }: RuleOptions): Listener {
  const { endpoints, inside } = listener;
  const isUnrestricted = ({ address }: EndpointAddress) => !isRestricted(address);
  return {
    ...listener,
    endpoints: endpoints.filter(isUnrestricted),
    ...(inside === undefined ? {} : { inside: inside.filter(isUnrestricted) }),
  };
}

/** Returns a user-facing message if a Service that uses the userspace proxy has to skip restricted pods. */
export function restrictedPodProblems(
  service: Observed<Service>,
  slices: readonly Observed<EndpointSlice>[],
  { isRestricted = () => false }: RuleOptions,
): string[] {
  if (parseProxyAnnotations(service).relay === undefined) return [];
  const restrictedAddresses = slices
    .flatMap(({ endpoints }) => endpoints.flatMap(({ addresses }) => addresses))
    .filter(isRestricted);
  if (restrictedAddresses.length === 0) return [];
  return [
    `pod ${restrictedAddresses[0]} gets no traffic from this Service: a NetworkPolicy restricts its clients, and the Service's annotations select the userspace proxy, which hides source IPs. The same applies to every such pod. Remove the annotations or the policy`,
  ];
}

function portListeners(
  service: Observed<Service>,
  port: DeepReadonly<ServicePort>,
  clusterIp: string,
  slices: readonly Observed<EndpointSlice>[],
  isPortGranted: PortGrantCheck,
  options: RuleOptions,
): Listener[] {
  const { spec } = service;
  const protocol = port.protocol ?? "TCP";
  if (protocol !== "TCP" && protocol !== "UDP") return [];
  const id = keyOf(service);
  let { cluster, local } = usableEndpoints(candidatesFor(slices, port, options), options);
  if (cluster.length === 0 && id === "default/kubernetes" && options.apiServer !== undefined && port.port === 443)
    cluster = local = [options.apiServer];
  const routeEndpoints = options.routedEndpoints?.(id, formatPort(port));
  if (routeEndpoints !== undefined) [cluster, local] = [[...routeEndpoints], []];
  const affinitySeconds = affinityOf(service);
  const key = listenerKey(service, port);
  const commonFields = { protocol, ...(affinitySeconds === undefined ? {} : { affinitySeconds }) } as const;
  /**
   * The endpoints for traffic policy Local. If only other nodes have endpoints, packets are dropped (`isSilent`)
   * instead of rejected, because the client's retry may reach another node.
   */
  const localOnly =
    local.length === 0 && cluster.length > 0 ? ({ endpoints: local, isSilent: true } as const) : { endpoints: local };
  // If all endpoints are local, replies pass through this node anyway. The source IP can then be preserved as in Docker
  // (exposure "host") instead of masqueraded (exposure "outside").
  const isAllLocal = cluster.every(({ address }) => local.some((localEndpoint) => localEndpoint.address === address));
  const whileOpen =
    spec.externalTrafficPolicy === "Local" && routeEndpoints === undefined
      ? ({ exposure: "local", ...localOnly, inside: cluster } as const)
      : ({ exposure: usesAllNodeAddresses(service) && isAllLocal ? "host" : "outside", endpoints: cluster } as const);
  const externalTraffic = isClosed(service.metadata) ? ({ exposure: "outside", endpoints: [] } as const) : whileOpen;
  const listeners: Listener[] = [
    {
      ...commonFields,
      key,
      frontend: { type: "clusterIP", address: clusterIp, port: port.port },
      ...(spec.internalTrafficPolicy === "Local" ? localOnly : { endpoints: cluster }),
    },
  ];
  if (isLocalPort(service, port)) return listeners;
  if (
    hasNodePort(service) &&
    port.nodePort &&
    mayUseNodePort(service, formatPort({ port: port.nodePort, protocol }), options)
  )
    listeners.push({
      ...commonFields,
      key: `${key}/node`,
      frontend: { type: "nodePort", port: port.nodePort },
      ...externalTraffic,
    });
  const loadBalancerIps = loadBalancerAddresses(service, options);
  for (const address of new Set([...(spec.externalIPs ?? []).filter(isIpv4), ...loadBalancerIps])) {
    if (!isPortGranted(address, port)) continue;
    const { loadBalancerSourceRanges = [] } = spec;
    const sources = loadBalancerSourceRanges
      .map((range) => range.trim())
      .filter((range) => isIpv4(range.split("/")[0] ?? ""));
    listeners.push({
      ...commonFields,
      key: `${key}/at/${address}`,
      frontend: { type: "clusterIP", address, port: port.port },
      ...externalTraffic,
      ...(loadBalancerIps.includes(address) && sources.length > 0 ? { sources } : {}),
    });
  }
  return listeners;
}

/** Whether a Wherry server listens on the port. `portText` has the form "6443/TCP". */
const isServerPort = (portText: string, { serverPorts = [], reservedPorts }: RuleOptions) =>
  reservedPorts?.has(portText) === true || serverPorts.some((port) => formatPort({ port }) === portText);

const mayUseNodePort = ({ metadata }: Observed<Service>, portText: string, options: RuleOptions) =>
  !isServerPort(portText, options) && !isReservedForHttp(options.reservedPorts, portText, metadata.namespace);

type PortGrantCheck = (address: string, port: DeepReadonly<ServicePort>) => boolean;

/**
 * Returns a function that checks whether the Service may use a port on an external IP or load balancer IP. Services can
 * compete for such a port, so the leader decides which Service is granted it (see control/services/port_owners.ts).
 */
function portGrantChecker(service: Observed<Service>, options: RuleOptions): PortGrantCheck {
  const { apiServer, reservedPorts } = options;
  const grantedPorts = heldPortsOf(service);
  const loadBalancerIps = loadBalancerAddresses(service, options);
  return (address, port) => {
    const portText = formatPort(port);
    const isLoadBalancerIp = loadBalancerIps.includes(address);
    if (isServerPort(portText, options) && (!isLoadBalancerIp || address === apiServer?.address)) return false;
    // If the leader has recorded no grants for this Service yet, allow its load balancer IPs. Allow its external IPs
    // only if the cluster does not use grants yet, as in the first moments after an upgrade from before 0.2.1. In that
    // case, `reservedPorts` is undefined.
    if (grantedPorts === undefined) return isLoadBalancerIp || reservedPorts === undefined;
    return grantedPorts.has(heldPortEntry(address, portText)) || (isLoadBalancerIp && grantedPorts.has(portText));
  };
}

/** The Service's health check for external load balancers, if it has one. */
export function healthCheckOf(
  service: Observed<Service>,
  slices: readonly Observed<EndpointSlice>[],
  options: RuleOptions,
): HealthCheck | undefined {
  const { type, externalTrafficPolicy, healthCheckNodePort: port, ports = [] } = service.spec;
  if (type !== "LoadBalancer" || externalTrafficPolicy !== "Local" || !port) return undefined;
  if (!mayUseNodePort(service, formatPort({ port }), options)) return undefined;
  const ready = ports
    .flatMap((servicePort) => candidatesFor(slices, servicePort, options))
    .filter(({ isLocal, state }) => isLocal && state === "ready");
  const { namespace = "default", name } = service.metadata;
  return { port, namespace, name, localEndpoints: new Set(ready.map(({ address }) => address)).size };
}

const keyOf = ({ metadata }: Observed<Service>) => `${metadata.namespace ?? "default"}/${metadata.name}`;

/**
 * Returns the load balancer IPs that nodes forward themselves. IPs with ipMode Proxy are excluded, because such a load
 * balancer connects to the node ports, and in-cluster traffic must also pass through it.
 */
function loadBalancerAddresses({ spec, status }: Observed<Service>, { nodeIp, externalIps }: RuleOptions): string[] {
  if (spec.type !== "LoadBalancer") return [];
  const { ingress = [] } = status?.loadBalancer ?? {};
  const addresses = ingress.flatMap(({ ip = "", ipMode }) => (isIpv4(ip) && ipMode !== "Proxy" ? [ip] : []));
  // Behind NAT, the status lists this node's external IP, but visitors' packets arrive at its node IP.
  const isBehindNat = nodeIp !== undefined && isIpv4(nodeIp) && addresses.some((ip) => externalIps?.includes(ip));
  return isBehindNat ? [...addresses, nodeIp] : addresses;
}

const isIpv4 = (address: string) => /^\d+\.\d+\.\d+\.\d+$/.test(address);

/**
 * Whether a slice lists `address` as ready and not terminating. If `podUid` is given, an endpoint that refers to a
 * different pod does not count.
 */
export function hasReadyEndpoint(
  slices: Iterable<Observed<EndpointSlice>>,
  address: string,
  podUid?: string | undefined,
): boolean {
  for (const slice of slices) {
    for (const endpoint of slice.endpoints) {
      if (!endpoint.addresses.includes(address)) continue;
      const uid = endpoint.targetRef?.uid;
      if (podUid !== undefined && uid !== undefined && uid !== podUid) continue;
      if (endpoint.conditions?.ready !== false && endpoint.conditions?.terminating !== true) return true;
    }
  }
  return false;
}

/** The addresses of this node's built-in DNS server, from the endpoints of the Service kube-dns. */
export function dnsAddressesOf(slices: Iterable<Observed<EndpointSlice>>, nodeName: string | undefined): string[] {
  const localAddresses = new Set<string>();
  for (const { metadata, endpoints } of slices)
    if (metadata.namespace === "kube-system" && metadata.labels?.[serviceNameLabel] === "kube-dns")
      for (const endpoint of endpoints)
        if (nodeName !== undefined && endpoint.nodeName === nodeName && endpoint.targetRef === undefined)
          for (const address of endpoint.addresses) localAddresses.add(address);
  return [...localAddresses].sort();
}

/** The addresses of the endpoints on this node, including endpoints that specify no node. */
export function localEndpointAddresses(
  slices: Iterable<Observed<EndpointSlice>>,
  nodeName: string | undefined,
): string[] {
  const localAddresses = new Set<string>();
  for (const { addressType, endpoints } of slices)
    if (addressType === "IPv4")
      for (const endpoint of endpoints)
        if (nodeName === undefined || endpoint.nodeName === undefined || endpoint.nodeName === nodeName)
          for (const address of endpoint.addresses) localAddresses.add(address);
  return [...localAddresses].sort();
}

/** The IPv4 cluster address; undefined for Services that this proxy does not serve. */
function clusterAddress(service: Observed<Service>): string | undefined {
  if (service.spec.type === "ExternalName") return undefined;
  if (service.metadata.labels?.[otherProxyLabel] !== undefined) return undefined;
  const addresses = service.spec.clusterIPs ?? [service.spec.clusterIP ?? ""];
  return addresses.find(isIpv4);
}

function hasNodePort(service: Observed<Service>): boolean {
  return service.spec.type === "NodePort" || service.spec.type === "LoadBalancer";
}

function affinityOf(service: Observed<Service>): number | undefined {
  if (service.spec.sessionAffinity !== "ClientIP") return undefined;
  return service.spec.sessionAffinityConfig?.clientIP?.timeoutSeconds ?? defaultAffinitySeconds;
}
