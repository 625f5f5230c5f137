/**
 * Computes how `auth reconcile` changes a role or binding, and what it reports. Does no I/O. The messages match
 * kubectl's.
 */

import type { AnyMeta, AnyObject } from "../../client/rest/object.ts";
import { checkMessage } from "../../kinds/machinery/check.ts";
import { ClusterRole } from "../../kinds/rbac/cluster_role.ts";
import { ClusterRoleBinding } from "../../kinds/rbac/cluster_role_binding.ts";
import { missingGrants, type Rule, ruleOfGrant } from "../../kinds/rbac/grants.ts";
import type { PolicyRule } from "../../kinds/rbac/policy_rule.ts";
import type { Subject } from "../../kinds/rbac/subject.ts";
import { equalJson } from "../../lib/json/fields.ts";

const autoupdateAnnotation = "rbac.authorization.kubernetes.io/autoupdate";

export interface Reconciliation {
  readonly object: AnyObject;
  /** The write that is needed. A binding with a different roleRef needs "recreate", because roleRef is immutable. */
  readonly operation: "none" | "create" | "update" | "recreate";
  /** The existing object has the annotation autoupdate: "false", so it must not be changed. */
  readonly isAutoupdateDisabled: boolean;
  /** The lines to print about the rules or subjects that were added and removed. */
  readonly notes: readonly string[];
}

export interface RemovalFlags {
  readonly removeExtraPermissions?: boolean | undefined;
  readonly removeExtraSubjects?: boolean | undefined;
}

/** Merges the desired role or binding into the existing object. `existing` is undefined if there is none yet. */
export function reconcile(desired: AnyObject, existing: AnyObject | undefined, removals: RemovalFlags): Reconciliation {
  const isBinding = desired.kind?.endsWith("Binding") === true;
  const { object, operation, missing, extra } = isBinding
    ? reconcileBinding(desired, existing, removals.removeExtraSubjects === true)
    : reconcileRole(desired, existing, removals.removeExtraPermissions === true);
  const noun = isBinding ? "subjects" : "rules";
  const section = (title: string, texts: readonly string[]) =>
    texts.length === 0 ? [] : [`\t${title}:`, ...texts.map((text) => `\t\t${text}`)];
  return {
    object,
    operation,
    isAutoupdateDisabled: existing?.metadata?.annotations?.[autoupdateAnnotation] === "false",
    notes: [...section(`missing ${noun} added`, missing), ...section(`extra ${noun} removed`, extra)],
  };
}

interface MergeResult extends Pick<Reconciliation, "object" | "operation"> {
  readonly missing: readonly string[];
  readonly extra: readonly string[];
}

function reconcileRole(desired: AnyObject, existing: AnyObject | undefined, removeExtra: boolean): MergeResult {
  const { rules: desiredRules, aggregationRule } = checkMessage(ClusterRole, desired).object;
  const rules = desiredRules ?? [];
  if (existing === undefined) return { object: desired, operation: "create", missing: rules.map(ruleText), extra: [] };
  const old = checkMessage(ClusterRole, existing).object;
  const oldRules = old.rules ?? [];
  // A controller fills in the rules of an aggregated role, so they are not compared.
  const comparesRules = old.aggregationRule === undefined;
  const missing = comparesRules ? missingGrants(oldRules, rules).map(ruleOfGrant) : [];
  const extra = comparesRules && removeExtra ? missingGrants(rules, oldRules).map(ruleOfGrant) : [];
  const selectors = aggregationRule?.clusterRoleSelectors ?? [];
  const mergedSelectors = removeExtra ? selectors : union(old.aggregationRule?.clusterRoleSelectors, selectors);
  const { aggregationRule: _, ...withoutAggregationRule } = existing;
  const object = {
    ...withoutAggregationRule,
    metadata: mergedMetadata(desired, existing),
    ...(aggregationRule === undefined ? {} : { aggregationRule: { clusterRoleSelectors: mergedSelectors } }),
    ...(missing.length + extra.length === 0 ? {} : { rules: removeExtra ? rules : [...oldRules, ...missing] }),
  };
  const operation = equalJson(object, existing) ? "none" : "update";
  return { object, operation, missing: missing.map(ruleText), extra: extra.map(ruleText) };
}

function reconcileBinding(desired: AnyObject, existing: AnyObject | undefined, removeExtra: boolean): MergeResult {
  const subjects = subjectsOf(desired);
  if (existing === undefined)
    return { object: desired, operation: "create", missing: subjects.map(subjectText), extra: [] };
  if (!equalJson(checkMessage(ClusterRoleBinding, desired).object.roleRef, existing.roleRef))
    return { object: desired, operation: "recreate", missing: [], extra: [] };
  const old = subjectsOf(existing);
  const missing = without(subjects, old);
  const extra = removeExtra ? without(old, subjects) : [];
  const object = {
    ...existing,
    metadata: mergedMetadata(desired, existing),
    ...(missing.length + extra.length === 0 ? {} : { subjects: removeExtra ? subjects : [...old, ...missing] }),
  };
  const operation = equalJson(object, existing) ? "none" : "update";
  return { object, operation, missing: missing.map(subjectText), extra: extra.map(subjectText) };
}

const subjectsOf = (binding: AnyObject): readonly Subject[] =>
  (checkMessage(ClusterRoleBinding, binding).object.subjects ?? []).map((subject) =>
    subject.kind === "ServiceAccount" || subject.apiGroup
      ? subject
      : { ...subject, apiGroup: "rbac.authorization.k8s.io" },
  );

/** Merges labels and annotations. The existing object's values take precedence. */
function mergedMetadata(desired: AnyObject, existing: AnyObject): AnyMeta {
  const merged = { ...existing.metadata };
  for (const field of ["labels", "annotations"] as const) {
    const both = { ...desired.metadata?.[field], ...existing.metadata?.[field] };
    if (Object.keys(both).length > 0) merged[field] = both;
  }
  return merged;
}

function without<T>(items: readonly T[], others: readonly T[]): T[] {
  return items.filter((item) => !others.some((other) => equalJson(item, other)));
}

function union<T>(existing: readonly T[] = [], desired: readonly T[]): T[] {
  return [...existing, ...without(desired, existing)];
}

const goList = (list: readonly string[] = []) => `[${list.join(" ")}]`;

/** Formats a rule as Go prints the struct, to match kubectl. */
function ruleText({ verbs, apiGroups, resources, resourceNames, nonResourceURLs }: Rule | PolicyRule): string {
  const groups = goList(apiGroups);
  const names = goList(resourceNames);
  return `{Verbs:${goList(verbs)} APIGroups:${groups} Resources:${goList(resources)} ResourceNames:${names} NonResourceURLs:${goList(nonResourceURLs)}}`;
}

function subjectText({ kind, apiGroup = "", name, namespace = "" }: Subject): string {
  return `{Kind:${kind} APIGroup:${apiGroup} Name:${name} Namespace:${namespace}}`;
}
