import { rfc3339 } from "../../env/clock.ts";
import type { Observed } from "../../kinds/kind.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import { withDisruptionAllowed } from "../../kinds/policy/disruption.ts";
import type { PodDisruptionBudget, PodDisruptionBudgetStatus } from "../../kinds/policy/pod_disruption_budget.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { isPodReady, type ObservedPod } from "../pod_state.ts";

export type Budget = Observed<PodDisruptionBudget>;

export interface BudgetPlan {
  readonly status: DeepReadonly<PodDisruptionBudgetStatus>;
  /**
   * Pods whose eviction was allowed, but that were not deleted within `evictionTimeoutMs`. They no longer count as
   * disrupted.
   */
  readonly notEvictedPods: readonly ObservedPod[];
  /** Milliseconds until the next entry of `disruptedPods` expires. */
  readonly requeueAfterMs: number | undefined;
}

/** How long a pod stays in `disruptedPods` if its eviction was allowed but the pod is not deleted. */
const evictionTimeoutMs = 120_000;

/**
 * Whether the budget is relative to the workloads' desired replica count, rather than to the number of existing pods.
 */
export function isRelativeToDesiredReplicas({ spec }: Budget): boolean {
  return spec.maxUnavailable !== undefined || typeof spec.minAvailable === "string";
}

/**
 * Computes the budget's status. `pods` are the pods that the budget selects, and `desiredReplicas` is the total desired
 * replica count of their workloads.
 */
export function planBudget(
  budget: Budget,
  pods: readonly ObservedPod[],
  desiredReplicas: number,
  nowMs: number,
): BudgetPlan {
  const { spec, metadata, status } = budget;
  const { maxUnavailable, minAvailable } = spec;
  const expectedPods = isRelativeToDesiredReplicas(budget)
    ? desiredReplicas
    : minAvailable === undefined
      ? 0
      : pods.length;
  const desiredHealthy =
    maxUnavailable === undefined
      ? resolveIntOrPercent(minAvailable ?? 0, expectedPods)
      : Math.max(0, expectedPods - resolveIntOrPercent(maxUnavailable, expectedPods));

  const disruptedPods: Record<string, string> = {};
  const notEvictedPods: ObservedPod[] = [];
  let requeueAfterMs: number | undefined;
  let currentHealthy = 0;
  for (const pod of pods) {
    if (pod.metadata.deletionTimestamp !== undefined) continue;
    const { name } = pod.metadata;
    const evictionTime = status.disruptedPods?.[name];
    const remainingMs = (timeMs(evictionTime) ?? Number.NEGATIVE_INFINITY) + evictionTimeoutMs - nowMs;
    if (evictionTime !== undefined && remainingMs > 0) {
      disruptedPods[name] = evictionTime;
      requeueAfterMs = Math.min(requeueAfterMs ?? remainingMs, remainingMs);
      continue;
    }
    if (evictionTime !== undefined) notEvictedPods.push(pod);
    if (isPodReady(pod)) currentHealthy++;
  }
  return {
    status: withDisruptionAllowed(
      {
        currentHealthy,
        desiredHealthy,
        expectedPods,
        // If no pods are expected yet, allow no disruptions. Otherwise the first pods to appear could be evicted before
        // the next reconcile counts them.
        disruptionsAllowed: expectedPods > 0 ? Math.max(0, currentHealthy - desiredHealthy) : 0,
        ...(Object.keys(disruptedPods).length > 0 ? { disruptedPods } : {}),
        observedGeneration: metadata.generation,
        conditions: status.conditions,
      },
      rfc3339(nowMs),
    ),
    notEvictedPods,
    requeueAfterMs,
  };
}

/**
 * Resolves an int-or-percent value: returns a number as is, and a string such as "25%" as that share of `total`,
 * rounded up.
 */
function resolveIntOrPercent(value: number | string, total: number): number {
  return typeof value === "number" ? value : Math.ceil((total * Number.parseInt(value, 10)) / 100);
}
