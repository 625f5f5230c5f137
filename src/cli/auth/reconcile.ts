/** Computes the result and the report of `auth reconcile` for a role or binding. Pure; the messages are kubectl's. */

import type { AnyMeta, AnyObject } from "../../client/rest/object.ts";
import { checkMessage } from "../../kinds/machinery/check.ts";
import { ClusterRole } from "../../kinds/rbac/cluster_role.ts";
import { ClusterRoleBinding } from "../../kinds/rbac/cluster_role_binding.ts";
import { missingGrants, type Rule, ruleOfGrant } from "../../kinds/rbac/grants.ts";
import type { PolicyRule } from "../../kinds/rbac/policy_rule.ts";
import type { Subject } from "../../kinds/rbac/subject.ts";
import { equalJson } from "../../lib/json/fields.ts";

const autoupdate = "rbac.authorization.kubernetes.io/autoupdate";

export interface Reconciliation {
  readonly object: AnyObject;
  /** "recreate" is needed if a binding's roleRef differs, because roleRef is immutable. */
  readonly operation: "none" | "create" | "update" | "recreate";
  /** The existing object has the annotation autoupdate: "false", so it must not be changed. */
  readonly isProtected: boolean;
  /** Report lines that list the missing entries that were added and the extra entries that were removed. */
  readonly notes: readonly string[];
}

export interface Removals {
  readonly removeExtraPermissions?: boolean | undefined;
  readonly removeExtraSubjects?: boolean | undefined;
}

/** `existing` is undefined if the object does not exist yet. */
export function reconcile(wanted: AnyObject, present: AnyObject | undefined, removals: Removals): Reconciliation {
  const isBinding = wanted.kind?.endsWith("Binding") === true;
  const { object, operation, missing, extra } = isBinding
    ? reconcileBinding(wanted, present, removals.removeExtraSubjects === true)
    : reconcileRole(wanted, present, removals.removeExtraPermissions === true);
  const what = isBinding ? "subjects" : "rules";
  const part = (title: string, texts: readonly string[]) =>
    texts.length === 0 ? [] : [`\t${title}:`, ...texts.map((text) => `\t\t${text}`)];
  return {
    object,
    operation,
    isProtected: present?.metadata?.annotations?.[autoupdate] === "false",
    notes: [...part(`missing ${what} added`, missing), ...part(`extra ${what} removed`, extra)],
  };
}

interface Result extends Pick<Reconciliation, "object" | "operation"> {
  readonly missing: readonly string[];
  readonly extra: readonly string[];
}

function reconcileRole(wanted: AnyObject, present: AnyObject | undefined, removeExtra: boolean): Result {
  const { rules: wantedRules, aggregationRule } = checkMessage(ClusterRole, wanted).object;
  const rules = wantedRules ?? [];
  if (present === undefined) return { object: wanted, operation: "create", missing: rules.map(ruleText), extra: [] };
  const old = checkMessage(ClusterRole, present).object;
  const oldRules = old.rules ?? [];
  // A controller fills in the rules of an aggregated role, so they are not compared.
  const compares = old.aggregationRule === undefined;
  const missing = compares ? missingGrants(oldRules, rules).map(ruleOfGrant) : [];
  const extra = compares && removeExtra ? missingGrants(rules, oldRules).map(ruleOfGrant) : [];
  const selectors = aggregationRule?.clusterRoleSelectors ?? [];
  const gathered = removeExtra ? selectors : union(old.aggregationRule?.clusterRoleSelectors, selectors);
  const { aggregationRule: _, ...rest } = present;
  const object = {
    ...rest,
    metadata: mergedMetadata(wanted, present),
    ...(aggregationRule === undefined ? {} : { aggregationRule: { clusterRoleSelectors: gathered } }),
    ...(missing.length + extra.length === 0 ? {} : { rules: removeExtra ? rules : [...oldRules, ...missing] }),
  };
  const operation = equalJson(object, present) ? "none" : "update";
  return { object, operation, missing: missing.map(ruleText), extra: extra.map(ruleText) };
}

function reconcileBinding(wanted: AnyObject, present: AnyObject | undefined, removeExtra: boolean): Result {
  const subjects = subjectsOf(wanted);
  if (present === undefined)
    return { object: wanted, operation: "create", missing: subjects.map(subjectText), extra: [] };
  if (!equalJson(checkMessage(ClusterRoleBinding, wanted).object.roleRef, present.roleRef))
    return { object: wanted, operation: "recreate", missing: [], extra: [] };
  const old = subjectsOf(present);
  const missing = without(subjects, old);
  const extra = removeExtra ? without(old, subjects) : [];
  const object = {
    ...present,
    metadata: mergedMetadata(wanted, present),
    ...(missing.length + extra.length === 0 ? {} : { subjects: removeExtra ? subjects : [...old, ...missing] }),
  };
  const operation = equalJson(object, present) ? "none" : "update";
  return { object, operation, missing: missing.map(subjectText), extra: extra.map(subjectText) };
}

const subjectsOf = (binding: AnyObject): readonly Subject[] =>
  (checkMessage(ClusterRoleBinding, binding).object.subjects ?? []).map((subject) =>
    subject.kind === "ServiceAccount" || subject.apiGroup
      ? subject
      : { ...subject, apiGroup: "rbac.authorization.k8s.io" },
  );

/** Merges labels and annotations. The existing object's values take precedence. */
function mergedMetadata(wanted: AnyObject, present: AnyObject): AnyMeta {
  const merged = { ...present.metadata };
  for (const field of ["labels", "annotations"] as const) {
    const both = { ...wanted.metadata?.[field], ...present.metadata?.[field] };
    if (Object.keys(both).length > 0) merged[field] = both;
  }
  return merged;
}

function without<T>(items: readonly T[], others: readonly T[]): T[] {
  return items.filter((item) => !others.some((other) => equalJson(item, other)));
}

function union<T>(present: readonly T[] = [], wanted: readonly T[]): T[] {
  return [...present, ...without(wanted, present)];
}

const goWords = (list: readonly string[] = []) => `[${list.join(" ")}]`;

/** Formats a rule as Go prints the struct, to match kubectl. */
function ruleText({ verbs, apiGroups, resources, resourceNames, nonResourceURLs }: Rule | PolicyRule): string {
  const [groups, names] = [goWords(apiGroups), goWords(resourceNames)];
  return `{Verbs:${goWords(verbs)} APIGroups:${groups} Resources:${goWords(resources)} ResourceNames:${names} NonResourceURLs:${goWords(nonResourceURLs)}}`;
}

function subjectText({ kind, apiGroup = "", name, namespace = "" }: Subject): string {
  return `{Kind:${kind} APIGroup:${apiGroup} Name:${name} Namespace:${namespace}}`;
}
