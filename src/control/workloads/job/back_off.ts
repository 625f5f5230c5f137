import type { Job } from "../../../kinds/batch/job.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { backoffDelayMs } from "../../../lib/backoff.ts";
import type { ObservedPod } from "../../pod_state.ts";
import { finishedAtMs, hasFailed, hasTrackingFinalizer } from "./pod.ts";

const initialBackoffMs = 10_000;
const maxBackoffMs = 600_000;
/** The back-off stops growing after this many failures. */
const maxCountedFailures = 8;

export interface PodFailure {
  readonly uid: string;
  readonly atMs: number;
}

/**
 * Returns the most recent pod failures since the last success. Pass the result of the previous call as `previous`, so
 * that a failure is remembered after its pod is deleted. That result is kept only in memory, so a new leader counts
 * only the pods that still exist.
 */
export function consecutiveFailures(
  job: Observed<Job>,
  previous: readonly PodFailure[],
  pods: readonly ObservedPod[],
): readonly PodFailure[] {
  const succeeded = pods.filter(({ status }) => status.phase === "Succeeded");
  const lastSuccessMs = Math.max(0, ...succeeded.map(finishedAtMs));
  const failures = new Map(previous.map((failure) => [failure.uid, failure]));
  for (const pod of pods) {
    const { uid, deletionTimestamp } = pod.metadata;
    // Do not count a pod that the Job controller itself deleted on suspension or scale-down. The controller removes the
    // tracking finalizer from such a pod, which is how it is recognised here.
    const isDeletedByJob = deletionTimestamp !== undefined && !hasTrackingFinalizer(pod);
    if (!failures.has(uid) && hasFailed(job, pod) && !isDeletedByJob)
      failures.set(uid, { uid, atMs: finishedAtMs(pod) });
  }
  return [...failures.values()]
    .filter(({ atMs }) => atMs > lastSuccessMs)
    .sort((a, b) => a.atMs - b.atMs)
    .slice(-maxCountedFailures);
}

/**
 * Returns the remaining back-off after consecutive failures. The full delay is 10 s, 20 s, 40 s ... up to ten minutes.
 */
export function remainingBackoffMs(failureCount: number, lastFailureAtMs: number, nowMs: number): number {
  if (failureCount === 0) return 0;
  return Math.max(
    0,
    lastFailureAtMs +
      backoffDelayMs(Math.min(failureCount - 1, maxCountedFailures), initialBackoffMs, maxBackoffMs) -
      nowMs,
  );
}
