import { expect, test } from "bun:test";
import { storedObject } from "../machinery/validation.test_support.ts";
import { roleBindingKind } from "./role_binding.ts";

test("a binding's wide columns name its users, groups and ServiceAccounts", () => {
  const subjects = [
    { kind: "User", name: "ann" },
    { kind: "ServiceAccount", name: "till", namespace: "shop" },
    { kind: "Group", name: "crew" },
    { kind: "User", name: "bob" },
  ];
  const roleRef = { kind: "ClusterRole", name: "view" };
  const binding = storedObject(roleBindingKind, { metadata: { name: "readers" }, roleRef, subjects });
  const wideColumns = roleBindingKind.columns.filter(({ priority }) => priority === 1);
  expect(wideColumns.map(({ name, cell }) => [name, cell(binding, 0)])).toEqual([
    ["Users", "ann, bob"],
    ["Groups", "crew"],
    ["ServiceAccounts", "shop/till"],
  ]);
});
