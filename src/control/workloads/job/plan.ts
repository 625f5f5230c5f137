import type { Job } from "../../../kinds/batch/job.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isPodTerminal, type ObservedPod } from "../../pod_state.ts";
import { burstReplicas, deletionOrder } from "../replica_set/plan.ts";
import { failuresInARow, type PodFailure, untilRetryMs } from "./back_off.ts";
import { recordedVerdict, type Verdict } from "./conditions.ts";
import { freeIndexes, union, withIndexes } from "./index_ranges.ts";
import {
  completionIndex,
  earlierFailures,
  finishedAtMs,
  isIndexed,
  isTracked,
  jobPod,
  replacesOnlyFailed,
} from "./pod.ts";
import { type JobTally, tallyJob } from "./tally.ts";
import { jobVerdict, untilDeadlineMs } from "./verdict.ts";

export interface JobView {
  /** Read after the pods, so its counts include every pod whose finalizer has been removed. */
  readonly job: Observed<Job>;
  /** Managed by it, with all that was done to them. */
  readonly pods: readonly ObservedPod[];
  /** Whether these are all, those that were just created among them. */
  readonly isSettled: boolean;
  /** What failuresInARow returned last time. */
  readonly failures: readonly PodFailure[];
  readonly nowMs: number;
}

/** What to do now; afterwards record.ts says what it comes to. */
export interface JobPlan {
  /** Reached just now. Pods are ended once the status has it: who takes over in between must not take them for failures. */
  readonly verdict?: Verdict;
  readonly create: readonly Pod[];
  /** To be deleted because the Job has its verdict. */
  readonly end: readonly ObservedPod[];
  /** To be deleted without counting, because the Job is suspended, or became smaller: they are no longer tracked then. */
  readonly dismiss: readonly ObservedPod[];
  /** They run, and nothing keeps count of them: a dismissal that was not carried out. */
  readonly track: readonly ObservedPod[];
  /** Milliseconds. */
  readonly requeueAfterMs?: number;
}

const nothing: JobPlan = { create: [], end: [], dismiss: [], track: [] };

export function planJob({ job, pods, isSettled, failures, nowMs }: JobView): JobPlan {
  if (job.metadata.deletionTimestamp !== undefined) return nothing;
  const tally = tallyJob(job, pods);
  const { active } = tally;
  const soon = isSettled ? {} : { requeueAfterMs: 1000 };
  if (recordedVerdict(job) !== undefined) return { ...nothing, end: active, ...soon };
  if (!isSettled) return { ...nothing, ...soon };
  const verdict = jobVerdict(job, pods, tally, nowMs);
  if (verdict !== undefined) return { ...nothing, verdict };

  const wanted = job.spec.suspend === true ? 0 : wantedPods(job, tally);
  const dismiss = surplus(job, active, wanted).slice(0, burstReplicas);
  const track = active.filter((pod) => !isTracked(pod) && !dismiss.includes(pod));
  const untilDeadline = untilDeadlineMs(job, nowMs);
  const waiting = replacesOnlyFailed(job) ? pods.filter(isTerminating) : [];
  const missing = Math.min(wanted - active.length - waiting.length, burstReplicas);
  if (dismiss.length > 0 || missing <= 0) return { ...nothing, dismiss, track, ...soonest(untilDeadline) };

  const limited = job.spec.backoffLimitPerIndex !== undefined;
  const inARow = failuresInARow(job, failures, pods);
  const pauseMs = limited ? 0 : untilRetryMs(inARow.length, inARow.at(-1)?.atMs ?? 0, nowMs);
  if (pauseMs > 0) return { ...nothing, track, ...soonest(untilDeadline, pauseMs) };
  if (!isIndexed(job))
    return { ...nothing, track, create: Array.from({ length: missing }, () => jobPod(job)), ...soonest(untilDeadline) };

  const indexes = missingIndexes(job, tally, waiting, missing);
  const pauses = indexes.map((index) => {
    const failed = tally.toReplace.get(index);
    if (failed === undefined) return 0;
    const { counted, ignored } = earlierFailures(failed);
    return untilRetryMs(counted + ignored + 1, finishedAtMs(failed), nowMs);
  });
  const due = indexes.filter((_, at) => pauses[at] === 0);
  return {
    ...nothing,
    track,
    create: due.map((index) => jobPod(job, index, tally.toReplace.get(index))),
    ...soonest(untilDeadline, ...pauses.filter((pause) => pause > 0)),
  };
}

export function isTerminating(pod: ObservedPod): boolean {
  return pod.metadata.deletionTimestamp !== undefined && !isPodTerminal(pod);
}

/** How many may run at once. Without a number of completions nobody is started after the first success. */
function wantedPods({ spec }: Observed<Job>, { succeeded, active }: JobTally): number {
  const parallelism = spec.parallelism ?? 1;
  if (spec.completions === undefined) return succeeded > 0 ? active.length : parallelism;
  return Math.min(parallelism, spec.completions - succeeded);
}

/** Who has to go: first those without an index of their own, then those that are worth least. */
function surplus(job: Observed<Job>, active: readonly ObservedPod[], wanted: number): readonly ObservedPod[] {
  const ranked = [...active].sort((a, b) => deletionOrder(a, b, new Map()));
  const misplaced = new Set<ObservedPod>();
  if (isIndexed(job)) {
    const taken = new Set<number>();
    for (const pod of [...ranked].reverse()) {
      const index = completionIndex(job, pod);
      if (index === undefined || taken.has(index)) misplaced.add(pod);
      else taken.add(index);
    }
  }
  const others = ranked.filter((pod) => !misplaced.has(pod));
  return [...misplaced, ...others.slice(0, Math.max(0, others.length - wanted))];
}

function missingIndexes(
  job: Observed<Job>,
  { active, completedIndexes, failedIndexes }: JobTally,
  waiting: readonly ObservedPod[],
  count: number,
): number[] {
  const held = [...active, ...waiting].flatMap((pod) => completionIndex(job, pod) ?? []);
  const taken = withIndexes(union(completedIndexes, failedIndexes ?? []), held);
  return freeIndexes(taken, job.spec.completions ?? 0, count);
}

function soonest(...delaysMs: readonly (number | undefined)[]): { readonly requeueAfterMs?: number } {
  const known = delaysMs.filter((delay) => delay !== undefined);
  return known.length > 0 ? { requeueAfterMs: Math.min(...known) } : {};
}
