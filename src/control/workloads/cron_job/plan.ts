import { rfc3339 } from "../../../env/clock.ts";
import type { CronJob, CronJobStatus } from "../../../kinds/batch/cron_job.ts";
import { isTimeZone, parseSchedule, type Schedule } from "../../../kinds/batch/cron_schedule.ts";
import type { Job } from "../../../kinds/batch/job.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { controllerReference } from "../../ownership.ts";
import { findTrueCondition, isFinished } from "../job/conditions.ts";
import { formatZonedTime, latestScheduledTime, nextScheduledTime } from "./schedule_times.ts";

/** A Job is started this long after its scheduled time, to allow for clock skew between servers. */
const startDelayMs = 100;
/** The wall clock is checked at least this often, because timers do not notice when it jumps. */
const maxWaitMs = 60_000;
/** A clock that is set back by less than this repeats no run. */
const maxSkewMs = 2 * 3_600_000;

export interface CronJobView {
  /**
   * The caller must read the CronJob after `jobs`. Otherwise its status could miss a Job that has already run and been
   * deleted, and that Job would be started again.
   */
  readonly cronJob: Observed<CronJob>;
  /** The Jobs that the CronJob controls. */
  readonly jobs: readonly Observed<Job>[];
  readonly nowMs: number;
  /** The default for CronJobs that specify no time zone. */
  readonly timeZone: string;
}

export interface CronEvent {
  readonly type: "Normal" | "Warning";
  readonly reason: string;
  readonly message: string;
}

export interface CronJobPlan {
  /** Finished Jobs beyond the history limits, and running Jobs that the new Job replaces. */
  readonly remove: readonly Observed<Job>[];
  /** The Job to create after the Jobs in `remove` are deleted. */
  readonly start?: { readonly job: Job; readonly atMs: number };
  /** The status, not yet including the Job in `start`. */
  readonly status: CronJobStatus;
  readonly events: readonly CronEvent[];
  readonly requeueAfterMs?: number;
}

export function planCronJob(view: CronJobView): CronJobPlan {
  const { cronJob, jobs, nowMs } = view;
  const events: CronEvent[] = [];
  const report = (type: CronEvent["type"], reason: string, message: string) => events.push({ type, reason, message });
  const status = syncJobStatus(cronJob, jobs, report);
  const expired = jobsOverHistoryLimit(cronJob, jobs);
  const planWithoutStart = (requeueAfterMs?: number): CronJobPlan => ({
    remove: expired,
    status,
    events,
    ...(requeueAfterMs === undefined ? {} : { requeueAfterMs: Math.min(requeueAfterMs, maxWaitMs) }),
  });
  if (cronJob.metadata.deletionTimestamp !== undefined || cronJob.spec.suspend === true) return planWithoutStart();

  const { schedule: text, concurrencyPolicy } = cronJob.spec;
  const schedule = parseSchedule(text);
  if (typeof schedule === "string") {
    report("Warning", "UnparseableSchedule", `unparseable schedule: ${JSON.stringify(text)} : ${schedule}`);
    return planWithoutStart();
  }
  const timeZone = schedule.timeZone ?? cronJob.spec.timeZone ?? view.timeZone;
  if (!isTimeZone(timeZone)) {
    report("Warning", "UnknownTimeZone", `invalid timeZone: "${timeZone}": unknown time zone ${timeZone}`);
    return planWithoutStart();
  }
  if (schedule.timeZone !== undefined)
    report(
      "Warning",
      "UnsupportedSchedule",
      `CRON_TZ or TZ used in schedule ${JSON.stringify(text)} is not officially supported, see https://kubernetes.io/docs/concepts/workloads/controllers/cron-jobs/ for more details`,
    );
  const nextRunMs = nextScheduledTime(schedule.times, nowMs, timeZone);
  if (nextRunMs === undefined) {
    report(
      "Warning",
      "InvalidSchedule",
      `invalid schedule: ${text} : time difference between two schedules is less than 1 second`,
    );
    return planWithoutStart();
  }
  const untilNextMs = nextRunMs + startDelayMs - nowMs;
  const dueRun = latestScheduledTime(schedule.times, catchUpWindowStartMs(cronJob, schedule, nowMs), nowMs, timeZone);
  if (dueRun === undefined) return planWithoutStart(untilNextMs);
  if (dueRun.hasTooManyMissed)
    report(
      "Warning",
      "TooManyMissedTimes",
      "too many missed start times. Set or decrease .spec.startingDeadlineSeconds or check clock skew",
    );
  const job = buildJob(cronJob, dueRun.atMs);
  const running = status.active ?? [];
  if (running.some(({ name }) => name === job.metadata?.name)) return planWithoutStart(untilNextMs);
  if (concurrencyPolicy === "Forbid" && running.length > 0) {
    const message = "Not starting job because prior execution is running and concurrency policy is Forbid";
    report("Normal", "JobAlreadyActive", message);
    return planWithoutStart(untilNextMs);
  }
  const isReplaced = ({ metadata }: Observed<Job>) => running.some(({ uid }) => uid === metadata.uid);
  const replaced = concurrencyPolicy === "Replace" ? jobs.filter(isReplaced) : [];
  return { ...planWithoutStart(untilNextMs), remove: [...expired, ...replaced], start: { job, atMs: dueRun.atMs } };
}

/**
 * Returns the time from which to look for missed runs: the last run, but no earlier than `startingDeadlineSeconds` ago.
 * A stored time in the future comes from a clock that was ahead. Only a run that is due now is then started.
 */
function catchUpWindowStartMs(
  { metadata, spec, status }: Observed<CronJob>,
  { times }: Schedule,
  nowMs: number,
): number {
  const storedMs = timeMs(status.lastScheduleTime) ?? timeMs(metadata.creationTimestamp) ?? nowMs;
  const periodMs = "everyMs" in times ? times.everyMs : maxWaitMs;
  const sinceMs = storedMs > nowMs + maxSkewMs ? nowMs - periodMs : storedMs;
  const { startingDeadlineSeconds } = spec;
  return startingDeadlineSeconds === undefined
    ? sinceMs
    : Math.max(sinceMs, nowMs - Number(startingDeadlineSeconds) * 1000);
}

/** Updates the active list and `lastSuccessfulTime` from the current state of the Jobs. */
function syncJobStatus(
  { status: oldStatus }: Observed<CronJob>,
  jobs: readonly Observed<Job>[],
  report: (type: CronEvent["type"], reason: string, message: string) => void,
): CronJobStatus {
  const jobsByUid = new Map(jobs.map((job) => [job.metadata.uid, job]));
  const active = (oldStatus.active ?? []).filter(({ uid = "", name }) => {
    const job = jobsByUid.get(uid);
    if (job === undefined) report("Normal", "MissingJob", `Active job went missing: ${name}`);
    else if (isFinished(job)) {
      const outcome = findTrueCondition(job, "Complete") === undefined ? "Failed" : "Complete";
      report("Normal", "SawCompletedJob", `Saw completed job: ${name}, condition: ${outcome}`);
    } else return true;
    return false;
  });
  for (const job of jobs)
    if (!isFinished(job) && !active.some(({ uid }) => uid === job.metadata.uid))
      report(
        "Warning",
        "UnexpectedJob",
        `Saw a job that the controller did not create or forgot: ${job.metadata.name}`,
      );
  const completionTimes = jobs.flatMap((job) =>
    findTrueCondition(job, "Complete") === undefined ? [] : (job.status.completionTime ?? []),
  );
  const lastSuccessfulTime = [...completionTimes, oldStatus.lastSuccessfulTime ?? ""].sort().at(-1);
  const { lastScheduleTime } = oldStatus;
  return {
    ...(active.length > 0 ? { active: mutableCopy(active) } : {}),
    ...(lastScheduleTime === undefined ? {} : { lastScheduleTime }),
    ...(lastSuccessfulTime ? { lastSuccessfulTime } : {}),
  };
}

/**
 * Adds a started Job to the status. The Job may already be finished, if an earlier reconcile created it but failed to
 * update the status. A finished Job is not listed as active.
 */
export function withStartedJob(status: CronJobStatus, job: Observed<Job>, atMs: number): CronJobStatus {
  const { namespace, name, uid, resourceVersion } = job.metadata;
  const { apiVersion, kind } = job;
  const reference = { apiVersion, kind, ...(namespace === undefined ? {} : { namespace }), name, uid, resourceVersion };
  return {
    ...status,
    ...(isFinished(job) ? {} : { active: [...(status.active ?? []), reference] }),
    lastScheduleTime: rfc3339(atMs),
  };
}

/** The oldest finished Jobs that exceed the history limits. Successful and failed Jobs have separate limits. */
function jobsOverHistoryLimit({ spec }: Observed<CronJob>, jobs: readonly Observed<Job>[]): Observed<Job>[] {
  const startMs = ({ status, metadata }: Observed<Job>) => timeMs(status.startTime ?? metadata.creationTimestamp) ?? 0;
  const excessJobs = (outcome: string, limit: number | undefined) => {
    const finished = jobs.filter((job) => findTrueCondition(job, outcome) !== undefined);
    const excessCount = limit === undefined ? 0 : Math.max(0, finished.length - limit);
    const oldestFirst = finished.sort(
      (a, b) => startMs(a) - startMs(b) || (a.metadata.name < b.metadata.name ? -1 : 1),
    );
    return oldestFirst.slice(0, excessCount).filter(({ metadata }) => metadata.deletionTimestamp === undefined);
  };
  return [
    ...excessJobs("Complete", spec.successfulJobsHistoryLimit),
    ...excessJobs("Failed", spec.failedJobsHistoryLimit),
  ];
}

/**
 * Builds the Job for a scheduled time. The name contains the scheduled minute, so that two leaders cannot both create
 * the Job.
 */
function buildJob(cronJob: Observed<CronJob>, atMs: number): Job {
  const { metadata = {}, spec } = mutableCopy(cronJob.spec.jobTemplate);
  const { namespace, name } = cronJob.metadata;
  return {
    metadata: {
      name: `${name}-${Math.floor(atMs / 60_000)}`,
      ...(namespace === undefined ? {} : { namespace }),
      ...(metadata.labels === undefined ? {} : { labels: metadata.labels }),
      annotations: {
        ...metadata.annotations,
        "batch.kubernetes.io/cronjob-scheduled-timestamp": formatZonedTime(atMs, cronJob.spec.timeZone ?? "UTC"),
      },
      ownerReferences: [controllerReference(cronJob)],
    },
    spec: spec ?? { template: {} },
  };
}
