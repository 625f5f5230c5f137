import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { checkOneOf } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type FieldError, forbiddenValue, invalidValue, requiredValue } from "../meta/status_error.ts";
import { boolean, type Infer, int32, list, message, optional, required, string, time } from "../schema.ts";

export const FlowDistinguisherMethod = message("io.k8s.api.flowcontrol.v1.FlowDistinguisherMethod", {
  type: required(1, string),
});
export type FlowDistinguisherMethod = Infer<typeof FlowDistinguisherMethod>;

export const PriorityLevelConfigurationReference = message(
  "io.k8s.api.flowcontrol.v1.PriorityLevelConfigurationReference",
  {
    name: required(1, string),
  },
);
export type PriorityLevelConfigurationReference = Infer<typeof PriorityLevelConfigurationReference>;

export const NonResourcePolicyRule = message("io.k8s.api.flowcontrol.v1.NonResourcePolicyRule", {
  nonResourceURLs: required(6, list(string), { listType: "set" }),
  verbs: required(1, list(string), { listType: "set" }),
});
export type NonResourcePolicyRule = Infer<typeof NonResourcePolicyRule>;

export const ResourcePolicyRule = message("io.k8s.api.flowcontrol.v1.ResourcePolicyRule", {
  apiGroups: required(2, list(string), { listType: "set" }),
  clusterScope: optional(4, boolean),
  namespaces: optional(5, list(string), { listType: "set" }),
  resources: required(3, list(string), { listType: "set" }),
  verbs: required(1, list(string), { listType: "set" }),
});
export type ResourcePolicyRule = Infer<typeof ResourcePolicyRule>;

export const GroupSubject = message("io.k8s.api.flowcontrol.v1.GroupSubject", {
  name: required(1, string),
});
export type GroupSubject = Infer<typeof GroupSubject>;

export const ServiceAccountSubject = message("io.k8s.api.flowcontrol.v1.ServiceAccountSubject", {
  name: required(2, string),
  namespace: required(1, string),
});
export type ServiceAccountSubject = Infer<typeof ServiceAccountSubject>;

export const UserSubject = message("io.k8s.api.flowcontrol.v1.UserSubject", {
  name: required(1, string),
});
export type UserSubject = Infer<typeof UserSubject>;

export const Subject = message("io.k8s.api.flowcontrol.v1.Subject", {
  group: optional(3, GroupSubject),
  kind: required(1, string),
  serviceAccount: optional(4, ServiceAccountSubject),
  user: optional(2, UserSubject),
});
export type Subject = Infer<typeof Subject>;

export const PolicyRulesWithSubjects = message("io.k8s.api.flowcontrol.v1.PolicyRulesWithSubjects", {
  nonResourceRules: optional(3, list(NonResourcePolicyRule), { listType: "atomic" }),
  resourceRules: optional(2, list(ResourcePolicyRule), { listType: "atomic" }),
  subjects: required(1, list(Subject), { listType: "atomic" }),
});
export type PolicyRulesWithSubjects = Infer<typeof PolicyRulesWithSubjects>;

export const FlowSchemaSpec = message("io.k8s.api.flowcontrol.v1.FlowSchemaSpec", {
  distinguisherMethod: optional(3, FlowDistinguisherMethod),
  matchingPrecedence: optional(2, int32),
  priorityLevelConfiguration: required(1, PriorityLevelConfigurationReference),
  rules: optional(4, list(PolicyRulesWithSubjects), { listType: "atomic" }),
});
export type FlowSchemaSpec = Infer<typeof FlowSchemaSpec>;

export const FlowSchemaCondition = message("io.k8s.api.flowcontrol.v1.FlowSchemaCondition", {
  lastTransitionTime: optional(3, time),
  message: optional(5, string),
  reason: optional(4, string),
  status: optional(2, string),
  type: optional(1, string),
});
export type FlowSchemaCondition = Infer<typeof FlowSchemaCondition>;

export const FlowSchemaStatus = message("io.k8s.api.flowcontrol.v1.FlowSchemaStatus", {
  conditions: optional(1, list(FlowSchemaCondition), {
    patchMergeKey: "type",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["type"],
  }),
});
export type FlowSchemaStatus = Infer<typeof FlowSchemaStatus>;

export const FlowSchema = message("io.k8s.api.flowcontrol.v1.FlowSchema", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, FlowSchemaSpec),
  status: optional(3, FlowSchemaStatus),
});
export type FlowSchema = Infer<typeof FlowSchema>;

const emptySpec: FlowSchemaSpec = { priorityLevelConfiguration: { name: "" } };

/** Assigns requests to a priority level, and specifies how they are divided into flows. */
export const flowSchemaKind = defineKind<typeof FlowSchema>({
  group: "flowcontrol.apiserver.k8s.io",
  version: "v1",
  kind: "FlowSchema",
  plural: "flowschemas",
  singular: "flowschema",
  namespaced: false,
  schema: FlowSchema,
  status: true,
  generation: true,
  columns: [
    nameColumn,
    {
      name: "PriorityLevel",
      type: "string",
      description: "The priority level of the requests that match.",
      cell: ({ spec }) => spec.priorityLevelConfiguration.name,
    },
    {
      name: "MatchingPrecedence",
      type: "integer",
      description: "If several schemas match a request, the one with the lowest number applies.",
      cell: ({ spec }) => spec.matchingPrecedence ?? 0,
    },
    {
      name: "DistinguisherMethod",
      type: "string",
      description: "How flows are distinguished: ByUser or ByNamespace.",
      cell: ({ spec }) => spec.distinguisherMethod?.type ?? "<none>",
    },
    ageColumn,
    {
      name: "MissingPL",
      type: "string",
      description: "Whether the priority level does not exist.",
      cell: ({ status }) => status.conditions?.find(({ type }) => type === "Dangling")?.status ?? "?",
    },
  ],
  defaults({ spec }) {
    if (spec) spec.matchingPrecedence ||= 1000;
  },
  validate({ metadata = {}, spec = emptySpec }) {
    const errors: FieldError[] = [];
    const { matchingPrecedence = 1000, distinguisherMethod, priorityLevelConfiguration, rules = [] } = spec;
    const at = "spec.matchingPrecedence";
    if (matchingPrecedence <= 0) errors.push(invalidValue(at, matchingPrecedence, "must be a positive value"));
    if (matchingPrecedence > 10000) errors.push(invalidValue(at, matchingPrecedence, "must not be greater than 10000"));
    if (matchingPrecedence === 1 && metadata.name !== "exempt")
      errors.push(invalidValue(at, 1, "only the schema named 'exempt' may have matchingPrecedence 1"));
    if (distinguisherMethod)
      errors.push(
        ...checkOneOf(distinguisherMethod.type, ["ByNamespace", "ByUser"], "spec.distinguisherMethod.type", "required"),
      );
    if (priorityLevelConfiguration.name === "")
      errors.push(requiredValue("spec.priorityLevelConfiguration.name", "must reference a priority level"));
    for (const [index, rule] of rules.entries()) errors.push(...validateRule(rule, `spec.rules[${index}]`));
    return errors;
  },
});

function validateRule(rule: PolicyRulesWithSubjects, at: string): FieldError[] {
  const { subjects, resourceRules = [], nonResourceRules = [] } = rule;
  const errors: FieldError[] = [];
  if (subjects.length === 0) errors.push(requiredValue(`${at}.subjects`, "subjects must contain at least one value"));
  for (const [index, subject] of subjects.entries())
    errors.push(...validateSubject(subject, `${at}.subjects[${index}]`));
  if (resourceRules.length === 0 && nonResourceRules.length === 0)
    errors.push(requiredValue(at, "at least one of resourceRules and nonResourceRules has to be non-empty"));
  const requireNonEmpty = (values: readonly string[], path: string) =>
    values.length === 0 ? [requiredValue(path)] : [];
  for (const [index, { verbs, apiGroups, resources, namespaces = [], clusterScope }] of resourceRules.entries()) {
    const path = `${at}.resourceRules[${index}]`;
    errors.push(
      ...requireNonEmpty(verbs, `${path}.verbs`),
      ...requireNonEmpty(apiGroups, `${path}.apiGroups`),
      ...requireNonEmpty(resources, `${path}.resources`),
    );
    if (namespaces.length === 0 && !clusterScope)
      errors.push(
        requiredValue(
          `${path}.namespaces`,
          "resource rules that are not cluster scoped must supply at least one namespace",
        ),
      );
  }
  for (const [index, { verbs, nonResourceURLs }] of nonResourceRules.entries()) {
    const path = `${at}.nonResourceRules[${index}]`;
    errors.push(
      ...requireNonEmpty(verbs, `${path}.verbs`),
      ...requireNonEmpty(nonResourceURLs, `${path}.nonResourceURLs`),
    );
  }
  return errors;
}

/** Checks that a subject sets only the field that matches its kind. */
function validateSubject(subject: Subject, at: string): FieldError[] {
  const fields = { Group: "group", ServiceAccount: "serviceAccount", User: "user" } as const;
  const errors = checkOneOf(subject.kind, Object.keys(fields), `${at}.kind`, "required");
  if (errors.length > 0) return errors;
  for (const [kind, field] of Object.entries(fields)) {
    const value = subject[field];
    if (kind === subject.kind) {
      if (value === undefined)
        errors.push(requiredValue(`${at}.${field}`, `${field} is required when subject kind is '${kind}'`));
      else if (value.name === "") errors.push(requiredValue(`${at}.${field}.name`));
    } else if (value !== undefined)
      errors.push(forbiddenValue(`${at}.${field}`, `${field} is forbidden when subject kind is not '${kind}'`));
  }
  return errors;
}
