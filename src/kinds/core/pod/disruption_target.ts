import type { DeepReadonly } from "../../schema.ts";
import type { PodCondition } from "../pod.ts";

/**
 * The reason of a pod's DisruptionTarget condition. A Job's failure policy, for example, can use that condition to
 * ignore disrupted pods.
 */
export type DisruptionReason =
  | "EvictionByEvictionAPI"
  | "PreemptionByScheduler"
  | "DeletionByTaintManager"
  | "DeletionByPodGC"
  | "TerminationByKubelet";

const type = "DisruptionTarget";

/** Builds the DisruptionTarget condition, which marks a pod that is about to be terminated by a disruption. */
export function disruptionTargetCondition(
  conditions: readonly DeepReadonly<PodCondition>[] | undefined,
  reason: DisruptionReason,
  message: string,
  now: string,
): PodCondition {
  const existingCondition = conditions?.find((condition) => condition.type === type);
  const since = existingCondition?.status === "True" ? existingCondition.lastTransitionTime : undefined;
  return { type, status: "True", reason, message, lastTransitionTime: since ?? now };
}
