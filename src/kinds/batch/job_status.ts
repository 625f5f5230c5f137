import { checkNotNegative, type Errors } from "../machinery/validation.ts";
import { duplicateValue, invalidField, invalidValue, requiredValue } from "../meta/status_error.ts";
import { type DeepReadonly, type Infer, int32, list, message, optional, required, string, time } from "../schema.ts";
import { firstCommonIndex, parseIndexes } from "./job_indexes.ts";
import type { JobSpec } from "./job_spec.ts";

export const JobCondition = message("io.k8s.api.batch.v1.JobCondition", {
  lastProbeTime: optional(3, time),
  lastTransitionTime: optional(4, time),
  message: optional(6, string),
  reason: optional(5, string),
  status: required(2, string),
  type: required(1, string),
});
export type JobCondition = Infer<typeof JobCondition>;

export const UncountedTerminatedPods = message("io.k8s.api.batch.v1.UncountedTerminatedPods", {
  failed: optional(2, list(string), { listType: "set" }),
  succeeded: optional(1, list(string), { listType: "set" }),
});
export type UncountedTerminatedPods = Infer<typeof UncountedTerminatedPods>;

export const JobStatus = message("io.k8s.api.batch.v1.JobStatus", {
  active: optional(4, int32),
  completedIndexes: optional(7, string),
  completionTime: optional(3, time),
  conditions: optional(1, list(JobCondition), { patchMergeKey: "type", patchStrategy: "merge", listType: "atomic" }),
  failed: optional(6, int32),
  failedIndexes: optional(10, string),
  ready: optional(9, int32),
  startTime: optional(2, time),
  succeeded: optional(5, int32),
  terminating: optional(11, int32),
  uncountedTerminatedPods: optional(8, UncountedTerminatedPods),
});
export type JobStatus = Infer<typeof JobStatus>;

interface JobLike {
  readonly spec: DeepReadonly<JobSpec>;
  readonly status: DeepReadonly<JobStatus>;
}

function isConditionTrue({ conditions = [] }: DeepReadonly<JobStatus>, type: string): boolean {
  return conditions.some((condition) => condition.type === type && condition.status === "True");
}

/**
 * Validates the status invariants that clients rely on, regardless of which controller manages the Job. Only new
 * violations are reported. The old status may already be invalid, for example after a spec change, and a controller
 * must be able to fix it step by step.
 */
export function validateJobStatus(job: JobLike, old: JobLike): Errors {
  const oldViolations = new Set(invariantViolations(old).map(({ field, message }) => `${field} ${message}`));
  const errors = invariantViolations(job).filter(({ field, message }) => !oldViolations.has(`${field} ${message}`));
  return [...errors, ...validateTransition(job, old)];
}

function invariantViolations({ spec, status }: JobLike): Errors {
  const errors = (["active", "succeeded", "failed", "ready", "terminating"] as const).flatMap((field) =>
    checkNotNegative(status[field], `status.${field}`),
  );
  const { startTime, completionTime, active = 0, ready = 0, terminating = 0, uncountedTerminatedPods } = status;
  const uncountedUids = new Set<string>();
  for (const part of ["succeeded", "failed"] as const)
    for (const [index, uid] of (uncountedTerminatedPods?.[part] ?? []).entries()) {
      const at = `status.uncountedTerminatedPods.${part}[${index}]`;
      if (uid === "") errors.push(invalidValue(at, uid, "must not be empty"));
      else if (uncountedUids.has(uid)) errors.push(duplicateValue(at, uid));
      uncountedUids.add(uid);
    }

  const complete = isConditionTrue(status, "Complete");
  const failed = isConditionTrue(status, "Failed");
  const hasFailureTarget = isConditionTrue(status, "FailureTarget");
  const hasMetSuccessCriteria = isConditionTrue(status, "SuccessCriteriaMet");
  const finished = complete || failed;
  const rejectIf = (when: boolean, field: keyof JobStatus, detail: string) => {
    if (when) errors.push(invalidValue(`status.${field}`, status[field], detail));
  };
  const rejectConditionsIf = (when: boolean, detail: string) => {
    if (when) errors.push(invalidField("status.conditions", detail));
  };
  rejectConditionsIf(complete && failed, "cannot set Complete=True and Failed=true conditions");
  rejectConditionsIf(complete && hasFailureTarget, "cannot set Complete=True and FailureTarget=true conditions");
  rejectIf(
    completionTime !== undefined && !complete,
    "completionTime",
    "cannot set completionTime when there is no Complete=True condition",
  );
  if (completionTime === undefined && complete)
    errors.push(requiredValue("status.completionTime", "completionTime is required for Complete jobs"));
  rejectIf(
    startTime !== undefined && completionTime !== undefined && Date.parse(completionTime) < Date.parse(startTime),
    "completionTime",
    "must be equal to or after `startTime`",
  );
  rejectConditionsIf(
    failed && !hasFailureTarget,
    "cannot set Failed=True condition without the FailureTarget=true condition",
  );
  rejectConditionsIf(
    complete && !hasMetSuccessCriteria,
    "cannot set Complete=True condition without the SuccessCriteriaMet=true condition",
  );
  rejectIf(active > 0 && finished, "active", "active>0 is invalid for finished job");
  // A suspended Job with zero completions finishes without starting.
  if (startTime === undefined && finished && !(spec.suspend === true && spec.completions === 0))
    errors.push(requiredValue("status.startTime", "startTime is required for finished job"));
  rejectIf(finished && uncountedUids.size > 0, "uncountedTerminatedPods", "must be empty for finished job");
  errors.push(...validateIndexes(spec, status));
  rejectIf(terminating > 0 && finished, "terminating", "terminating>0 is invalid for finished job");
  rejectIf(ready > active, "ready", "cannot set more ready pods than active");
  rejectConditionsIf(hasMetSuccessCriteria && failed, "cannot set SuccessCriteriaMet=True and Failed=true conditions");
  rejectConditionsIf(
    hasMetSuccessCriteria && hasFailureTarget,
    "cannot set SuccessCriteriaMet=True and FailureTarget=true conditions",
  );
  return errors;
}

function validateIndexes(spec: DeepReadonly<JobSpec>, status: DeepReadonly<JobStatus>): Errors {
  const { completedIndexes = "", failedIndexes } = status;
  const { completions } = spec;
  const errors: Errors = [];
  for (const [field, indexes] of Object.entries({ completedIndexes, failedIndexes })) {
    if (completions === undefined || indexes === undefined) continue;
    const parsed = parseIndexes(indexes, completions);
    if ("problem" in parsed)
      errors.push(invalidValue(`status.${field}`, indexes, `error parsing ${field}: ${parsed.problem}`));
  }
  if (completedIndexes !== "" && spec.completionMode !== "Indexed")
    errors.push(
      invalidValue(
        "status.completedIndexes",
        completedIndexes,
        "cannot set non-empty completedIndexes when non-indexed completion mode",
      ),
    );
  if (failedIndexes === undefined) return errors;
  if (spec.backoffLimitPerIndex === undefined)
    errors.push(
      invalidValue(
        "status.failedIndexes",
        failedIndexes,
        "cannot set non-null failedIndexes when backoffLimitPerIndex is null",
      ),
    );
  const overlappingIndex = firstCommonIndex(completedIndexes, failedIndexes, completions ?? 0);
  if (overlappingIndex !== undefined)
    errors.push(
      invalidValue(
        "status.failedIndexes",
        failedIndexes,
        `failedIndexes and completedIndexes overlap at index: ${overlappingIndex}`,
      ),
    );
  return errors;
}

/** Validates a status change: terminal conditions cannot be removed, and counters cannot decrease. */
function validateTransition({ spec, status }: JobLike, { status: old }: JobLike): Errors {
  const errors: Errors = [];
  for (const type of ["Failed", "Complete", "FailureTarget"])
    if (isConditionTrue(old, type) && !isConditionTrue(status, type))
      errors.push(invalidField("status.conditions", `cannot disable the terminal ${type}=True condition`));
  if ((status.failed ?? 0) < (old.failed ?? 0))
    errors.push(invalidValue("status.failed", status.failed ?? 0, "cannot decrease the failed counter"));
  // An elastic indexed Job can be scaled down, which may lower the succeeded count.
  const isElastic = spec.completionMode === "Indexed" && spec.completions === spec.parallelism;
  if (!isElastic && (status.succeeded ?? 0) < (old.succeeded ?? 0))
    errors.push(invalidValue("status.succeeded", status.succeeded ?? 0, "cannot decrease the succeeded counter"));
  if (status.completionTime && old.completionTime && status.completionTime !== old.completionTime)
    errors.push(invalidValue("status.completionTime", status.completionTime, "field is immutable"));
  // Resuming a Job resets its start time.
  const isResuming =
    isConditionTrue(old, "Suspended") &&
    status.conditions?.some((condition) => condition.type === "Suspended" && condition.status === "False");
  if (old.startTime !== undefined && status.startTime !== old.startTime && spec.suspend !== true && !isResuming)
    errors.push(
      invalidValue("status.startTime", status.startTime ?? null, "field is immutable for unsuspended job once set"),
    );
  if (isConditionTrue(old, "SuccessCriteriaMet") && !isConditionTrue(status, "SuccessCriteriaMet"))
    errors.push(invalidField("status.conditions", "cannot disable the SuccessCriteriaMet=True condition"));
  return errors;
}
