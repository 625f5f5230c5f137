/** Shorthand for writing RBAC rules. Lists are space-separated strings, and rules are built on demand. */
import type { PolicyRule } from "../../kinds/rbac/policy_rule.ts";

/** Makes the rule anew, so that who gets it may keep and change it. */
export type RuleSpec = () => PolicyRule;

export const allVerbs = "*";
export const read = "get list watch";
export const write = "create update patch delete deletecollection";
export const readWrite = `${read} ${write}`;

const sorted = (text: string) => text.split(" ").sort();

/** `group` "" is the core group; several are separated by spaces. */
export function on(verbs: string, group: string, resources: string): RuleSpec {
  return () => ({ verbs: sorted(verbs), apiGroups: sorted(group), resources: sorted(resources) });
}

export function onNamed(verbs: string, group: string, resource: string, name: string): RuleSpec {
  return () => ({ ...on(verbs, group, resource)(), resourceNames: [name] });
}

export function paths(verbs: string, urls: string): RuleSpec {
  return () => ({ verbs: sorted(verbs), nonResourceURLs: sorted(urls) });
}

/** Everybody who says what happens says it in events of either group. */
export const eventsRule: RuleSpec = () => ({
  verbs: ["create", "patch", "update"],
  apiGroups: ["", "events.k8s.io"],
  resources: ["events"],
});
