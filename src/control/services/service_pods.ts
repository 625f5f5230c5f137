import type { Informer } from "../../client/informer.ts";
import { keyOf } from "../../client/object.ts";
import type { WorkQueue } from "../../client/workqueue.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Service, ServicePort } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { matchesMap } from "../../kinds/meta/label_selector.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { imagePortsOf } from "../../wherry_api/deploy/image_ports.ts";
import type { ObservedPod } from "../pod_state.ts";

export type ObservedService = Observed<Service>;

/** Whether the controllers manage this Service's endpoints. Without a selector, the user manages them. */
export function hasManagedEndpoints(service: ObservedService): boolean {
  return service.spec.type !== "ExternalName" && Object.keys(service.spec.selector ?? {}).length > 0;
}

export function isHeadless(service: ObservedService): boolean {
  return service.spec.clusterIP === "None";
}

/**
 * The name of the label index. A pod is indexed under each of its labels. A Service is indexed under only the first
 * label of its selector. That is enough to find the Service, because every pod that it selects has that label.
 */
const labelIndex = "label";

function labelKeys(namespace: string | undefined, labels: Readonly<Record<string, string>> | undefined): string[] {
  return Object.entries(labels ?? {}).map(([name, value]) => `${namespace}/${name}=${value}`);
}

const podKeys = ({ metadata }: ObservedPod) => labelKeys(metadata.namespace, metadata.labels);
const serviceKeys = ({ metadata, spec }: ObservedService) => labelKeys(metadata.namespace, spec.selector).slice(0, 1);

/**
 * Returns the Service's pods sorted by name, or none if it has no selector. Requires the index that
 * `enqueueServicesOnPodChange` adds.
 */
export function podsOf(service: ObservedService, pods: Informer<Pod>): ObservedPod[] {
  return serviceKeys(service)
    .flatMap((key) => pods.byIndex(labelIndex, key))
    .filter((pod) => matchesMap(service.spec.selector, pod.metadata.labels));
}

/** Enqueues every Service whose endpoints may be affected when a pod changes. */
export function enqueueServicesOnPodChange(pods: Informer<Pod>, services: Informer<Service>, queue: WorkQueue): void {
  pods.addIndex(labelIndex, podKeys);
  services.addIndex(labelIndex, serviceKeys);
  const enqueue = (pod: ObservedPod) => {
    for (const service of podKeys(pod).flatMap((key) => services.byIndex(labelIndex, key)))
      if (hasManagedEndpoints(service) && matchesMap(service.spec.selector, pod.metadata.labels))
        queue.add(keyOf(service));
  };
  pods.on({
    add: enqueue,
    update: (pod, old) => {
      if (old.metadata.labels !== pod.metadata.labels) enqueue(old);
      enqueue(pod);
    },
    delete: enqueue,
  });
}

/** Resolves a Service port to the pod's port number. Returns undefined if the pod has no port of that name. */
export function targetPort(pod: ObservedPod, port: DeepReadonly<ServicePort>): number | undefined {
  const target = port.targetPort;
  if (target === undefined || target === 0 || target === "") return port.port;
  if (typeof target === "number") return target;
  const sidecars = (pod.spec.initContainers ?? []).filter(({ restartPolicy }) => restartPolicy === "Always");
  for (const container of [...pod.spec.containers, ...sidecars]) {
    for (const { name, containerPort, protocol = "TCP" } of container.ports ?? [])
      if (name === target && protocol === (port.protocol ?? "TCP")) return containerPort;
  }
  // For a pod from a Compose file, also look at the ports that its image exposes.
  return imagePortsOf(pod).find(({ name, protocol }) => name === target && protocol === (port.protocol ?? "TCP"))
    ?.containerPort;
}

/**
 * Returns the pod's hostname if its `subdomain` is the Service's name, and undefined otherwise. With a headless
 * Service, this hostname becomes part of the pod's DNS name.
 */
export function endpointHostnameOf(service: ObservedService, pod: ObservedPod): string | undefined {
  return pod.spec.hostname && pod.spec.subdomain === service.metadata.name ? pod.spec.hostname : undefined;
}

/** A map key that is the same for identical port lists. */
export function portsKey(
  ports: readonly {
    readonly name?: string | undefined;
    readonly port?: number | undefined;
    readonly protocol?: string | undefined;
    readonly appProtocol?: string | undefined;
  }[],
): string {
  return ports.map(({ name, port, protocol, appProtocol }) => `${port}/${protocol}/${name}/${appProtocol}`).join(",");
}
