import {
  claimWarnings,
  PersistentVolumeClaim,
  setPersistentVolumeClaimDefaults,
} from "../core/persistent_volume_claim.ts";
import { setPodTemplateDefaults } from "../core/pod/defaults.ts";
import { PodTemplateSpec } from "../core/pod/spec.ts";
import { templateColumns } from "../core/pod/template_columns.ts";
import { defineKind, type Observed } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { checkImmutable, checkNotNegative, checkOneOf, type Errors } from "../machinery/validation.ts";
import { selectorString } from "../meta/label_selector.ts";
import { LabelSelector, ObjectMeta } from "../meta/meta.ts";
import { validateAnnotations, validateLabels } from "../meta/metadata_validation.ts";
import { forbiddenValue, invalidValue } from "../meta/status_error.ts";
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

export const RollingUpdateStatefulSetStrategy = message("io.k8s.api.apps.v1.RollingUpdateStatefulSetStrategy", {
  maxUnavailable: optional(2, intOrString),
  partition: optional(1, int32),
});
export type RollingUpdateStatefulSetStrategy = Infer<typeof RollingUpdateStatefulSetStrategy>;

export const StatefulSetOrdinals = message("io.k8s.api.apps.v1.StatefulSetOrdinals", {
  start: optional(1, int32),
});
export type StatefulSetOrdinals = Infer<typeof StatefulSetOrdinals>;

export const StatefulSetPersistentVolumeClaimRetentionPolicy = message(
  "io.k8s.api.apps.v1.StatefulSetPersistentVolumeClaimRetentionPolicy",
  {
    whenDeleted: optional(1, string),
    whenScaled: optional(2, string),
  },
);
export type StatefulSetPersistentVolumeClaimRetentionPolicy = Infer<
  typeof StatefulSetPersistentVolumeClaimRetentionPolicy
>;

export const StatefulSetUpdateStrategy = message("io.k8s.api.apps.v1.StatefulSetUpdateStrategy", {
  rollingUpdate: optional(2, RollingUpdateStatefulSetStrategy),
  type: optional(1, string),
});
export type StatefulSetUpdateStrategy = Infer<typeof StatefulSetUpdateStrategy>;

export const StatefulSetSpec = message("io.k8s.api.apps.v1.StatefulSetSpec", {
  minReadySeconds: optional(9, int32),
  ordinals: optional(11, StatefulSetOrdinals),
  persistentVolumeClaimRetentionPolicy: optional(10, StatefulSetPersistentVolumeClaimRetentionPolicy),
  podManagementPolicy: optional(6, string),
  replicas: optional(1, int32),
  revisionHistoryLimit: optional(8, int32),
  selector: required(2, LabelSelector),
  serviceName: optional(5, string),
  template: required(3, PodTemplateSpec),
  updateStrategy: optional(7, StatefulSetUpdateStrategy),
  volumeClaimTemplates: optional(4, list(PersistentVolumeClaim), { listType: "atomic" }),
});
export type StatefulSetSpec = Infer<typeof StatefulSetSpec>;

export const StatefulSetCondition = message("io.k8s.api.apps.v1.StatefulSetCondition", {
  lastTransitionTime: optional(3, time),
  message: optional(5, string),
  reason: optional(4, string),
  status: required(2, string),
  type: required(1, string),
});
export type StatefulSetCondition = Infer<typeof StatefulSetCondition>;

export const StatefulSetStatus = message("io.k8s.api.apps.v1.StatefulSetStatus", {
  availableReplicas: optional(11, int32),
  collisionCount: optional(9, int32),
  conditions: optional(10, list(StatefulSetCondition), {
    patchMergeKey: "type",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["type"],
  }),
  currentReplicas: optional(4, int32),
  currentRevision: optional(6, string),
  observedGeneration: optional(1, int64),
  readyReplicas: optional(3, int32),
  replicas: required(2, int32),
  updateRevision: optional(7, string),
  updatedReplicas: optional(5, int32),
});
export type StatefulSetStatus = Infer<typeof StatefulSetStatus>;

export const StatefulSet = message("io.k8s.api.apps.v1.StatefulSet", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, StatefulSetSpec),
  status: optional(3, StatefulSetStatus),
});
export type StatefulSet = Infer<typeof StatefulSet>;

function defaultStatefulSet({ spec }: StatefulSet): void {
  if (spec === undefined) return;
  spec.replicas ??= 1;
  spec.podManagementPolicy ||= "OrderedReady";
  spec.revisionHistoryLimit ??= 10;
  spec.updateStrategy ??= {};
  // As in Kubernetes, `rollingUpdate` is defaulted only if `type` is omitted. So a user who sets only `type:
  // RollingUpdate` gets no default partition.
  if (!spec.updateStrategy.type) {
    spec.updateStrategy.type = "RollingUpdate";
    spec.updateStrategy.rollingUpdate ??= {};
  }
  const { type, rollingUpdate } = spec.updateStrategy;
  if (type === "RollingUpdate" && rollingUpdate !== undefined) rollingUpdate.partition ??= 0;
  spec.persistentVolumeClaimRetentionPolicy ??= {};
  spec.persistentVolumeClaimRetentionPolicy.whenDeleted ||= "Retain";
  spec.persistentVolumeClaimRetentionPolicy.whenScaled ||= "Retain";
  setPodTemplateDefaults(spec.template);
  for (const claim of spec.volumeClaimTemplates ?? []) {
    claim.apiVersion = "v1";
    claim.kind = "PersistentVolumeClaim";
    setPersistentVolumeClaimDefaults(claim);
  }
}

function validateStatefulSetSpec(spec: StatefulSetSpec): Errors {
  const podSpec = spec.template.spec;
  const errors: Errors = [];
  if (spec.podManagementPolicy !== "OrderedReady" && spec.podManagementPolicy !== "Parallel")
    errors.push(
      invalidValue("spec.podManagementPolicy", spec.podManagementPolicy, "must be 'OrderedReady' or 'Parallel'"),
    );
  errors.push(...validateUpdateStrategy(spec.updateStrategy ?? {}, "spec.updateStrategy"));
  for (const field of ["whenDeleted", "whenScaled"] as const)
    errors.push(
      ...checkOneOf(
        spec.persistentVolumeClaimRetentionPolicy?.[field],
        ["Retain", "Delete"],
        `spec.persistentVolumeClaimRetentionPolicy.${field}`,
        "optional",
      ),
    );
  errors.push(
    ...checkNotNegative(spec.replicas, "spec.replicas"),
    ...checkNotNegative(spec.minReadySeconds, "spec.minReadySeconds"),
    ...checkNotNegative(spec.ordinals?.start, "spec.ordinals.start"),
    ...validateWorkloadSelector(spec.selector, spec.template, "statefulset"),
    // The pod spec is not validated, because it may mount volumes that come from volumeClaimTemplates.
    ...validateLabels(spec.template.metadata?.labels, "spec.template.labels"),
    ...validateAnnotations(spec.template.metadata?.annotations, "spec.template.annotations"),
    ...validateAlwaysRunning(podSpec, "StatefulSet"),
  );
  return errors;
}

function validateUpdateStrategy({ type, rollingUpdate }: StatefulSetUpdateStrategy, path: string): Errors {
  if (type !== "OnDelete" && type !== "RollingUpdate")
    return [invalidValue(path, { type }, "must be 'RollingUpdate' or 'OnDelete'")];
  if (rollingUpdate === undefined) return [];
  const at = `${path}.rollingUpdate`;
  if (type === "OnDelete") return [invalidValue(at, rollingUpdate, "only allowed for updateStrategy 'RollingUpdate'")];
  const errors = checkNotNegative(rollingUpdate.partition, `${at}.partition`);
  const { maxUnavailable } = rollingUpdate;
  if (maxUnavailable === undefined) return errors;
  errors.push(...checkNumberOrPercent(maxUnavailable, `${at}.maxUnavailable`));
  if (isZero(maxUnavailable)) errors.push(invalidValue(`${at}.maxUnavailable`, maxUnavailable, "cannot be 0"));
  return [...errors, ...checkAtMost100Percent(maxUnavailable, `${at}.maxUnavailable`)];
}

function validateStatefulSetUpdate(spec: StatefulSetSpec, old: Observed<StatefulSet>["spec"]): Errors {
  const fields = ["selector", "volumeClaimTemplates", "serviceName", "podManagementPolicy"] as const;
  const errors = fields.flatMap((field) => checkImmutable(spec[field], old[field], `spec.${field}`));
  // Kubernetes 1.37 reports only a "field is immutable" error per field. Add the message from older Kubernetes versions
  // too, because tools look for it to decide whether to re-create the StatefulSet.
  const legacyMessage =
    "updates to statefulset spec for fields other than 'replicas', 'ordinals', 'template', 'updateStrategy', 'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden";
  return errors.length === 0 ? [] : [...errors, forbiddenValue("spec", legacyMessage)];
}

function validateStatefulSetStatus(status: StatefulSetStatus, old: Observed<StatefulSet>["status"]): Errors {
  const { replicas, readyReplicas = 0, availableReplicas = 0 } = status;
  const counts = ["readyReplicas", "currentReplicas", "updatedReplicas", "availableReplicas"] as const;
  const errors = (["replicas", ...counts, "observedGeneration", "collisionCount"] as const).flatMap((field) =>
    checkNotNegative(status[field], `status.${field}`),
  );
  for (const field of counts)
    if ((status[field] ?? 0) > replicas)
      errors.push(invalidValue(`status.${field}`, status[field], "cannot be greater than status.replicas"));
  if (availableReplicas > readyReplicas)
    errors.push(
      invalidValue("status.availableReplicas", availableReplicas, "cannot be greater than status.readyReplicas"),
    );
  return [...errors, ...checkCollisionCount(status.collisionCount, old.collisionCount)];
}

export const statefulSetKind = defineKind<typeof StatefulSet>({
  group: "apps",
  version: "v1",
  kind: "StatefulSet",
  plural: "statefulsets",
  singular: "statefulset",
  shortNames: ["sts"],
  categories: ["all"],
  namespaced: true,
  schema: StatefulSet,
  // The name must be a DNS label, because pod names are derived from it and are used as hostnames.
  nameRule: "label",
  status: true,
  generation: true,
  scale: {
    replicas: (object) => object.spec.replicas ?? 1,
    statusReplicas: (object) => object.status.replicas ?? 0,
    selector: (object) => selectorString(object.spec.selector),
    setReplicas: (object, replicas) => {
      if (object.spec !== undefined) object.spec.replicas = replicas;
    },
  },
  columns: [
    nameColumn,
    {
      name: "Ready",
      type: "string",
      description: "Ready pods, out of the desired number.",
      cell: ({ spec, status }) => `${status.readyReplicas ?? 0}/${spec.replicas ?? 0}`,
    },
    ageColumn,
    ...templateColumns<StatefulSet>(({ spec }) => spec.template.spec?.containers),
  ],
  defaults: defaultStatefulSet,
  prepareForCreate(set) {
    set.status = { replicas: 0 };
  },
  validate({ spec }, { old }) {
    if (spec === undefined) return [];
    const errors = validateStatefulSetSpec(spec);
    return old === undefined ? errors : [...errors, ...validateStatefulSetUpdate(spec, old.spec)];
  },
  validateStatus: ({ status }, { old }) =>
    validateStatefulSetStatus(status ?? { replicas: 0 }, old?.status ?? { replicas: 0 }),
  warnsOnlyOnGenerationChange: true,
  warnings({ spec }) {
    const warnings = templateWarnings(spec?.template, "spec.template");
    for (const [index, claim] of (spec?.volumeClaimTemplates ?? []).entries())
      warnings.push(...claimWarnings(claim.spec, `spec.volumeClaimTemplates[${index}].spec`));
    if ((spec?.revisionHistoryLimit ?? 0) < 0)
      warnings.push(
        "spec.revisionHistoryLimit: a negative value retains all historical revisions; a value >= 0 is recommended",
      );
    return warnings;
  },
});
