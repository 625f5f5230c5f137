import type { DeepReadonly } from "../../schema.ts";
import type { PodCondition } from "../pod.ts";

/**
 * The machine-readable reason why a pod is being disrupted. A Job's failure policy, for example, can ignore pods that
 * were terminated by a disruption.
 */
export type Disruption =
  | "EvictionByEvictionAPI"
  | "PreemptionByScheduler"
  | "DeletionByTaintManager"
  | "DeletionByPodGC"
  | "TerminationByKubelet";

const type = "DisruptionTarget";

/** Builds the DisruptionTarget condition, which marks a pod that is about to be terminated by a disruption. */
export function disruptionTargetCondition(
  conditions: readonly DeepReadonly<PodCondition>[] | undefined,
  reason: Disruption,
  message: string,
  now: string,
): PodCondition {
  const before = conditions?.find((condition) => condition.type === type);
  const since = before?.status === "True" ? before.lastTransitionTime : undefined;
  return { type, status: "True", reason, message, lastTransitionTime: since ?? now };
}
