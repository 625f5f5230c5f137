/**
 * In-place resize of CPU and memory (KEP-1287): what each container was allocated, what the node can allocate, and
 * whether a change needs a restart. Requested values are compared, not those that Docker applied. If the kernel cannot
 * limit memory, Docker drops the limit, and the container would appear to need the same change for ever. Pure.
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

/** Kept with each container: the resources that it was made with. */
const label = "io.wherry.resources";

export function resourcesLabel({ resources = {} }: AnyContainer): Readonly<Record<string, string>> {
  return { [label]: JSON.stringify(resources) };
}

export function createdWith({ labels }: ObservedContainer): Resources {
  return checkMessage(ResourceRequirements, JSON.parse(labels[label] ?? "{}")).object;
}

/** Whether a resource changed that the container, by its resizePolicy, takes only when it starts. */
export function resizeRestarts({ resources, resizePolicy = [] }: AnyContainer, given: Resources): boolean {
  return resizePolicy.some(
    ({ resourceName, restartPolicy }) =>
      restartPolicy === "RestartContainer" &&
      (["requests", "limits"] as const).some(
        (part) => resources?.[part]?.[resourceName] !== given[part]?.[resourceName],
      ),
  );
}

export interface Grant {
  /** The pod with the resources that its containers may have. */
  readonly pod: Observed<Pod>;
  /** Why these are not the ones that its spec asks for, but those that they have: the node can never give them, or not now. */
  readonly pending?: { readonly reason: "Infeasible" | "Deferred"; readonly message: string };
}

export interface NodeCapacity {
  readonly allocatable: PodAllocation;
  /** What the pod was given, and what the node's other pods have. */
  readonly own: PodAllocation;
  readonly others: PodAllocation;
}

/** `given`: what the newest instance of a container has; undefined before the first. A pod that is new was fitted in by the scheduler. */
export function grantResources(
  pod: Observed<Pod>,
  given: (name: string) => Resources | undefined,
  nodeCapacity: NodeCapacity,
): Grant {
  const { spec } = pod;
  const isResized = ({ name, resources }: AnyContainer) => {
    const before = given(name);
    return before !== undefined && !sameValue(before, resources);
  };
  if (![...spec.containers, ...(spec.initContainers ?? [])].some(isResized)) return { pod };
  const pending = shortage(podAllocation(spec), nodeCapacity);
  return pending === undefined ? { pod } : { pod: withResources(pod, given), pending };
}

/** What a pod has of the node as its status tells it. */
export function reportedAllocation(pod: Observed<Pod>): PodAllocation {
  const { phase, containerStatuses = [], initContainerStatuses = [] } = pod.status;
  if (phase === "Succeeded" || phase === "Failed") return { cpuMillis: 0, memoryBytes: 0 };
  const told = new Map([...containerStatuses, ...initContainerStatuses].map((each) => [each.name, each.resources]));
  return podAllocation(withResources(pod, (name) => told.get(name)).spec);
}

/** The pod with what its containers were given in place of what its spec asks for. */
function withResources(pod: Observed<Pod>, given: (name: string) => Resources | undefined): Observed<Pod> {
  const kept = (container: AnyContainer) => ({ ...container, resources: given(container.name) ?? container.resources });
  const containers = pod.spec.containers.map(kept);
  const initContainers = pod.spec.initContainers?.map(kept);
  return { ...pod, spec: { ...pod.spec, containers, initContainers } };
}

/** What the pod's requests take of the node. */
export function podAllocation(spec: DeepReadonly<PodSpec>): PodAllocation {
  const requests = podResourcesWithOverhead(spec, "requests");
  const [cpu, memory] = [requests.get("cpu"), requests.get("memory")];
  return { cpuMillis: cpu ? milliValue(cpu) : 0, memoryBytes: memory ? integerValue(memory) : 0 };
}

/** The texts are Kubernetes' own. */
function shortage(asked: PodAllocation, { allocatable, own, others }: NodeCapacity): Grant["pending"] {
  for (const [name, field] of [
    ["memory", "memoryBytes"],
    ["cpu", "cpuMillis"],
  ] as const) {
    const [requested, capacity] = [asked[field], allocatable[field]];
    if (requested <= capacity) continue;
    const message = `Node didn't have enough capacity: ${name}, requested: ${requested}, capacity: ${capacity}`;
    return { reason: "Infeasible", message };
  }
  for (const [name, field] of [
    ["cpu", "cpuMillis"],
    ["memory", "memoryBytes"],
  ] as const) {
    const [requested, used, capacity] = [asked[field], others[field], allocatable[field]];
    // What it was promised stays its own, whoever came since.
    if (requested <= own[field] || requested <= capacity - used) continue;
    const amounts = `requested: ${requested}, used: ${used}, capacity: ${capacity}`;
    return { reason: "Deferred", message: `Node didn't have enough resource: ${name}, ${amounts}` };
  }
  return undefined;
}
