import { readObject } from "../../client/rest/object.ts";
import { clusterRoleKind } from "../../kinds/rbac/cluster_role.ts";
import { clusterRoleBindingKind } from "../../kinds/rbac/cluster_role_binding.ts";
import { roleKind } from "../../kinds/rbac/role.ts";
import { roleBindingKind } from "../../kinds/rbac/role_binding.ts";
import { ruleHeaders, ruleRows } from "../auth/rules_table.ts";
import { annotationLines, keyValueLines } from "./lines.ts";
import type { DescribeTarget } from "./target.ts";

/** Describes a Role or a ClusterRole. */
export async function describeRole({ api, namespace, name }: DescribeTarget): Promise<string[]> {
  const { metadata, rules } = await (namespace === undefined
    ? readObject(api, clusterRoleKind, undefined, name)
    : readObject(api, roleKind, namespace, name));
  const all = rules ?? [];
  const rows = ruleRows({ resourceRules: all, nonResourceRules: all });
  return [
    `Name:\t${metadata.name}`,
    ...keyValueLines("Labels", metadata.labels),
    ...annotationLines(metadata),
    "PolicyRule:",
    ...[ruleHeaders, ruleHeaders.replace(/[^\t]/g, "-"), ...rows].map((row) => `  ${row}`),
  ];
}

/** Describes a RoleBinding or a ClusterRoleBinding. */
export async function describeBinding({ api, namespace, name }: DescribeTarget): Promise<string[]> {
  const { metadata, roleRef, subjects } = await (namespace === undefined
    ? readObject(api, clusterRoleBindingKind, undefined, name)
    : readObject(api, roleBindingKind, namespace, name));
  return [
    `Name:\t${metadata.name}`,
    ...keyValueLines("Labels", metadata.labels),
    ...annotationLines(metadata),
    "Role:",
    `  Kind:\t${roleRef.kind}`,
    `  Name:\t${roleRef.name}`,
    "Subjects:",
    "  Kind\tName\tNamespace",
    "  ----\t----\t---------",
    ...(subjects ?? []).map((subject) => `  ${subject.kind}\t${subject.name}\t${subject.namespace ?? ""}`),
  ];
}
