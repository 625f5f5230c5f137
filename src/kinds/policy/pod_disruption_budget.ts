import { checkAtMost100Percent, checkNumberOrPercent } from "../apps/workload_validation.ts";
import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { checkNotNegative, checkOneOf, type Errors, validateLabelSelector } from "../machinery/validation.ts";
import { Condition, LabelSelector, ObjectMeta } from "../meta/meta.ts";
import { invalidValue } from "../meta/status_error.ts";
import {
  type Infer,
  int32,
  int64,
  intOrString,
  list,
  map,
  message,
  optional,
  required,
  string,
  time,
} from "../schema.ts";

export const PodDisruptionBudgetSpec = message("io.k8s.api.policy.v1.PodDisruptionBudgetSpec", {
  maxUnavailable: optional(3, intOrString),
  minAvailable: optional(1, intOrString),
  selector: optional(2, LabelSelector, { patchStrategy: "replace" }),
  unhealthyPodEvictionPolicy: optional(4, string),
});
export type PodDisruptionBudgetSpec = Infer<typeof PodDisruptionBudgetSpec>;

export const PodDisruptionBudgetStatus = message("io.k8s.api.policy.v1.PodDisruptionBudgetStatus", {
  conditions: optional(7, list(Condition), {
    patchMergeKey: "type",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["type"],
  }),
  currentHealthy: required(4, int32),
  desiredHealthy: required(5, int32),
  disruptedPods: optional(2, map(time)),
  disruptionsAllowed: required(3, int32),
  expectedPods: required(6, int32),
  observedGeneration: optional(1, int64),
});
export type PodDisruptionBudgetStatus = Infer<typeof PodDisruptionBudgetStatus>;

export const PodDisruptionBudget = message("io.k8s.api.policy.v1.PodDisruptionBudget", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, PodDisruptionBudgetSpec),
  status: optional(3, PodDisruptionBudgetStatus),
});
export type PodDisruptionBudget = Infer<typeof PodDisruptionBudget>;

function validateBudget(spec: PodDisruptionBudgetSpec): Errors {
  const { minAvailable, maxUnavailable, selector } = spec;
  const errors: Errors = [];
  if (minAvailable !== undefined && maxUnavailable !== undefined)
    errors.push(invalidValue("spec", spec, "minAvailable and maxUnavailable cannot be both set"));
  for (const [field, value] of Object.entries({ minAvailable, maxUnavailable }))
    if (value !== undefined)
      errors.push(...checkNumberOrPercent(value, `spec.${field}`), ...checkAtMost100Percent(value, `spec.${field}`));
  if (selector !== undefined) errors.push(...validateLabelSelector(selector, "spec.selector"));
  const policies = ["AlwaysAllow", "IfHealthyBudget"];
  return [
    ...errors,
    ...checkOneOf(spec.unhealthyPodEvictionPolicy, policies, "spec.unhealthyPodEvictionPolicy", "optional"),
  ];
}

export const podDisruptionBudgetKind = defineKind<typeof PodDisruptionBudget>({
  group: "policy",
  version: "v1",
  kind: "PodDisruptionBudget",
  plural: "poddisruptionbudgets",
  singular: "poddisruptionbudget",
  shortNames: ["pdb"],
  namespaced: true,
  schema: PodDisruptionBudget,
  status: true,
  generation: true,
  columns: [
    nameColumn,
    {
      name: "Min Available",
      type: "string",
      description: "The minimum number or percentage of available pods.",
      cell: ({ spec }) => String(spec.minAvailable ?? "N/A"),
    },
    {
      name: "Max Unavailable",
      type: "string",
      description: "The maximum number or percentage of unavailable pods.",
      cell: ({ spec }) => String(spec.maxUnavailable ?? "N/A"),
    },
    {
      name: "Allowed Disruptions",
      type: "integer",
      description: "How many pods may be evicted now.",
      cell: ({ status }) => status.disruptionsAllowed ?? 0,
    },
    ageColumn,
  ],
  prepareForCreate(budget) {
    budget.status = { disruptionsAllowed: 0, currentHealthy: 0, desiredHealthy: 0, expectedPods: 0 };
  },
  validate: ({ spec }) => validateBudget(spec ?? {}),
  validateStatus: ({ status }) =>
    (["disruptionsAllowed", "currentHealthy", "desiredHealthy", "expectedPods"] as const).flatMap((field) =>
      checkNotNegative(status?.[field], `status.${field}`),
    ),
});
