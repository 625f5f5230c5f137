import { validateAlwaysRunning } from "../apps/workload_validation.ts";
import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn, wide } from "../machinery/columns.ts";
import { checkNotNegative, type Errors } from "../machinery/validation.ts";
import { displayLabels, matchesMap, selectorString } from "../meta/label_selector.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { invalidValue, requiredValue } from "../meta/status_error.ts";
import { type Infer, int32, int64, list, map, message, optional, required, string, time } from "../schema.ts";
import { setPodTemplateDefaults } from "./pod/defaults.ts";
import { PodTemplateSpec } from "./pod/spec.ts";
import { templateColumns } from "./pod/template_columns.ts";
import { validatePodTemplate } from "./pod/validation.ts";
import { podTemplateWarnings } from "./pod/warnings.ts";

export const ReplicationControllerSpec = message("io.k8s.api.core.v1.ReplicationControllerSpec", {
  minReadySeconds: optional(4, int32),
  replicas: optional(1, int32),
  selector: optional(2, map(string), { mapType: "atomic" }),
  template: optional(3, PodTemplateSpec),
});
export type ReplicationControllerSpec = Infer<typeof ReplicationControllerSpec>;

export const ReplicationControllerCondition = message("io.k8s.api.core.v1.ReplicationControllerCondition", {
  lastTransitionTime: optional(3, time),
  message: optional(5, string),
  reason: optional(4, string),
  status: required(2, string),
  type: required(1, string),
});
export type ReplicationControllerCondition = Infer<typeof ReplicationControllerCondition>;

export const ReplicationControllerStatus = message("io.k8s.api.core.v1.ReplicationControllerStatus", {
  availableReplicas: optional(5, int32),
  conditions: optional(6, list(ReplicationControllerCondition), {
    patchMergeKey: "type",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["type"],
  }),
  fullyLabeledReplicas: optional(2, int32),
  observedGeneration: optional(3, int64),
  readyReplicas: optional(4, int32),
  replicas: required(1, int32),
});
export type ReplicationControllerStatus = Infer<typeof ReplicationControllerStatus>;

export const ReplicationController = message("io.k8s.api.core.v1.ReplicationController", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, ReplicationControllerSpec),
  status: optional(3, ReplicationControllerStatus),
});
export type ReplicationController = Infer<typeof ReplicationController>;

function applyDefaults(controller: ReplicationController): void {
  const { spec } = controller;
  if (spec === undefined) return;
  spec.replicas ??= 1;
  if (spec.template === undefined) return;
  setPodTemplateDefaults(spec.template);
  // The selector defaults to the template's labels.
  const labels = spec.template.metadata?.labels;
  if (labels === undefined) return;
  if (Object.keys(spec.selector ?? {}).length === 0) spec.selector = { ...labels };
  if (Object.keys(controller.metadata?.labels ?? {}).length > 0) return;
  controller.metadata ??= {};
  controller.metadata.labels = { ...labels };
}

function validateReplicationController(spec: ReplicationControllerSpec): Errors {
  const { selector = {}, template } = spec;
  const errors = checkNotNegative(spec.minReadySeconds, "spec.minReadySeconds");
  if (Object.keys(selector).length === 0) errors.push(requiredValue("spec.selector"));
  errors.push(...checkNotNegative(spec.replicas, "spec.replicas"));
  if (template === undefined) return [...errors, requiredValue("spec.template")];
  const labels = template.metadata?.labels;
  if (!matchesMap(selector, labels))
    errors.push(
      invalidValue("spec.template.metadata.labels", labels ?? null, "`selector` does not match template `labels`"),
    );
  return [
    ...errors,
    ...validatePodTemplate(template, "spec.template"),
    ...validateAlwaysRunning(template.spec, "ReplicationController"),
  ];
}

function validateReplicationControllerStatus(status: ReplicationControllerStatus): Errors {
  const counts = ["fullyLabeledReplicas", "readyReplicas", "availableReplicas"] as const;
  const errors = (["replicas", ...counts, "observedGeneration"] as const).flatMap((field) =>
    checkNotNegative(status[field], `status.${field}`),
  );
  for (const field of counts)
    if ((status[field] ?? 0) > status.replicas)
      errors.push(invalidValue(`status.${field}`, status[field], "cannot be greater than status.replicas"));
  const { readyReplicas = 0, availableReplicas = 0 } = status;
  if (availableReplicas > readyReplicas)
    errors.push(invalidValue("status.availableReplicas", availableReplicas, "cannot be greater than readyReplicas"));
  return errors;
}

/** The predecessor of ReplicaSets. */
export const replicationControllerKind = defineKind<typeof ReplicationController>({
  group: "",
  version: "v1",
  kind: "ReplicationController",
  plural: "replicationcontrollers",
  singular: "replicationcontroller",
  shortNames: ["rc"],
  categories: ["all"],
  namespaced: true,
  schema: ReplicationController,
  status: true,
  generation: true,
  // As in Kubernetes, a DELETE orphans the pods by default. The presence of this field enables that, and the empty text
  // means that the client gets no warning.
  orphanByDefaultWarning: "",
  scale: {
    replicas: (object) => object.spec.replicas ?? 1,
    statusReplicas: (object) => object.status.replicas ?? 0,
    selector: (object) => selectorString({ matchLabels: object.spec.selector ?? {} }),
    setReplicas: (object, replicas) => {
      if (object.spec !== undefined) object.spec.replicas = replicas;
    },
  },
  columns: [
    nameColumn,
    {
      name: "Desired",
      type: "integer",
      description: "The desired number of pods.",
      cell: ({ spec }) => spec.replicas ?? 0,
    },
    {
      name: "Current",
      type: "integer",
      description: "How many pods there are.",
      cell: ({ status }) => status.replicas ?? 0,
    },
    {
      name: "Ready",
      type: "integer",
      description: "The number of ready pods.",
      cell: ({ status }) => status.readyReplicas ?? 0,
    },
    ageColumn,
    ...templateColumns<ReplicationController>(({ spec }) => spec.template?.spec?.containers),
    wide({
      name: "Selector",
      type: "string",
      description: "The labels of the pods that are counted.",
      cell: ({ spec }) => displayLabels(spec.selector),
    }),
  ],
  selectableFields: { "status.replicas": ({ status }) => String(status.replicas ?? 0) },
  defaults: applyDefaults,
  prepareForCreate(controller) {
    controller.status = { replicas: 0 };
  },
  validate: ({ spec }) => validateReplicationController(spec ?? {}),
  validateStatus: ({ status }) => validateReplicationControllerStatus(status ?? { replicas: 0 }),
  warnsOnlyOnGenerationChange: true,
  warnings: ({ spec }) => podTemplateWarnings(spec?.template ?? {}, "spec.template."),
});
