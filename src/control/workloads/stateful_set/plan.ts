import type { StatefulSetStatus } from "../../../kinds/apps/stateful_set.ts";
import { isPodReady, isPodTerminal, msUntilAvailable, type ObservedPod } from "../../pod_state.ts";
import { resolveIntOrPercent } from "../deployment/rollout.ts";
import { omitZeroCounts } from "../deployment/status.ts";
import { type Revision, revisionHashLabel } from "../revisions.ts";
import type { ObservedStatefulSet } from "./claims.ts";
import { missingIdentityLabels, ordinalOf } from "./pod.ts";

/**
 * Plans a StatefulSet's next actions. At most one pod runs for each ordinal, because a pod is created only if the API
 * has no pod of that name. The old pod object remains until its node reports that the containers have exited, unless a
 * user force-deletes it.
 */

export interface StatefulSetView {
  readonly set: ObservedStatefulSet;
  /** The pods that the StatefulSet controls. */
  readonly pods: readonly ObservedPod[];
  /** The revision of the pods below the partition. */
  readonly currentRevision: Revision;
  /** The revision of the latest template. */
  readonly updateRevision: Revision;
  readonly collisionCount: number;
  /** Whether the pod's deletion was requested, even if the cache does not show it yet. */
  isTerminating(pod: ObservedPod): boolean;
  readonly nowMs: number;
}

/** The actions to take, in this order. */
export interface StatefulSetPlan {
  /**
   * Pods whose PVCs must be reconciled: missing PVCs are created, and owners are set from the retention policy. A
   * `condemned` pod is being removed by a scale-down.
   */
  readonly claims: readonly { readonly pod: ObservedPod; readonly condemned: boolean }[];
  readonly relabel: readonly { readonly pod: ObservedPod; readonly labels: Record<string, string> }[];
  readonly create: readonly { readonly ordinal: number; readonly revision: Revision }[];
  readonly remove: readonly ObservedPod[];
  readonly status: StatefulSetStatus;
  readonly requeueAfterMs?: number;
}

interface Steps {
  readonly claims: { readonly pod: ObservedPod; readonly condemned: boolean }[];
  readonly create: { readonly ordinal: number; readonly revision: Revision }[];
  readonly remove: ObservedPod[];
}

export function planStatefulSet(view: StatefulSetView): StatefulSetPlan {
  const { set, pods } = view;
  const steps: Steps = { claims: [], create: [], remove: [] };
  const { replicas, condemned } = splitByOrdinal(view);
  if (set.metadata.deletionTimestamp === undefined) {
    const ordered = set.spec.podManagementPolicy !== "Parallel";
    const canStartRollingUpdate =
      planReplicas(view, replicas, ordered, steps) && planScaleDown(view, replicas, condemned, ordered, steps);
    if (canStartRollingUpdate && set.spec.updateStrategy?.type !== "OnDelete") planRollingUpdate(view, replicas, steps);
  }
  const availabilityDelaysMs = pods.flatMap(
    (pod) => msUntilAvailable(pod, set.spec.minReadySeconds ?? 0, view.nowMs) || [],
  );
  return {
    ...steps,
    relabel: pods.flatMap((pod) => {
      const labels = missingIdentityLabels(set, pod);
      return labels === undefined || view.isTerminating(pod) ? [] : [{ pod, labels }];
    }),
    status: statefulSetStatus(view),
    ...(availabilityDelaysMs.length > 0 ? { requeueAfterMs: Math.min(...availabilityDelaysMs) } : {}),
  };
}

interface Replica {
  readonly ordinal: number;
  readonly pod: ObservedPod | undefined;
}

/**
 * Splits the pods by ordinal. `replicas` has one entry per desired ordinal, in ascending order. `condemned` has the
 * pods outside that range, in descending order.
 */
function splitByOrdinal({ set, pods }: StatefulSetView): { replicas: Replica[]; condemned: ObservedPod[] } {
  const start = set.spec.ordinals?.start ?? 0;
  const count = set.spec.replicas ?? 1;
  const byOrdinal = new Map(pods.map((pod) => [ordinalOf(set, pod) ?? -1, pod]));
  return {
    replicas: Array.from({ length: count }, (_, at) => ({ ordinal: start + at, pod: byOrdinal.get(start + at) })),
    condemned: [...byOrdinal]
      .filter(([ordinal]) => ordinal < start || ordinal >= start + count)
      .sort(([a], [b]) => b - a)
      .map(([, pod]) => pod),
  };
}

function isRunningAndReady(pod: ObservedPod): boolean {
  return pod.status.phase === "Running" && isPodReady(pod);
}

/** Whether the pod exists, is not being deleted, and has been ready for `minReadySeconds`. */
function isAvailable({ set, isTerminating, nowMs }: StatefulSetView, pod: ObservedPod | undefined): pod is ObservedPod {
  if (pod === undefined || isTerminating(pod) || !isRunningAndReady(pod)) return false;
  return msUntilAvailable(pod, set.spec.minReadySeconds ?? 0, nowMs) === 0;
}

/**
 * Creates missing pods and deletes terminated ones. If `ordered`, stops and returns false at the first unavailable pod.
 */
function planReplicas(view: StatefulSetView, replicas: readonly Replica[], ordered: boolean, steps: Steps): boolean {
  for (const { ordinal, pod } of replicas) {
    if (pod === undefined) steps.create.push({ ordinal, revision: revisionFor(view, ordinal) });
    else if (isPodTerminal(pod)) {
      if (!view.isTerminating(pod)) steps.remove.push(pod);
    } else if (pod.status.phase === "Pending" || isAvailable(view, pod) || !ordered)
      steps.claims.push({ pod, condemned: false });
    if (ordered && !isAvailable(view, pod)) return false;
  }
  return true;
}

/**
 * Plans a scale-down, starting from the highest ordinal. If `ordered`, deletes one pod at a time, and deletes an
 * unavailable pod only if all lower ordinals are available. Returns whether a rolling update may proceed.
 */
function planScaleDown(
  view: StatefulSetView,
  replicas: readonly Replica[],
  condemned: readonly ObservedPod[],
  ordered: boolean,
  steps: Steps,
): boolean {
  for (const pod of condemned) steps.claims.push({ pod, condemned: true });
  if (!ordered) {
    steps.remove.push(...condemned.filter((pod) => !view.isTerminating(pod)));
    return true;
  }
  const [next] = condemned;
  if (next === undefined) return true;
  const firstUnavailable = [...replicas.map(({ pod }) => pod), ...condemned.toReversed()].find(
    (pod) => !isAvailable(view, pod),
  );
  if (!view.isTerminating(next) && (isAvailable(view, next) || next === firstUnavailable)) steps.remove.push(next);
  return false;
}

/**
 * Replaces outdated pods from the highest ordinal down to the partition, at most `maxUnavailable` at a time.
 *
 * Once `maxUnavailable` pods are unavailable, no available pod is deleted. Outdated pods that are already unavailable
 * are still deleted, because otherwise the pods of a broken revision could never be replaced.
 */
function planRollingUpdate(view: StatefulSetView, replicas: readonly Replica[], steps: Steps): void {
  const { partition = 0, maxUnavailable = 1 } = view.set.spec.updateStrategy?.rollingUpdate ?? {};
  const unavailableLimit = Math.max(1, resolveIntOrPercent(maxUnavailable, replicas.length, Math.floor));
  let budget = unavailableLimit - replicas.filter(({ pod }) => !isAvailable(view, pod)).length;
  let inProgress = 0;
  for (const { pod } of replicas.slice(partition).toReversed()) {
    if (inProgress >= unavailableLimit) return;
    const available = isAvailable(view, pod);
    const isOld = pod !== undefined && pod.metadata.labels?.[revisionHashLabel] !== view.updateRevision.metadata.name;
    if (isOld && !view.isTerminating(pod) && !steps.remove.includes(pod)) {
      if (available && budget <= 0) continue;
      if (available) budget--;
      steps.remove.push(pod);
      inProgress++;
    } else if (!available) inProgress++;
  }
}

/** The revision for a new pod with this ordinal. */
function revisionFor({ set, currentRevision, updateRevision }: StatefulSetView, ordinal: number): Revision {
  const { type, rollingUpdate } = set.spec.updateStrategy ?? {};
  if (type === "OnDelete") return updateRevision;
  const partition = rollingUpdate === undefined ? set.status.currentReplicas : rollingUpdate.partition;
  return ordinal < (set.spec.ordinals?.start ?? 0) + (partition ?? 0) ? currentRevision : updateRevision;
}

function statefulSetStatus(view: StatefulSetView): StatefulSetStatus {
  const { set, pods, currentRevision, updateRevision, collisionCount } = view;
  const minReadySeconds = set.spec.minReadySeconds ?? 0;
  const ready = pods.filter(isRunningAndReady);
  const nonTerminating = pods.filter((pod) => !view.isTerminating(pod));
  const countAtRevision = ({ metadata }: Revision) =>
    nonTerminating.filter((pod) => pod.metadata.labels?.[revisionHashLabel] === metadata.name).length;
  const desiredReplicas = set.spec.replicas ?? 1;
  const updated = countAtRevision(updateRevision);
  const isDone =
    set.spec.updateStrategy?.type !== "OnDelete" &&
    [updated, ready.length, pods.length].every((count) => count === desiredReplicas);
  return {
    observedGeneration: set.metadata.generation,
    replicas: pods.length,
    availableReplicas: ready.filter((pod) => msUntilAvailable(pod, minReadySeconds, view.nowMs) === 0).length,
    ...omitZeroCounts({
      readyReplicas: ready.length,
      currentReplicas: isDone ? updated : countAtRevision(currentRevision),
      updatedReplicas: updated,
    }),
    currentRevision: isDone ? updateRevision.metadata.name : currentRevision.metadata.name,
    updateRevision: updateRevision.metadata.name,
    collisionCount,
  };
}
