import { rfc3339 } from "../../../env/clock.ts";
import type { ReplicaSet, ReplicaSetStatus } from "../../../kinds/apps/replica_set.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { matchesMap } from "../../../kinds/meta/label_selector.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { mustKeepRunning } from "../../../wherry_api/deploy/built_images.ts";
import { hasCompleted } from "../../../wherry_api/deploy/compose_settings.ts";
import {
  isPodActive,
  isPodReady,
  isPodTerminal,
  msUntilAvailable,
  type ObservedPod,
  podCondition,
} from "../../pod_state.ts";
import { omitZeroCounts } from "../deployment/status.ts";

/** The maximum number of pods to create or delete in one reconcile. */
export const maxPodChangesPerSync = 500;

export interface ReplicaSetView {
  readonly replicaSet: Observed<ReplicaSet>;
  /** The pods that the ReplicaSet controls, except those with a pending delete request. */
  readonly pods: readonly ObservedPod[];
  /** The number of pods per node, including those of the owning Deployment's other ReplicaSets. */
  relatedPodCountByNode(): ReadonlyMap<string, number>;
  /**
   * Returns each pod's "slot", by pod UID. If a Compose service's image declares VOLUME paths, each replica gets its
   * own set of volumes, and the slot is the ID of that set. Other pods have no slot. Newer slots sort after older
   * slots.
   */
  slots?(): ReadonlyMap<string, string>;
}

export interface ReplicaSetPlan {
  readonly createCount: number;
  readonly podsToDelete: readonly ObservedPod[];
}

/**
 * Whether the pod belongs to a Compose service and has completed. Such a pod still counts as a replica, so that it
 * is not run again.
 */
const isCompletedComposePod = (pod: ObservedPod) => pod.metadata.deletionTimestamp === undefined && hasCompleted(pod);
const isReplica = (pod: ObservedPod) => isPodActive(pod) || isCompletedComposePod(pod);

/** The sort key for a pod without a slot. It sorts after every real slot. */
const noSlot = "~";

export function planReplicaSet(view: ReplicaSetView): ReplicaSetPlan {
  const { replicaSet, pods } = view;
  if (replicaSet.metadata.deletionTimestamp !== undefined) return { createCount: 0, podsToDelete: [] };
  const replicaPods = pods.filter(isReplica);
  const missing = (replicaSet.spec.replicas ?? 1) - replicaPods.length;
  if (missing >= 0) return { createCount: Math.min(missing, maxPodChangesPerSync), podsToDelete: [] };
  const relatedOnNode = view.relatedPodCountByNode();
  const slots = view.slots?.();
  // Remove the pod with the newest slot first, as Compose does, even if an older pod is unhealthy or has restarted.
  // Only the pod-deletion-cost annotation takes precedence.
  const slotOf = (pod: ObservedPod) => slots?.get(pod.metadata.uid) ?? noSlot;
  const bySlot = (a: ObservedPod, b: ObservedPod) =>
    slotOf(a) === slotOf(b) ? 0 : deletionCost(a) - deletionCost(b) || (slotOf(a) > slotOf(b) ? -1 : 1);
  const ranked = [...replicaPods].sort((a, b) => bySlot(a, b) || deletionOrder(a, b, relatedOnNode));
  return { createCount: 0, podsToDelete: ranked.slice(0, Math.min(-missing, maxPodChangesPerSync)) };
}

const phaseRank: Readonly<Record<string, number>> = { Pending: 0, Unknown: 1, Running: 2 };

/** Negative if `a` should be deleted before `b`. The criteria and their order match Kubernetes. */
export function deletionOrder(a: ObservedPod, b: ObservedPod, relatedOnNode: ReadonlyMap<string, number>): number {
  const compareBy = (value: (pod: ObservedPod) => number) => value(a) - value(b);
  const relatedPodsOnNode = (pod: ObservedPod) => relatedOnNode.get(pod.spec.nodeName ?? "") ?? 0;
  return (
    compareBy((pod) => (pod.spec.nodeName ? 1 : 0)) ||
    compareBy((pod) => phaseRank[pod.status.phase ?? "Pending"] ?? 0) ||
    compareBy((pod) => (isPodReady(pod) ? 1 : 0)) ||
    compareBy(deletionCost) ||
    -compareBy(relatedPodsOnNode) ||
    (isPodReady(a) && isPodReady(b) ? -compareBy(readySinceMs) : 0) ||
    -compareBy(restarts) ||
    -compareBy((pod) => timeMs(pod.metadata.creationTimestamp) ?? 0) ||
    (a.metadata.name < b.metadata.name ? -1 : 1)
  );
}

function deletionCost(pod: ObservedPod): number {
  const text = pod.metadata.annotations?.["controller.kubernetes.io/pod-deletion-cost"];
  return text === undefined ? 0 : Number.parseInt(text, 10) || 0;
}

const readySinceMs = (pod: ObservedPod) => timeMs(podCondition(pod, "Ready")?.lastTransitionTime) ?? 0;

/** The highest restart count among the pod's containers. */
const restarts = (pod: ObservedPod) =>
  Math.max(0, ...(pod.status.containerStatuses ?? []).map(({ restartCount }) => restartCount));

export interface ReplicaFailure {
  readonly reason: "FailedCreate" | "FailedDelete";
  readonly message: string;
}

/** Computes the status from the pods. `failure` is the error of the last attempt to create or delete pods. */
export function replicaSetStatus(
  replicaSet: Observed<ReplicaSet>,
  pods: readonly ObservedPod[],
  failure: ReplicaFailure | undefined,
  nowMs: number,
): ReplicaSetStatus {
  const replicaPods = pods.filter(isReplica);
  const minReadySeconds = replicaSet.spec.minReadySeconds ?? 0;
  const templateLabels = replicaSet.spec.template?.metadata?.labels;
  const otherConditions = mutableCopy(replicaSet.status.conditions ?? []).filter(
    ({ type }) => type !== "ReplicaFailure",
  );
  const previousFailure = replicaSet.status.conditions?.find(({ type }) => type === "ReplicaFailure");
  const conditions = [...otherConditions];
  // Keep the message of the first failure. Each attempt's message names a different pod, so updating it would change
  // the status every time, and each change would trigger an immediate retry.
  if (failure !== undefined)
    conditions.push(
      previousFailure?.reason === failure.reason
        ? mutableCopy(previousFailure)
        : { type: "ReplicaFailure", status: "True", lastTransitionTime: rfc3339(nowMs), ...failure },
    );
  // A Compose pod that has exited with 0 normally counts as ready and available. If the pod was meant to keep serving
  // requests (`mustKeepRunning`), it counts as unavailable instead, so that a rolling update keeps the previous version
  // running.
  const hasSucceeded = (pod: ObservedPod) =>
    isCompletedComposePod(pod) && !mustKeepRunning(minReadySeconds, pod.spec.containers);
  return {
    replicas: replicaPods.length,
    ...omitZeroCounts({
      fullyLabeledReplicas: replicaPods.filter(({ metadata }) => matchesMap(templateLabels, metadata.labels)).length,
      readyReplicas: replicaPods.filter((pod) => isPodReady(pod) || hasSucceeded(pod)).length,
      availableReplicas: replicaPods.filter(
        (pod) => hasSucceeded(pod) || msUntilAvailable(pod, minReadySeconds, nowMs) === 0,
      ).length,
    }),
    terminatingReplicas: pods.filter((pod) => pod.metadata.deletionTimestamp !== undefined && !isPodTerminal(pod))
      .length,
    observedGeneration: replicaSet.metadata.generation,
    ...(conditions.length > 0 ? { conditions } : {}),
  };
}

/** Milliseconds until the next ready pod becomes available. */
export function untilNextAvailableMs(
  replicaSet: Observed<ReplicaSet>,
  pods: readonly ObservedPod[],
  nowMs: number,
): number | undefined {
  const waits = pods
    .filter(isPodActive)
    .flatMap((pod) => msUntilAvailable(pod, replicaSet.spec.minReadySeconds ?? 0, nowMs) ?? [])
    .filter((ms) => ms > 0);
  return waits.length > 0 ? Math.min(...waits) : undefined;
}
