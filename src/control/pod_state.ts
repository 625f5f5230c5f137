import type { Pod, PodCondition } from "../kinds/core/pod.ts";
import type { Observed } from "../kinds/kind.ts";
import { timeMs } from "../kinds/meta/timestamp.ts";
import type { DeepReadonly } from "../kinds/schema.ts";

export type ObservedPod = Observed<Pod>;

export function podCondition(pod: ObservedPod, type: string): DeepReadonly<PodCondition> | undefined {
  return pod.status.conditions?.find((condition) => condition.type === type);
}

export function isPodReady(pod: ObservedPod): boolean {
  return podCondition(pod, "Ready")?.status === "True";
}

/** Whether the pod has terminated and will not run again. */
export function isPodTerminal(pod: ObservedPod): boolean {
  return pod.status.phase === "Succeeded" || pod.status.phase === "Failed";
}

/** Whether the pod counts as a replica: it is neither terminated nor being deleted. */
export function isPodActive(pod: ObservedPod): boolean {
  return !isPodTerminal(pod) && pod.metadata.deletionTimestamp === undefined;
}

/**
 * Milliseconds until the pod has been ready for `minReadySeconds`. Returns 0 if the pod is already available, and
 * undefined if it is not ready.
 */
export function msUntilAvailable(pod: ObservedPod, minReadySeconds: number, nowMs: number): number | undefined {
  const ready = podCondition(pod, "Ready");
  if (ready?.status !== "True") return undefined;
  if (minReadySeconds === 0) return 0;
  const sinceMs = timeMs(ready.lastTransitionTime);
  if (sinceMs === undefined) return minReadySeconds * 1000;
  return Math.max(0, sinceMs + minReadySeconds * 1000 - nowMs);
}
