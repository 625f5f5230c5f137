import { nodeLabelWarnings } from "../core/node_label_warnings.ts";
import { defineKind, type Observed } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { checkImmutable, checkOneOf, checkQualifiedName, type Errors } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { duplicateValue, notSupportedValue, requiredValue } from "../meta/status_error.ts";
import { boolean, type DeepReadonly, type Infer, list, map, message, optional, required, string } from "../schema.ts";
import { checkParameters, checkProvisioner } from "./provisioner.ts";
import { checkReplicationParameters, replicatedDriver } from "./replicated.ts";

export const TopologySelectorLabelRequirement = message("io.k8s.api.core.v1.TopologySelectorLabelRequirement", {
  key: required(1, string),
  values: required(2, list(string), { listType: "atomic" }),
});
export type TopologySelectorLabelRequirement = Infer<typeof TopologySelectorLabelRequirement>;

export const TopologySelectorTerm = message(
  "io.k8s.api.core.v1.TopologySelectorTerm",
  {
    matchLabelExpressions: optional(1, list(TopologySelectorLabelRequirement), { listType: "atomic" }),
  },
  { mapType: "atomic" },
);
export type TopologySelectorTerm = Infer<typeof TopologySelectorTerm>;

export const StorageClass = message("io.k8s.api.storage.v1.StorageClass", {
  allowVolumeExpansion: optional(6, boolean),
  allowedTopologies: optional(8, list(TopologySelectorTerm), { listType: "atomic" }),
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  mountOptions: optional(5, list(string), { listType: "atomic" }),
  parameters: optional(3, map(string)),
  provisioner: required(2, string),
  reclaimPolicy: optional(4, string),
  volumeBindingMode: optional(7, string),
});
export type StorageClass = Infer<typeof StorageClass>;

const defaultClassAnnotations = [
  "storageclass.kubernetes.io/is-default-class",
  "storageclass.beta.kubernetes.io/is-default-class",
];

/** Whether the class is annotated as the default for claims that specify no class. */
export function isDefaultClass({ metadata }: DeepReadonly<Pick<StorageClass, "metadata">>): boolean {
  return defaultClassAnnotations.some((annotation) => metadata?.annotations?.[annotation] === "true");
}

function validateTopology({ matchLabelExpressions = [] }: DeepReadonly<TopologySelectorTerm>, path: string): Errors {
  const errors: Errors = [];
  const keys = new Set<string>();
  for (const [index, { key, values }] of matchLabelExpressions.entries()) {
    const at = `${path}.matchLabelExpressions[${index}]`;
    if (values.length === 0) errors.push(requiredValue(`${at}.values`));
    for (const [valueIndex, value] of values.entries())
      if (values.indexOf(value) < valueIndex) errors.push(duplicateValue(`${at}.values[${valueIndex}]`, value));
    errors.push(...checkQualifiedName(key, `${at}.key`));
    if (keys.has(key)) errors.push(duplicateValue(`${at}.key`, key));
    keys.add(key);
  }
  return errors;
}

function validateTopologies(terms: readonly DeepReadonly<TopologySelectorTerm>[]): Errors {
  const errors: Errors = [];
  const seenTerms = new Set<string>();
  for (const [index, term] of terms.entries()) {
    const at = `allowedTopologies[${index}]`;
    errors.push(...validateTopology(term, at));
    const normalized = (term.matchLabelExpressions ?? []).map(({ key, values }) => [key, [...values].sort()]).sort();
    const text = JSON.stringify(normalized);
    if (seenTerms.has(text)) errors.push(duplicateValue(`${at}.matchLabelExpressions`, ""));
    seenTerms.add(text);
  }
  return errors;
}

function validateUpdate(storageClass: StorageClass, old: Observed<StorageClass>): Errors {
  const fields = ["parameters", "provisioner", "reclaimPolicy", "volumeBindingMode"] as const;
  return fields.flatMap((field) => checkImmutable(storageClass[field], old[field], field));
}

/**
 * Whether this class is the default that actually applies. If several classes are marked as the default, the newest one
 * wins, and ties are broken by name.
 */
function isEffectiveDefault(object: Observed<StorageClass>, all: readonly Observed<StorageClass>[]): boolean {
  const { creationTimestamp, name } = object.metadata;
  const takesPrecedence = ({ metadata: other }: Observed<StorageClass>) =>
    other.creationTimestamp === creationTimestamp ? other.name < name : other.creationTimestamp > creationTimestamp;
  return isDefaultClass(object) && !all.some((other) => isDefaultClass(other) && takesPrecedence(other));
}

export const storageClassKind = defineKind<typeof StorageClass>({
  group: "storage.k8s.io",
  version: "v1",
  kind: "StorageClass",
  plural: "storageclasses",
  singular: "storageclass",
  returnsDeletedObject: true,
  shortNames: ["sc"],
  namespaced: false,
  schema: StorageClass,
  columns: [
    {
      ...nameColumn,
      cell: (object, _, rows = []) => `${object.metadata.name}${isEffectiveDefault(object, rows) ? " (default)" : ""}`,
    },
    {
      name: "Provisioner",
      type: "string",
      description: "The provisioner of volumes of this class.",
      cell: ({ provisioner }) => provisioner,
    },
    {
      name: "ReclaimPolicy",
      type: "string",
      description: "What happens to a volume when its claim is deleted.",
      cell: ({ reclaimPolicy }) => reclaimPolicy ?? "Delete",
    },
    {
      name: "VolumeBindingMode",
      type: "string",
      description: "When a volume is provisioned: immediately, or for the first pod that uses it.",
      cell: ({ volumeBindingMode }) => volumeBindingMode ?? "Immediate",
    },
    {
      name: "AllowVolumeExpansion",
      type: "string",
      description: "Whether volumes can be expanded.",
      cell: ({ allowVolumeExpansion }) => allowVolumeExpansion ?? false,
    },
    ageColumn,
  ],
  defaults(storageClass) {
    storageClass.reclaimPolicy ??= "Delete";
    storageClass.volumeBindingMode ??= "Immediate";
  },
  validate(storageClass, { old }) {
    if (old !== undefined) return validateUpdate(storageClass, old);
    const {
      provisioner,
      parameters = {},
      reclaimPolicy,
      volumeBindingMode = "",
      allowedTopologies = [],
    } = storageClass;
    const modes = ["Immediate", "WaitForFirstConsumer"];
    return [
      ...checkProvisioner(provisioner, "provisioner"),
      ...checkParameters(parameters, "parameters"),
      ...(provisioner === replicatedDriver ? checkReplicationParameters(parameters, "parameters") : []),
      ...checkOneOf(reclaimPolicy, ["Delete", "Retain"], "reclaimPolicy", "optional"),
      ...(modes.includes(volumeBindingMode) ? [] : [notSupportedValue("volumeBindingMode", volumeBindingMode, modes)]),
      ...validateTopologies(allowedTopologies),
    ];
  },
  warnings: ({ allowedTopologies = [] }) =>
    allowedTopologies.flatMap(({ matchLabelExpressions = [] }, termIndex) =>
      matchLabelExpressions.flatMap(({ key }, index) =>
        nodeLabelWarnings(key, `allowedTopologies[${termIndex}].matchLabelExpressions[${index}].key`),
      ),
    ),
});
