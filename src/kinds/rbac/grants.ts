/**
 * Expands RBAC rules to grants (one verb on one resource or URL path), and checks whether one set of rules covers
 * another.
 */
import type { DeepReadonly } from "../schema.ts";
import type { PolicyRule } from "./policy_rule.ts";

export type Rule = DeepReadonly<PolicyRule>;

const emptyList: readonly string[] = [];

export function includesOrWildcard(list: readonly string[], requested: string): boolean {
  return list.includes(requested) || list.includes("*");
}

/**
 * Whether a rule's resource list covers `resourcePath` (a resource or "resource/subresource"). The entry "*" covers
 * every resource and subresource. An entry can also use "*" for the resource part only, for example to cover the scale
 * subresource of every resource.
 */
export function coversResource(list: readonly string[], resourcePath: string): boolean {
  if (includesOrWildcard(list, resourcePath)) return true;
  const slash = resourcePath.indexOf("/");
  return slash > 0 && list.includes(`*${resourcePath.slice(slash)}`);
}

export function coversPath(list: readonly string[], path: string): boolean {
  return list.some(
    (pattern) => pattern === path || (pattern.endsWith("*") && path.startsWith(trimTrailingStars(pattern))),
  );
}

/** Removes trailing stars with a loop, because a regular expression would take quadratic time. */
function trimTrailingStars(text: string): string {
  let end = text.length;
  while (text[end - 1] === "*") end--;
  return text.slice(0, end);
}

/** Permission for one verb on one target. The target is a non-resource URL path or a resource. */
export type Grant =
  | { readonly verb: string; readonly path: string }
  | { readonly verb: string; readonly group: string; readonly resource: string; readonly name: string | undefined };

/**
 * The maximum number of grants to check. A rule expands to the product of its lists, so a small role could otherwise
 * require billions of comparisons.
 */
const maxGrants = 50_000;

export class TooManyGrants extends Error {
  override readonly name = "TooManyGrants";
}

/**
 * Returns the grants that the `requested` rules allow but the `held` rules do not. Throws TooManyGrants if there are
 * too many grants to check.
 */
export function missingGrants(held: readonly Rule[], requested: readonly Rule[]): Grant[] {
  const missing: Grant[] = [];
  let count = 0;
  for (const rule of requested)
    for (const grant of grantsOf(rule)) {
      if (++count > maxGrants)
        throw new TooManyGrants(`more than ${maxGrants} combinations of verb, group and resource`);
      if (!held.some((heldRule) => covers(heldRule, grant))) missing.push(grant);
    }
  return missing;
}

function* grantsOf(rule: Rule): Generator<Grant> {
  const names = rule.resourceNames?.length ? rule.resourceNames : [undefined];
  for (const path of rule.nonResourceURLs ?? emptyList) for (const verb of rule.verbs) yield { verb, path };
  for (const group of rule.apiGroups ?? emptyList)
    for (const resource of rule.resources ?? emptyList)
      for (const verb of rule.verbs) for (const name of names) yield { verb, group, resource, name };
}

function covers(heldRule: Rule, grant: Grant): boolean {
  if (!includesOrWildcard(heldRule.verbs, grant.verb)) return false;
  if ("path" in grant) return coversPath(heldRule.nonResourceURLs ?? emptyList, grant.path);
  return (
    includesOrWildcard(heldRule.apiGroups ?? emptyList, grant.group) &&
    coversResource(heldRule.resources ?? emptyList, grant.resource) &&
    (!heldRule.resourceNames?.length || (grant.name !== undefined && heldRule.resourceNames.includes(grant.name)))
  );
}

/** Combines grants into rules: one rule for each target, with all of its verbs. */
export function rulesOfGrants(grants: readonly Grant[]): Rule[] {
  const rules = new Map<string, { verbs: string[]; rule: Omit<Rule, "verbs"> }>();
  for (const grant of grants) {
    const { verb, ...target } = grant;
    const key = JSON.stringify(target);
    const existing = rules.get(key);
    if (existing) {
      if (!existing.verbs.includes(verb)) existing.verbs.push(verb);
    } else rules.set(key, { verbs: [verb], rule: targetOf(grant) });
  }
  return [...rules.values()].map(({ verbs, rule }) => ({ ...rule, verbs }));
}

export function ruleOfGrant(grant: Grant): PolicyRule {
  return { ...targetOf(grant), verbs: [grant.verb] };
}

function targetOf(grant: Grant): Omit<PolicyRule, "verbs"> {
  if ("path" in grant) return { nonResourceURLs: [grant.path] };
  const { group, resource, name } = grant;
  return { apiGroups: [group], resources: [resource], ...(name === undefined ? {} : { resourceNames: [name] }) };
}
