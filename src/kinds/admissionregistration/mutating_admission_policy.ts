import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { checkOneOf, type Errors } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { forbiddenValue, notSupportedValue, requiredValue } from "../meta/status_error.ts";
import { type DeepReadonly, type Infer, list, message, optional, required, string } from "../schema.ts";
import { mutatingPolicyVersions, type PolicyVersion, policyMessages } from "./policy_messages.ts";
import { paramKindText, setMatchResourcesDefaults, validatePolicy } from "./policy_validation.ts";

function schemaOf(version: PolicyVersion) {
  const schemaPrefix = `io.k8s.api.admissionregistration.${version}`;
  const { MatchResources, ParamKind, MatchCondition, Variable, mergeByName, atomic } = policyMessages(version);

  const Mutation = message(`${schemaPrefix}.Mutation`, {
    applyConfiguration: optional(3, message(`${schemaPrefix}.ApplyConfiguration`, { expression: optional(1, string) })),
    jsonPatch: optional(4, message(`${schemaPrefix}.JSONPatch`, { expression: optional(1, string) })),
    patchType: required(2, string),
  });

  const MutatingAdmissionPolicySpec = message(`${schemaPrefix}.MutatingAdmissionPolicySpec`, {
    failurePolicy: optional(5, string),
    matchConditions: optional(6, list(MatchCondition), mergeByName),
    matchConstraints: optional(2, MatchResources),
    mutations: optional(4, list(Mutation), atomic),
    paramKind: optional(1, ParamKind),
    reinvocationPolicy: optional(7, string),
    variables: optional(3, list(Variable), atomic),
  });

  return message(`${schemaPrefix}.MutatingAdmissionPolicy`, {
    apiVersion: optional([], string),
    kind: optional([], string),
    metadata: optional(1, ObjectMeta),
    spec: optional(2, MutatingAdmissionPolicySpec),
  });
}

export const MutatingAdmissionPolicy = schemaOf("v1beta1");
export type MutatingAdmissionPolicy = Infer<typeof MutatingAdmissionPolicy>;
export type MutatingAdmissionPolicySpec = NonNullable<MutatingAdmissionPolicy["spec"]>;
export type Mutation = NonNullable<MutatingAdmissionPolicySpec["mutations"]>[number];

/** The v1beta1 kind, which is the storage version. */
export const mutatingAdmissionPolicyKind = defineKind<typeof MutatingAdmissionPolicy>({
  group: "admissionregistration.k8s.io",
  version: "v1beta1",
  kind: "MutatingAdmissionPolicy",
  plural: "mutatingadmissionpolicies",
  singular: "mutatingadmissionpolicy",
  categories: ["api-extensions"],
  namespaced: false,
  schema: MutatingAdmissionPolicy,
  versions: mutatingPolicyVersions("mutatingadmissionpolicies"),
  generation: true,
  columns: [
    nameColumn,
    {
      name: "Mutations",
      type: "integer",
      description: "The number of mutations.",
      cell: ({ spec }) => (spec.mutations ?? []).length,
    },
    {
      name: "ParamKind",
      type: "string",
      description: "The kind of objects that the policy's parameters come from.",
      cell: ({ spec }) => paramKindText(spec.paramKind),
    },
    ageColumn,
  ],
  defaults({ spec }) {
    if (spec === undefined) return;
    spec.failurePolicy ??= "Fail";
    setMatchResourcesDefaults(spec.matchConstraints);
  },
  validate({ spec = {} }) {
    const errors = validatePolicy(spec);
    errors.push(...checkOneOf(spec.reinvocationPolicy, ["IfNeeded", "Never"], "spec.reinvocationPolicy", "required"));
    for (const [index, { operations = [] }] of (spec.matchConstraints?.resourceRules ?? []).entries())
      if (operations.includes("DELETE")) {
        const at = `spec.matchConstraints.resourceRules[${index}].operations[${operations.indexOf("DELETE")}]`;
        errors.push(notSupportedValue(at, "DELETE", ["*", "CONNECT", "CREATE", "UPDATE"]));
      }
    return [...errors, ...validateMutations(spec.mutations ?? [])];
  },
});

export const mutatingAdmissionPolicyV1Kind = defineKind<typeof MutatingAdmissionPolicy>({
  ...mutatingAdmissionPolicyKind,
  version: "v1",
  schema: schemaOf("v1"),
});

const fieldByPatchType = { ApplyConfiguration: "applyConfiguration", JSONPatch: "jsonPatch" } as const;

function validateMutations(mutations: readonly DeepReadonly<Mutation>[]): Errors {
  if (mutations.length === 0) return [requiredValue("spec.mutations", "mutations must contain at least one item")];
  return mutations.flatMap((mutation, index) => {
    const path = `spec.mutations[${index}]`;
    const { patchType } = mutation;
    const errors = checkOneOf(patchType, Object.keys(fieldByPatchType), `${path}.patchType`, "required");
    for (const [type, field] of Object.entries(fieldByPatchType)) {
      const expression = mutation[field]?.expression ?? "";
      if (type !== patchType && mutation[field] !== undefined)
        errors.push(forbiddenValue(`${path}.${field}`, `${field} must not be set when patchType is ${patchType}`));
      if (type === patchType && mutation[field] === undefined)
        errors.push(requiredValue(`${path}.${field}`, `${field} must be set when patchType is ${patchType}`));
      else if (type === patchType && expression.trim() === "")
        errors.push(requiredValue(`${path}.${field}.expression`, "expression is not specified"));
    }
    return errors;
  });
}
