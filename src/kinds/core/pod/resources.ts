import { addResourceLists, maxResourceLists, parseQuantities, type Quantities } from "../../machinery/quantities.ts";
import type { DeepReadonly } from "../../schema.ts";
import type { PodSpec } from "./spec.ts";

/**
 * Returns a pod's effective requests or limits. For each resource, this is the larger of:
 * - the sum over all regular containers and sidecars
 * - the peak during initialization, when each init container runs alongside the sidecars that started before it
 * Pod-level resources override the result.
 */
export function podResources(spec: DeepReadonly<PodSpec>, part: "requests" | "limits"): Quantities {
  let total: Quantities = new Map();
  let sidecars: Quantities = new Map();
  let peak: Quantities = new Map();
  for (const { resources } of spec.containers) total = addResourceLists(total, parseQuantities(resources?.[part]));
  for (const { resources, restartPolicy } of spec.initContainers ?? []) {
    const withEarlierSidecars = addResourceLists(sidecars, parseQuantities(resources?.[part]));
    if (restartPolicy === "Always") sidecars = withEarlierSidecars;
    peak = maxResourceLists(peak, withEarlierSidecars);
  }
  return new Map([
    ...maxResourceLists(addResourceLists(total, sidecars), peak),
    ...parseQuantities(spec.resources?.[part]),
  ]);
}

/** Like `podResources`, plus the pod overhead. Overhead is added to a limit only if that limit is set. */
export function podResourcesWithOverhead(spec: DeepReadonly<PodSpec>, part: "requests" | "limits"): Quantities {
  const amounts = podResources(spec, part);
  const overhead = [...parseQuantities(spec.overhead)];
  return addResourceLists(
    amounts,
    new Map(part === "requests" ? overhead : overhead.filter(([name]) => amounts.has(name))),
  );
}
