import { rfc3339 } from "../../../env/clock.ts";
import type { Job } from "../../../kinds/batch/job.ts";
import type { JobCondition, JobStatus } from "../../../kinds/batch/job_status.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { isPodActive, isPodReady, type ObservedPod } from "../../pod_state.ts";
import { omitZeroCounts } from "../deployment/status.ts";
import { type JobVerdict, recordedVerdict } from "./conditions.ts";
import { matchFailurePolicy } from "./failure_policy.ts";
import { formatIndexes } from "./index_ranges.ts";
import { isTerminating } from "./plan.ts";
import { completionIndex, hasFailed, hasTrackingFinalizer, isIndexed } from "./pod.ts";
import { tallyJob } from "./tally.ts";

/** The maximum number of uncounted pods to record at once, which keeps the status small. */
const maxUncountedPods = 500;

/** The state of a Job after one reconcile has created and deleted its pods. */
export interface ReconciledJob {
  readonly job: Observed<Job>;
  /** The pods after the plan was executed. */
  readonly pods: readonly ObservedPod[];
  /** The number of pods that were just created. They are not in `pods`. */
  readonly createdCount: number;
  /** The decision that the Job has succeeded or failed. Set only by the reconcile that makes the decision. */
  readonly verdict?: JobVerdict | undefined;
  /** Whether `pods` lists all of the Job's pods, apart from those that were just created. */
  readonly isPodListComplete: boolean;
  readonly nowMs: number;
}

/** The Job's next status, and the actions to take once that status is stored. */
export interface JobStatusPlan {
  readonly status: JobStatus;
  /** Pods whose tracking finalizer may be removed after the status is stored. */
  readonly podsToUntrack: readonly ObservedPod[];
  /** Events to report after the status is stored. */
  readonly events: readonly {
    readonly type: "Normal" | "Warning";
    readonly reason: string;
    readonly message: string;
  }[];
}

/**
 * Computes the next status. Each pod is counted exactly once, even if the controller crashes between these steps:
 * 1. A terminated pod is recorded in the status. A succeeded pod of an Indexed Job is added to `completedIndexes`, and
 *    other pods are added to `uncountedTerminatedPods`.
 * 2. Only then is its finalizer removed. Until that point, the pod cannot disappear.
 * 3. Once the finalizer is gone, the pod moves from `uncountedTerminatedPods` into the succeeded or failed count.
 *
 * The Job finishes when no pod is uncounted, active or terminating.
 */
export function planJobStatus({
  job,
  pods,
  createdCount,
  verdict,
  isPodListComplete,
  nowMs,
}: ReconciledJob): JobStatusPlan {
  const { spec, status: oldStatus, metadata } = job;
  const tally = tallyJob(job, pods);
  const trackedUids = new Set(pods.filter(hasTrackingFinalizer).map((pod) => pod.metadata.uid));
  const stillTracked = (uids: readonly string[] = []) => uids.filter((uid) => trackedUids.has(uid));
  const uncounted = {
    succeeded: stillTracked(oldStatus.uncountedTerminatedPods?.succeeded),
    failed: stillTracked(oldStatus.uncountedTerminatedPods?.failed),
  };
  const newlyCountedTotal = (part: "succeeded" | "failed") =>
    (oldStatus.uncountedTerminatedPods?.[part]?.length ?? 0) - uncounted[part].length;
  const succeeded = isIndexed(job) ? tally.succeeded : (oldStatus.succeeded ?? 0) + newlyCountedTotal("succeeded");
  const failed = (oldStatus.failed ?? 0) + newlyCountedTotal("failed");

  const storedVerdict = recordedVerdict(job);
  const isDeleted = metadata.deletionTimestamp !== undefined;
  const podsToUntrack: ObservedPod[] = [];
  for (const pod of pods) {
    if (podsToUntrack.length >= maxUncountedPods) break;
    const { uid } = pod.metadata;
    const { phase } = pod.status;
    const index = completionIndex(job, pod);
    const isDone = phase === "Succeeded" || hasFailed(job, pod) || (storedVerdict !== undefined && !isPodActive(pod));
    if (!hasTrackingFinalizer(pod) || !(isDone || isDeleted)) continue;
    // A failed pod keeps its finalizer until it is replaced, because the replacement inherits its failure count.
    if (storedVerdict === undefined && index !== undefined && tally.failedPodsToReplace.get(index) === pod) continue;
    podsToUntrack.push(pod);
    if (uncounted.succeeded.includes(uid) || uncounted.failed.includes(uid)) continue;
    if (isIndexed(job) && index === undefined) continue;
    // Record the pod as succeeded or failed. If the Job has already succeeded, a pod is a failure only if its phase is
    // Failed, and not merely because it is being deleted.
    if (phase === "Succeeded") {
      if (!isIndexed(job)) uncounted.succeeded.push(uid);
    } else if (storedVerdict?.succeeded === true ? phase === "Failed" : isDone) {
      if (matchFailurePolicy(spec.podFailurePolicy, pod).countsTowardsLimit) uncounted.failed.push(uid);
    }
  }

  const active = pods.filter(isPodActive);
  const terminating = pods.filter(isTerminating).length;
  const conditions = mutableCopy(oldStatus.conditions ?? []);
  const events: JobStatusPlan["events"][number][] = [];
  let { startTime, completionTime } = oldStatus;
  if (startTime === undefined && spec.suspend !== true) startTime = rfc3339(nowMs);
  if (verdict !== undefined)
    setCondition(conditions, verdict.succeeded ? "SuccessCriteriaMet" : "FailureTarget", "True", verdict, nowMs);
  else if (storedVerdict !== undefined) {
    const uncountedCount = uncounted.succeeded.length + uncounted.failed.length;
    if (isPodListComplete && active.length + terminating + podsToUntrack.length + uncountedCount === 0) {
      setCondition(conditions, storedVerdict.succeeded ? "Complete" : "Failed", "True", storedVerdict, nowMs);
      if (storedVerdict.succeeded) completionTime = rfc3339(nowMs);
      events.push(...finalEvents(storedVerdict, succeeded > (spec.completions ?? Number.POSITIVE_INFINITY)));
    }
  } else if (isPodListComplete && !isDeleted) {
    const suspended = spec.suspend === true;
    const change = suspended
      ? { reason: "JobSuspended", message: "Job suspended" }
      : { reason: "JobResumed", message: "Job resumed" };
    if (setCondition(conditions, "Suspended", suspended ? "True" : "False", change, nowMs)) {
      events.push({ type: "Normal", reason: suspended ? "Suspended" : "Resumed", message: change.message });
      // Reset the start time, because `activeDeadlineSeconds` does not include the time spent suspended.
      if (!suspended) startTime = rfc3339(nowMs);
    }
  }

  const completedIndexes = formatIndexes(tally.completedIndexes);
  return {
    status: {
      ...(conditions.length > 0 ? { conditions } : {}),
      ...(startTime === undefined ? {} : { startTime }),
      ...(completionTime === undefined ? {} : { completionTime }),
      ...omitZeroCounts({ active: active.length + createdCount, succeeded, failed }),
      ...(completedIndexes === "" ? {} : { completedIndexes }),
      ...(tally.failedIndexes === undefined ? {} : { failedIndexes: formatIndexes(tally.failedIndexes) }),
      uncountedTerminatedPods: {
        ...(uncounted.succeeded.length > 0 ? { succeeded: uncounted.succeeded } : {}),
        ...(uncounted.failed.length > 0 ? { failed: uncounted.failed } : {}),
      },
      ready: active.filter(isPodReady).length,
      terminating,
    },
    podsToUntrack,
    events,
  };
}

function finalEvents(
  { succeeded, reason, message }: JobVerdict,
  hasTooManySuccesses: boolean,
): JobStatusPlan["events"] {
  if (!succeeded) return [{ type: "Warning", reason, message }];
  const tooManyMessage = "Too many succeeded pods running after completion count reached";
  return [
    ...(hasTooManySuccesses
      ? [{ type: "Warning", reason: "TooManySucceededPods", message: tooManyMessage } as const]
      : []),
    { type: "Normal", reason: "Completed", message: "Job completed" },
  ];
}

/** Sets a condition, and returns whether anything changed. A new condition is added only if its status is True. */
function setCondition(
  conditions: JobCondition[],
  type: string,
  status: "True" | "False",
  { reason, message }: { readonly reason: string; readonly message: string },
  nowMs: number,
): boolean {
  const at = conditions.findIndex((condition) => condition.type === type);
  const before = conditions[at];
  if (before === undefined ? status === "False" : before.status === status && before.reason === reason) return false;
  const now = rfc3339(nowMs);
  const condition = { type, status, lastProbeTime: now, lastTransitionTime: now, reason, message };
  conditions.splice(at < 0 ? conditions.length : at, 1, condition);
  return true;
}
