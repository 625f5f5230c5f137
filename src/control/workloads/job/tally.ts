import type { Job } from "../../../kinds/batch/job.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isPodActive, type ObservedPod } from "../../pod_state.ts";
import { recordedVerdict } from "./conditions.ts";
import { matchFailurePolicy } from "./failure_policy.ts";
import { countIndexes, hasIndex, type IndexRanges, parseIndexes, withIndexes } from "./index_ranges.ts";
import { completionIndex, earlierFailures, finishedAtMs, hasFailed, hasTrackingFinalizer, isIndexed } from "./pod.ts";

/**
 * A Job's up-to-date pod counts: the counts in its status, plus the finished pods that the status does not include yet.
 */
export interface JobTally {
  readonly active: readonly ObservedPod[];
  readonly succeeded: number;
  /** The number of failed pods, excluding failures that the pod failure policy ignores. */
  readonly failed: number;
  /** The indexes that have succeeded. Empty unless the Job is Indexed. */
  readonly completedIndexes: IndexRanges;
  /** The indexes that have failed permanently. Undefined unless `backoffLimitPerIndex` is set. */
  readonly failedIndexes: IndexRanges | undefined;
  /**
   * The failed pods that are waiting for a replacement, by index. Only the latest attempt of each index is included.
   * Such a pod keeps its finalizer until it is replaced, because the replacement inherits its failure count.
   */
  readonly failedPodsToReplace: ReadonlyMap<number, ObservedPod>;
}

export function tallyJob(job: Observed<Job>, pods: readonly ObservedPod[]): JobTally {
  const { spec, status } = job;
  const { succeeded = [], failed = [] } = status.uncountedTerminatedPods ?? {};
  const recordedUids = new Set([...succeeded, ...failed]);
  const indexOf = (pod: ObservedPod) => completionIndex(job, pod);
  const unrecordedPods = pods.filter(
    (pod) =>
      hasTrackingFinalizer(pod) &&
      !recordedUids.has(pod.metadata.uid) &&
      (!isIndexed(job) || completionIndex(job, pod) !== undefined),
  );
  const newlySucceeded = unrecordedPods.filter(({ status: { phase } }) => phase === "Succeeded");
  const newlyFailed = unrecordedPods.filter((pod) => hasFailed(job, pod));
  const countedFailures = newlyFailed.filter(
    (pod) => matchFailurePolicy(spec.podFailurePolicy, pod).countsTowardsLimit,
  );
  const active = pods.filter(isPodActive);

  const completions = spec.completions ?? 0;
  const completedIndexes = isIndexed(job)
    ? withIndexes(
        parseIndexes(status.completedIndexes, completions),
        newlySucceeded.flatMap((pod) => indexOf(pod) ?? []),
      )
    : [];
  const limit = spec.backoffLimitPerIndex;
  const hasJobSucceededOrFailed = recordedVerdict(job) !== undefined;
  const failedIndexes =
    limit === undefined
      ? undefined
      : withIndexes(
          parseIndexes(status.failedIndexes, completions),
          newlyFailed
            .filter((pod) => {
              // Once the Job has succeeded or failed, the controller deletes the remaining pods. These deletions do not
              // mark the pods' indexes as failed.
              if (hasJobSucceededOrFailed && pod.metadata.deletionTimestamp !== undefined) return false;
              const { countsTowardsLimit, failsIndex } = matchFailurePolicy(spec.podFailurePolicy, pod);
              return failsIndex || (countsTowardsLimit && earlierFailures(pod).counted >= limit);
            })
            .flatMap((pod) => indexOf(pod) ?? []),
        );

  const failedPodsToReplace = new Map<number, ObservedPod>();
  if (failedIndexes !== undefined) {
    const finishedOrActiveIndexes = withIndexes(
      [...completedIndexes, ...failedIndexes],
      active.flatMap((pod) => indexOf(pod) ?? []),
    );
    for (const pod of newlyFailed) {
      const index = indexOf(pod);
      if (index === undefined || hasIndex(finishedOrActiveIndexes, index)) continue;
      const other = failedPodsToReplace.get(index);
      if (other === undefined || isLaterAttempt(pod, other)) failedPodsToReplace.set(index, pod);
    }
  }
  return {
    active,
    succeeded: isIndexed(job)
      ? countIndexes(completedIndexes)
      : (status.succeeded ?? 0) + succeeded.length + newlySucceeded.length,
    failed: (status.failed ?? 0) + failed.length + countedFailures.length,
    completedIndexes,
    failedIndexes,
    failedPodsToReplace,
  };
}

function isLaterAttempt(pod: ObservedPod, other: ObservedPod): boolean {
  const failures = (each: ObservedPod) => earlierFailures(each).counted + earlierFailures(each).ignored;
  return (
    failures(pod) - failures(other) > 0 ||
    (failures(pod) === failures(other) && finishedAtMs(pod) > finishedAtMs(other))
  );
}
