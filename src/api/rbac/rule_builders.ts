/** Shorthand for writing RBAC rules. Lists are space-separated strings, and rules are built on demand. */
import type { PolicyRule } from "../../kinds/rbac/policy_rule.ts";

/** A function that builds an RBAC rule. Each call returns a new object, which the caller may modify. */
export type RuleSpec = () => PolicyRule;

export const allVerbs = "*";
export const read = "get list watch";
export const write = "create update patch delete deletecollection";
export const readWrite = `${read} ${write}`;

const sortedWords = (text: string) => text.split(" ").sort();

/** Builds a rule that allows `verbs` on `resources`. `group` is "" for the core group, and may list several groups. */
export function on(verbs: string, group: string, resources: string): RuleSpec {
  return () => ({ verbs: sortedWords(verbs), apiGroups: sortedWords(group), resources: sortedWords(resources) });
}

export function onNamed(verbs: string, group: string, resource: string, name: string): RuleSpec {
  return () => ({ ...on(verbs, group, resource)(), resourceNames: [name] });
}

export function paths(verbs: string, urls: string): RuleSpec {
  return () => ({ verbs: sortedWords(verbs), nonResourceURLs: sortedWords(urls) });
}

/** Allows recording events through either API group. */
export const eventsRule: RuleSpec = () => ({
  verbs: ["create", "patch", "update"],
  apiGroups: ["", "events.k8s.io"],
  resources: ["events"],
});
