import { defineKind } from "../kind.ts";
import { creationColumn, nameColumn } from "../machinery/columns.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type Infer, list, message, optional, string } from "../schema.ts";
import { PolicyRule, validateRules } from "./policy_rule.ts";
import { rbacGroup } from "./subject.ts";

export const Role = message("io.k8s.api.rbac.v1.Role", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  rules: optional(2, list(PolicyRule), { listType: "atomic" }),
});
export type Role = Infer<typeof Role>;

export const roleKind = defineKind<typeof Role>({
  group: rbacGroup,
  version: "v1",
  kind: "Role",
  plural: "roles",
  singular: "role",
  namespaced: true,
  nameRule: "path",
  schema: Role,
  columns: [nameColumn, creationColumn],
  validate: ({ rules }) => validateRules(rules, /* namespaced */ true),
});
