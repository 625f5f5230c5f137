import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf, splitKey } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { type EndpointAddress, type Endpoints, endpointsKind } from "../../kinds/core/endpoints.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { type Endpoint, type EndpointSlice, endpointSliceKind } from "../../kinds/discovery/endpoint_slice.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { ipFamily } from "../../lib/ip.ts";
import type { ControlContext } from "../context.ts";
import { Expectations } from "../expectations.ts";
import { controllerReference } from "../ownership.ts";
import { serviceKeyIndexer, writeSlices } from "./endpoint_slice.ts";
import {
  distributeEndpointsOverSlices,
  type EndpointGroup,
  type EndpointSlicePlan,
  endpointKeyOf,
  managedByLabel,
  serviceNameLabel,
} from "./endpoint_slice_plan.ts";
import { hasManagedEndpoints, portsKey } from "./service_pods.ts";

const managedBy = "endpointslicemirroring-controller.k8s.io";
const skipLabel = "endpointslice.kubernetes.io/skip-mirror";

/**
 * Mirrors the Endpoints of Services without a selector into EndpointSlices, because the proxies read only
 * EndpointSlices.
 */
export function runEndpointSliceMirroring(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const services = informers.of(serviceKind);
  const endpoints = informers.of(endpointsKind);
  const slices = informers.of(endpointSliceKind);
  const byService = "mirroredService";
  const serviceKeysOfMirroredSlice = serviceKeyIndexer(managedBy);
  slices.addIndex(byService, serviceKeysOfMirroredSlice);
  const queue = new WorkQueue(clock);
  const expectations = new Expectations(slices);

  const enqueue = (object: Parameters<typeof keyOf>[0]) => queue.add(keyOf(object));
  services.on({ add: enqueue, update: enqueue, delete: enqueue });
  endpoints.on({ add: enqueue, update: enqueue, delete: enqueue });
  const enqueueService = (slice: Observed<EndpointSlice>) => {
    for (const key of serviceKeysOfMirroredSlice(slice)) queue.add(key);
  };
  slices.on({ add: enqueueService, update: enqueueService, delete: enqueueService });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const { namespace, name } = splitKey(key);
    const service = services.get(namespace, name);
    const sourceEndpoints = endpoints.get(namespace, name);
    const isMirrored =
      service !== undefined &&
      sourceEndpoints !== undefined &&
      sourceEndpoints.metadata.deletionTimestamp === undefined &&
      sourceEndpoints.metadata.labels?.[skipLabel] !== "true" &&
      service.spec.type !== "ExternalName" &&
      !hasManagedEndpoints(service);
    const existing = slices
      .byIndex(byService, key)
      .filter(({ metadata }) => !expectations.isBeingDeleted(metadata.uid));
    if (!isMirrored && existing.length === 0) {
      expectations.forget(key);
      return;
    }
    if (!expectations.isSatisfied(key)) return { requeueAfterMs: 1000 };
    await writeSlices(client, expectations, key, planMirror(isMirrored ? sourceEndpoints : undefined, existing));
    return undefined;
  };

  const synced = [services.synced, endpoints.synced, slices.synced];
  return runController({ ...context, name: "endpointslicemirroring-controller", queue, synced, reconcile }, signal);
}

function planMirror(
  sourceEndpoints: Observed<Endpoints> | undefined,
  existing: readonly Observed<EndpointSlice>[],
): EndpointSlicePlan {
  if (sourceEndpoints === undefined) return { create: [], update: [], remove: existing };
  const { name, namespace, labels } = sourceEndpoints.metadata;
  return distributeEndpointsOverSlices(groupsOf(sourceEndpoints), existing, ({ family, ports }, endpoints) => ({
    metadata: {
      generateName: `${name}-`,
      ...(namespace === undefined ? {} : { namespace }),
      labels: { ...labels, [serviceNameLabel]: name, [managedByLabel]: managedBy },
      ownerReferences: [controllerReference(sourceEndpoints)],
    },
    addressType: family,
    endpoints,
    ports,
  }));
}

function groupsOf({ subsets = [] }: Observed<Endpoints>): EndpointGroup[] {
  const groups = new Map<string, EndpointGroup>();
  for (const subset of subsets) {
    const ports = (subset.ports ?? []).map(({ name = "", port, protocol = "TCP", appProtocol }) => ({
      name,
      port,
      protocol,
      ...(appProtocol === undefined ? {} : { appProtocol }),
    }));
    const add = (address: DeepReadonly<EndpointAddress>, ready: boolean) => {
      const family = ipFamily(address.ip) === "IPv6" ? "IPv6" : "IPv4";
      const key = `${family} ${portsKey(ports)}`;
      const group = groups.get(key) ?? { family, ports, endpoints: new Map() };
      groups.set(key, group);
      const endpoint = endpointOf(address, ready);
      group.endpoints.set(endpointKeyOf(endpoint), endpoint);
    };
    for (const address of subset.notReadyAddresses ?? []) add(address, false);
    for (const address of subset.addresses ?? []) add(address, true);
  }
  return [...groups.values()];
}

function endpointOf({ ip, hostname, nodeName, targetRef }: DeepReadonly<EndpointAddress>, ready: boolean): Endpoint {
  return {
    addresses: [ip],
    conditions: { ready },
    ...(hostname ? { hostname } : {}),
    ...(nodeName ? { nodeName } : {}),
    ...(targetRef === undefined ? {} : { targetRef: { ...targetRef } }),
  };
}
