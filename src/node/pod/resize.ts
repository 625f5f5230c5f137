/**
 * Pure functions for the in-place resize of CPU and memory (KEP-1287). They decide whether a resize fits on the node,
 * and whether it needs a restart.
 *
 * In this file, "applied" resources are the values that the kubelet last requested from Docker. The values that Docker
 * reports are not used, because Docker drops a memory limit that the kernel cannot enforce. Docker's values would then
 * never match the spec, and the kubelet would retry the resize forever.
 */

import { ResourceRequirements } from "../../kinds/core/pod/container.ts";
import { podResourcesWithOverhead } from "../../kinds/core/pod/resources.ts";
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { checkMessage } from "../../kinds/machinery/check.ts";
import { sameValue } from "../../kinds/machinery/equality.ts";
import { integerValue, milliValue } from "../../kinds/machinery/quantity.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { AnyContainer } from "../container/environment.ts";
import type { ObservedContainer } from "../container/runtime.ts";
import type { PodAllocation } from "./resource_allocations.ts";

export type Resources = DeepReadonly<ResourceRequirements>;

/** The container label that records the container's resources at creation. */
const resourcesLabelKey = "io.wherry.resources";

export function resourcesLabel({ resources = {} }: AnyContainer): Readonly<Record<string, string>> {
  return { [resourcesLabelKey]: JSON.stringify(resources) };
}

export function resourcesAtCreation({ labels }: ObservedContainer): Resources {
  return checkMessage(ResourceRequirements, JSON.parse(labels[resourcesLabelKey] ?? "{}")).object;
}

/** Whether a changed resource has the resize policy RestartContainer. */
export function resizeNeedsRestart({ resources, resizePolicy = [] }: AnyContainer, applied: Resources): boolean {
  return resizePolicy.some(
    ({ resourceName, restartPolicy }) =>
      restartPolicy === "RestartContainer" &&
      (["requests", "limits"] as const).some(
        (part) => resources?.[part]?.[resourceName] !== applied[part]?.[resourceName],
      ),
  );
}

/** The resources that the node allocates to a pod. They differ from the pod's spec while a resize is pending. */
export interface ResourceGrant {
  /** The pod, with the allocated resources in each container's spec. */
  readonly pod: Observed<Pod>;
  /**
   * Why the resize was not granted: it can never fit on this node (Infeasible), or it does not fit now (Deferred).
   * While this field is set, the containers keep their current resources.
   */
  readonly pending?: { readonly reason: "Infeasible" | "Deferred"; readonly message: string };
}

export interface NodeCapacity {
  readonly allocatable: PodAllocation;
  /** This pod's current allocation. */
  readonly podAllocated: PodAllocation;
  /** The sum of the other pods' allocations. */
  readonly otherPodsAllocated: PodAllocation;
}

/**
 * Decides whether a resize fits on the node. `applied` returns the resources of a container's newest instance, or
 * undefined if the container has not been created yet. A new pod needs no check, because it has passed admission.
 */
export function grantResources(
  pod: Observed<Pod>,
  applied: (name: string) => Resources | undefined,
  nodeCapacity: NodeCapacity,
): ResourceGrant {
  const { spec } = pod;
  const isResized = ({ name, resources }: AnyContainer) => {
    const appliedResources = applied(name);
    return appliedResources !== undefined && !sameValue(appliedResources, resources);
  };
  if (![...spec.containers, ...(spec.initContainers ?? [])].some(isResized)) return { pod };
  const pending = whyResizeDoesNotFit(podAllocation(spec), nodeCapacity);
  return pending === undefined ? { pod } : { pod: withResources(pod, applied), pending };
}

/** The pod's allocation according to its status. */
export function reportedAllocation(pod: Observed<Pod>): PodAllocation {
  const { phase, containerStatuses = [], initContainerStatuses = [] } = pod.status;
  if (phase === "Succeeded" || phase === "Failed") return { cpuMillis: 0, memoryBytes: 0 };
  const reported = new Map([...containerStatuses, ...initContainerStatuses].map((each) => [each.name, each.resources]));
  return podAllocation(withResources(pod, (name) => reported.get(name)).spec);
}

/** The pod with its containers' applied resources in place of those in the spec. */
function withResources(pod: Observed<Pod>, applied: (name: string) => Resources | undefined): Observed<Pod> {
  const withApplied = (container: AnyContainer) => ({
    ...container,
    resources: applied(container.name) ?? container.resources,
  });
  const containers = pod.spec.containers.map(withApplied);
  const initContainers = pod.spec.initContainers?.map(withApplied);
  return { ...pod, spec: { ...pod.spec, containers, initContainers } };
}

/** The sum of the pod's requests, including its overhead. */
export function podAllocation(spec: DeepReadonly<PodSpec>): PodAllocation {
  const requests = podResourcesWithOverhead(spec, "requests");
  const cpu = requests.get("cpu");
  const memory = requests.get("memory");
  return { cpuMillis: cpu ? milliValue(cpu) : 0, memoryBytes: memory ? integerValue(memory) : 0 };
}

/** Returns why the desired allocation does not fit, or undefined if it fits. The messages match Kubernetes'. */
function whyResizeDoesNotFit(
  desired: PodAllocation,
  { allocatable, podAllocated, otherPodsAllocated }: NodeCapacity,
): ResourceGrant["pending"] {
  for (const [name, field] of [
    ["memory", "memoryBytes"],
    ["cpu", "cpuMillis"],
  ] as const) {
    const requested = desired[field];
    const capacity = allocatable[field];
    if (requested <= capacity) continue;
    const message = `Node didn't have enough capacity: ${name}, requested: ${requested}, capacity: ${capacity}`;
    return { reason: "Infeasible", message };
  }
  for (const [name, field] of [
    ["cpu", "cpuMillis"],
    ["memory", "memoryBytes"],
  ] as const) {
    const requested = desired[field];
    const used = otherPodsAllocated[field];
    const capacity = allocatable[field];
    // A request that does not exceed the pod's current allocation always fits, even if the node is now overcommitted.
    if (requested <= podAllocated[field] || requested <= capacity - used) continue;
    const amounts = `requested: ${requested}, used: ${used}, capacity: ${capacity}`;
    return { reason: "Deferred", message: `Node didn't have enough resource: ${name}, ${amounts}` };
  }
  return undefined;
}
