import { rfc3339 } from "../../../env/clock.ts";
import type { CronJob, CronJobStatus } from "../../../kinds/batch/cron_job.ts";
import { isTimeZone, parseSchedule } from "../../../kinds/batch/cron_schedule.ts";
import type { Job } from "../../../kinds/batch/job.ts";
import { editable, type Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { controllerReference } from "../../ownership.ts";
import { isFinished, trueCondition } from "../job/conditions.ts";
import { lastTime, nextTime, zonedTime } from "./schedule_times.ts";

/** A Job is started this long after its scheduled time, to allow for clock skew between servers. */
const lateMs = 100;
/** The wall clock may jump, and timers do not notice. */
const longestWaitMs = 60_000;

export interface CronJobView {
  /** Read after the Jobs, so that one that ran and is gone again is known from the status. */
  readonly cronJob: Observed<CronJob>;
  /** Managed by it. */
  readonly jobs: readonly Observed<Job>[];
  readonly nowMs: number;
  /** For schedules that name none. */
  readonly timeZone: string;
}

export interface CronEvent {
  readonly type: "Normal" | "Warning";
  readonly reason: string;
  readonly message: string;
}

export interface CronJobPlan {
  /** Ended Jobs beyond the history limits, and running ones that the next one replaces. */
  readonly remove: readonly Observed<Job>[];
  /** After these are gone. */
  readonly start?: { readonly job: Job; readonly atMs: number };
  /** Without the Job to start. */
  readonly status: CronJobStatus;
  readonly events: readonly CronEvent[];
  readonly requeueAfterMs?: number;
}

export function planCronJob(view: CronJobView): CronJobPlan {
  const { cronJob, jobs, nowMs } = view;
  const events: CronEvent[] = [];
  const tell = (type: CronEvent["type"], reason: string, message: string) => events.push({ type, reason, message });
  const status = followJobs(cronJob, jobs, tell);
  const expired = beyondHistory(cronJob, jobs);
  const rest = (requeueAfterMs?: number): CronJobPlan => ({
    remove: expired,
    status,
    events,
    ...(requeueAfterMs === undefined ? {} : { requeueAfterMs: Math.min(requeueAfterMs, longestWaitMs) }),
  });
  if (cronJob.metadata.deletionTimestamp !== undefined || cronJob.spec.suspend === true) return rest();

  const { schedule: text, concurrencyPolicy } = cronJob.spec;
  const schedule = parseSchedule(text);
  if (typeof schedule === "string") {
    tell("Warning", "UnparseableSchedule", `unparseable schedule: ${JSON.stringify(text)} : ${schedule}`);
    return rest();
  }
  const timeZone = schedule.timeZone ?? cronJob.spec.timeZone ?? view.timeZone;
  if (!isTimeZone(timeZone)) {
    tell("Warning", "UnknownTimeZone", `invalid timeZone: "${timeZone}": unknown time zone ${timeZone}`);
    return rest();
  }
  if (schedule.timeZone !== undefined)
    tell(
      "Warning",
      "UnsupportedSchedule",
      `CRON_TZ or TZ used in schedule ${JSON.stringify(text)} is not officially supported, see https://kubernetes.io/docs/concepts/workloads/controllers/cron-jobs/ for more details`,
    );
  const next = nextTime(schedule.times, nowMs, timeZone);
  if (next === undefined) {
    tell(
      "Warning",
      "InvalidSchedule",
      `invalid schedule: ${text} : time difference between two schedules is less than 1 second`,
    );
    return rest();
  }
  const untilNextMs = next + lateMs - nowMs;
  const due = lastTime(schedule.times, missedSinceMs(cronJob, nowMs), nowMs, timeZone);
  if (due === undefined) return rest(untilNextMs);
  if (due.many)
    tell(
      "Warning",
      "TooManyMissedTimes",
      "too many missed start times. Set or decrease .spec.startingDeadlineSeconds or check clock skew",
    );
  const job = jobAt(cronJob, due.atMs);
  const running = status.active ?? [];
  if (running.some(({ name }) => name === job.metadata?.name)) return rest(untilNextMs);
  if (concurrencyPolicy === "Forbid" && running.length > 0) {
    const message = "Not starting job because prior execution is running and concurrency policy is Forbid";
    tell("Normal", "JobAlreadyActive", message);
    return rest(untilNextMs);
  }
  const isReplaced = ({ metadata }: Observed<Job>) => running.some(({ uid }) => uid === metadata.uid);
  const replaced = concurrencyPolicy === "Replace" ? jobs.filter(isReplaced) : [];
  return { ...rest(untilNextMs), remove: [...expired, ...replaced], start: { job, atMs: due.atMs } };
}

/** What is to be caught up with: everything since the last run, or as far back as the deadline for starting reaches. */
function missedSinceMs({ metadata, spec, status }: Observed<CronJob>, nowMs: number): number {
  const sinceMs = timeMs(status.lastScheduleTime) ?? timeMs(metadata.creationTimestamp) ?? nowMs;
  const { startingDeadlineSeconds } = spec;
  return startingDeadlineSeconds === undefined
    ? sinceMs
    : Math.max(sinceMs, nowMs - Number(startingDeadlineSeconds) * 1000);
}

/** The status with what has become of the Jobs. */
function followJobs(
  { status: before }: Observed<CronJob>,
  jobs: readonly Observed<Job>[],
  tell: (type: CronEvent["type"], reason: string, message: string) => void,
): CronJobStatus {
  const known = new Map(jobs.map((job) => [job.metadata.uid, job]));
  const active = (before.active ?? []).filter(({ uid = "", name }) => {
    const job = known.get(uid);
    if (job === undefined) tell("Normal", "MissingJob", `Active job went missing: ${name}`);
    else if (isFinished(job)) {
      const end = trueCondition(job, "Complete") === undefined ? "Failed" : "Complete";
      tell("Normal", "SawCompletedJob", `Saw completed job: ${name}, condition: ${end}`);
    } else return true;
    return false;
  });
  for (const job of jobs)
    if (!isFinished(job) && !active.some(({ uid }) => uid === job.metadata.uid))
      tell("Warning", "UnexpectedJob", `Saw a job that the controller did not create or forgot: ${job.metadata.name}`);
  const ends = jobs.flatMap((job) =>
    trueCondition(job, "Complete") === undefined ? [] : (job.status.completionTime ?? []),
  );
  const lastSuccessfulTime = [...ends, before.lastSuccessfulTime ?? ""].sort().at(-1);
  const { lastScheduleTime } = before;
  return {
    ...(active.length > 0 ? { active: editable(active) } : {}),
    ...(lastScheduleTime === undefined ? {} : { lastScheduleTime }),
    ...(lastSuccessfulTime ? { lastSuccessfulTime } : {}),
  };
}

/** The status once the Job exists. It may have ended already, when the status could not be written before. */
export function withStarted(status: CronJobStatus, job: Observed<Job>, atMs: number): CronJobStatus {
  const { namespace, name, uid, resourceVersion } = job.metadata;
  const { apiVersion, kind } = job;
  const reference = { apiVersion, kind, ...(namespace === undefined ? {} : { namespace }), name, uid, resourceVersion };
  return {
    ...status,
    ...(isFinished(job) ? {} : { active: [...(status.active ?? []), reference] }),
    lastScheduleTime: rfc3339(atMs),
  };
}

/** The oldest of those that ended, apart for good and bad ends. */
function beyondHistory({ spec }: Observed<CronJob>, jobs: readonly Observed<Job>[]): Observed<Job>[] {
  const startMs = ({ status, metadata }: Observed<Job>) => timeMs(status.startTime ?? metadata.creationTimestamp) ?? 0;
  const excess = (end: string, limit: number | undefined) => {
    const ended = jobs.filter((job) => trueCondition(job, end) !== undefined);
    const surplus = limit === undefined ? 0 : Math.max(0, ended.length - limit);
    const oldestFirst = ended.sort((a, b) => startMs(a) - startMs(b) || (a.metadata.name < b.metadata.name ? -1 : 1));
    return oldestFirst.slice(0, surplus).filter(({ metadata }) => metadata.deletionTimestamp === undefined);
  };
  return [...excess("Complete", spec.successfulJobsHistoryLimit), ...excess("Failed", spec.failedJobsHistoryLimit)];
}

/** Named after its minute, so that two who start it at once start one. */
function jobAt(cronJob: Observed<CronJob>, atMs: number): Job {
  const { metadata = {}, spec } = editable(cronJob.spec.jobTemplate);
  const { namespace, name } = cronJob.metadata;
  return {
    metadata: {
      name: `${name}-${Math.floor(atMs / 60_000)}`,
      ...(namespace === undefined ? {} : { namespace }),
      ...(metadata.labels === undefined ? {} : { labels: metadata.labels }),
      annotations: {
        ...metadata.annotations,
        "batch.kubernetes.io/cronjob-scheduled-timestamp": zonedTime(atMs, cronJob.spec.timeZone ?? "UTC"),
      },
      ownerReferences: [controllerReference(cronJob)],
    },
    spec: spec ?? { template: {} },
  };
}
