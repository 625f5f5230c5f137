import { setPodTemplateDefaults } from "../core/pod/defaults.ts";
import { PodTemplateSpec } from "../core/pod/spec.ts";
import { templateColumns } from "../core/pod/template_columns.ts";
import { validatePodTemplate } from "../core/pod/validation.ts";
import { type Column, defineKind, type Observed } from "../kind.ts";
import { ageColumn, nameColumn, wide } from "../machinery/columns.ts";
import { sameValue } from "../machinery/equality.ts";
import { checkImmutable, checkNotNegative, type Errors } from "../machinery/validation.ts";
import { displayLabels, displaySelector } from "../meta/label_selector.ts";
import { LabelSelector, ObjectMeta } from "../meta/meta.ts";
import { invalidValue, notSupportedValue, requiredValue } from "../meta/status_error.ts";
import { type Infer, int32, int64, intOrString, list, message, optional, required, string, time } from "../schema.ts";
import {
  checkAtMost100Percent,
  checkCollisionCount,
  checkNumberOrPercent,
  isZero,
  templateWarnings,
  validateAlwaysRunning,
  validateWorkloadSelector,
} from "./workload_validation.ts";

export const RollingUpdateDaemonSet = message("io.k8s.api.apps.v1.RollingUpdateDaemonSet", {
  maxSurge: optional(2, intOrString),
  maxUnavailable: optional(1, intOrString),
});
export type RollingUpdateDaemonSet = Infer<typeof RollingUpdateDaemonSet>;

export const DaemonSetUpdateStrategy = message("io.k8s.api.apps.v1.DaemonSetUpdateStrategy", {
  rollingUpdate: optional(2, RollingUpdateDaemonSet),
  type: optional(1, string),
});
export type DaemonSetUpdateStrategy = Infer<typeof DaemonSetUpdateStrategy>;

export const DaemonSetSpec = message("io.k8s.api.apps.v1.DaemonSetSpec", {
  minReadySeconds: optional(4, int32),
  revisionHistoryLimit: optional(6, int32),
  selector: required(1, LabelSelector),
  template: required(2, PodTemplateSpec),
  updateStrategy: optional(3, DaemonSetUpdateStrategy),
});
export type DaemonSetSpec = Infer<typeof DaemonSetSpec>;

export const DaemonSetCondition = message("io.k8s.api.apps.v1.DaemonSetCondition", {
  lastTransitionTime: optional(3, time),
  message: optional(5, string),
  reason: optional(4, string),
  status: required(2, string),
  type: required(1, string),
});
export type DaemonSetCondition = Infer<typeof DaemonSetCondition>;

export const DaemonSetStatus = message("io.k8s.api.apps.v1.DaemonSetStatus", {
  collisionCount: optional(9, int32),
  conditions: optional(10, list(DaemonSetCondition), {
    patchMergeKey: "type",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["type"],
  }),
  currentNumberScheduled: required(1, int32),
  desiredNumberScheduled: required(3, int32),
  numberAvailable: optional(7, int32),
  numberMisscheduled: required(2, int32),
  numberReady: required(4, int32),
  numberUnavailable: optional(8, int32),
  observedGeneration: optional(5, int64),
  updatedNumberScheduled: optional(6, int32),
});
export type DaemonSetStatus = Infer<typeof DaemonSetStatus>;

export const DaemonSet = message("io.k8s.api.apps.v1.DaemonSet", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, DaemonSetSpec),
  status: optional(3, DaemonSetStatus),
});
export type DaemonSet = Infer<typeof DaemonSet>;

/**
 * The annotation that counts changes to the pod template. In Kubernetes, it replaced the field
 * `spec.templateGeneration`.
 */
const templateGenerationAnnotation = "deprecated.daemonset.template.generation";

function setTemplateGeneration(daemonSet: DaemonSet, value: string): void {
  daemonSet.metadata ??= {};
  daemonSet.metadata.annotations = { ...daemonSet.metadata.annotations, [templateGenerationAnnotation]: value };
}

function defaultDaemonSet({ spec }: DaemonSet): void {
  if (spec === undefined) return;
  spec.revisionHistoryLimit ??= 10;
  spec.updateStrategy ??= {};
  spec.updateStrategy.type ||= "RollingUpdate";
  if (spec.updateStrategy.type === "RollingUpdate") {
    spec.updateStrategy.rollingUpdate ??= {};
    spec.updateStrategy.rollingUpdate.maxUnavailable ??= 1;
    spec.updateStrategy.rollingUpdate.maxSurge ??= 0;
  }
  setPodTemplateDefaults(spec.template);
}

function validateUpdateStrategy({ type, rollingUpdate }: DaemonSetUpdateStrategy, path: string): Errors {
  if (type === "OnDelete") return [];
  if (type !== "RollingUpdate") return [notSupportedValue(path, { type }, ["RollingUpdate", "OnDelete"])];
  const { maxUnavailable = 0, maxSurge = 0 } = rollingUpdate ?? {};
  const at = `${path}.rollingUpdate`;
  const errors = [
    ...checkNumberOrPercent(maxUnavailable, `${at}.maxUnavailable`),
    ...checkNumberOrPercent(maxSurge, `${at}.maxSurge`),
    ...checkAtMost100Percent(maxUnavailable, `${at}.maxUnavailable`),
    ...checkAtMost100Percent(maxSurge, `${at}.maxSurge`),
  ];
  if (!isZero(maxUnavailable) && !isZero(maxSurge))
    errors.push(invalidValue(`${at}.maxSurge`, maxSurge, "may not be set when maxUnavailable is non-zero"));
  if (isZero(maxUnavailable) && isZero(maxSurge))
    errors.push(requiredValue(`${at}.maxUnavailable`, "cannot be 0 when maxSurge is 0"));
  return errors;
}

const statusCountFields = [
  "currentNumberScheduled",
  "numberMisscheduled",
  "desiredNumberScheduled",
  "numberReady",
  "observedGeneration",
  "updatedNumberScheduled",
  "numberAvailable",
  "numberUnavailable",
  "collisionCount",
] as const;

function countColumn(
  name: string,
  description: string,
  getCount: (status: Observed<DaemonSet>["status"]) => number | undefined,
): Column<DaemonSet> {
  return { name, type: "integer", description, cell: ({ status }) => getCount(status) ?? 0 };
}

export const daemonSetKind = defineKind<typeof DaemonSet>({
  group: "apps",
  version: "v1",
  kind: "DaemonSet",
  plural: "daemonsets",
  singular: "daemonset",
  shortNames: ["ds"],
  categories: ["all"],
  namespaced: true,
  schema: DaemonSet,
  status: true,
  generation: true,
  columns: [
    nameColumn,
    countColumn("Desired", "The number of nodes that should run the pod.", (status) => status.desiredNumberScheduled),
    countColumn("Current", "The number of those nodes that run the pod.", (status) => status.currentNumberScheduled),
    countColumn("Ready", "The number of nodes on which the pod is ready.", (status) => status.numberReady),
    countColumn(
      "Up-to-date",
      "The number of nodes on which the pod has the latest template.",
      (status) => status.updatedNumberScheduled,
    ),
    countColumn(
      "Available",
      "The number of nodes on which the pod has been ready for minReadySeconds.",
      (status) => status.numberAvailable,
    ),
    {
      name: "Node Selector",
      type: "string",
      description: "The node selector.",
      cell: ({ spec }) => displayLabels(spec.template.spec?.nodeSelector),
    },
    ageColumn,
    ...templateColumns<DaemonSet>(({ spec }) => spec.template.spec?.containers),
    wide({
      name: "Selector",
      type: "string",
      description: "The labels of the pods that are counted.",
      cell: ({ spec }) => displaySelector(spec.selector),
    }),
  ],
  defaults: defaultDaemonSet,
  prepareForCreate(daemonSet) {
    daemonSet.status = { currentNumberScheduled: 0, numberMisscheduled: 0, desiredNumberScheduled: 0, numberReady: 0 };
    setTemplateGeneration(daemonSet, "1");
  },
  prepareForUpdate(daemonSet, old) {
    const generation = Number(old.metadata.annotations?.[templateGenerationAnnotation] ?? 1);
    setTemplateGeneration(
      daemonSet,
      String(sameValue(daemonSet.spec?.template, old.spec.template) ? generation : generation + 1),
    );
  },
  validate({ spec }, { old }) {
    if (spec === undefined) return [];
    const errors = [
      ...validateWorkloadSelector(spec.selector, spec.template, "daemonset"),
      ...validatePodTemplate(spec.template, "spec.template"),
      ...validateAlwaysRunning(spec.template.spec, "DaemonSet"),
      ...checkNotNegative(spec.minReadySeconds, "spec.minReadySeconds"),
      ...validateUpdateStrategy(spec.updateStrategy ?? {}, "spec.updateStrategy"),
      ...checkNotNegative(spec.revisionHistoryLimit, "spec.revisionHistoryLimit"),
    ];
    return old === undefined
      ? errors
      : [...errors, ...checkImmutable(spec.selector, old.spec.selector, "spec.selector")];
  },
  validateStatus: ({ status }, { old }) => [
    ...statusCountFields.flatMap((field) => checkNotNegative(status?.[field], `status.${field}`)),
    ...checkCollisionCount(status?.collisionCount, old?.status.collisionCount),
  ],
  warnsOnlyOnGenerationChange: true,
  warnings: ({ spec }) => templateWarnings(spec?.template, "spec.template"),
});
