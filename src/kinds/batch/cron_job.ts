import { ageOf } from "../../lib/duration.ts";
import { setPodTemplateDefaults } from "../core/pod/defaults.ts";
import { templateColumns } from "../core/pod/template_columns.ts";
import { hostNameWarnings } from "../core/pod/warnings.ts";
import { ObjectReference } from "../core/reference.ts";
import { defineKind, type Observed } from "../kind.ts";
import { ageColumn, nameColumn, wide } from "../machinery/columns.ts";
import { checkNotNegative, checkOneOf, type Errors } from "../machinery/validation.ts";
import { displaySelector } from "../meta/label_selector.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { invalidValue, notSupportedValue, requiredValue } from "../meta/status_error.ts";
import { boolean, type Infer, int32, int64, list, message, optional, required, string, time } from "../schema.ts";
import { isTimeZone, scheduleProblem } from "./cron_schedule.ts";
import { JobSpec, jobSpecWarnings } from "./job_spec.ts";
import { validateJobSpec } from "./job_validation.ts";

export const JobTemplateSpec = message("io.k8s.api.batch.v1.JobTemplateSpec", {
  metadata: optional(1, ObjectMeta),
  spec: optional(2, JobSpec),
});
export type JobTemplateSpec = Infer<typeof JobTemplateSpec>;

export const CronJobSpec = message("io.k8s.api.batch.v1.CronJobSpec", {
  concurrencyPolicy: optional(3, string),
  failedJobsHistoryLimit: optional(7, int32),
  jobTemplate: required(5, JobTemplateSpec),
  schedule: required(1, string),
  startingDeadlineSeconds: optional(2, int64),
  successfulJobsHistoryLimit: optional(6, int32),
  suspend: optional(4, boolean),
  timeZone: optional(8, string),
});
export type CronJobSpec = Infer<typeof CronJobSpec>;

export const CronJobStatus = message("io.k8s.api.batch.v1.CronJobStatus", {
  active: optional(1, list(ObjectReference), { listType: "atomic" }),
  lastScheduleTime: optional(4, time),
  lastSuccessfulTime: optional(5, time),
});
export type CronJobStatus = Infer<typeof CronJobStatus>;

export const CronJob = message("io.k8s.api.batch.v1.CronJob", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, CronJobSpec),
  status: optional(3, CronJobStatus),
});
export type CronJob = Infer<typeof CronJob>;

/**
 * The maximum length of a CronJob's name. Each Job is named after its CronJob plus an 11-character suffix, and a Job's
 * name is limited to 63 characters.
 */
const maxNameLength = 63 - 11;

function checkSchedule(schedule: string, timeZone: string | undefined, oldSchedule: string | undefined): Errors {
  const path = "spec.schedule";
  if (schedule === "") return [requiredValue(path)];
  const problem = scheduleProblem(schedule);
  const errors = problem === undefined ? [] : [invalidValue(path, schedule, problem)];
  if (!schedule.includes("TZ")) return errors;
  // A CronJob whose stored schedule already has a "TZ=" prefix may keep the prefix.
  if (oldSchedule?.includes("TZ") !== true)
    errors.push(invalidValue(path, schedule, "cannot use TZ or CRON_TZ in schedule, use timeZone field instead"));
  else if (timeZone !== undefined)
    errors.push(invalidValue(path, schedule, "cannot use both timeZone field and TZ or CRON_TZ in schedule"));
  return errors;
}

function checkTimeZone(zone: string, path: string): Errors {
  if (zone === "") return [invalidValue(path, zone, "timeZone must be nil or non-empty string")];
  const errors: Errors = [];
  const parts = zone.split("/");
  const isMalformed = parts.some(
    (part) => part === "." || part === ".." || !/^(?!-)[A-Za-z.\-_0-9+]{1,14}$/.test(part),
  );
  if (zone.toLowerCase() === "local")
    errors.push(
      invalidValue(path, zone, "timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones"),
    );
  else if (isMalformed || !isTimeZone(zone)) errors.push(invalidValue(path, zone, `unknown time zone ${zone}`));
  return errors;
}

function validateCronJob(spec: CronJobSpec, old: Observed<CronJob>["spec"] | undefined): Errors {
  const errors = checkSchedule(spec.schedule, spec.timeZone, old?.schedule);
  errors.push(...checkNotNegative(spec.startingDeadlineSeconds, "spec.startingDeadlineSeconds"));
  if (spec.timeZone !== undefined && spec.timeZone !== old?.timeZone)
    errors.push(...checkTimeZone(spec.timeZone, "spec.timeZone"));
  errors.push(
    ...checkOneOf(spec.concurrencyPolicy, ["Allow", "Forbid", "Replace"], "spec.concurrencyPolicy", "required"),
  );
  const job = spec.jobTemplate.spec ?? { template: {} };
  const path = "spec.jobTemplate.spec";
  errors.push(...validateJobSpec(job, path));
  if (job.selector !== undefined)
    errors.push(invalidValue(`${path}.selector`, job.selector, "`selector` will be auto-generated"));
  if (job.manualSelector === true) errors.push(notSupportedValue(`${path}.manualSelector`, true, ["nil", "false"]));
  return [
    ...errors,
    ...checkNotNegative(spec.successfulJobsHistoryLimit, "spec.successfulJobsHistoryLimit"),
    ...checkNotNegative(spec.failedJobsHistoryLimit, "spec.failedJobsHistoryLimit"),
  ];
}

export const cronJobKind = defineKind<typeof CronJob>({
  group: "batch",
  version: "v1",
  kind: "CronJob",
  plural: "cronjobs",
  singular: "cronjob",
  shortNames: ["cj"],
  categories: ["all"],
  namespaced: true,
  schema: CronJob,
  status: true,
  generation: true,
  columns: [
    nameColumn,
    {
      name: "Schedule",
      type: "string",
      description: "The schedule, in cron format.",
      cell: ({ spec }) => spec.schedule,
    },
    {
      name: "Timezone",
      type: "string",
      description: "The time zone that the schedule is in.",
      cell: ({ spec }) => spec.timeZone ?? "<none>",
    },
    {
      name: "Suspend",
      type: "boolean",
      description: "Whether the CronJob is suspended.",
      cell: ({ spec }) => (spec.suspend === undefined ? "<unset>" : spec.suspend ? "True" : "False"),
    },
    {
      name: "Active",
      type: "integer",
      description: "The number of active Jobs.",
      cell: ({ status }) => status.active?.length ?? 0,
    },
    {
      name: "Last Schedule",
      type: "string",
      description: "The time since a Job was last scheduled.",
      cell: ({ status }, nowMs) =>
        status.lastScheduleTime === undefined ? "<none>" : ageOf(status.lastScheduleTime, nowMs),
    },
    ageColumn,
    ...templateColumns<CronJob>(({ spec }) => spec.jobTemplate.spec?.template.spec?.containers),
    wide({
      name: "Selector",
      type: "string",
      description: "The labels of the Jobs' pods.",
      cell: ({ spec }) => displaySelector(spec.jobTemplate.spec?.selector),
    }),
  ],
  defaults({ spec }) {
    if (spec === undefined) return;
    spec.concurrencyPolicy ||= "Allow";
    spec.suspend ??= false;
    spec.successfulJobsHistoryLimit ??= 3;
    spec.failedJobsHistoryLimit ??= 1;
    spec.jobTemplate.spec ??= { template: {} };
    setPodTemplateDefaults(spec.jobTemplate.spec.template);
  },
  prepareForCreate(cronJob) {
    cronJob.status = {};
  },
  validate({ metadata, spec }, { old }) {
    const errors = spec === undefined ? [] : validateCronJob(spec, old?.spec);
    const name = metadata?.name ?? "";
    if (old === undefined && name.length > maxNameLength)
      errors.push(invalidValue("metadata.name", name, `must be no more than ${maxNameLength} characters`));
    return errors;
  },
  warnsOnlyOnGenerationChange: true,
  warnings: ({ metadata, spec }, old) => [
    ...hostNameWarnings({ metadata }, old),
    ...(spec?.jobTemplate.spec === undefined ? [] : jobSpecWarnings(spec.jobTemplate.spec, "spec.jobTemplate.spec")),
  ],
});
