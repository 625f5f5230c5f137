import type { Client } from "../../client/client.ts";
import { retryOnConflict } from "../../client/retry_on_conflict.ts";
import type { GatewayPort } from "../../ingress/gateway/gateway_objects.ts";
import { gatewayServiceName, portServiceName } from "../../ingress/gateway/gateway_service.ts";
import type { GatewayReport } from "../../ingress/gateway/reports.ts";
import type { Node } from "../../kinds/core/node.ts";
import { allAddressesAnnotation } from "../../kinds/core/service/annotations.ts";
import { type Service, serviceKind } from "../../kinds/core/service.ts";
import { type EndpointSlice, endpointSliceKind } from "../../kinds/discovery/endpoint_slice.ts";
import type { Gateway } from "../../kinds/gateway/gateway.ts";
import { type Kind, type KubeObject, mutableCopy, type Observed } from "../../kinds/kind.ts";
import { ignoreNotFound } from "../../kinds/meta/status_error.ts";
import { formatPort } from "../../wherry_api/networking/held_ports.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import { jsonEqual } from "../json_equal.ts";
import { controllerReference } from "../ownership.ts";

/** MetalLB's annotation for requesting an address, which the load balancer pool also honours. */
const requestedAddressAnnotation = "metallb.io/loadBalancerIPs";

/** The label on the Services of TCP and UDP listeners. Such a Service is deleted when its listener is removed. */
const managedBy = { key: "app.kubernetes.io/managed-by", value: "wherry-gateways" };
/**
 * The annotation that records which metadata keys were copied from the Gateway to the Service. It lets a later update
 * remove the keys that the Gateway no longer has.
 */
const copiedKeysAnnotation = "wherry.io/gateway-metadata";

function serviceMetadata(
  gateway: Observed<Gateway>,
  name: string,
  extraAnnotations: Readonly<Record<string, string>>,
  extraLabels: Readonly<Record<string, string>> = {},
) {
  const { labels = {}, annotations = {} } = gateway.spec.infrastructure ?? {};
  const keys = [...new Set(Object.keys({ ...labels, ...annotations, ...extraAnnotations }))].sort().join();
  return {
    namespace: gateway.metadata.namespace,
    name,
    labels: { ...labels, ...extraLabels, "gateway.networking.k8s.io/gateway-name": labelValue(gateway.metadata.name) },
    annotations: { ...annotations, ...extraAnnotations, ...(keys === "" ? {} : { [copiedKeysAnnotation]: keys }) },
    ownerReferences: [controllerReference(gateway)],
  };
}

/** Truncates a name to a valid label value, because names can be longer than 63 characters. */
const labelValue = (name: string) => name.slice(0, 63).replace(/[^a-z0-9]+$/, "");

function servicePort({ port, transport }: Pick<GatewayPort, "port" | "transport">) {
  return { name: `${transport === "UDP" ? "udp" : "port"}-${port}`, port, protocol: transport, targetPort: port };
}

/**
 * Builds the LoadBalancer Service that gives a Gateway an address from the load balancer's address pool. For HTTP and
 * TLS listeners, the ingress proxy listens on the Service's node ports. TCP and UDP traffic is forwarded directly to
 * the route's backends.
 */
function gatewayService({ gateway, ports }: GatewayReport): Service {
  const requestedAddress = gateway.spec.addresses?.find(
    ({ type = "IPAddress", value }) => type === "IPAddress" && value,
  )?.value;
  // Include the ports of all listeners, even rejected ones, because a Service must have at least one port.
  const listenerPorts = gateway.spec.listeners.map(
    ({ port, protocol }) => ({ port, transport: protocol === "UDP" ? protocol : "TCP" }) as const,
  );
  const portsByName = new Map([...listenerPorts, ...ports].map(servicePort).map((port) => [port.name, port]));
  return {
    metadata: serviceMetadata(
      gateway,
      gatewayServiceName(gateway),
      requestedAddress ? { [requestedAddressAnnotation]: requestedAddress } : {},
    ),
    spec: {
      type: "LoadBalancer",
      // The node that announces the address serves the clients itself, which preserves their source IPs.
      externalTrafficPolicy: "Local",
      ports: [...portsByName.values()].sort((a, b) => a.port - b.port || (a.protocol < b.protocol ? -1 : 1)),
    },
  };
}

/**
 * Builds the LoadBalancer Service for a TCP or UDP listener in a cluster without an address pool. The Service competes
 * for the port on the nodes like any other LoadBalancer Service. Each listener has a separate Service, so that one
 * rejected port does not affect the others.
 */
function portService(port: GatewayPort): Service {
  const name = portServiceName(port.gateway, port.port, port.transport);
  return {
    metadata: serviceMetadata(
      port.gateway,
      name,
      { [allAddressesAnnotation]: "true" },
      { [managedBy.key]: managedBy.value },
    ),
    spec: { type: "LoadBalancer", allocateLoadBalancerNodePorts: false, ports: [servicePort(port)] },
  };
}

/** The EndpointSlice for the ingress proxy's ports, with every ready node as an endpoint. */
function gatewaySlice(
  service: Observed<Service>,
  ports: readonly GatewayPort[],
  nodes: readonly Observed<Node>[],
): EndpointSlice {
  const proxiedPorts = new Set(
    ports.flatMap(({ port, proxyPort }) => (proxyPort === undefined ? [] : formatPort({ port }))),
  );
  const { namespace, name } = service.metadata;
  const endpoints = nodes.filter(isNodeReady).flatMap(({ metadata, status }) => {
    const address = status.addresses?.find(({ type }) => type === "InternalIP")?.address;
    return address === undefined
      ? []
      : [{ addresses: [address], nodeName: metadata.name, conditions: { ready: true } }];
  });
  return {
    metadata: {
      namespace,
      name,
      labels: { "kubernetes.io/service-name": name, "endpointslice.kubernetes.io/managed-by": "wherry-gateways" },
      ownerReferences: [controllerReference(service)],
    },
    addressType: "IPv4",
    endpoints: endpoints.sort((a, b) => (a.nodeName < b.nodeName ? -1 : 1)),
    ports: (service.spec.ports ?? [])
      .filter((entry) => proxiedPorts.has(formatPort(entry)))
      .map((entry) => ({
        ...(entry.name ? { name: entry.name } : {}),
        protocol: "TCP",
        port: entry.nodePort ?? entry.port,
      })),
  };
}

/** Creates or updates the Gateway's Service and its EndpointSlice. Used only if the cluster has an address pool. */
export async function reconcileGatewayService(
  client: Client,
  report: GatewayReport,
  nodes: readonly Observed<Node>[],
): Promise<void> {
  const service = await ensureService(client, gatewayService(report));
  const slice = gatewaySlice(service, report.ports, nodes);
  await ensureObject(client, endpointSliceKind, slice, (existing) =>
    jsonEqual([existing.endpoints, existing.ports ?? []], [slice.endpoints, slice.ports])
      ? undefined
      : { ...existing, endpoints: slice.endpoints, ports: slice.ports },
  );
}

export async function reconcilePortService(client: Client, port: GatewayPort): Promise<void> {
  await ensureService(client, portService(port));
}

/** Returns the Services of TCP and UDP listeners that are no longer in `ports`. */
export function unusedPortServices(
  services: readonly Observed<Service>[],
  ports: readonly GatewayPort[],
): Observed<Service>[] {
  const usedServiceKeys = new Set(
    ports.map(
      ({ gateway, port, transport }) => `${gateway.metadata.namespace}/${portServiceName(gateway, port, transport)}`,
    ),
  );
  return services.filter(
    ({ metadata: { namespace, name, labels, ownerReferences } }) =>
      labels?.[managedBy.key] === managedBy.value &&
      ownerReferences?.some(({ kind, controller }) => kind === "Gateway" && controller) &&
      !usedServiceKeys.has(`${namespace}/${name}`),
  );
}

/**
 * Returns the Services that give `gateways` an address from the address pool. The caller must delete these Services if
 * the pool is removed, because they would otherwise be assigned the nodes' addresses. That would expose private
 * Gateways, and let one Gateway monopolize a shared port.
 */
export function addressPoolServices(
  services: readonly Observed<Service>[],
  gateways: readonly GatewayReport[],
): Observed<Service>[] {
  const gatewayUidsByServiceKey = new Map(
    gateways.map(({ gateway }) => [
      `${gateway.metadata.namespace}/${gatewayServiceName(gateway)}`,
      gateway.metadata.uid,
    ]),
  );
  return services.filter(({ metadata: { namespace, name, ownerReferences } }) =>
    ownerReferences?.some(
      ({ uid, controller }) => controller && uid === gatewayUidsByServiceKey.get(`${namespace}/${name}`),
    ),
  );
}

/** Creates or updates a Service. Preserves the labels and annotations that users or other controllers have added. */
function ensureService(client: Client, desired: Service): Promise<Observed<Service>> {
  return ensureObject(client, serviceKind, desired, (existing) => {
    const { labels = {}, annotations = {} } = existing.metadata;
    const copiedKeys = new Set([copiedKeysAnnotation, ...(annotations[copiedKeysAnnotation]?.split(",") ?? [])]);
    const withoutCopiedKeys = (map: Readonly<Record<string, string>>) =>
      Object.fromEntries(Object.entries(map).filter(([key]) => !copiedKeys.has(key)));
    const metadata = {
      labels: { ...withoutCopiedKeys(labels), ...desired.metadata?.labels },
      annotations: { ...withoutCopiedKeys(annotations), ...desired.metadata?.annotations },
    };
    // Existing ports keep their node ports.
    const ports = desired.spec?.ports?.map(
      (entry) => existing.spec.ports?.find((old) => formatPort(old) === formatPort(entry)) ?? entry,
    );
    if (jsonEqual([metadata, ports], [{ labels, annotations }, existing.spec.ports])) return undefined;
    return { ...existing, metadata: { ...existing.metadata, ...metadata }, spec: { ...existing.spec, ports } };
  });
}

/** Creates or updates an object. `applyChanges` returns the updated object, or undefined if no update is needed. */
async function ensureObject<T extends KubeObject>(
  client: Client,
  kind: Kind<T>,
  desired: T,
  applyChanges: (existing: Observed<T>) => unknown,
): Promise<Observed<T>> {
  const { namespace, name = "" } = desired.metadata ?? {};
  return retryOnConflict(async () => {
    const existing = await client.get(kind, { namespace, name }).catch(ignoreNotFound);
    if (existing !== undefined) {
      const next = applyChanges(existing);
      // Safe cast: `applyChanges` returns a modified copy of the same object.
      return next === undefined ? existing : client.update(kind, mutableCopy(next) as NoInfer<T>);
    }
    return client.create(kind, desired as NoInfer<T>);
  });
}
