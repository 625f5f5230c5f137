import type { Job } from "../../../kinds/batch/job.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isPodTerminal, type ObservedPod } from "../../pod_state.ts";
import { deletionOrder, maxPodChangesPerSync } from "../replica_set/plan.ts";
import { consecutiveFailures, type PodFailure, remainingBackoffMs } from "./back_off.ts";
import { type JobVerdict, recordedVerdict } from "./conditions.ts";
import { freeIndexes, union, withIndexes } from "./index_ranges.ts";
import {
  completionIndex,
  earlierFailures,
  finishedAtMs,
  hasTrackingFinalizer,
  isIndexed,
  jobPod,
  replacesOnlyAfterTermination,
} from "./pod.ts";
import { type JobTally, tallyJob } from "./tally.ts";
import { decideVerdict, msUntilDeadline } from "./verdict.ts";

export interface JobView {
  /**
   * The Job. It must be read after `pods`, because a finished pod can be deleted as soon as the Job's status counts it.
   * If the Job were read first, that pod could be missing from both the status and `pods`, and its work would run
   * again.
   */
  readonly job: Observed<Job>;
  /** The pods that the Job controls, with the controller's pending writes applied. */
  readonly pods: readonly ObservedPod[];
  /** Whether `pods` is complete, including recently created pods. */
  readonly isPodListComplete: boolean;
  /** The consecutive pod failures that were recorded so far, as last returned by `consecutiveFailures`. */
  readonly failures: readonly PodFailure[];
  readonly nowMs: number;
}

/** The actions to take now. status.ts computes the resulting status. */
export interface JobPlan {
  /**
   * Whether the Job has succeeded or failed. Set only in the reconcile that reaches this verdict. The remaining pods
   * are deleted in a later reconcile, after the verdict is stored in the status. If they were deleted first, a new
   * leader could count them as failures.
   */
  readonly verdict?: JobVerdict;
  readonly create: readonly Pod[];
  /** Pods to delete because the Job already has a verdict. */
  readonly terminate: readonly ObservedPod[];
  /**
   * Pods to delete without counting them as failures, because the Job was suspended or scaled down. Their tracking
   * finalizer is removed first.
   */
  readonly podsToDeleteUncounted: readonly ObservedPod[];
  /**
   * Active pods that need the tracking finalizer again. This happens if the finalizer was removed in order to delete
   * the pod, and the deletion then failed.
   */
  readonly podsNeedingFinalizer: readonly ObservedPod[];
  readonly requeueAfterMs?: number;
}

const emptyPlan: JobPlan = { create: [], terminate: [], podsToDeleteUncounted: [], podsNeedingFinalizer: [] };

export function planJob({ job, pods, isPodListComplete, failures, nowMs }: JobView): JobPlan {
  if (job.metadata.deletionTimestamp !== undefined) return emptyPlan;
  const tally = tallyJob(job, pods);
  const { active } = tally;
  const requeueIfPodListIncomplete = isPodListComplete ? {} : { requeueAfterMs: 1000 };
  if (recordedVerdict(job) !== undefined) return { ...emptyPlan, terminate: active, ...requeueIfPodListIncomplete };
  if (!isPodListComplete) return { ...emptyPlan, ...requeueIfPodListIncomplete };
  const verdict = decideVerdict(job, pods, tally, nowMs);
  if (verdict !== undefined) return { ...emptyPlan, verdict };

  const wantedCount = job.spec.suspend === true ? 0 : desiredActiveCount(job, tally);
  const podsToDeleteUncounted = surplusPods(job, active, wantedCount).slice(0, maxPodChangesPerSync);
  const podsNeedingFinalizer = active.filter(
    (pod) => !hasTrackingFinalizer(pod) && !podsToDeleteUncounted.includes(pod),
  );
  const deadlineDelayMs = msUntilDeadline(job, nowMs);
  const terminatingPods = replacesOnlyAfterTermination(job) ? pods.filter(isTerminating) : [];
  const missingCount = Math.min(wantedCount - active.length - terminatingPods.length, maxPodChangesPerSync);
  if (podsToDeleteUncounted.length > 0 || missingCount <= 0)
    return { ...emptyPlan, podsToDeleteUncounted, podsNeedingFinalizer, ...earliestRequeue(deadlineDelayMs) };

  const hasPerIndexLimit = job.spec.backoffLimitPerIndex !== undefined;
  const recentFailures = consecutiveFailures(job, failures, pods);
  const delayMs = hasPerIndexLimit
    ? 0
    : remainingBackoffMs(recentFailures.length, recentFailures.at(-1)?.atMs ?? 0, nowMs);
  if (delayMs > 0) return { ...emptyPlan, podsNeedingFinalizer, ...earliestRequeue(deadlineDelayMs, delayMs) };
  if (!isIndexed(job))
    return {
      ...emptyPlan,
      podsNeedingFinalizer,
      create: Array.from({ length: missingCount }, () => jobPod(job)),
      ...earliestRequeue(deadlineDelayMs),
    };

  const indexes = missingIndexes(job, tally, terminatingPods, missingCount);
  const delays = indexes.map((index) => {
    const failed = tally.failedPodsToReplace.get(index);
    if (failed === undefined) return 0;
    const { counted, ignored } = earlierFailures(failed);
    return remainingBackoffMs(counted + ignored + 1, finishedAtMs(failed), nowMs);
  });
  const dueIndexes = indexes.filter((_, at) => delays[at] === 0);
  return {
    ...emptyPlan,
    podsNeedingFinalizer,
    create: dueIndexes.map((index) => jobPod(job, index, tally.failedPodsToReplace.get(index))),
    ...earliestRequeue(deadlineDelayMs, ...delays.filter((delay) => delay > 0)),
  };
}

export function isTerminating(pod: ObservedPod): boolean {
  return pod.metadata.deletionTimestamp !== undefined && !isPodTerminal(pod);
}

/** How many pods should be active. If `completions` is not set, no pod is started after the first success. */
function desiredActiveCount({ spec }: Observed<Job>, { succeeded, active }: JobTally): number {
  const parallelism = spec.parallelism ?? 1;
  if (spec.completions === undefined) return succeeded > 0 ? active.length : parallelism;
  return Math.min(parallelism, spec.completions - succeeded);
}

/**
 * Returns the pods to delete. Pods with an invalid or duplicate index come first. If more than `wanted` pods remain,
 * the extra pods follow, chosen by `deletionOrder`.
 */
function surplusPods(job: Observed<Job>, active: readonly ObservedPod[], wanted: number): readonly ObservedPod[] {
  const ranked = [...active].sort((a, b) => deletionOrder(a, b, new Map()));
  const badIndexPods = new Set<ObservedPod>();
  if (isIndexed(job)) {
    const taken = new Set<number>();
    for (const pod of [...ranked].reverse()) {
      const index = completionIndex(job, pod);
      if (index === undefined || taken.has(index)) badIndexPods.add(pod);
      else taken.add(index);
    }
  }
  const others = ranked.filter((pod) => !badIndexPods.has(pod));
  return [...badIndexPods, ...others.slice(0, Math.max(0, others.length - wanted))];
}

function missingIndexes(
  job: Observed<Job>,
  { active, completedIndexes, failedIndexes }: JobTally,
  terminatingPods: readonly ObservedPod[],
  count: number,
): number[] {
  const occupiedIndexes = [...active, ...terminatingPods].flatMap((pod) => completionIndex(job, pod) ?? []);
  const taken = withIndexes(union(completedIndexes, failedIndexes ?? []), occupiedIndexes);
  return freeIndexes(taken, job.spec.completions ?? 0, count);
}

function earliestRequeue(...delaysMs: readonly (number | undefined)[]): { readonly requeueAfterMs?: number } {
  const definedDelays = delaysMs.filter((delay) => delay !== undefined);
  return definedDelays.length > 0 ? { requeueAfterMs: Math.min(...definedDelays) } : {};
}
