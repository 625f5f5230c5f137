import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type Infer, message, optional, string } from "../schema.ts";
import { mutatingPolicyVersions, type PolicyVersion, policyMessages } from "./policy_messages.ts";
import { paramRefText, setMatchResourcesDefaults, validateBinding } from "./policy_validation.ts";

function schemaOf(version: PolicyVersion) {
  const schemaPrefix = `io.k8s.api.admissionregistration.${version}`;
  const { MatchResources, ParamRef } = policyMessages(version);

  const MutatingAdmissionPolicyBindingSpec = message(`${schemaPrefix}.MutatingAdmissionPolicyBindingSpec`, {
    matchResources: optional(3, MatchResources),
    paramRef: optional(2, ParamRef),
    policyName: optional(1, string),
  });

  return message(`${schemaPrefix}.MutatingAdmissionPolicyBinding`, {
    apiVersion: optional([], string),
    kind: optional([], string),
    metadata: optional(1, ObjectMeta),
    spec: optional(2, MutatingAdmissionPolicyBindingSpec),
  });
}

export const MutatingAdmissionPolicyBinding = schemaOf("v1beta1");
export type MutatingAdmissionPolicyBinding = Infer<typeof MutatingAdmissionPolicyBinding>;
export type MutatingAdmissionPolicyBindingSpec = NonNullable<MutatingAdmissionPolicyBinding["spec"]>;

/** The v1beta1 kind, which is the storage version. */
export const mutatingAdmissionPolicyBindingKind = defineKind<typeof MutatingAdmissionPolicyBinding>({
  group: "admissionregistration.k8s.io",
  version: "v1beta1",
  kind: "MutatingAdmissionPolicyBinding",
  plural: "mutatingadmissionpolicybindings",
  singular: "mutatingadmissionpolicybinding",
  categories: ["api-extensions"],
  namespaced: false,
  schema: MutatingAdmissionPolicyBinding,
  versions: mutatingPolicyVersions("mutatingadmissionpolicybindings"),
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
  validate: ({ spec = {} }) => validateBinding(spec),
});

export const mutatingAdmissionPolicyBindingV1Kind = defineKind<typeof MutatingAdmissionPolicyBinding>({
  ...mutatingAdmissionPolicyBindingKind,
  version: "v1",
  schema: schemaOf("v1"),
});
