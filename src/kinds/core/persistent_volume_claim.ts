import { defineKind, type Observed } from "../kind.ts";
import { ageColumn, nameColumn, wide } from "../machinery/columns.ts";
import { firstDifference, sameValue } from "../machinery/equality.ts";
import { compareQuantities, parseQuantity } from "../machinery/quantity.ts";
import {
  checkDnsLabel,
  checkDnsSubdomain,
  checkImmutable,
  checkOneOf,
  type Errors,
  validateLabelSelector,
} from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { forbiddenValue, invalidValue, notSupportedValue, requiredValue } from "../meta/status_error.ts";
import {
  type DeepReadonly,
  type Infer,
  list,
  map,
  message,
  optional,
  quantity,
  required,
  string,
  time,
} from "../schema.ts";
import { checkFailoverAnnotation } from "../storage/failover_setting.ts";
import { VolumeHealthStatus } from "./gated_messages.ts";
import { PersistentVolumeClaimSpec } from "./pod/volume.ts";
import type { TypedObjectReference } from "./reference.ts";

export const ModifyVolumeStatus = message("io.k8s.api.core.v1.ModifyVolumeStatus", {
  status: required(2, string),
  targetVolumeAttributesClassName: optional(1, string),
});
export type ModifyVolumeStatus = Infer<typeof ModifyVolumeStatus>;

export const PersistentVolumeClaimCondition = message("io.k8s.api.core.v1.PersistentVolumeClaimCondition", {
  lastProbeTime: optional(3, time),
  lastTransitionTime: optional(4, time),
  message: optional(6, string),
  reason: optional(5, string),
  status: required(2, string),
  type: required(1, string),
});
export type PersistentVolumeClaimCondition = Infer<typeof PersistentVolumeClaimCondition>;

export const PersistentVolumeClaimStatus = message("io.k8s.api.core.v1.PersistentVolumeClaimStatus", {
  accessModes: optional(2, list(string), { listType: "atomic" }),
  allocatedResourceStatuses: optional(7, map(string), { mapType: "granular" }),
  allocatedResources: optional(5, map(quantity)),
  capacity: optional(3, map(quantity)),
  conditions: optional(4, list(PersistentVolumeClaimCondition), {
    patchMergeKey: "type",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["type"],
  }),
  currentVolumeAttributesClassName: optional(8, string),
  healthStatus: optional(10, VolumeHealthStatus, { disabledGate: "CSIVolumeHealth" }),
  modifyVolumeStatus: optional(9, ModifyVolumeStatus),
  phase: optional(1, string),
});
export type PersistentVolumeClaimStatus = Infer<typeof PersistentVolumeClaimStatus>;

export const PersistentVolumeClaim = message("io.k8s.api.core.v1.PersistentVolumeClaim", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, PersistentVolumeClaimSpec),
  status: optional(3, PersistentVolumeClaimStatus),
});
export type PersistentVolumeClaim = Infer<typeof PersistentVolumeClaim>;

/** Kubernetes' legacy annotation for the StorageClass name. It takes precedence over `spec.storageClassName`. */
export const storageClassAnnotation = "volume.beta.kubernetes.io/storage-class";

export const accessModes: readonly string[] = ["ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod"];
export const volumeModes: readonly string[] = ["Block", "Filesystem"];

/** Formats access modes as abbreviations in a fixed order, such as "RWO,ROX". */
export function accessModesText(modes: readonly string[] | undefined): string {
  const abbreviations = { ReadWriteOnce: "RWO", ReadOnlyMany: "ROX", ReadWriteMany: "RWX", ReadWriteOncePod: "RWOP" };
  return Object.entries(abbreviations)
    .filter(([mode]) => modes?.includes(mode))
    .map(([, text]) => text)
    .join(",");
}

export function checkAccessModes(modes: readonly string[] | undefined, path: string): Errors {
  const errors: Errors = [];
  for (const mode of modes ?? [])
    if (!accessModes.includes(mode)) errors.push(notSupportedValue(path, mode, accessModes));
  const validModes = (modes ?? []).filter((mode) => accessModes.includes(mode));
  if (validModes.includes("ReadWriteOncePod") && validModes.some((mode) => mode !== "ReadWriteOncePod"))
    errors.push(forbiddenValue(path, "may not use ReadWriteOncePod with other access modes"));
  return errors;
}

export function setPersistentVolumeClaimDefaults(claim: PersistentVolumeClaim): void {
  claim.status ??= {};
  claim.status.phase ||= "Pending";
  if (claim.spec !== undefined) claim.spec.volumeMode ??= "Filesystem";
}

/** Fills in `dataSource` from `dataSourceRef`, or the reverse, if only one is set. */
function alignDataSources(spec: PersistentVolumeClaimSpec): void {
  if (spec.dataSourceRef?.namespace) return;
  if (spec.dataSource !== undefined) spec.dataSourceRef ??= { ...spec.dataSource };
  else if (spec.dataSourceRef !== undefined) {
    const { apiGroup, kind, name } = spec.dataSourceRef;
    spec.dataSource = { apiGroup, kind, name };
  }
}

function validateDataSource(
  { apiGroup = "", kind, name, namespace }: DeepReadonly<TypedObjectReference>,
  path: string,
): Errors {
  const errors: Errors = [];
  if (name === "") errors.push(requiredValue(`${path}.name`));
  if (kind === "") errors.push(requiredValue(`${path}.kind`));
  if (apiGroup !== "") errors.push(...checkDnsSubdomain(apiGroup, `${path}.apiGroup`));
  else if (kind !== "PersistentVolumeClaim")
    errors.push(invalidValue(path, kind, "must be 'PersistentVolumeClaim' when referencing the default apiGroup"));
  if (namespace) errors.push(...checkDnsLabel(namespace, `${path}.namespace`));
  return errors;
}

export function validateClaimSpec(spec: DeepReadonly<PersistentVolumeClaimSpec>, path: string): Errors {
  const errors: Errors = [];
  if ((spec.accessModes ?? []).length === 0)
    errors.push(requiredValue(`${path}.accessModes`, "at least 1 access mode is required"));
  if (spec.selector !== undefined) errors.push(...validateLabelSelector(spec.selector, `${path}.selector`));
  errors.push(...checkAccessModes(spec.accessModes, `${path}.accessModes`));
  const storage = spec.resources?.requests?.storage;
  const at = `${path}.resources[storage]`;
  if (storage === undefined) errors.push(requiredValue(at));
  else if (parseQuantity(storage).nanos <= 0n) errors.push(invalidValue(at, storage, "must be greater than zero"));
  if (spec.storageClassName) errors.push(...checkDnsSubdomain(spec.storageClassName, `${path}.storageClassName`));
  errors.push(...checkOneOf(spec.volumeMode, volumeModes, `${path}.volumeMode`, "optional"));
  const { dataSource, dataSourceRef } = spec;
  if (dataSource !== undefined) errors.push(...validateDataSource(dataSource, `${path}.dataSource`));
  if (dataSourceRef !== undefined) errors.push(...validateDataSource(dataSourceRef, `${path}.dataSourceRef`));
  if (dataSource !== undefined && dataSourceRef?.namespace)
    errors.push(
      invalidValue(path, `${path}.dataSource`, "may not be specified when dataSourceRef.namespace is specified"),
    );
  else if (dataSource !== undefined && dataSourceRef !== undefined && !sameValue(dataSource, dataSourceRef))
    errors.push(invalidValue(path, `${path}.dataSource`, "must match dataSourceRef"));
  if (spec.volumeAttributesClassName)
    errors.push(...checkDnsSubdomain(spec.volumeAttributesClassName, `${path}.volumeAttributesClassName`));
  return errors;
}

/** Lets a claim follow its converted volume to another class. A claim's users cannot write its status. */
export const convertingCondition = "Converting";

/**
 * Checks that a claim's spec is unchanged, except that a bound claim may change its size and its VolumeAttributesClass.
 */
function validateClaimUpdate(claim: PersistentVolumeClaim, old: Observed<PersistentVolumeClaim>): Errors {
  const spec = claim.spec ?? {};
  const isBound = claim.status?.phase === "Bound";
  const isConverting = old.status.conditions?.some(({ type }) => type === convertingCondition);
  const immutableFields = (claimSpec: DeepReadonly<PersistentVolumeClaimSpec>) => ({
    ...claimSpec,
    // The volume name may be set once, when the claim is bound.
    volumeName: old.spec.volumeName ? claimSpec.volumeName : undefined,
    // The class may also be set once, when a default class is assigned retroactively.
    storageClassName: old.spec.storageClassName === undefined || isConverting ? undefined : claimSpec.storageClassName,
    volumeAttributesClassName: isBound ? undefined : claimSpec.volumeAttributesClassName,
    resources: {
      ...claimSpec.resources,
      requests: { ...claimSpec.resources?.requests, ...(isBound ? { storage: undefined } : {}) },
    },
  });
  const errors: Errors = [];
  const difference = firstDifference(immutableFields(spec), immutableFields(old.spec), "spec");
  if (difference !== undefined)
    errors.push(
      forbiddenValue(
        "spec",
        `spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims\n${difference} differs`,
      ),
    );
  const sizeOf = (text: string | undefined) => parseQuantity(text ?? "0");
  const size = sizeOf(spec.resources?.requests?.storage);
  // The storage request may be lowered to recover from a failed expansion, but it must stay above the actual capacity.
  if (
    compareQuantities(size, sizeOf(old.spec.resources?.requests?.storage)) < 0 &&
    compareQuantities(size, sizeOf(old.status.capacity?.storage)) <= 0
  )
    errors.push(forbiddenValue("spec.resources.requests.storage", "field can not be less than status.capacity"));
  errors.push(...checkImmutable(spec.volumeMode, old.spec.volumeMode, "volumeMode"));
  if (old.spec.volumeAttributesClassName && !spec.volumeAttributesClassName)
    errors.push(forbiddenValue("spec.volumeAttributesClassName", "update from non-nil value to nil is forbidden"));
  return errors;
}

export function claimWarnings(spec: PersistentVolumeClaimSpec | undefined, path: string): string[] {
  const warnings: string[] = [];
  for (const part of ["requests", "limits"] as const) {
    const storage = spec?.resources?.[part]?.storage;
    if (storage !== undefined && parseQuantity(storage).nanos % 1_000_000_000n !== 0n)
      warnings.push(
        `${path}.resources.${part}[storage]: fractional byte value ${JSON.stringify(storage)} is invalid, must be an integer`,
      );
  }
  return warnings;
}

export const persistentVolumeClaimKind = defineKind<typeof PersistentVolumeClaim>({
  group: "",
  version: "v1",
  kind: "PersistentVolumeClaim",
  plural: "persistentvolumeclaims",
  singular: "persistentvolumeclaim",
  returnsDeletedObject: true,
  shortNames: ["pvc"],
  namespaced: true,
  schema: PersistentVolumeClaim,
  status: true,
  columns: [
    nameColumn,
    {
      name: "Status",
      type: "string",
      description: "Pending, Bound or Lost.",
      cell: ({ metadata, status }) => (metadata.deletionTimestamp === undefined ? (status.phase ?? "") : "Terminating"),
    },
    {
      name: "Volume",
      type: "string",
      description: "The bound PersistentVolume.",
      cell: ({ spec }) => spec.volumeName ?? "",
    },
    {
      name: "Capacity",
      type: "string",
      description: "The capacity of the bound volume.",
      cell: ({ spec, status }) => (spec.volumeName ? (status.capacity?.storage ?? "0") : ""),
    },
    {
      name: "Access Modes",
      type: "string",
      description: "The access modes.",
      cell: ({ spec, status }) => (spec.volumeName ? accessModesText(status.accessModes) : ""),
    },
    {
      name: "StorageClass",
      type: "string",
      description: "The requested StorageClass.",
      cell: ({ metadata, spec }) => metadata.annotations?.[storageClassAnnotation] ?? spec.storageClassName ?? "",
    },
    {
      name: "VolumeAttributesClass",
      type: "string",
      description: "The requested VolumeAttributesClass.",
      cell: ({ spec }) => spec.volumeAttributesClassName ?? "<unset>",
    },
    ageColumn,
    wide({
      name: "VolumeMode",
      type: "string",
      description: "Filesystem or Block.",
      cell: ({ spec }) => spec.volumeMode ?? "<unset>",
    }),
  ],
  defaults: setPersistentVolumeClaimDefaults,
  prepareForCreate(claim) {
    claim.status = { phase: "Pending" };
    if (claim.spec !== undefined) alignDataSources(claim.spec);
  },
  prepareForUpdate(claim) {
    if (claim.spec !== undefined) alignDataSources(claim.spec);
  },
  validate(claim, { old }) {
    const errors = [
      ...validateClaimSpec(claim.spec ?? {}, "spec"),
      ...checkFailoverAnnotation(claim.metadata?.annotations, old?.metadata.annotations),
    ];
    return old === undefined ? errors : [...errors, ...validateClaimUpdate(claim, old)];
  },
  warnings: ({ metadata, spec }) => [
    ...(metadata?.annotations?.[storageClassAnnotation] === undefined
      ? []
      : [
          `metadata.annotations[${storageClassAnnotation}]: deprecated since v1.8; use "storageClassName" attribute instead`,
        ]),
    ...claimWarnings(spec, "spec"),
  ],
});
