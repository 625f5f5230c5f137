import { defineKind } from "../kind.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type Infer, list, message, optional, required, string } from "../schema.ts";
import { bindingColumns } from "./binding_columns.ts";
import { applyBindingDefaults, RoleRef, rbacGroup, Subject, validateBinding } from "./subject.ts";

export const ClusterRoleBinding = message("io.k8s.api.rbac.v1.ClusterRoleBinding", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  roleRef: required(3, RoleRef),
  subjects: optional(2, list(Subject), { listType: "atomic" }),
});
export type ClusterRoleBinding = Infer<typeof ClusterRoleBinding>;

export const clusterRoleBindingKind = defineKind<typeof ClusterRoleBinding>({
  group: rbacGroup,
  version: "v1",
  kind: "ClusterRoleBinding",
  plural: "clusterrolebindings",
  singular: "clusterrolebinding",
  namespaced: false,
  nameRule: "path",
  schema: ClusterRoleBinding,
  columns: bindingColumns,
  defaults: applyBindingDefaults,
  validate: (binding, { old }) => validateBinding(binding, old, /* namespaced */ false),
});
