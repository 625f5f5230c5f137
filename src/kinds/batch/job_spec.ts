import { PodTemplateSpec } from "../core/pod/spec.ts";
import { podTemplateWarnings } from "../core/pod/warnings.ts";
import { LabelSelector } from "../meta/meta.ts";
import { boolean, type Infer, int32, int64, list, message, optional, required, string } from "../schema.ts";
import { JobSchedulingConfiguration } from "./gated_messages.ts";

export const PodFailurePolicyOnExitCodesRequirement = message(
  "io.k8s.api.batch.v1.PodFailurePolicyOnExitCodesRequirement",
  {
    containerName: optional(1, string),
    operator: required(2, string),
    values: required(3, list(int32), { listType: "set" }),
  },
);
export type PodFailurePolicyOnExitCodesRequirement = Infer<typeof PodFailurePolicyOnExitCodesRequirement>;

export const PodFailurePolicyOnPodConditionsPattern = message(
  "io.k8s.api.batch.v1.PodFailurePolicyOnPodConditionsPattern",
  {
    status: optional(2, string),
    type: required(1, string),
  },
);
export type PodFailurePolicyOnPodConditionsPattern = Infer<typeof PodFailurePolicyOnPodConditionsPattern>;

export const PodFailurePolicyRule = message("io.k8s.api.batch.v1.PodFailurePolicyRule", {
  action: required(1, string),
  onExitCodes: optional(2, PodFailurePolicyOnExitCodesRequirement),
  onPodConditions: optional(3, list(PodFailurePolicyOnPodConditionsPattern), { listType: "atomic" }),
});
export type PodFailurePolicyRule = Infer<typeof PodFailurePolicyRule>;

export const PodFailurePolicy = message("io.k8s.api.batch.v1.PodFailurePolicy", {
  rules: required(1, list(PodFailurePolicyRule), { listType: "atomic" }),
});
export type PodFailurePolicy = Infer<typeof PodFailurePolicy>;

export const SuccessPolicyRule = message("io.k8s.api.batch.v1.SuccessPolicyRule", {
  succeededCount: optional(2, int32),
  succeededIndexes: optional(1, string),
});
export type SuccessPolicyRule = Infer<typeof SuccessPolicyRule>;

export const SuccessPolicy = message("io.k8s.api.batch.v1.SuccessPolicy", {
  rules: required(1, list(SuccessPolicyRule), { listType: "atomic" }),
});
export type SuccessPolicy = Infer<typeof SuccessPolicy>;

export const JobSpec = message("io.k8s.api.batch.v1.JobSpec", {
  activeDeadlineSeconds: optional(3, int64),
  backoffLimit: optional(7, int32),
  backoffLimitPerIndex: optional(12, int32),
  completionMode: optional(9, string),
  completions: optional(2, int32),
  managedBy: optional(15, string),
  manualSelector: optional(5, boolean),
  maxFailedIndexes: optional(13, int32),
  parallelism: optional(1, int32),
  podFailurePolicy: optional(11, PodFailurePolicy),
  podReplacementPolicy: optional(14, string),
  scheduling: optional(17, JobSchedulingConfiguration, { disabledGate: "WorkloadWithJob" }),
  selector: optional(4, LabelSelector),
  successPolicy: optional(16, SuccessPolicy),
  suspend: optional(10, boolean),
  template: required(6, PodTemplateSpec),
  ttlSecondsAfterFinished: optional(8, int32),
});
export type JobSpec = Infer<typeof JobSpec>;

export const controllerUidLabel = "batch.kubernetes.io/controller-uid";

/**
 * Returns the labels that link pods to a Job. Each label has a "batch.kubernetes.io/" form, and an unprefixed form for
 * older Kubernetes clients.
 */
export function generatedLabels(name: string, uid: string): Record<string, string> {
  return {
    [controllerUidLabel]: uid,
    "batch.kubernetes.io/job-name": name,
    "controller-uid": uid,
    "job-name": name,
  };
}

export function setFailurePolicyDefaults({ podFailurePolicy }: JobSpec): void {
  for (const { onPodConditions = [] } of podFailurePolicy?.rules ?? [])
    for (const pattern of onPodConditions) pattern.status ||= "True";
}

export function jobSpecWarnings(
  { completionMode, completions = 0, parallelism = 0, template }: JobSpec,
  path: string,
): string[] {
  const warnings = podTemplateWarnings(template, `${path}.template.`);
  if (completionMode === "Indexed" && completions > 100_000 && parallelism > 10_000)
    warnings.push(
      "In Indexed Jobs with a number of completions higher than 10^5 and a parallelism higher than 10^4, Kubernetes might not be able to track completedIndexes when a big number of indexes fail",
    );
  return warnings;
}
