import { expect, test } from "bun:test";
import type { Identity } from "./core.ts";
import { ensureDefaultRoles } from "./rbac/ensure_default_roles.ts";
import { rejectionOf, TestCluster, valueAt } from "./registry/cluster.test_support.ts";

const jane: Identity = { name: "jane", groups: ["system:authenticated"], uid: "7", extra: { reason: ["audit"] } };
const clusterScope = { namespace: undefined };

async function startCluster(): Promise<TestCluster> {
  const cluster = await TestCluster.started();
  for (const name of ["kube-system", "kube-public"])
    await cluster.create("namespaces", { metadata: { name } }, clusterScope);
  await ensureDefaultRoles(cluster.core);
  await cluster.create("rolebindings", {
    metadata: { name: "jane" },
    roleRef: { kind: "ClusterRole", name: "system:aggregate-to-view" },
    subjects: [{ kind: "User", name: "jane" }],
  });
  return cluster;
}

const getPods = { verb: "get", resource: "pods", namespace: "default" };

test("users can review their own identity and permissions, but not those of other users", async () => {
  const cluster = await startCluster();
  const asJane = { identity: jane, namespace: undefined };
  expect(valueAt(await cluster.create("selfsubjectreviews", {}, asJane), "status.userInfo")).toEqual({
    username: "jane",
    groups: ["system:authenticated"],
    uid: "7",
    extra: { reason: ["audit"] },
  });
  const ownReview = await cluster.create("selfsubjectaccessreviews", { spec: { resourceAttributes: getPods } }, asJane);
  expect(ownReview.status).toEqual({
    allowed: true,
    reason: 'RBAC: allowed by RoleBinding "jane/default" of ClusterRole "system:aggregate-to-view" to User "jane"',
  });
  const otherNamespaceReview = { spec: { resourceAttributes: { ...getPods, namespace: "shop" } } };
  expect((await cluster.create("selfsubjectaccessreviews", otherNamespaceReview, asJane)).status).toEqual({
    allowed: false,
  });
  const rules = await cluster.create("selfsubjectrulesreviews", { spec: { namespace: "default" } }, asJane);
  expect(valueAt(rules, "status.incomplete")).toBeFalse();
  expect(valueAt(rules, "status.resourceRules")).toContainEqual({
    verbs: ["get", "list", "watch"],
    apiGroups: [""],
    resources: ["namespaces"],
  });

  const reviewOfBob = { spec: { user: "bob", resourceAttributes: getPods } };
  expect((await rejectionOf(cluster.create("subjectaccessreviews", reviewOfBob, asJane))).code).toBe(403);
  expect((await rejectionOf(cluster.create("tokenreviews", { spec: { token: "x" } }, asJane))).code).toBe(403);
});

test("a SubjectAccessReview works for users and groups, and for resources and paths", async () => {
  const cluster = await startCluster();
  const review = async (spec: object) =>
    valueAt(await cluster.create("subjectaccessreviews", { spec }, clusterScope), "status.allowed");
  expect(await review({ user: "jane", resourceAttributes: getPods })).toBeTrue();
  expect(await review({ user: "bob", resourceAttributes: getPods })).toBeFalse();
  const path = { nonResourceAttributes: { verb: "get", path: "/apis" } };
  expect(await review({ groups: ["system:authenticated"], ...path })).toBeTrue();
  expect(await review({ user: "bob", ...path })).toBeFalse();
  expect((await rejectionOf(review({ user: "bob" }))).message).toContain("exactly one of nonResourceAttributes");
  expect((await rejectionOf(review({ resourceAttributes: getPods }))).message).toContain(
    "at least one of user or group",
  );
  expect((await rejectionOf(review({ user: "bob", resourceAttributes: getPods, ...path }))).code).toBe(422);
});

test("a LocalSubjectAccessReview must be for its own namespace", async () => {
  const cluster = await startCluster();
  const review = (namespace: string) =>
    cluster.create("localsubjectaccessreviews", {
      spec: { user: "jane", resourceAttributes: { ...getPods, namespace } },
    });
  expect(valueAt(await review("default"), "status.allowed")).toBeTrue();
  expect((await rejectionOf(review("shop"))).message).toContain("must match metadata.namespace");
});
