import type { Client } from "../../client/client.ts";
import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf, splitKey } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { type EndpointSlice, endpointSliceKind } from "../../kinds/discovery/endpoint_slice.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import type { ControlContext } from "../context.ts";
import { Expectations } from "../expectations.ts";
import {
  type EndpointSlicePlan,
  managedBy,
  managedByLabel,
  planEndpointSlices,
  serviceNameLabel,
} from "./endpoint_slice_plan.ts";
import { enqueueServicesOnPodChange, hasManagedEndpoints, type ObservedService, podsOf } from "./service_pods.ts";

/** Reconciles the EndpointSlices of Services with a selector. The decisions are in endpoint_slice_plan.ts. */
export function runEndpointSliceController(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const services = informers.of(serviceKind);
  const pods = informers.of(podKind);
  const slices = informers.of(endpointSliceKind);
  const nodes = informers.of(nodeKind);
  const byService = "service";
  slices.addIndex(byService, serviceKeysOfManagedSlice);
  const queue = new WorkQueue(clock);
  const expectations = new Expectations(slices);

  const enqueue = (service: ObservedService) => queue.add(keyOf(service));
  services.on({ add: enqueue, update: enqueue, delete: enqueue });
  enqueueServicesOnPodChange(pods, services, queue);
  const enqueueServiceOfSlice = (slice: Observed<EndpointSlice>) => {
    for (const key of serviceKeysOfManagedSlice(slice)) queue.add(key);
  };
  slices.on({
    add: enqueueServiceOfSlice,
    update: (slice, old) => {
      enqueueServiceOfSlice(old);
      enqueueServiceOfSlice(slice);
    },
    delete: enqueueServiceOfSlice,
  });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const { namespace, name } = splitKey(key);
    const service = services.get(namespace, name);
    if (service === undefined) {
      // The garbage collector deletes the Service's slices.
      expectations.forget(key);
      return;
    }
    if (!hasManagedEndpoints(service) || service.metadata.deletionTimestamp !== undefined) return;
    if (!expectations.isSatisfied(key)) return { requeueAfterMs: 1000 };
    const existing = slices
      .byIndex(byService, key)
      .filter(({ metadata }) => !expectations.isBeingDeleted(metadata.uid));
    const plan = planEndpointSlices({
      service,
      pods: podsOf(service, pods),
      slices: existing,
      node: (nodeName) => nodes.get(undefined, nodeName),
    });
    await writeSlices(client, expectations, key, plan);
    return undefined;
  };

  const synced = [services.synced, pods.synced, slices.synced, nodes.synced];
  return runController({ ...context, name: "endpointslice-controller", queue, synced, workers: 5, reconcile }, signal);
}

/**
 * Applies a plan. Existing slices are updated first, because a terminating pod must stop receiving traffic immediately.
 */
export async function writeSlices(
  client: Client,
  expectations: Expectations<EndpointSlice>,
  key: string,
  plan: EndpointSlicePlan,
): Promise<void> {
  for (const slice of plan.update) await client.update(endpointSliceKind, slice);
  for (const slice of plan.create) expectations.expectCreation(key, await client.create(endpointSliceKind, slice));
  for (const { metadata } of plan.remove) {
    expectations.expectDeletion(metadata.uid);
    try {
      await client.delete(endpointSliceKind, metadata, { preconditions: { uid: metadata.uid } });
    } catch (error) {
      expectations.cancelDeletion(metadata.uid);
      if (!isNotFound(error)) throw error;
    }
  }
}

const serviceKeysOfManagedSlice = serviceKeyIndexer(managedBy);

/** Returns an index function that maps a slice managed by `manager` to the key of its Service. */
export function serviceKeyIndexer(manager: string): (slice: Observed<EndpointSlice>) => string[] {
  return ({ metadata: { namespace, labels = {} } }) => {
    const service = labels[serviceNameLabel];
    return service !== undefined && labels[managedByLabel] === manager ? [`${namespace}/${service}`] : [];
  };
}
