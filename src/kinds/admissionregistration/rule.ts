import type { Errors } from "../machinery/validation.ts";
import { invalidValue, notSupportedValue, requiredValue } from "../meta/status_error.ts";
import { type DeepReadonly, type Infer, list, message, optional, string } from "../schema.ts";

/** The requests that a webhook or policy applies to. */
export const RuleWithOperations = message("io.k8s.api.admissionregistration.v1.RuleWithOperations", {
  apiGroups: optional([2, 1], list(string), { listType: "atomic" }),
  apiVersions: optional([2, 2], list(string), { listType: "atomic" }),
  operations: optional(1, list(string), { listType: "atomic" }),
  resources: optional([2, 3], list(string), { listType: "atomic" }),
  scope: optional([2, 4], string),
});
export type RuleWithOperations = Infer<typeof RuleWithOperations>;

const operations: readonly string[] = ["*", "CONNECT", "CREATE", "DELETE", "UPDATE"];
const scopes: readonly string[] = ["*", "Cluster", "Namespaced"];

export function setRuleDefaults(rule: RuleWithOperations): void {
  rule.scope ??= "*";
}

export function validateRule(rule: DeepReadonly<RuleWithOperations>, path: string): Errors {
  const { apiGroups = [], apiVersions = [], resources = [], scope } = rule;
  const errors = checkWildcardList(rule.operations ?? [], `${path}.operations`, "operations");
  for (const [index, operation] of (rule.operations ?? []).entries())
    if (!operations.includes(operation))
      errors.push(notSupportedValue(`${path}.operations[${index}]`, operation, operations));
  errors.push(...checkWildcardList(apiGroups, `${path}.apiGroups`, "API groups"));
  errors.push(...checkWildcardList(apiVersions, `${path}.apiVersions`, "API versions"));
  for (const [index, version] of apiVersions.entries())
    if (version === "") errors.push(requiredValue(`${path}.apiVersions[${index}]`));
  errors.push(...checkResources(resources, `${path}.resources`));
  if (scope !== undefined && !scopes.includes(scope)) errors.push(notSupportedValue(`${path}.scope`, scope, scopes));
  return errors;
}

function checkWildcardList(values: readonly string[], path: string, description: string): Errors {
  if (values.length === 0) return [requiredValue(path)];
  if (values.length === 1 || !values.includes("*")) return [];
  return [invalidValue(path, values, `if '*' is present, must not specify other ${description}`)];
}

/**
 * Validates a rule's `resources`, whose entries look like "pods", "pods/status", "pods/*" or "*". A wildcard may not be
 * listed together with a name that it covers.
 */
function checkResources(resources: readonly string[], path: string): Errors {
  if (resources.length === 0) return [requiredValue(path)];
  const errors: Errors = [];
  const earlierResources = new Set<string>();
  for (const [index, resource] of resources.entries()) {
    const at = `${path}[${index}]`;
    if (resource === "") errors.push(requiredValue(at));
    const slash = resource.indexOf("/");
    if (slash < 0) continue;
    for (const wildcard of [`${resource.slice(0, slash)}/*`, `*/${resource.slice(slash + 1)}`])
      if (earlierResources.has(wildcard))
        errors.push(invalidValue(at, resource, `if '${wildcard}' is present, must not specify ${resource}`));
    earlierResources.add(resource);
  }
  if (resources.length > 1 && resources.includes("*/*"))
    errors.push(invalidValue(path, resources, "if '*/*' is present, must not specify other resources"));
  if (resources.includes("*") && resources.some((resource) => resource !== "*" && !resource.includes("/")))
    errors.push(
      invalidValue(path, resources, "if '*' is present, must not specify other resources without subresources"),
    );
  return errors;
}
