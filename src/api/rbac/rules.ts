/** Matches RBAC rules against requests, and formats rules as Kubernetes does. */
import { coversPath, coversResource, includesOrWildcard, type Rule } from "../../kinds/rbac/grants.ts";
import type { Attributes } from "../authorization.ts";

const emptyList: readonly string[] = [];

export function ruleAllows(rule: Rule, attributes: Attributes): boolean {
  if (!includesOrWildcard(rule.verbs, attributes.verb)) return false;
  if ("path" in attributes) return coversPath(rule.nonResourceURLs ?? emptyList, attributes.path);
  const { group, resource, subresource, name = "" } = attributes;
  const resourcePath = subresource === undefined || subresource === "" ? resource : `${resource}/${subresource}`;
  return (
    includesOrWildcard(rule.apiGroups ?? emptyList, group) &&
    coversResource(rule.resources ?? emptyList, resourcePath) &&
    (!rule.resourceNames?.length || rule.resourceNames.includes(name))
  );
}

/** Formats a rule as Kubernetes does: `{APIGroups:[""], Resources:["pods"], Verbs:["get" "list"]}`. */
export function ruleText({ apiGroups, resources, nonResourceURLs, resourceNames, verbs }: Rule): string {
  const parts = Object.entries({
    APIGroups: apiGroups,
    Resources: resources,
    NonResourceURLs: nonResourceURLs,
    ResourceNames: resourceNames,
    Verbs: verbs,
  }).flatMap(([label, list]) => (list?.length ? [`${label}:${formatGoList(list)}`] : []));
  return `{${parts.join(", ")}}`;
}

/** Formats a list of strings like Go's %q. */
export function formatGoList(list: readonly string[]): string {
  return `[${list.map((text) => JSON.stringify(text)).join(" ")}]`;
}
