import { defineKind } from "../kind.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type Infer, list, message, optional, required, string } from "../schema.ts";
import { bindingColumns } from "./binding_columns.ts";
import { applyBindingDefaults, RoleRef, rbacGroup, Subject, validateBinding } from "./subject.ts";

export const RoleBinding = message("io.k8s.api.rbac.v1.RoleBinding", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  roleRef: required(3, RoleRef),
  subjects: optional(2, list(Subject), { listType: "atomic" }),
});
export type RoleBinding = Infer<typeof RoleBinding>;

export const roleBindingKind = defineKind<typeof RoleBinding>({
  group: rbacGroup,
  version: "v1",
  kind: "RoleBinding",
  plural: "rolebindings",
  singular: "rolebinding",
  namespaced: true,
  nameRule: "path",
  schema: RoleBinding,
  columns: bindingColumns,
  defaults: applyBindingDefaults,
  validate: (binding, { old }) => validateBinding(binding, old, true),
});
