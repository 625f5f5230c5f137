import { describe, expect, test } from "bun:test";
import { rejectionOf, TestCluster, valueAt } from "../cluster.test_support.ts";
import type { Fields } from "../object.ts";

const mergePatch = "application/merge-patch+json";
const configMap = (data: Record<string, string>) => ({ metadata: { name: "web" }, data });

/** Maps "MANAGER OPERATION[/SUBRESOURCE]" to the fields that the manager owns. */
function fieldsByManager(object: Fields): Record<string, unknown> {
  const entries = valueAt(object, "metadata.managedFields");
  const found: Record<string, unknown> = {};
  for (const entry of Array.isArray(entries) ? entries : [])
    found[`${entry.manager} ${entry.operation}${entry.subresource ? `/${entry.subresource}` : ""}`] = entry.fieldsV1;
  return found;
}

async function startClusterWithDeployment(): Promise<TestCluster> {
  const cluster = await TestCluster.started();
  const labels = { app: "web" };
  const spec = { containers: [{ name: "nginx", image: "nginx", ports: [{ containerPort: 80 }] }] };
  const body = {
    metadata: { name: "web", labels },
    spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  };
  await cluster.create("deployments", body, { userAgent: "kubectl-create" });
  return cluster;
}

describe("metadata.managedFields", () => {
  test("assign all fields to the creator, including defaults, in Kubernetes' format", async () => {
    const cluster = await startClusterWithDeployment();
    const { object } = await cluster.send("get", "deployments", { name: "web" });
    expect(valueAt(object, "metadata.managedFields")).toEqual([
      {
        manager: "kubectl-create",
        operation: "Update",
        apiVersion: "apps/v1",
        time: "2026-01-02T03:04:05Z",
        fieldsType: "FieldsV1",
        fieldsV1: {
          "f:metadata": { "f:labels": { ".": {}, "f:app": {} } },
          "f:spec": {
            "f:progressDeadlineSeconds": {},
            "f:replicas": {},
            "f:revisionHistoryLimit": {},
            "f:selector": {},
            "f:strategy": { "f:rollingUpdate": { ".": {}, "f:maxSurge": {}, "f:maxUnavailable": {} }, "f:type": {} },
            "f:template": {
              "f:metadata": { "f:labels": { ".": {}, "f:app": {} } },
              "f:spec": {
                "f:containers": {
                  'k:{"name":"nginx"}': {
                    ".": {},
                    "f:image": {},
                    "f:imagePullPolicy": {},
                    "f:name": {},
                    "f:ports": {
                      ".": {},
                      'k:{"containerPort":80,"protocol":"TCP"}': { ".": {}, "f:containerPort": {}, "f:protocol": {} },
                    },
                    "f:resources": {},
                    "f:terminationMessagePath": {},
                    "f:terminationMessagePolicy": {},
                  },
                },
                "f:dnsPolicy": {},
                "f:restartPolicy": {},
                "f:schedulerName": {},
                "f:securityContext": {},
                "f:terminationGracePeriodSeconds": {},
              },
            },
          },
        },
      },
    ]);
  });

  test("have a '.' entry for a struct only if the struct is a pointer in Kubernetes' Go types", async () => {
    const cluster = await TestCluster.started();
    const pod = { metadata: { labels: { app: "web" } }, spec: { containers: [{ name: "nginx", image: "nginx" }] } };
    const controller = { metadata: { name: "web" }, spec: { selector: { app: "web" }, template: pod } };
    const asKubectl = { userAgent: "kubectl-create" };
    const template = { "f:template": { ".": {}, "f:metadata": { ".": {} }, "f:spec": { ".": {} } } };
    expect(fieldsByManager(await cluster.create("replicationcontrollers", controller, asKubectl))).toMatchObject({
      "kubectl-create Update": { "f:spec": template },
    });
    const resources = { requests: { storage: "1Gi" } };
    const claim = { metadata: { name: "web" }, spec: { accessModes: ["ReadWriteOnce"], resources } };
    const owned = fieldsByManager(await cluster.create("persistentvolumeclaims", claim, asKubectl))[
      "kubectl-create Update"
    ];
    expect((owned as Fields)["f:spec"]).toEqual({
      "f:accessModes": {},
      "f:resources": { "f:requests": { ".": {}, "f:storage": {} } },
      "f:volumeMode": {},
    });
  });

  test("assign a changed field to its writer and record the subresource", async () => {
    const cluster = await startClusterWithDeployment();
    await cluster.patch(
      "deployments",
      "web",
      mergePatch,
      { spec: { replicas: 3 } },
      { subresource: "scale", userAgent: "hpa" },
    );
    const status = { status: { replicas: 3, conditions: [{ type: "Available", status: "True" }] } };
    const options = { subresource: "status", query: { fieldManager: "controller" } };
    const object = await cluster.patch("deployments", "web", mergePatch, status, options);
    const found = fieldsByManager(object);
    expect(Object.keys(found).sort()).toEqual([
      "controller Update/status",
      "hpa Update/scale",
      "kubectl-create Update",
    ]);
    expect(found["hpa Update/scale"]).toEqual({ "f:spec": { "f:replicas": {} } });
    expect(found["controller Update/status"]).toEqual({
      "f:status": {
        "f:conditions": { ".": {}, 'k:{"type":"Available"}': { ".": {}, "f:status": {}, "f:type": {} } },
        "f:replicas": {},
      },
    });
    expect(valueAt(found["kubectl-create Update"], "f:spec.f:replicas")).toBeUndefined();
  });

  test("drop removed fields and empty entries", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("configmaps", configMap({ a: "1" }), { userAgent: "one" });
    await cluster.update("configmaps", "web", configMap({ a: "1", b: "1" }), { userAgent: "two" });
    expect(
      fieldsByManager(await cluster.update("configmaps", "web", configMap({ a: "1" }), { userAgent: "three" })),
    ).toEqual({
      "one Update": { "f:data": { ".": {}, "f:a": {} } },
    });
  });

  test("keep their timestamp on a no-op, and reuse the field set if only values change", async () => {
    const cluster = await TestCluster.started();
    const before = await cluster.create("configmaps", configMap({ a: "1" }), { userAgent: "one" });
    cluster.clock.advance(60_000);
    expect(await cluster.update("configmaps", "web", configMap({ a: "1" }), { userAgent: "two" })).toBe(before);
    const after = await cluster.update("configmaps", "web", configMap({ a: "2" }), { userAgent: "one" });
    expect(valueAt(after, "metadata.managedFields.0.time")).toBe("2026-01-02T03:05:05Z");
    expect(valueAt(after, "metadata.managedFields.0.fieldsV1")).toBe(
      valueAt(before, "metadata.managedFields.0.fieldsV1"),
    );
  });

  test("have at most ten Update entries, and merge the oldest entries into 'ancient-changes'", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("configmaps", configMap({ k0: "" }), { userAgent: "m0" });
    const data: Record<string, string> = { k0: "" };
    for (let at = 1; at <= 12; at++) {
      cluster.clock.advance(1000);
      data[`k${at}`] = "";
      await cluster.update("configmaps", "web", configMap({ ...data }), { userAgent: `m${at}` });
    }
    const found = fieldsByManager(await cluster.get("configmaps", "web"));
    expect(Object.keys(found)).toHaveLength(10);
    expect(found["ancient-changes Update"]).toEqual({
      "f:data": { ".": {}, "f:k0": {}, "f:k1": {}, "f:k2": {}, "f:k3": {} },
    });
  });

  test.each([[[]], [[{}]]])(
    "are cleared if a client sets them to %j, and stay empty until an apply",
    async (managedFields) => {
      const cluster = await TestCluster.started();
      await cluster.create("configmaps", configMap({ a: "1" }));
      const reset = await cluster.patch("configmaps", "web", mergePatch, { metadata: { managedFields } });
      expect(valueAt(reset, "metadata.managedFields")).toBeUndefined();
      expect(fieldsByManager(await cluster.patch("configmaps", "web", mergePatch, { data: { b: "1" } }))).toEqual({});
      const config = { apiVersion: "v1", kind: "ConfigMap", data: { a: "1" } };
      const options = { query: { fieldManager: "kubectl" } };
      expect(
        fieldsByManager(await cluster.patch("configmaps", "web", "application/apply-patch+yaml", config, options)),
      ).toEqual({
        "before-first-apply Update": { "f:data": { ".": {}, "f:a": {}, "f:b": {} } },
        "kubectl Apply": { "f:data": { "f:a": {} } },
      });
    },
  );

  test("can be edited by a client, but stay unchanged if the client omits them or sends invalid entries", async () => {
    const cluster = await TestCluster.started();
    const created = await cluster.create("configmaps", configMap({ a: "1" }), { userAgent: "one" });
    expect(fieldsByManager(await cluster.update("configmaps", "web", configMap({ a: "1" })))).toEqual(
      fieldsByManager(created),
    );
    const path = "/metadata/managedFields/0/manager";
    const renamePatch = [{ op: "replace", path, value: "two" }];
    const object = await cluster.patch("configmaps", "web", "application/json-patch+json", renamePatch);
    expect(fieldsByManager(object)).toEqual({ "two Update": { "f:data": { ".": {}, "f:a": {} } } });
    const garbled = { managedFields: [{ manager: "x", operation: "Update", apiVersion: "v1", fieldsType: "other" }] };
    expect(fieldsByManager(await cluster.patch("configmaps", "web", mergePatch, { metadata: garbled }))).toEqual(
      fieldsByManager(object),
    );
  });

  test("cannot be overridden with force=true in a non-apply patch", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("configmaps", configMap({ a: "1" }));
    const patch = cluster.patch("configmaps", "web", mergePatch, { data: { a: "2" } }, { query: { force: "true" } });
    expect((await rejectionOf(patch)).message).toEndWith("force: Forbidden: may not be specified for non-apply patch");
  });

  test("do not record a manager for a binding", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("serviceaccounts", { metadata: { name: "default" } });
    await cluster.create(
      "pods",
      { metadata: { name: "web" }, spec: { containers: [{ name: "a", image: "a" }] } },
      { userAgent: "me" },
    );
    await cluster.send(
      "create",
      "pods",
      { name: "web", subresource: "binding", userAgent: "scheduler" },
      { target: { name: "n1" } },
    );
    expect(Object.keys(fieldsByManager(await cluster.get("pods", "web")))).toEqual(["me Update"]);
  });
});
