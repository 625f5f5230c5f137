import { rfc3339 } from "../../../env/clock.ts";
import type { Job } from "../../../kinds/batch/job.ts";
import type { JobCondition, JobStatus } from "../../../kinds/batch/job_status.ts";
import { editable, type Observed } from "../../../kinds/kind.ts";
import { isPodActive, isPodReady, type ObservedPod } from "../../pod_state.ts";
import { nonZero } from "../deployment/status.ts";
import { recordedVerdict, type Verdict } from "./conditions.ts";
import { matchFailurePolicy } from "./failure_policy.ts";
import { writeIndexes } from "./index_ranges.ts";
import { isTerminating } from "./plan.ts";
import { completionIndex, hasFailed, isIndexed, isTracked } from "./pod.ts";
import { tallyJob } from "./tally.ts";

/** The maximum number of uncounted pods to record at once, which keeps the status small. */
const notedAtOnce = 500;

export interface JobOutcome {
  readonly job: Observed<Job>;
  /** As they are after the plan was carried out. */
  readonly pods: readonly ObservedPod[];
  /** How many were created besides. */
  readonly created: number;
  /** Reached just now. */
  readonly verdict?: Verdict | undefined;
  /** Whether these are all pods but those that were created just now. */
  readonly isSettled: boolean;
  readonly nowMs: number;
}

export interface JobRecord {
  readonly status: JobStatus;
  /** Their finalizer may go, once the status is stored. */
  readonly release: readonly ObservedPod[];
  /** To be told once the status is stored. */
  readonly events: readonly {
    readonly type: "Normal" | "Warning";
    readonly reason: string;
    readonly message: string;
  }[];
}

/**
 * Each pod counts exactly once, whatever happens between two steps:
 * 1. A pod that ended is noted in the status: by its index where it succeeded for one, else by its uid.
 * 2. Only then its finalizer is taken off; until then nothing can make it vanish.
 * 3. A noted pod without the finalizer moves from the list of uids into the count.
 * The Job ends when nobody is noted and nobody runs any more.
 */
export function recordJob({ job, pods, created, verdict, isSettled, nowMs }: JobOutcome): JobRecord {
  const { spec, status: before, metadata } = job;
  const tally = tallyJob(job, pods);
  const held = new Set(pods.filter(isTracked).map((pod) => pod.metadata.uid));
  const stillHeld = (uids: readonly string[] = []) => uids.filter((uid) => held.has(uid));
  const uncounted = {
    succeeded: stillHeld(before.uncountedTerminatedPods?.succeeded),
    failed: stillHeld(before.uncountedTerminatedPods?.failed),
  };
  const moved = (part: "succeeded" | "failed") =>
    (before.uncountedTerminatedPods?.[part]?.length ?? 0) - uncounted[part].length;
  const succeeded = isIndexed(job) ? tally.succeeded : (before.succeeded ?? 0) + moved("succeeded");
  const failed = (before.failed ?? 0) + moved("failed");

  const standing = recordedVerdict(job);
  const isDeleted = metadata.deletionTimestamp !== undefined;
  const release: ObservedPod[] = [];
  for (const pod of pods) {
    if (release.length >= notedAtOnce) break;
    const { uid } = pod.metadata;
    const { phase } = pod.status;
    const index = completionIndex(job, pod);
    const isOver = phase === "Succeeded" || hasFailed(job, pod) || (standing !== undefined && !isPodActive(pod));
    if (!isTracked(pod) || !(isOver || isDeleted)) continue;
    if (standing === undefined && index !== undefined && tally.toReplace.get(index) === pod) continue;
    release.push(pod);
    if (uncounted.succeeded.includes(uid) || uncounted.failed.includes(uid)) continue;
    if (isIndexed(job) && index === undefined) continue;
    if (phase === "Succeeded") {
      if (!isIndexed(job)) uncounted.succeeded.push(uid);
      // Those that a Job ends count as failures, unless it has succeeded without them.
    } else if (standing?.succeeded === true ? phase === "Failed" : isOver) {
      if (matchFailurePolicy(spec.podFailurePolicy, pod).counts) uncounted.failed.push(uid);
    }
  }

  const active = pods.filter(isPodActive);
  const terminating = pods.filter(isTerminating).length;
  const conditions = editable(before.conditions ?? []);
  const events: JobRecord["events"][number][] = [];
  let { startTime, completionTime } = before;
  if (startTime === undefined && spec.suspend !== true) startTime = rfc3339(nowMs);
  if (verdict !== undefined)
    setCondition(conditions, verdict.succeeded ? "SuccessCriteriaMet" : "FailureTarget", "True", verdict, nowMs);
  else if (standing !== undefined) {
    const noted = uncounted.succeeded.length + uncounted.failed.length;
    if (isSettled && active.length + terminating + release.length + noted === 0) {
      setCondition(conditions, standing.succeeded ? "Complete" : "Failed", "True", standing, nowMs);
      if (standing.succeeded) completionTime = rfc3339(nowMs);
      events.push(...farewell(standing, succeeded > (spec.completions ?? Number.POSITIVE_INFINITY)));
    }
  } else if (isSettled && !isDeleted) {
    const suspended = spec.suspend === true;
    const change = suspended
      ? { reason: "JobSuspended", message: "Job suspended" }
      : { reason: "JobResumed", message: "Job resumed" };
    if (setCondition(conditions, "Suspended", suspended ? "True" : "False", change, nowMs)) {
      events.push({ type: "Normal", reason: suspended ? "Suspended" : "Resumed", message: change.message });
      // Its deadline counts the time that it may work.
      if (!suspended) startTime = rfc3339(nowMs);
    }
  }

  const completedIndexes = writeIndexes(tally.completedIndexes);
  return {
    status: {
      ...(conditions.length > 0 ? { conditions } : {}),
      ...(startTime === undefined ? {} : { startTime }),
      ...(completionTime === undefined ? {} : { completionTime }),
      ...nonZero({ active: active.length + created, succeeded, failed }),
      ...(completedIndexes === "" ? {} : { completedIndexes }),
      ...(tally.failedIndexes === undefined ? {} : { failedIndexes: writeIndexes(tally.failedIndexes) }),
      uncountedTerminatedPods: {
        ...(uncounted.succeeded.length > 0 ? { succeeded: uncounted.succeeded } : {}),
        ...(uncounted.failed.length > 0 ? { failed: uncounted.failed } : {}),
      },
      ready: active.filter(isPodReady).length,
      terminating,
    },
    release,
    events,
  };
}

function farewell({ succeeded, reason, message }: Verdict, tooMany: boolean): JobRecord["events"] {
  if (!succeeded) return [{ type: "Warning", reason, message }];
  const surplus = "Too many succeeded pods running after completion count reached";
  return [
    ...(tooMany ? [{ type: "Warning", reason: "TooManySucceededPods", message: surplus } as const] : []),
    { type: "Normal", reason: "Completed", message: "Job completed" },
  ];
}

/** Whether it changed anything. What was never true is not noted as false. */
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
