import type { Job } from "../../../kinds/batch/job.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { backoffDelayMs } from "../../../lib/backoff.ts";
import type { ObservedPod } from "../../pod_state.ts";
import { finishedAtMs, hasFailed, isTracked } from "./pod.ts";

const initialBackoffMs = 10_000;
const maxBackoffMs = 600_000;
/** More failures than this do not increase the back-off. */
const maxCountedFailures = 8;

export interface PodFailure {
  readonly uid: string;
  readonly atMs: number;
}

/**
 * Returns the most recent pod failures since the last success. `previous` is the last result of this function. It is
 * needed because failed pods may have been deleted since. A new leader has no previous result, so it counts only the
 * pods that still exist.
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
    // A pod that the Job deleted itself, on suspension or scale-down, has no tracking finalizer and is not a failure.
    const isDeletedByJob = deletionTimestamp !== undefined && !isTracked(pod);
    if (!failures.has(uid) && hasFailed(job, pod) && !isDeletedByJob)
      failures.set(uid, { uid, atMs: finishedAtMs(pod) });
  }
  return [...failures.values()]
    .filter(({ atMs }) => atMs > lastSuccessMs)
    .sort((a, b) => a.atMs - b.atMs)
    .slice(-maxCountedFailures);
}

/**
 * Returns the remaining back-off after `failures` consecutive failures, of which the last was at `lastMs`. The delay is
 * 10 s, 20 s, 40 s ... up to ten minutes.
 */
export function remainingBackoffMs(failures: number, lastMs: number, nowMs: number): number {
  if (failures === 0) return 0;
  return Math.max(
    0,
    lastMs + backoffDelayMs(Math.min(failures - 1, maxCountedFailures), initialBackoffMs, maxBackoffMs) - nowMs,
  );
}
