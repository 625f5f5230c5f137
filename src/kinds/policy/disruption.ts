import { matchesSelector, SelectorError } from "../meta/label_selector.ts";
import type { Condition, LabelSelector } from "../meta/meta.ts";
import type { DeepReadonly } from "../schema.ts";
import type { PodDisruptionBudgetStatus } from "./pod_disruption_budget.ts";

type LabelledObject = {
  readonly metadata: {
    readonly namespace?: string | undefined;
    readonly labels?: Readonly<Record<string, string>> | undefined;
  };
};
type Budget = LabelledObject & { readonly spec: { readonly selector?: DeepReadonly<LabelSelector> | undefined } };

/**
 * Whether the PodDisruptionBudget applies to the pod. An empty selector matches every pod in the namespace. A missing
 * or invalid selector matches none.
 */
export function budgetSelectsPod({ metadata, spec }: Budget, pod: LabelledObject): boolean {
  if (metadata.namespace !== pod.metadata.namespace) return false;
  try {
    return matchesSelector(spec.selector, pod.metadata.labels);
  } catch (error) {
    if (error instanceof SelectorError) return false;
    throw error;
  }
}

const disruptionAllowedType = "DisruptionAllowed";

/**
 * Returns the error message if the disruption controller's last sync failed, in which case the status is unreliable.
 */
export function syncFailureMessage({ conditions }: DeepReadonly<PodDisruptionBudgetStatus>): string | undefined {
  const condition = conditions?.find(({ type }) => type === disruptionAllowedType);
  return condition?.reason === "SyncFailed" ? condition.message : undefined;
}

/** Returns the status with an updated DisruptionAllowed condition. `failure` is the error of a failed sync. */
export function withDisruptionAllowed(
  status: DeepReadonly<PodDisruptionBudgetStatus>,
  now: string,
  failure?: string,
): DeepReadonly<PodDisruptionBudgetStatus> {
  const oldCondition = status.conditions?.find(({ type }) => type === disruptionAllowedType);
  const allowed = status.disruptionsAllowed > 0;
  const condition: Condition = {
    type: disruptionAllowedType,
    status: allowed ? "True" : "False",
    reason: failure !== undefined ? "SyncFailed" : allowed ? "SufficientPods" : "InsufficientPods",
    message: failure ?? "",
    lastTransitionTime: now,
  };
  if (status.observedGeneration !== undefined) condition.observedGeneration = status.observedGeneration;
  if (oldCondition?.status === condition.status) condition.lastTransitionTime = oldCondition.lastTransitionTime;
  return {
    ...status,
    conditions: [...(status.conditions ?? []).filter((existing) => existing !== oldCondition), condition],
  };
}
