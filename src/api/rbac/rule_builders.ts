/** Shorthand for writing RBAC rules. Lists are space-separated strings, and rules are built on demand. */
import type { PolicyRule } from "../../kinds/rbac/policy_rule.ts";

/** A function that builds an RBAC rule. Each call returns a new object, which the caller may modify. */
export type RuleSpec = () => PolicyRule;

export const allVerbs = "*";
export const read = "get list watch";
export const write = "create update patch delete deletecollection";
export const readWrite = `${read} ${write}`;

const splitAndSort = (text: string) => text.split(" ").sort();

/**
 * Returns a factory for a rule that allows `verbs` on `resources`. `apiGroups` is space-separated, and "" is the core
 * group.
 */
export function allow(verbs: string, group: string, resources: string): RuleSpec {
  return () => ({ verbs: splitAndSort(verbs), apiGroups: splitAndSort(group), resources: splitAndSort(resources) });
}

export function allowNamed(verbs: string, group: string, resource: string, name: string): RuleSpec {
  return () => ({ ...allow(verbs, group, resource)(), resourceNames: [name] });
}

export function allowPaths(verbs: string, urls: string): RuleSpec {
  return () => ({ verbs: splitAndSort(verbs), nonResourceURLs: splitAndSort(urls) });
}

/** Allows recording events through either API group. */
export const eventsRule: RuleSpec = () => ({
  verbs: ["create", "patch", "update"],
  apiGroups: ["", "events.k8s.io"],
  resources: ["events"],
});
