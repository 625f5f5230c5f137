/** Matches requests against a FlowSchema. */
import type { FlowSchema, PolicyRulesWithSubjects, Subject } from "../../kinds/flowcontrol/flow_schema.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { Attributes } from "../authorization.ts";
import type { Identity } from "../core.ts";

export function matchesFlowSchema({ spec }: DeepReadonly<FlowSchema>, attributes: Attributes): boolean {
  return spec?.rules?.some((rule) => ruleMatches(rule, attributes)) === true;
}

function ruleMatches(rule: DeepReadonly<PolicyRulesWithSubjects>, attributes: Attributes): boolean {
  if (!rule.subjects.some((subject) => subjectMatches(subject, attributes.identity))) return false;
  const { verb } = attributes;
  if ("path" in attributes) {
    const { path } = attributes;
    return (rule.nonResourceRules ?? []).some(
      ({ verbs, nonResourceURLs }) =>
        matchesAny(verbs, verb) && nonResourceURLs.some((pattern) => pathMatches(pattern, path)),
    );
  }
  const { group, resource, subresource, namespace } = attributes;
  const resourcePath = subresource === undefined || subresource === "" ? resource : `${resource}/${subresource}`;
  return (rule.resourceRules ?? []).some(
    ({ verbs, apiGroups, resources, namespaces = [], clusterScope = false }) =>
      matchesAny(verbs, verb) &&
      matchesAny(apiGroups, group) &&
      matchesAny(resources, resourcePath) &&
      (namespace === undefined || namespace === "" ? clusterScope : matchesAny(namespaces, namespace)),
  );
}

function matchesAny(values: readonly string[], value: string): boolean {
  return values.includes("*") || values.includes(value);
}

function pathMatches(pattern: string, path: string): boolean {
  return pattern === "*" || pattern === path || (pattern.endsWith("/*") && path.startsWith(pattern.slice(0, -1)));
}

function subjectMatches({ kind, user, group, serviceAccount }: DeepReadonly<Subject>, identity: Identity): boolean {
  if (kind === "User") return user?.name === "*" || user?.name === identity.name;
  if (kind === "Group") return group !== undefined && (group.name === "*" || identity.groups.includes(group.name));
  if (serviceAccount === undefined) return false;
  const { namespace, name } = serviceAccount;
  const prefix = `system:serviceaccount:${namespace}:`;
  return name === "*" ? identity.name.startsWith(prefix) : identity.name === prefix + name;
}
