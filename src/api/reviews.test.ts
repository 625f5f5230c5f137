import { expect, test } from "bun:test";
import type { Identity } from "./core.ts";
import { ensureDefaultRoles } from "./rbac/ensure_default_roles.ts";
import { rejectionOf, TestCluster, valueAt } from "./registry/cluster.test_support.ts";

const jane: Identity = { name: "jane", groups: ["system:authenticated"], uid: "7", extra: { reason: ["audit"] } };
const nowhere = { namespace: undefined };

async function started(): Promise<TestCluster> {
  const cluster = await TestCluster.started();
  for (const name of ["kube-system", "kube-public"])
    await cluster.create("namespaces", { metadata: { name } }, nowhere);
  await ensureDefaultRoles(cluster.core);
  await cluster.create("rolebindings", {
    metadata: { name: "jane" },
    roleRef: { kind: "ClusterRole", name: "system:aggregate-to-view" },
    subjects: [{ kind: "User", name: "jane" }],
  });
  return cluster;
}

const pods = { verb: "get", resource: "pods", namespace: "default" };

test("everybody may ask who they are and what they may do, and nobody about others", async () => {
  const cluster = await started();
  const as = { identity: jane, namespace: undefined };
  expect(valueAt(await cluster.create("selfsubjectreviews", {}, as), "status.userInfo")).toEqual({
    username: "jane",
    groups: ["system:authenticated"],
    uid: "7",
    extra: { reason: ["audit"] },
  });
  const own = await cluster.create("selfsubjectaccessreviews", { spec: { resourceAttributes: pods } }, as);
  expect(own.status).toEqual({
    allowed: true,
    reason: 'RBAC: allowed by RoleBinding "jane/default" of ClusterRole "system:aggregate-to-view" to User "jane"',
  });
  const elsewhere = { spec: { resourceAttributes: { ...pods, namespace: "shop" } } };
  expect((await cluster.create("selfsubjectaccessreviews", elsewhere, as)).status).toEqual({ allowed: false });
  const rules = await cluster.create("selfsubjectrulesreviews", { spec: { namespace: "default" } }, as);
  expect(valueAt(rules, "status.incomplete")).toBeFalse();
  expect(valueAt(rules, "status.resourceRules")).toContainEqual({
    verbs: ["get", "list", "watch"],
    apiGroups: [""],
    resources: ["namespaces"],
  });

  const others = { spec: { user: "bob", resourceAttributes: pods } };
  expect((await rejectionOf(cluster.create("subjectaccessreviews", others, as))).code).toBe(403);
  expect((await rejectionOf(cluster.create("tokenreviews", { spec: { token: "x" } }, as))).code).toBe(403);
});

test("who may ask about others is told, by user or by group, of resources and of paths", async () => {
  const cluster = await started();
  const ask = async (spec: object) =>
    valueAt(await cluster.create("subjectaccessreviews", { spec }, nowhere), "status.allowed");
  expect(await ask({ user: "jane", resourceAttributes: pods })).toBeTrue();
  expect(await ask({ user: "bob", resourceAttributes: pods })).toBeFalse();
  const path = { nonResourceAttributes: { verb: "get", path: "/apis" } };
  expect(await ask({ groups: ["system:authenticated"], ...path })).toBeTrue();
  expect(await ask({ user: "bob", ...path })).toBeFalse();
  expect((await rejectionOf(ask({ user: "bob" }))).message).toContain("exactly one of nonResourceAttributes");
  expect((await rejectionOf(ask({ resourceAttributes: pods }))).message).toContain("at least one of user or group");
  expect((await rejectionOf(ask({ user: "bob", resourceAttributes: pods, ...path }))).code).toBe(422);
});

test("a LocalSubjectAccessReview is about its own namespace", async () => {
  const cluster = await started();
  const ask = (namespace: string) =>
    cluster.create("localsubjectaccessreviews", { spec: { user: "jane", resourceAttributes: { ...pods, namespace } } });
  expect(valueAt(await ask("default"), "status.allowed")).toBeTrue();
  expect((await rejectionOf(ask("shop"))).message).toContain("must match metadata.namespace");
});
