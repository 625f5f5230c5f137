import { expect, test } from "bun:test";
import { objectName } from "./names.ts";
import { normalisedProjectName, projectNamespace, projectNamespaceObject, projectOfNamespace } from "./namespace.ts";

test.each([
  ["shop", "shop"],
  ["my_app", "my-app"],
  ["2048", "s2048"],
  ["default", "compose-default"],
  ["kube_system", "compose-kube-system"],
  ["wherry-system", "compose-wherry-system"],
  [`kube-${"a".repeat(70)}`, `compose-kube-${"a".repeat(50)}`],
])("maps the project %s to the namespace %s", (project, namespace) => {
  expect(projectNamespace(project)).toBe(namespace);
  expect(projectNamespace(objectName(project))).toBe(namespace);
});

test("a namespace records the exact project name", () => {
  expect(projectOfNamespace(projectNamespaceObject("my_app").metadata)).toBe("my_app");
  expect(projectOfNamespace(projectNamespaceObject("my-app").metadata)).toBe("my-app");
  expect(projectOfNamespace({ labels: { team: "shop" } })).toBeUndefined();
});

test("a directory's name is normalised as Compose does it", () => {
  expect(["My.App", "_shop 2", "a_b-c", "é"].map(normalisedProjectName)).toEqual(["myapp", "shop2", "a_b-c", ""]);
});
