import { defineKind } from "../kind.ts";
import { creationColumn, nameColumn } from "../machinery/columns.ts";
import { validateLabelSelector } from "../machinery/validation.ts";
import { LabelSelector, ObjectMeta } from "../meta/meta.ts";
import { requiredValue } from "../meta/status_error.ts";
import { type Infer, list, message, optional, string } from "../schema.ts";
import { PolicyRule, validateRules } from "./policy_rule.ts";
import { rbacGroup } from "./subject.ts";

export const AggregationRule = message("io.k8s.api.rbac.v1.AggregationRule", {
  clusterRoleSelectors: optional(1, list(LabelSelector), { listType: "atomic" }),
});
export type AggregationRule = Infer<typeof AggregationRule>;

export const ClusterRole = message("io.k8s.api.rbac.v1.ClusterRole", {
  aggregationRule: optional(3, AggregationRule),
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  rules: optional(2, list(PolicyRule), { listType: "atomic" }),
});
export type ClusterRole = Infer<typeof ClusterRole>;

/**
 * The ClusterRole kind. If a ClusterRole has an aggregationRule, a controller fills in the role's `rules` from all
 * ClusterRoles that the aggregationRule selects.
 */
export const clusterRoleKind = defineKind<typeof ClusterRole>({
  group: rbacGroup,
  version: "v1",
  kind: "ClusterRole",
  plural: "clusterroles",
  singular: "clusterrole",
  namespaced: false,
  nameRule: "path",
  schema: ClusterRole,
  columns: [nameColumn, creationColumn],
  validate({ rules, aggregationRule }) {
    const path = "aggregationRule.clusterRoleSelectors";
    const selectors = aggregationRule?.clusterRoleSelectors ?? [];
    return [
      ...validateRules(rules, false),
      ...(aggregationRule !== undefined && selectors.length === 0
        ? [requiredValue(path, "at least one clusterRoleSelector required if aggregationRule is non-nil")]
        : []),
      ...selectors.flatMap((selector, index) => validateLabelSelector(selector, `${path}[${index}]`)),
    ];
  },
});
