import { humanDuration } from "../../lib/duration.ts";
import { setPodTemplateDefaults } from "../core/pod/defaults.ts";
import { templateColumns } from "../core/pod/template_columns.ts";
import { hostNameWarnings } from "../core/pod/warnings.ts";
import { defineKind, type Observed } from "../kind.ts";
import { ageColumn, nameColumn, wide } from "../machinery/columns.ts";
import { dnsLabelProblems } from "../machinery/names.ts";
import { type Errors, validateLabelSelector } from "../machinery/validation.ts";
import { displaySelector, matchesSelector } from "../meta/label_selector.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { invalidValue, requiredValue } from "../meta/status_error.ts";
import { type DeepReadonly, type Infer, message, optional, string } from "../schema.ts";
import { controllerUidLabel, generatedLabels, JobSpec, jobSpecWarnings, setFailurePolicyDefaults } from "./job_spec.ts";
import { type JobCondition, JobStatus, validateJobStatus } from "./job_status.ts";
import { validateGeneratedSelector, validateJobSpec, validateJobUpdate } from "./job_validation.ts";

export const Job = message("io.k8s.api.batch.v1.Job", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, JobSpec),
  status: optional(3, JobStatus),
});
export type Job = Infer<typeof Job>;

function setJobDefaults(job: Job): void {
  const { spec } = job;
  if (spec === undefined) return;
  if (spec.parallelism === undefined) {
    spec.completions ??= 1;
    spec.parallelism = 1;
  }
  // If `backoffLimitPerIndex` is set, `backoffLimit` defaults to the largest int32, which means no overall limit.
  spec.backoffLimit ??= spec.backoffLimitPerIndex === undefined ? 6 : 2 ** 31 - 1;
  spec.completionMode ??= "NonIndexed";
  spec.suspend ??= false;
  spec.manualSelector ??= false;
  setFailurePolicyDefaults(spec);
  spec.podReplacementPolicy ??= spec.podFailurePolicy === undefined ? "TerminatingOrFailed" : "Failed";
  setPodTemplateDefaults(spec.template);
  inheritTemplateLabels(job);
}

/**
 * If the Job has no labels, it inherits the labels of its pod template. The labels object is shared rather than copied,
 * so that `prepareForCreate` can detect the inheritance by comparing references.
 */
function inheritTemplateLabels(job: Job): void {
  const labels = job.spec?.template.metadata?.labels;
  if (labels === undefined || Object.keys(job.metadata?.labels ?? {}).length > 0) return;
  job.metadata ??= {};
  job.metadata.labels = labels;
}

/** Generates a unique selector and pod labels, unless `manualSelector` is set. */
function generateSelector(job: Job): void {
  const { spec, metadata } = job;
  if (spec === undefined || spec.manualSelector === true) return;
  const generated = generatedLabels(metadata?.name ?? "", metadata?.uid ?? "");
  spec.template.metadata = {
    ...spec.template.metadata,
    labels: { ...generated, ...spec.template.metadata?.labels },
  };
  const { [controllerUidLabel]: uid = "" } = generated;
  spec.selector = { ...spec.selector, matchLabels: { [controllerUidLabel]: uid, ...spec.selector?.matchLabels } };
}

function isConditionTrue(conditions: readonly DeepReadonly<JobCondition>[] | undefined, type: string): boolean {
  return (conditions ?? []).some((condition) => condition.type === type && condition.status === "True");
}

/**
 * Whether the Job is suspended and has no active pods. If the Job has already started, the controller must also have
 * confirmed the suspension by setting the Suspended condition.
 */
function isFullySuspended({ spec, status: { startTime, conditions, active = 0 } }: Observed<Job>): boolean {
  return spec.suspend === true && active === 0 && (startTime === undefined || isConditionTrue(conditions, "Suspended"));
}

function stateOf({ metadata, status: { conditions } }: Observed<Job>): string {
  if (isConditionTrue(conditions, "Complete")) return "Complete";
  if (isConditionTrue(conditions, "Failed")) return "Failed";
  if (metadata.deletionTimestamp !== undefined) return "Terminating";
  return (
    ["Suspended", "FailureTarget", "SuccessCriteriaMet"].find((type) => isConditionTrue(conditions, type)) ?? "Running"
  );
}

function completionsOf({ spec: { completions, parallelism = 0 }, status: { succeeded = 0 } }: Observed<Job>): string {
  if (completions !== undefined) return `${succeeded}/${completions}`;
  return parallelism > 1 ? `${succeeded}/1 of ${parallelism}` : `${succeeded}/1`;
}

/**
 * Checks that an indexed Job's pod hostnames, "NAME-INDEX", are valid DNS labels. Only the longest hostname is checked.
 */
function checkIndexedPodHostnames(name: string, { completionMode, completions = 0 }: JobSpec): Errors {
  if (completionMode !== "Indexed" || completions <= 0) return [];
  const longestHostname = `${name}-${completions - 1}`;
  return dnsLabelProblems(longestHostname).length === 0
    ? []
    : [invalidValue("metadata.name", name, `will not able to create pod with invalid DNS label: ${longestHostname}`)];
}

export const jobKind = defineKind<typeof Job>({
  group: "batch",
  version: "v1",
  kind: "Job",
  plural: "jobs",
  singular: "job",
  categories: ["all"],
  namespaced: true,
  schema: Job,
  status: true,
  generation: true,
  orphanByDefaultWarning:
    "child pods are preserved by default when jobs are deleted; set propagationPolicy=Background to remove them or set propagationPolicy=Orphan to suppress this warning",
  columns: [
    nameColumn,
    { name: "Status", type: "string", description: "The state of the Job.", cell: stateOf },
    {
      name: "Completions",
      type: "string",
      description: "Succeeded pods, out of the required completions.",
      cell: completionsOf,
    },
    {
      name: "Duration",
      type: "string",
      description: "How long the Job ran, or has been running.",
      cell({ status: { startTime, completionTime } }, nowMs) {
        if (startTime === undefined) return "";
        return humanDuration(
          (completionTime === undefined ? nowMs : Date.parse(completionTime)) - Date.parse(startTime),
        );
      },
    },
    ageColumn,
    ...templateColumns<Job>(({ spec }) => spec.template.spec?.containers),
    wide({
      name: "Selector",
      type: "string",
      description: "The labels of its pods.",
      cell: ({ spec }) => displaySelector(spec.selector),
    }),
  ],
  selectableFields: { "status.successful": ({ status }) => String(status.succeeded ?? 0) },
  defaults: setJobDefaults,
  prepareForCreate(job) {
    job.status = {};
    const jobLabels = job.metadata?.labels;
    const templateLabels = job.spec?.template.metadata?.labels;
    generateSelector(job);
    // If the Job inherited its labels from the template, it also inherits the generated labels.
    if (jobLabels !== templateLabels) return;
    job.metadata ??= {};
    job.metadata.labels = { ...job.spec?.template.metadata?.labels };
  },
  validate({ metadata, spec }, { old }) {
    if (spec === undefined) return [];
    const errors = [
      ...(old === undefined ? validateGeneratedSelector({ metadata }, spec) : []),
      ...validateJobSpec(spec, "spec"),
    ];
    const selectorErrors = spec.selector === undefined ? [] : validateLabelSelector(spec.selector, "spec.selector");
    errors.push(...(spec.selector === undefined ? [requiredValue("spec.selector")] : selectorErrors));
    const labels = spec.template.metadata?.labels;
    if (selectorErrors.length === 0 && !matchesSelector(spec.selector, labels))
      errors.push(
        invalidValue("spec.template.metadata.labels", labels ?? null, "`selector` does not match template `labels`"),
      );
    if (old !== undefined) errors.push(...validateJobUpdate(spec, old.spec, isFullySuspended(old)));
    return [...errors, ...checkIndexedPodHostnames(metadata?.name ?? "", spec)];
  },
  validateStatus({ spec, status }, { old }) {
    const oldJob = old ?? { spec: spec ?? { template: {} }, status: {} };
    return validateJobStatus({ spec: oldJob.spec, status: status ?? {} }, oldJob);
  },
  warnsOnlyOnGenerationChange: true,
  warnings: ({ metadata, spec }, old) => [
    ...hostNameWarnings({ metadata }, old),
    ...(spec === undefined ? [] : jobSpecWarnings(spec, "spec")),
  ],
});
