import { LabelSelector } from "../meta/meta.ts";
import { type Infer, list, message, optional, required, string } from "../schema.ts";

const byName = {
  patchMergeKey: "name",
  patchStrategy: "merge",
  listType: "map",
  listMapKeys: ["name"],
} as const;
const atomic = { listType: "atomic" } as const;

/** What validating policies (v1) and mutating ones (v1beta1) have in common, under each version's names. */
export function policyMessages(version: "v1" | "v1beta1") {
  const name = (short: string) => `io.k8s.api.admissionregistration.${version}.${short}`;
  const NamedRuleWithOperations = message(
    name("NamedRuleWithOperations"),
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
    name("MatchResources"),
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
    name("ParamKind"),
    { apiVersion: optional(1, string), kind: optional(2, string) },
    { mapType: "atomic" },
  );
  const ParamRef = message(
    name("ParamRef"),
    {
      name: optional(1, string),
      namespace: optional(2, string),
      parameterNotFoundAction: optional(4, string),
      selector: optional(3, LabelSelector),
    },
    { mapType: "atomic" },
  );
  const MatchCondition = message(name("MatchCondition"), {
    expression: required(2, string),
    name: required(1, string),
  });
  const Variable = message(
    name("Variable"),
    { expression: required(2, string), name: required(1, string) },
    { mapType: "atomic" },
  );
  return { MatchResources, ParamKind, ParamRef, MatchCondition, Variable, NamedRuleWithOperations, byName, atomic };
}

type Messages = ReturnType<typeof policyMessages>;
export type MatchResources = Infer<Messages["MatchResources"]>;
export type NamedRuleWithOperations = Infer<Messages["NamedRuleWithOperations"]>;
export type ParamKind = Infer<Messages["ParamKind"]>;
export type ParamRef = Infer<Messages["ParamRef"]>;
export type Variable = Infer<Messages["Variable"]>;
