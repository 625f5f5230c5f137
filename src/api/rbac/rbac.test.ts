import { beforeAll, describe, expect, test } from "bun:test";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { missingGrants, rulesOfGrants } from "../../kinds/rbac/grants.ts";
import type { Identity } from "../core.ts";
import { TestCluster } from "../registry/cluster.test_support.ts";
import type { Fields } from "../registry/object.ts";
import { keyBytes } from "../registry/storage/keys.ts";
import { ensureDefaultRoles } from "./ensure_default_roles.ts";
import { ruleAllows, ruleText } from "./rules.ts";

const clusterScope = { namespace: undefined };
const jane: Identity = { name: "jane", groups: ["clerks", "system:authenticated"] };
const serviceAccount: Identity = {
  name: "system:serviceaccount:shop:till",
  groups: ["system:serviceaccounts", "system:serviceaccounts:shop", "system:authenticated"],
};

async function startCluster(): Promise<TestCluster> {
  const cluster = await TestCluster.started();
  for (const name of ["shop", "kube-system", "kube-public"])
    await cluster.create("namespaces", { metadata: { name } }, clusterScope);
  await ensureDefaultRoles(cluster.core);
  return cluster;
}

async function rejectionOf(work: Promise<unknown>): Promise<StatusError> {
  try {
    await work;
  } catch (error) {
    if (error instanceof StatusError) return error;
    throw error;
  }
  throw new Error("it was allowed");
}

const role = (name: string, ...rules: object[]) => ({ metadata: { name }, rules });
const binding = (name: string, kind: string, roleName: string, ...subjects: object[]) => ({
  metadata: { name },
  roleRef: { kind, name: roleName },
  subjects,
});
const user = (name: string) => ({ kind: "User", name });
const readPods = { verbs: ["get", "list"], apiGroups: [""], resources: ["pods"] };

describe("a permission", () => {
  test("applies only in its binding's namespace, and only while the binding exists", async () => {
    const cluster = await startCluster();
    const list = (scope: object) => cluster.list("pods", {}, { identity: jane, ...scope });
    await cluster.create("roles", role("reader", readPods), { namespace: "shop" });
    expect((await rejectionOf(list({ namespace: "shop" }))).code).toBe(403);
    await cluster.create("rolebindings", binding("jane", "Role", "reader", user("jane")), { namespace: "shop" });
    expect(await list({ namespace: "shop" })).toEqual([]);
    expect((await rejectionOf(list({ namespace: "default" }))).code).toBe(403);
    expect((await rejectionOf(list(clusterScope))).code).toBe(403);
    await cluster.delete("rolebindings", "jane", undefined, { namespace: "shop" });
    expect((await rejectionOf(list({ namespace: "shop" }))).code).toBe(403);
  });

  test("to patch, without a permission to create, does not let server-side apply create an object", async () => {
    const cluster = await startCluster();
    const scope = { namespace: "shop" };
    const createRoleWithVerbs = (...verbs: string[]) =>
      cluster.create("roles", role(verbs.join("-"), { verbs, apiGroups: [""], resources: ["configmaps"] }), scope);
    await createRoleWithVerbs("patch");
    await cluster.create("rolebindings", binding("jane", "Role", "patch", user("jane")), scope);
    const apply = () => {
      const applyOptions = { name: "a", patchType: "application/apply-patch+yaml", query: { fieldManager: "x" } };
      const body = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "a" } };
      return cluster.send("patch", "configmaps", { ...applyOptions, identity: jane, ...scope }, body);
    };
    expect((await rejectionOf(apply())).message).toContain('cannot create resource "configmaps"');
    await createRoleWithVerbs("create");
    await cluster.create("rolebindings", binding("jane-too", "Role", "create", user("jane")), scope);
    expect((await apply()).code).toBe(201);
  });

  test("still applies after a restart if another stored role or pod is unreadable", async () => {
    const cluster = await startCluster();
    await cluster.create("roles", role("reader", readPods), { namespace: "shop" });
    await cluster.create("rolebindings", binding("jane", "Role", "reader", user("jane")), { namespace: "shop" });
    const put = (key: string, text: string) => {
      const type = "put" as const;
      const value = new TextEncoder().encode(text);
      return cluster.store.txn({ compare: [], success: [{ type, key: keyBytes(key), value }], failure: [] });
    };
    const pod = {
      apiVersion: "v1",
      kind: "Pod",
      metadata: { name: "odd", uid: "1" },
      spec: { nodeName: "a", containers: 5 },
    };
    // A stored value starts with its format version, currently 1. Store a pod with a wrong field type, a pod with
    // truncated JSON, and a role with an unknown format version.
    await put("/registry/core/pods/other/odd", `\x01${JSON.stringify(pod)}`);
    await put("/registry/core/pods/other/torn", "\x01{");
    await put("/registry/rbac.authorization.k8s.io/roles/other/newer", "\x09");
    const restarted = new TestCluster({ store: cluster.store });
    expect(await restarted.list("pods", {}, { identity: jane, namespace: "shop" })).toEqual([]);
  });

  test("can be granted to a group or a ServiceAccount", async () => {
    const cluster = await startCluster();
    const subjects = [
      { kind: "Group", name: "clerks" },
      { kind: "ServiceAccount", name: "till" },
    ];
    await cluster.create("rolebindings", binding("all", "ClusterRole", "system:aggregate-to-view", ...subjects), {
      namespace: "shop",
    });
    for (const identity of [jane, serviceAccount])
      expect(await cluster.list("configmaps", {}, { identity, namespace: "shop" })).toEqual([]);
    const accountInOtherNamespace = { ...serviceAccount, name: "system:serviceaccount:default:till" };
    expect(
      (await rejectionOf(cluster.list("configmaps", {}, { identity: accountInOtherNamespace, namespace: "shop" })))
        .code,
    ).toBe(403);
  });

  test("that is limited by resourceNames allows only list requests that select a permitted name", async () => {
    const cluster = await startCluster();
    const rule = { verbs: ["get", "list", "watch"], apiGroups: [""], resources: ["configmaps"], resourceNames: ["a"] };
    await cluster.create("roles", role("one", rule));
    await cluster.create("rolebindings", binding("one", "Role", "one", user("jane")));
    const list = (query: Record<string, string>) => cluster.list("configmaps", query, { identity: jane });
    expect(await list({ fieldSelector: "metadata.name=a" })).toEqual([]);
    expect((await rejectionOf(list({ fieldSelector: "metadata.name=b" }))).code).toBe(403);
    expect((await rejectionOf(list({ fieldSelector: "metadata.name!=a" }))).code).toBe(403);
    expect((await rejectionOf(list({}))).code).toBe(403);
  });

  test("is denied if the bound role is missing, and the error names that role", async () => {
    const cluster = await startCluster();
    await cluster.create("clusterrolebindings", binding("lost", "ClusterRole", "lost", user("jane")), clusterScope);
    expect((await rejectionOf(cluster.get("pods", "web", { identity: jane }))).message).toBe(
      'pods "web" is forbidden: User "jane" cannot get resource "pods" in API group "" in the namespace "default": RBAC: clusterrole.rbac.authorization.k8s.io "lost" not found',
    );
  });

  test("is checked before the response reveals whether a resource or subresource exists", async () => {
    const cluster = await startCluster();
    const request = cluster.buildRequest("get", "pods", { name: "x", identity: jane });
    const unknownResourceRequest = { ...request, resource: { group: "", version: "v1", plural: "pots" } };
    expect((await rejectionOf(cluster.core.call(unknownResourceRequest))).code).toBe(403);
    expect((await rejectionOf(cluster.core.call({ ...request, subresource: "salt" }))).code).toBe(403);
  });
});

describe("a user who grants permissions", () => {
  let cluster: TestCluster;
  const clerk: Identity = { name: "clerk", groups: ["system:authenticated"] };
  const asClerk = { identity: clerk, namespace: "shop" };
  beforeAll(async () => {
    cluster = await startCluster();
    const manage = { verbs: ["*"], apiGroups: ["rbac.authorization.k8s.io"], resources: ["roles", "rolebindings"] };
    await cluster.create("roles", role("chief", { ...manage, verbs: ["create", "update", "patch"] }, readPods), {
      namespace: "shop",
    });
    await cluster.create("rolebindings", binding("chief", "Role", "chief", user("clerk")), { namespace: "shop" });
  });

  test("may create a role if they already have all of its permissions", async () => {
    await cluster.create("roles", role("ok", { ...readPods, verbs: ["get"] }), asClerk);
  });

  test("gets an error that lists the permissions they lack", async () => {
    const wanted = { verbs: ["get", "delete"], apiGroups: [""], resources: ["pods", "secrets"] };
    expect((await rejectionOf(cluster.create("roles", role("more", wanted), asClerk))).message).toBe(
      'roles.rbac.authorization.k8s.io "more" is forbidden: user "clerk" (groups=["system:authenticated"]) is attempting to grant RBAC permissions not currently held:\n' +
        '{APIGroups:[""], Resources:["pods"], Verbs:["delete"]}\n' +
        '{APIGroups:[""], Resources:["secrets"], Verbs:["get" "delete"]}',
    );
  });

  test("may bind a role if they have all of its permissions, or have the bind verb for that role", async () => {
    await cluster.create("rolebindings", binding("b1", "Role", "chief", user("bob")), asClerk);
    const admin = binding("b2", "ClusterRole", "cluster-admin", user("clerk"));
    expect((await rejectionOf(cluster.create("rolebindings", admin, asClerk))).message).toContain("not currently held");
    const missing = binding("b3", "ClusterRole", "nothing", user("clerk"));
    expect((await rejectionOf(cluster.create("rolebindings", missing, asClerk))).code).toBe(404);
    const bind = { verbs: ["bind"], apiGroups: ["rbac.authorization.k8s.io"], resources: ["clusterroles"] };
    await cluster.create("roles", role("binder", { ...bind, resourceNames: ["view"] }), { namespace: "shop" });
    await cluster.create("rolebindings", binding("binder", "Role", "binder", user("clerk")), { namespace: "shop" });
    await cluster.create("rolebindings", binding("b4", "ClusterRole", "view", user("bob")), asClerk);
  });

  test("is rejected if the new role has too many permissions for the privilege escalation check", async () => {
    const manyNames = Array.from({ length: 300 }, (_, at) => `r${at}`);
    const error = await rejectionOf(
      cluster.create("roles", role("huge", { verbs: manyNames, apiGroups: manyNames, resources: manyNames }), asClerk),
    );
    expect([error.code, error.message]).toEqual([403, expect.stringContaining("cannot be compared")]);
  });
});

describe("the default roles", () => {
  test("are not rewritten at later starts, unless a role or rule is missing", async () => {
    const cluster = await startCluster();
    const writes = cluster.store.writes;
    await ensureDefaultRoles(cluster.core);
    expect(cluster.store.writes).toBe(writes);

    const view = await cluster.get("clusterroles", "system:aggregate-to-view", clusterScope);
    const rules = [{ verbs: ["get"], apiGroups: ["example.com"], resources: ["boats"] }];
    await cluster.update("clusterroles", "system:aggregate-to-view", { ...view, rules }, clusterScope);
    const metadata = {
      name: "system:discovery",
      annotations: { "rbac.authorization.kubernetes.io/autoupdate": "false" },
    };
    const ref = { roleRef: { kind: "ClusterRole", name: "system:discovery" } };
    await cluster.update("clusterrolebindings", "system:discovery", { metadata, ...ref }, clusterScope);
    await cluster.delete("clusterroles", "edit", undefined, clusterScope);
    await ensureDefaultRoles(cluster.core);

    const reconciled = await cluster.get("clusterroles", "system:aggregate-to-view", clusterScope);
    const reconciledRules = Array.isArray(reconciled.rules) ? reconciled.rules : [];
    expect(reconciledRules[0]).toEqual(rules[0]);
    expect(
      reconciledRules.some((rule) => ruleAllows(rule, { identity: jane, verb: "get", group: "", resource: "pods" })),
    ).toBeTrue();
    expect((await cluster.get("clusterrolebindings", "system:discovery", clusterScope)).subjects).toBeUndefined();
    expect((await cluster.get("clusterroles", "edit", clusterScope)).aggregationRule).toBeDefined();
  });

  test("let authenticated users use discovery, and administrators do everything", async () => {
    const { core } = await startCluster();
    await core.authorizer.loading;
    const canGet = (identity: Identity, path: string) =>
      core.authorizer.decide({ identity, verb: "get", path }).allowed;
    expect([canGet(jane, "/apis/apps/v1"), canGet(jane, "/openapi/v3"), canGet(jane, "/metrics")]).toEqual([
      true,
      true,
      false,
    ]);
    expect(canGet({ name: "x", groups: ["system:masters"] }, "/metrics")).toBeTrue();
  });
});

test("a rule matches as in Kubernetes", () => {
  const allows = (rule: Fields, resource: string, subresource?: string) =>
    ruleAllows(
      { verbs: ["get"], apiGroups: ["apps"], ...rule },
      { identity: jane, verb: "get", group: "apps", resource, subresource },
    );
  expect(allows({ resources: ["deployments"] }, "deployments")).toBeTrue();
  expect(allows({ resources: ["deployments"] }, "deployments", "scale")).toBeFalse();
  expect(allows({ resources: ["*/scale"] }, "deployments", "scale")).toBeTrue();
  expect(allows({ resources: ["*/scale"] }, "deployments")).toBeFalse();
  expect(allows({ resources: ["*"] }, "deployments", "scale")).toBeTrue();
  expect(allows({ resources: ["deployments/*"] }, "deployments", "scale")).toBeFalse();
});

test("missingGrants returns only the permissions that the held rules do not cover", () => {
  const held = [
    { verbs: ["get"], apiGroups: [""], resources: ["*"] },
    { verbs: ["*"], nonResourceURLs: ["/healthz/*"] },
    { verbs: ["update"], apiGroups: ["*"], resources: ["*/scale"], resourceNames: ["a"] },
  ];
  const missing = (...wanted: Parameters<typeof missingGrants>[1]) =>
    rulesOfGrants(missingGrants(held, wanted)).map(ruleText);
  expect(missing({ verbs: ["get"], apiGroups: [""], resources: ["pods", "pods/log"] })).toEqual([]);
  expect(missing({ verbs: ["get"], nonResourceURLs: ["/healthz/ping", "/metrics"] })).toEqual([
    '{NonResourceURLs:["/metrics"], Verbs:["get"]}',
  ]);
  expect(missing({ verbs: ["update"], apiGroups: ["apps"], resources: ["deployments/scale"] })).toHaveLength(1);
  expect(
    missing({ verbs: ["update"], apiGroups: ["apps"], resources: ["deployments/scale"], resourceNames: ["a", "b"] }),
  ).toEqual(['{APIGroups:["apps"], Resources:["deployments/scale"], ResourceNames:["b"], Verbs:["update"]}']);
});
