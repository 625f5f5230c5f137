import { type ControllerOptions, runController } from "../../client/controller.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { type EndpointAddress, type Endpoints, endpointsKind } from "../../kinds/core/endpoints.ts";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import { type Service, serviceKind } from "../../kinds/core/service.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { ignoreAlreadyExists } from "../../kinds/meta/status_error.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import type { ControlContext } from "../context.ts";
import { jsonEqual } from "../json_equal.ts";
import { controllerReference } from "../ownership.ts";
import { hasManagedEndpoints, type ObservedService } from "./service_pods.ts";

const namespace = "kube-system";
const name = "kube-dns";
/**
 * The delay before a deleted DNS Service is re-created. It gives a user time to assign the DNS address to another
 * Service.
 */
const recreateDelayMs = 60_000;
const ports = [
  { name: "dns", port: 53, protocol: "UDP" },
  { name: "dns-tcp", port: 53, protocol: "TCP" },
];

/** The kube-dns Service as kubeadm and k3s define it, for clients that look it up. It has no selector. */
function dnsService(address: string): Service {
  const labels = {
    "k8s-app": "kube-dns",
    "kubernetes.io/cluster-service": "true",
    "kubernetes.io/name": "KubeDNS",
  };
  return {
    metadata: { namespace, name, labels },
    spec: { type: "ClusterIP", clusterIP: address, ports: ports.map((port) => ({ ...port, targetPort: port.port })) },
  };
}

/** Returns the DNS Service's Endpoints. Each ready node serves DNS on the first address of its pod CIDR. */
function dnsEndpoints(service: ObservedService, nodes: readonly Observed<Node>[]): Endpoints {
  const addresses: EndpointAddress[] = [];
  for (const { metadata, spec } of nodes.filter(isNodeReady))
    if (spec.podCIDR) addresses.push({ ip: spec.podCIDR.replace(/\.\d+\/\d+$/, ".1"), nodeName: metadata.name });
  addresses.sort((a, b) => (a.ip < b.ip ? -1 : 1));
  return {
    metadata: {
      namespace,
      name,
      labels: { ...service.metadata.labels },
      ownerReferences: [controllerReference(service)],
    },
    subsets: addresses.length === 0 ? [] : [{ addresses, ports }],
  };
}

/**
 * Maintains the Service kube-system/kube-dns and its Endpoints, which point to the DNS server built into every node. If
 * that Service has a selector, or another Service has the DNS address, this controller assumes that the user runs a
 * separate DNS server, and does nothing.
 */
export function runClusterDnsController(
  context: ControlContext & { readonly clusterDns: string },
  signal: AbortSignal,
): Promise<void> {
  const { client, informers, clock, clusterDns } = context;
  const services = informers.of(serviceKind);
  const endpoints = informers.of(endpointsKind);
  const nodes = informers.of(nodeKind);
  const queue = new WorkQueue(clock);
  let deletedAtMs = Number.NEGATIVE_INFINITY;
  const isDnsObject = ({ metadata }: Observed<Service | Endpoints>) =>
    metadata.name === name && metadata.namespace === namespace;
  const enqueue = () => queue.add(name);
  const enqueueIfDns = (object: Observed<Service | Endpoints>) => isDnsObject(object) && enqueue();
  services.on({
    add: enqueueIfDns,
    update: enqueueIfDns,
    delete(service) {
      if (isDnsObject(service)) deletedAtMs = clock.monotonicMs();
      enqueue();
    },
  });
  endpoints.on({ add: enqueueIfDns, update: enqueueIfDns, delete: enqueueIfDns });
  nodes.on({ add: enqueue, update: enqueue, delete: enqueue });
  enqueue();

  const reconcile: ControllerOptions["reconcile"] = async () => {
    const service = services.get(namespace, name);
    if (service === undefined) {
      if (services.list().some(({ spec }) => spec.clusterIP === clusterDns)) return undefined;
      const remainingMs = deletedAtMs + recreateDelayMs - clock.monotonicMs();
      if (remainingMs > 0) return { requeueAfterMs: remainingMs };
      // If it exists, the cache is stale, and the pending watch event triggers another reconcile.
      await client.create(serviceKind, dnsService(clusterDns)).catch(ignoreAlreadyExists);
      return undefined;
    }
    if (hasManagedEndpoints(service) || service.spec.clusterIP !== clusterDns) return undefined;
    const desired = dnsEndpoints(service, nodes.list());
    const existing = endpoints.get(namespace, name);
    if (existing === undefined) {
      await client.create(endpointsKind, desired).catch(ignoreAlreadyExists);
      return undefined;
    }
    if (
      jsonEqual(existing.subsets ?? [], desired.subsets) &&
      jsonEqual(existing.metadata.labels, desired.metadata?.labels)
    )
      return undefined;
    const copy = mutableCopy(existing);
    copy.metadata.labels = desired.metadata?.labels;
    copy.metadata.ownerReferences = desired.metadata?.ownerReferences;
    copy.subsets = desired.subsets;
    await client.update(endpointsKind, copy);
    return undefined;
  };

  const synced = [services.synced, endpoints.synced, nodes.synced];
  return runController({ ...context, name: "cluster-dns", queue, synced, reconcile }, signal);
}
