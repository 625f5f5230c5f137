import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { checkImmutable, checkOneOf, type Errors } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { forbiddenValue } from "../meta/status_error.ts";
import { boolean, type Infer, int32, message, optional, required, string } from "../schema.ts";

export const PriorityClass = message("io.k8s.api.scheduling.v1.PriorityClass", {
  apiVersion: optional([], string),
  description: optional(4, string),
  globalDefault: optional(3, boolean),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  preemptionPolicy: optional(5, string),
  value: required(2, int32),
});
export type PriorityClass = Infer<typeof PriorityClass>;

const maxUserPriority = 1_000_000_000;
const systemPrefix = "system-";

/** The built-in classes for critical system pods. */
export const systemPriorityClasses: Readonly<Record<string, { readonly value: number; readonly description: string }>> =
  {
    "system-cluster-critical": {
      value: 2_000_000_000,
      description:
        "Used for system critical pods that must run in the cluster, but can be moved to another node if necessary.",
    },
    "system-node-critical": {
      value: 2_000_001_000,
      description: "Used for system critical pods that must not be moved from their current node.",
    },
  };

function systemClassProblem(name: string, { value, globalDefault = false }: PriorityClass): string | undefined {
  const systemClass = systemPriorityClasses[name];
  if (systemClass === undefined) return `${name} is not a known system priority class`;
  if (value !== systemClass.value) return `value of ${name} PriorityClass must be ${systemClass.value}`;
  return globalDefault ? `globalDefault of ${name} PriorityClass must be false` : undefined;
}

function validateNew(priorityClass: PriorityClass): Errors {
  const { metadata, value, preemptionPolicy } = priorityClass;
  const name = metadata?.name ?? "";
  const errors: Errors = [];
  if (name.startsWith(systemPrefix)) {
    const problem = systemClassProblem(name, priorityClass);
    if (problem !== undefined)
      errors.push(
        forbiddenValue(
          "metadata.name",
          `priority class names with '${systemPrefix}' prefix are reserved for system use only. error: ${problem}`,
        ),
      );
  } else if (value > maxUserPriority)
    errors.push(forbiddenValue("value", `maximum allowed value of a user defined priority is ${maxUserPriority}`));
  return [
    ...errors,
    ...checkOneOf(preemptionPolicy, ["Never", "PreemptLowerPriority"], "preemptionPolicy", "required"),
  ];
}

export const priorityClassKind = defineKind<typeof PriorityClass>({
  group: "scheduling.k8s.io",
  version: "v1",
  kind: "PriorityClass",
  plural: "priorityclasses",
  singular: "priorityclass",
  shortNames: ["pc"],
  namespaced: false,
  schema: PriorityClass,
  columns: [
    nameColumn,
    { name: "Value", type: "integer", description: "Higher is more important.", cell: ({ value }) => value },
    {
      name: "Global-Default",
      type: "boolean",
      description: "Whether this is the default class for pods without a priorityClassName.",
      cell: ({ globalDefault }) => globalDefault ?? false,
    },
    ageColumn,
    {
      name: "PreemptionPolicy",
      type: "string",
      description: "Whether pods of this class may preempt other pods.",
      cell: ({ preemptionPolicy }) => preemptionPolicy ?? "",
    },
  ],
  defaults(priorityClass) {
    priorityClass.preemptionPolicy ??= "PreemptLowerPriority";
  },
  /** Sets the generation to 1. It never increases, because a PriorityClass has no spec. */
  prepareForCreate({ metadata }) {
    if (metadata !== undefined) metadata.generation = 1;
  },
  validate: (priorityClass, { old }) =>
    old === undefined
      ? validateNew(priorityClass)
      : [
          ...checkImmutable(priorityClass.value, old.value, "value"),
          ...checkImmutable(priorityClass.preemptionPolicy, old.preemptionPolicy, "preemptionPolicy"),
        ],
  deleteForbiddenReason: ({ metadata }) =>
    Object.hasOwn(systemPriorityClasses, metadata.name)
      ? "this is a system priority class and cannot be deleted"
      : undefined,
});
