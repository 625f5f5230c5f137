import type { Versions } from "../kind.ts";
import { LabelSelector } from "../meta/meta.ts";
import { type Infer, list, message, optional, required, string } from "../schema.ts";

export type PolicyVersion = "v1" | "v1beta1";

const mergeByName = {
  patchMergeKey: "name",
  patchStrategy: "merge",
  listType: "map",
  listMapKeys: ["name"],
} as const;
const atomic = { listType: "atomic" } as const;

/** Builds the message schemas that validating and mutating policies share, for one API version. */
function messagesOf(version: PolicyVersion) {
  const qualifiedName = (short: string) => `io.k8s.api.admissionregistration.${version}.${short}`;
  const NamedRuleWithOperations = message(
    qualifiedName("NamedRuleWithOperations"),
    {
      apiGroups: optional([2, 2, 1], list(string), atomic),
      apiVersions: optional([2, 2, 2], list(string), atomic),
      operations: optional([2, 1], list(string), atomic),
      resourceNames: optional(1, list(string), atomic),
      resources: optional([2, 2, 3], list(string), atomic),
      scope: optional([2, 2, 4], string),
    },
    { mapType: "atomic" },
  );
  const MatchResources = message(
    qualifiedName("MatchResources"),
    {
      excludeResourceRules: optional(4, list(NamedRuleWithOperations), atomic),
      matchPolicy: optional(7, string),
      namespaceSelector: optional(1, LabelSelector),
      objectSelector: optional(2, LabelSelector),
      resourceRules: optional(3, list(NamedRuleWithOperations), atomic),
    },
    { mapType: "atomic" },
  );
  const ParamKind = message(
    qualifiedName("ParamKind"),
    { apiVersion: optional(1, string), kind: optional(2, string) },
    { mapType: "atomic" },
  );
  const ParamRef = message(
    qualifiedName("ParamRef"),
    {
      name: optional(1, string),
      namespace: optional(2, string),
      parameterNotFoundAction: optional(4, string),
      selector: optional(3, LabelSelector),
    },
    { mapType: "atomic" },
  );
  const MatchCondition = message(qualifiedName("MatchCondition"), {
    expression: required(2, string),
    name: required(1, string),
  });
  const Variable = message(
    qualifiedName("Variable"),
    { expression: required(2, string), name: required(1, string) },
    { mapType: "atomic" },
  );
  return {
    MatchResources,
    ParamKind,
    ParamRef,
    MatchCondition,
    Variable,
    NamedRuleWithOperations,
    mergeByName,
    atomic,
  };
}

const messages = { v1: messagesOf("v1"), v1beta1: messagesOf("v1beta1") };

export const policyMessages = (version: PolicyVersion): Messages => messages[version];

/**
 * Returns the version conversion for a mutating policy or its binding. v1 and v1beta1 have the same fields. Objects are
 * stored as v1beta1, as 0.6.0 stores them.
 */
export function mutatingPolicyVersions(plural: string): Versions {
  const group = "admissionregistration.k8s.io";
  return {
    group,
    plural,
    storedVersion: `${group}/v1beta1`,
    convert: (objects, apiVersion) =>
      objects.map((object) => (object.apiVersion === apiVersion ? object : { ...object, apiVersion })),
  };
}

type Messages = ReturnType<typeof messagesOf>;
export type MatchResources = Infer<Messages["MatchResources"]>;
export type NamedRuleWithOperations = Infer<Messages["NamedRuleWithOperations"]>;
export type ParamKind = Infer<Messages["ParamKind"]>;
export type ParamRef = Infer<Messages["ParamRef"]>;
export type Variable = Infer<Messages["Variable"]>;
