import type { Errors } from "../machinery/validation.ts";
import { invalidValue, requiredValue } from "../meta/status_error.ts";
import { type DeepReadonly, type Infer, list, message, optional, required, string } from "../schema.ts";

export const PolicyRule = message("io.k8s.api.rbac.v1.PolicyRule", {
  apiGroups: optional(2, list(string), { listType: "atomic" }),
  nonResourceURLs: optional(5, list(string), { listType: "atomic" }),
  resourceNames: optional(4, list(string), { listType: "atomic" }),
  resources: optional(3, list(string), { listType: "atomic" }),
  verbs: required(1, list(string), { listType: "atomic" }),
});
export type PolicyRule = Infer<typeof PolicyRule>;

/**
 * Validates a role's rules. Each rule applies either to resources or to non-resource URLs, and a namespaced role cannot
 * have non-resource URLs.
 */
export function validateRules(rules: DeepReadonly<PolicyRule[]> = [], namespaced: boolean): Errors {
  return rules.flatMap((rule, index) => validateRule(rule, namespaced, `rules[${index}]`));
}

function validateRule(rule: DeepReadonly<PolicyRule>, namespaced: boolean, path: string): Errors {
  const { verbs = [], apiGroups = [], resources = [], resourceNames = [], nonResourceURLs = [] } = rule;
  const errors: Errors = [];
  if (verbs.length === 0) errors.push(requiredValue(`${path}.verbs`, "verbs must contain at least one value"));
  if (nonResourceURLs.length > 0) {
    const reject = (detail: string) => errors.push(invalidValue(`${path}.nonResourceURLs`, nonResourceURLs, detail));
    if (namespaced) reject("namespaced rules cannot apply to non-resource URLs");
    if (apiGroups.length + resources.length + resourceNames.length > 0)
      reject("rules cannot apply to both regular resources and non-resource URLs");
    return errors;
  }
  if (apiGroups.length === 0)
    errors.push(requiredValue(`${path}.apiGroups`, "resource rules must supply at least one api group"));
  if (resources.length === 0)
    errors.push(requiredValue(`${path}.resources`, "resource rules must supply at least one resource"));
  return errors;
}
