import type { Container } from "../../kinds/core/pod/container.ts";
import { integerValue, milliValue, tryParseQuantity } from "../../kinds/machinery/quantity.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { type ObservedPod, podCondition } from "../pod_state.ts";

/** Amounts by resource: millicores for "cpu", and whole units (bytes) for all others. */
export type Amounts = ReadonlyMap<string, number>;

export function amountsOf(quantities: Readonly<Record<string, string>> | undefined): Map<string, number> {
  const amounts = new Map<string, number>();
  for (const [name, text] of Object.entries(quantities ?? {})) {
    const quantity = tryParseQuantity(text);
    if (quantity !== undefined) amounts.set(name, name === "cpu" ? milliValue(quantity) : integerValue(quantity));
  }
  return amounts;
}

const known = new WeakMap<ObservedPod, Amounts>();

/**
 * What a pod needs of a node: the sum of its containers and sidecars, or what its most demanding init container needs beside
 * the sidecars started before it, whichever is more; and its overhead.
 */
export function podRequests(pod: ObservedPod): Amounts {
  const before = known.get(pod);
  if (before !== undefined) return before;
  const { overhead, resources, containers, initContainers = [] } = pod.spec;
  const needs = needsOf(pod);
  const total = new Map<string, number>();
  for (const container of containers) add(total, needs(container));
  const sidecars = new Map<string, number>();
  const peak = new Map<string, number>();
  for (const container of initContainers) {
    const own = needs(container);
    if (container.restartPolicy === "Always") {
      add(sidecars, own);
      atLeast(peak, sidecars);
    } else {
      const together = new Map(sidecars);
      add(together, own);
      atLeast(peak, together);
    }
  }
  add(total, sidecars);
  atLeast(total, peak);
  // Said for the pod as a whole, it stands above what its containers say.
  for (const [name, amount] of amountsOf(resources?.requests)) total.set(name, amount);
  add(total, amountsOf(overhead));
  known.set(pod, total);
  return total;
}

/**
 * What a container takes of the node. While a resize waits it keeps what it has, as the pod's status tells: alone where the node can never
 * give more, and what it waits for beside that where other pods must leave room first.
 */
function needsOf(pod: ObservedPod): (container: DeepReadonly<Container>) => Amounts {
  const pending = podCondition(pod, "PodResizePending")?.reason;
  if (pending !== "Infeasible" && pending !== "Deferred") return requestsOf;
  const { containerStatuses = [], initContainerStatuses = [] } = pod.status;
  const has = new Map([...containerStatuses, ...initContainerStatuses].map(({ name, resources }) => [name, resources]));
  return (container) => {
    const resources = has.get(container.name);
    if (resources === undefined) return requestsOf(container);
    const needs = new Map(requestsOf({ resources }));
    if (pending === "Deferred") atLeast(needs, requestsOf(container));
    return needs;
  };
}

/** A limit without a request is the request, as the API's defaults have it. */
function requestsOf({ resources }: Pick<DeepReadonly<Container>, "resources">): Amounts {
  return amountsOf({ ...resources?.limits, ...resources?.requests });
}

/** What a pod that asks for nothing is taken to need, so that such pods spread too. */
const usual: Amounts = new Map([
  ["cpu", 100],
  ["memory", 200 * 1024 * 1024],
]);

const loads = new WeakMap<ObservedPod, Amounts>();

/** Processor and memory only. */
export function podLoad(pod: ObservedPod): Amounts {
  let load = loads.get(pod);
  if (load === undefined) {
    const requests = podRequests(pod);
    load = new Map([...usual].map(([name, amount]) => [name, requests.get(name) || amount]));
    loads.set(pod, load);
  }
  return load;
}

export function add(sum: Map<string, number>, amounts: Amounts, times = 1): void {
  for (const [name, amount] of amounts) sum.set(name, (sum.get(name) ?? 0) + times * amount);
}

function atLeast(sum: Map<string, number>, amounts: Amounts): void {
  for (const [name, amount] of amounts) sum.set(name, Math.max(sum.get(name) ?? 0, amount));
}
