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

const requestsCache = new WeakMap<ObservedPod, Amounts>();

/**
 * Returns a pod's effective requests. For each resource, this is the pod overhead plus the larger of two amounts:
 * - the sum of all containers and sidecars
 * - the highest sum of one init container and the sidecars that start before it
 */
export function podRequests(pod: ObservedPod): Amounts {
  const cached = requestsCache.get(pod);
  if (cached !== undefined) return cached;
  const { overhead, resources, containers, initContainers = [] } = pod.spec;
  const effectiveRequestsOf = createRequestsLookup(pod);
  const total = new Map<string, number>();
  for (const container of containers) addAmounts(total, effectiveRequestsOf(container));
  const sidecars = new Map<string, number>();
  const initPeak = new Map<string, number>();
  for (const container of initContainers) {
    const containerRequests = effectiveRequestsOf(container);
    if (container.restartPolicy === "Always") {
      addAmounts(sidecars, containerRequests);
      raiseTo(initPeak, sidecars);
    } else {
      const withSidecars = new Map(sidecars);
      addAmounts(withSidecars, containerRequests);
      raiseTo(initPeak, withSidecars);
    }
  }
  addAmounts(total, sidecars);
  raiseTo(total, initPeak);
  // Pod-level requests override those of the containers.
  for (const [name, amount] of amountsOf(resources?.requests)) total.set(name, amount);
  addAmounts(total, amountsOf(overhead));
  requestsCache.set(pod, total);
  return total;
}

/**
 * Returns a function that gives a container's effective requests. If a resize is Infeasible, the function uses the
 * allocated resources from the pod's status. If the resize is Deferred, it uses the larger of the allocated and the
 * desired resources.
 */
function createRequestsLookup(pod: ObservedPod): (container: DeepReadonly<Container>) => Amounts {
  const resizePendingReason = podCondition(pod, "PodResizePending")?.reason;
  if (resizePendingReason !== "Infeasible" && resizePendingReason !== "Deferred") return requestsOf;
  const { containerStatuses = [], initContainerStatuses = [] } = pod.status;
  const allocated = new Map(
    [...containerStatuses, ...initContainerStatuses].map(({ name, resources }) => [name, resources]),
  );
  return (container) => {
    const resources = allocated.get(container.name);
    if (resources === undefined) return requestsOf(container);
    const effectiveRequests = new Map(requestsOf({ resources }));
    if (resizePendingReason === "Deferred") raiseTo(effectiveRequests, requestsOf(container));
    return effectiveRequests;
  };
}

/** Returns a container's requests. A missing request defaults to the limit, as in the API's defaulting. */
function requestsOf({ resources }: Pick<DeepReadonly<Container>, "resources">): Amounts {
  return amountsOf({ ...resources?.limits, ...resources?.requests });
}

/** The default requests for scoring. Without them, pods that request nothing would not be spread across nodes. */
const defaultRequests: Amounts = new Map([
  ["cpu", 100],
  ["memory", 200 * 1024 * 1024],
]);

const scoringRequestsCache = new WeakMap<ObservedPod, Amounts>();

/** The CPU and memory requests used for scoring. */
export function podScoringRequests(pod: ObservedPod): Amounts {
  let scoringRequests = scoringRequestsCache.get(pod);
  if (scoringRequests === undefined) {
    const requests = podRequests(pod);
    scoringRequests = new Map([...defaultRequests].map(([name, amount]) => [name, requests.get(name) || amount]));
    scoringRequestsCache.set(pod, scoringRequests);
  }
  return scoringRequests;
}

export function addAmounts(sum: Map<string, number>, amounts: Amounts, multiplier = 1): void {
  for (const [name, amount] of amounts) sum.set(name, (sum.get(name) ?? 0) + multiplier * amount);
}

/** Raises each amount in `target` to at least the one in `amounts`. */
function raiseTo(target: Map<string, number>, amounts: Amounts): void {
  for (const [name, amount] of amounts) target.set(name, Math.max(target.get(name) ?? 0, amount));
}
