import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import type { Errors } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { duplicateValue, invalidValue, notSupportedValue, requiredValue } from "../meta/status_error.ts";
import { type Infer, list, message, optional, string } from "../schema.ts";
import { policyMessages } from "./policy_messages.ts";
import { paramRefText, setMatchResourcesDefaults, validateBinding } from "./policy_validation.ts";

const { MatchResources, ParamRef } = policyMessages("v1");

export const ValidatingAdmissionPolicyBindingSpec = message(
  "io.k8s.api.admissionregistration.v1.ValidatingAdmissionPolicyBindingSpec",
  {
    matchResources: optional(3, MatchResources),
    paramRef: optional(2, ParamRef),
    policyName: optional(1, string),
    validationActions: optional(4, list(string), { listType: "set" }),
  },
);
export type ValidatingAdmissionPolicyBindingSpec = Infer<typeof ValidatingAdmissionPolicyBindingSpec>;

export const ValidatingAdmissionPolicyBinding = message(
  "io.k8s.api.admissionregistration.v1.ValidatingAdmissionPolicyBinding",
  {
    apiVersion: optional([], string),
    kind: optional([], string),
    metadata: optional(1, ObjectMeta),
    spec: optional(2, ValidatingAdmissionPolicyBindingSpec),
  },
);
export type ValidatingAdmissionPolicyBinding = Infer<typeof ValidatingAdmissionPolicyBinding>;

export const validatingAdmissionPolicyBindingKind = defineKind<typeof ValidatingAdmissionPolicyBinding>({
  group: "admissionregistration.k8s.io",
  version: "v1",
  kind: "ValidatingAdmissionPolicyBinding",
  plural: "validatingadmissionpolicybindings",
  singular: "validatingadmissionpolicybinding",
  categories: ["api-extensions"],
  namespaced: false,
  schema: ValidatingAdmissionPolicyBinding,
  generation: true,
  columns: [
    nameColumn,
    {
      name: "PolicyName",
      type: "string",
      description: "The policy that is bound.",
      cell: ({ spec }) => spec.policyName ?? "",
    },
    {
      name: "ParamRef",
      type: "string",
      description: "Where the policy's parameters come from.",
      cell: ({ spec }) => paramRefText(spec.paramRef),
    },
    ageColumn,
  ],
  defaults: ({ spec }) => setMatchResourcesDefaults(spec?.matchResources),
  validate: ({ spec = {} }) => [...validateBinding(spec), ...validateActions(spec.validationActions ?? [])],
});

const allActions = ["Audit", "Deny", "Warn"];

function validateActions(actions: readonly string[]): Errors {
  const path = "spec.validationActions";
  const errors: Errors = [];
  for (const [index, action] of actions.entries()) {
    if (!allActions.includes(action)) errors.push(notSupportedValue(`${path}[${index}]`, action, allActions));
    if (actions.indexOf(action) < index) errors.push(duplicateValue(`${path}[${index}]`, action));
  }
  if (actions.includes("Deny") && actions.includes("Warn"))
    errors.push(
      invalidValue(
        path,
        actions,
        "must not contain both Deny and Warn (repeating the same validation failure information in the API response and headers serves no purpose)",
      ),
    );
  if (actions.length === 0) errors.push(requiredValue(path, "at least one validation action is required"));
  return errors;
}
