/** Shorthand for writing RBAC rules. Lists are space-separated strings, and rules are built on demand. */
import type { PolicyRule } from "../../kinds/rbac/policy_rule.ts";

/** A function that builds an RBAC rule. Each call returns a new object, which the caller may modify. */
export type RuleFactory = () => PolicyRule;

export const allVerbs = "*";
export const readVerbs = "get list watch";
export const writeVerbs = "create update patch delete deletecollection";
export const readWriteVerbs = `${readVerbs} ${writeVerbs}`;

const splitAndSort = (text: string) => text.split(" ").sort();

/**
 * Returns a factory for a rule that allows `verbs` on `resources`. `apiGroups` is space-separated, and "" is the core
 * group.
 */
export function allow(verbs: string, apiGroups: string, resources: string): RuleFactory {
  return () => ({ verbs: splitAndSort(verbs), apiGroups: splitAndSort(apiGroups), resources: splitAndSort(resources) });
}

export function allowNamed(verbs: string, group: string, resource: string, name: string): RuleFactory {
  return () => ({ ...allow(verbs, group, resource)(), resourceNames: [name] });
}

export function allowPaths(verbs: string, urls: string): RuleFactory {
  return () => ({ verbs: splitAndSort(verbs), nonResourceURLs: splitAndSort(urls) });
}

/** Allows recording events through either API group. */
export const eventsRule: RuleFactory = () => ({
  verbs: ["create", "patch", "update"],
  apiGroups: ["", "events.k8s.io"],
  resources: ["events"],
});
