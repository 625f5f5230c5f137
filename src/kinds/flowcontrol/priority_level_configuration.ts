import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { checkNotNegative, checkOneOf } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type FieldError, forbiddenValue, invalidValue, requiredValue } from "../meta/status_error.ts";
import { type Infer, int32, list, message, optional, required, string, time } from "../schema.ts";

export const ExemptPriorityLevelConfiguration = message("io.k8s.api.flowcontrol.v1.ExemptPriorityLevelConfiguration", {
  lendablePercent: optional(2, int32),
  nominalConcurrencyShares: optional(1, int32),
});
export type ExemptPriorityLevelConfiguration = Infer<typeof ExemptPriorityLevelConfiguration>;

export const QueuingConfiguration = message("io.k8s.api.flowcontrol.v1.QueuingConfiguration", {
  handSize: optional(2, int32),
  queueLengthLimit: optional(3, int32),
  queues: optional(1, int32),
});
export type QueuingConfiguration = Infer<typeof QueuingConfiguration>;

export const LimitResponse = message("io.k8s.api.flowcontrol.v1.LimitResponse", {
  queuing: optional(2, QueuingConfiguration),
  type: required(1, string),
});
export type LimitResponse = Infer<typeof LimitResponse>;

export const LimitedPriorityLevelConfiguration = message(
  "io.k8s.api.flowcontrol.v1.LimitedPriorityLevelConfiguration",
  {
    borrowingLimitPercent: optional(4, int32),
    lendablePercent: optional(3, int32),
    limitResponse: optional(2, LimitResponse),
    nominalConcurrencyShares: optional(1, int32),
  },
);
export type LimitedPriorityLevelConfiguration = Infer<typeof LimitedPriorityLevelConfiguration>;

export const PriorityLevelConfigurationSpec = message("io.k8s.api.flowcontrol.v1.PriorityLevelConfigurationSpec", {
  exempt: optional(3, ExemptPriorityLevelConfiguration),
  limited: optional(2, LimitedPriorityLevelConfiguration),
  type: required(1, string),
});
export type PriorityLevelConfigurationSpec = Infer<typeof PriorityLevelConfigurationSpec>;

export const PriorityLevelConfigurationCondition = message(
  "io.k8s.api.flowcontrol.v1.PriorityLevelConfigurationCondition",
  {
    lastTransitionTime: optional(3, time),
    message: optional(5, string),
    reason: optional(4, string),
    status: optional(2, string),
    type: optional(1, string),
  },
);
export type PriorityLevelConfigurationCondition = Infer<typeof PriorityLevelConfigurationCondition>;

export const PriorityLevelConfigurationStatus = message("io.k8s.api.flowcontrol.v1.PriorityLevelConfigurationStatus", {
  conditions: optional(1, list(PriorityLevelConfigurationCondition), {
    patchMergeKey: "type",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["type"],
  }),
});
export type PriorityLevelConfigurationStatus = Infer<typeof PriorityLevelConfigurationStatus>;

export const PriorityLevelConfiguration = message("io.k8s.api.flowcontrol.v1.PriorityLevelConfiguration", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, PriorityLevelConfigurationSpec),
  status: optional(3, PriorityLevelConfigurationStatus),
});
export type PriorityLevelConfiguration = Infer<typeof PriorityLevelConfiguration>;

const none = "<none>";

/** Specifies the concurrency limit and the queues of a priority level. */
export const priorityLevelConfigurationKind = defineKind<typeof PriorityLevelConfiguration>({
  group: "flowcontrol.apiserver.k8s.io",
  version: "v1",
  kind: "PriorityLevelConfiguration",
  plural: "prioritylevelconfigurations",
  singular: "prioritylevelconfiguration",
  namespaced: false,
  schema: PriorityLevelConfiguration,
  status: true,
  generation: true,
  columns: [
    nameColumn,
    {
      name: "Type",
      type: "string",
      description: "Exempt: never queued. Limited: gets a share of the server's concurrency limit.",
      cell: ({ spec }) => spec.type,
    },
    {
      name: "NominalConcurrencyShares",
      type: "string",
      description: "The level's share of the server's concurrency limit, relative to other levels.",
      cell: ({ spec }) => spec.limited?.nominalConcurrencyShares ?? none,
    },
    {
      name: "Queues",
      type: "string",
      description: "The number of queues.",
      cell: ({ spec }) => spec.limited?.limitResponse?.queuing?.queues ?? none,
    },
    {
      name: "HandSize",
      type: "string",
      description: "The number of queues from which a flow picks the shortest.",
      cell: ({ spec }) => spec.limited?.limitResponse?.queuing?.handSize ?? none,
    },
    {
      name: "QueueLengthLimit",
      type: "string",
      description: "How many requests wait in one queue at most.",
      cell: ({ spec }) => spec.limited?.limitResponse?.queuing?.queueLengthLimit ?? none,
    },
    ageColumn,
  ],
  defaults({ spec }) {
    if (spec?.exempt) {
      spec.exempt.nominalConcurrencyShares ??= 0;
      spec.exempt.lendablePercent ??= 0;
    }
    if (!spec?.limited) return;
    spec.limited.nominalConcurrencyShares ??= 30;
    spec.limited.lendablePercent ??= 0;
    const queuing = spec.limited.limitResponse?.queuing;
    if (!queuing) return;
    queuing.queues ||= 64;
    queuing.handSize ||= 8;
    queuing.queueLengthLimit ||= 50;
  },
  validate({ spec = { type: "" } }) {
    const { type, exempt, limited } = spec;
    const errors: FieldError[] = checkOneOf(type, ["Exempt", "Limited"], "spec.type", "required");
    if (type === "Exempt" && limited)
      errors.push(forbiddenValue("spec.limited", "must be nil if the type is not Limited"));
    if (type === "Limited" && exempt) errors.push(forbiddenValue("spec.exempt", "must be nil if the type is Limited"));
    if (type === "Limited" && !limited)
      errors.push(requiredValue("spec.limited", "must not be empty when type is Limited"));
    return limited ? [...errors, ...validateLimited(limited)] : errors;
  },
});

function validateLimited(limited: LimitedPriorityLevelConfiguration): FieldError[] {
  const at = "spec.limited";
  const { nominalConcurrencyShares, lendablePercent = 0, borrowingLimitPercent, limitResponse } = limited;
  const errors = [
    ...checkNotNegative(nominalConcurrencyShares, `${at}.nominalConcurrencyShares`),
    ...checkNotNegative(borrowingLimitPercent, `${at}.borrowingLimitPercent`),
  ];
  if (lendablePercent < 0 || lendablePercent > 100)
    errors.push(invalidValue(`${at}.lendablePercent`, lendablePercent, "must be between 0 and 100, inclusive"));
  const { type = "", queuing } = limitResponse ?? {};
  errors.push(...checkOneOf(type, ["Queue", "Reject"], `${at}.limitResponse.type`, "required"));
  const path = `${at}.limitResponse.queuing`;
  if (type === "Reject" && queuing)
    errors.push(forbiddenValue(path, "must be nil if limited.limitResponse.type is not Limited"));
  if (type === "Queue" && !queuing)
    errors.push(requiredValue(path, "must not be empty if limited.limitResponse.type is Limited"));
  if (!queuing) return errors;
  const { queues = 64, handSize = 8, queueLengthLimit = 50 } = queuing;
  for (const [field, value] of Object.entries({ queues, handSize, queueLengthLimit }))
    if (value <= 0) errors.push(invalidValue(`${path}.${field}`, value, "must be positive"));
  if (queues > 10_000_000) errors.push(invalidValue(`${path}.queues`, queues, "must not be greater than 10000000"));
  if (handSize > queues)
    errors.push(invalidValue(`${path}.handSize`, handSize, `should not be greater than queues (${queues})`));
  return errors;
}
