import { describe, expect, test } from "bun:test";
import type { AnyKind, KubeObject, Observed } from "../kind.ts";
import { clusterRoleKind } from "./cluster_role.ts";
import { clusterRoleBindingKind } from "./cluster_role_binding.ts";
import { roleKind } from "./role.ts";
import { roleBindingKind } from "./role_binding.ts";

function validationErrors(kind: AnyKind, body: object, old?: object): string[] {
  const object: KubeObject = structuredClone(body);
  kind.defaults?.(object);
  // The old object needs only the fields that validation compares.
  const context = { nowMs: 0, ...(old === undefined ? {} : { old: old as Observed<KubeObject> }) };
  return (kind.validate?.(object, context) ?? []).map(({ field, message }) => `${field}: ${message}`);
}

const roleRef = { kind: "ClusterRole", name: "view" };

describe("a rule", () => {
  test("requires verbs, API groups and resources", () => {
    expect(validationErrors(roleKind, { rules: [{ verbs: [] }] })).toEqual([
      "rules[0].verbs: Required value: verbs must contain at least one value",
      "rules[0].apiGroups: Required value: resource rules must supply at least one api group",
      "rules[0].resources: Required value: resource rules must supply at least one resource",
    ]);
    expect(validationErrors(roleKind, { rules: [{ verbs: ["get"], apiGroups: [""], resources: ["pods"] }] })).toEqual(
      [],
    );
  });

  test("may have nonResourceURLs only in a ClusterRole, and not together with resources", () => {
    const rules = [{ verbs: ["get"], nonResourceURLs: ["/metrics"] }];
    expect(validationErrors(clusterRoleKind, { rules })).toEqual([]);
    expect(validationErrors(roleKind, { rules })).toEqual([
      'rules[0].nonResourceURLs: Invalid value: ["/metrics"]: namespaced rules cannot apply to non-resource URLs',
    ]);
    expect(validationErrors(clusterRoleKind, { rules: [{ ...rules[0], resources: ["pods"] }] })).toEqual([
      'rules[0].nonResourceURLs: Invalid value: ["/metrics"]: rules cannot apply to both regular resources and non-resource URLs',
    ]);
  });
});

describe("a binding", () => {
  test("gets default API groups", () => {
    const subjects = [
      { kind: "User", name: "jane" },
      { kind: "ServiceAccount", name: "web", namespace: "shop" },
    ];
    expect(validationErrors(roleBindingKind, { roleRef, subjects })).toEqual([]);
    expect(validationErrors(clusterRoleBindingKind, { roleRef, subjects })).toEqual([]);
  });

  test("at cluster scope must refer to a ClusterRole and specify each ServiceAccount's namespace", () => {
    const subjects = [{ kind: "ServiceAccount", name: "web" }];
    expect(validationErrors(clusterRoleBindingKind, { roleRef: { kind: "Role", name: "view" }, subjects })).toEqual([
      'roleRef.kind: Unsupported value: "Role": supported values: "ClusterRole"',
      "subjects[0].namespace: Required value",
    ]);
    expect(validationErrors(roleBindingKind, { roleRef, subjects })).toEqual([]);
  });

  test("cannot change its roleRef", () => {
    const old = { roleRef: { ...roleRef, apiGroup: "rbac.authorization.k8s.io" } };
    expect(validationErrors(roleBindingKind, { roleRef }, old)).toEqual([]);
    const [problem = ""] = validationErrors(roleBindingKind, { roleRef: { ...roleRef, name: "edit" } }, old);
    expect(problem).toStartWith("roleRef: Invalid value:");
    expect(problem).toEndWith(": cannot change roleRef");
  });
});
