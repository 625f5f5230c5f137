import { describe, expect, test } from "bun:test";
import { rejectionOf, TestCluster, valueAt } from "../cluster.test_support.ts";

const applyPatchType = "application/apply-patch+yaml";
const deployment = (spec: object = {}, metadata: object = {}) => ({
  apiVersion: "apps/v1",
  kind: "Deployment",
  metadata: { name: "web", ...metadata },
  spec: {
    selector: { matchLabels: { app: "web" } },
    template: {
      metadata: { labels: { app: "web" } },
      spec: { containers: [{ name: "nginx", image: "nginx", ports: [{ containerPort: 80 }] }] },
    },
    ...spec,
  },
});
const configMap = (data: Record<string, string>) => ({
  apiVersion: "v1",
  kind: "ConfigMap",
  metadata: { name: "web" },
  data,
});

function apply(
  cluster: TestCluster,
  plural: string,
  body: unknown,
  manager = "kubectl",
  query: Record<string, string> = {},
) {
  const requestOptions = { name: "web", patchType: applyPatchType, query: { fieldManager: manager, ...query } };
  return cluster.send("patch", plural, requestOptions, body);
}

describe("apply", () => {
  test("neither writes nor warns again for an unchanged configuration, even if it contains 64-bit integers", async () => {
    const cluster = await TestCluster.started();
    const schema = { type: "object", properties: { size: { type: "integer", maximum: 9223372036854775807n } } };
    const definition = {
      apiVersion: "apiextensions.k8s.io/v1",
      kind: "CustomResourceDefinition",
      metadata: { name: "boats.example.com" },
      spec: {
        group: "example.com",
        scope: "Namespaced",
        names: { plural: "boats", kind: "Boat" },
        versions: [{ name: "v1", served: true, storage: true, schema: { openAPIV3Schema: schema } }],
      },
    };
    const deploymentWithDeprecatedLabel = deployment();
    Object.assign(deploymentWithDeprecatedLabel.spec.template.spec, {
      nodeSelector: { "beta.kubernetes.io/os": "linux" },
    });
    const requestOptions = (name: string) => ({ name, patchType: applyPatchType, query: { fieldManager: "kubectl" } });
    for (const [plural, name, body] of [
      ["customresourcedefinitions", "boats.example.com", definition],
      ["deployments", "web", deploymentWithDeprecatedLabel],
    ] as const) {
      const first = await cluster.send("patch", plural, requestOptions(name), body);
      const again = await cluster.send("patch", plural, requestOptions(name), body);
      expect(valueAt(again.object, "metadata.resourceVersion")).toBe(valueAt(first.object, "metadata.resourceVersion"));
      expect([first.warnings.length, again.warnings]).toEqual([plural === "deployments" ? 1 : 0, []]);
    }
  });

  test("creates a missing object, returns 201 and records the field manager", async () => {
    const cluster = await TestCluster.started();
    const { code, object } = await apply(cluster, "deployments", deployment());
    expect(code).toBe(201);
    expect(valueAt(object, "metadata.managedFields")).toEqual([
      {
        manager: "kubectl",
        operation: "Apply",
        apiVersion: "apps/v1",
        fieldsType: "FieldsV1",
        time: "2026-01-02T03:04:05Z",
        fieldsV1: {
          "f:spec": {
            "f:selector": {},
            "f:template": {
              "f:metadata": { "f:labels": { "f:app": {} } },
              "f:spec": {
                "f:containers": {
                  'k:{"name":"nginx"}': {
                    ".": {},
                    "f:name": {},
                    "f:image": {},
                    "f:ports": { 'k:{"containerPort":80,"protocol":"TCP"}': { ".": {}, "f:containerPort": {} } },
                  },
                },
              },
            },
          },
        },
      },
    ]);
  });

  test("writes nothing if the configuration is unchanged", async () => {
    const cluster = await TestCluster.started();
    const first = await apply(cluster, "deployments", deployment());
    const { writes } = cluster.store;
    cluster.clock.advance(5000);
    const { code, object } = await apply(cluster, "deployments", deployment());
    expect([code, cluster.store.writes]).toEqual([200, writes]);
    expect(object).toBe(first.object);
  });

  test("removes fields that the applier omits, and keeps fields of other managers", async () => {
    const cluster = await TestCluster.started();
    await apply(cluster, "configmaps", configMap({ a: "1", b: "2" }));
    await cluster.patch("configmaps", "web", "application/merge-patch+json", { data: { other: "x" } });
    expect((await apply(cluster, "configmaps", configMap({ b: "3" }))).object.data).toEqual({ b: "3", other: "x" });
  });

  test("merges lists by key, so that items from two appliers coexist", async () => {
    const cluster = await TestCluster.started();
    await apply(cluster, "deployments", deployment());
    const sidecar = {
      apiVersion: "apps/v1",
      kind: "Deployment",
      spec: { template: { spec: { containers: [{ name: "sidecar", image: "log" }] } } },
    };
    const both = await apply(cluster, "deployments", sidecar, "injector");
    const names = (object: unknown) =>
      [0, 1]
        .map((at) => valueAt(object, `spec.template.spec.containers.${at}.name`))
        .filter(Boolean)
        .sort();
    expect(names(both.object)).toEqual(["nginx", "sidecar"]);
    const again = await apply(cluster, "deployments", deployment({ replicas: 2 }));
    expect(names(again.object)).toEqual(["nginx", "sidecar"]);
    const empty = { apiVersion: "apps/v1", kind: "Deployment" };
    expect(names((await apply(cluster, "deployments", empty, "injector")).object)).toEqual(["nginx"]);
  });

  test("conflicts with another applier's different value, and force takes ownership", async () => {
    const cluster = await TestCluster.started();
    await apply(cluster, "deployments", deployment({ replicas: 1 }), "one");
    const error = await rejectionOf(apply(cluster, "deployments", deployment({ replicas: 2 }), "two"));
    expect([error.code, error.reason, error.message]).toEqual([
      409,
      "Conflict",
      'Apply failed with 1 conflict: conflict with "one": .spec.replicas',
    ]);
    expect(error.details?.causes?.[0]).toEqual({
      reason: "FieldManagerConflict",
      message: 'conflict with "one"',
      field: ".spec.replicas",
    });
    const forced = await apply(cluster, "deployments", deployment({ replicas: 2 }), "two", { force: "true" });
    expect(valueAt(forced.object, "spec.replicas")).toBe(2);
    // The manager "one" no longer owns spec.replicas, so the field stays when "one" omits it.
    const afterOmission = await apply(cluster, "deployments", deployment(), "one");
    expect(valueAt(afterOmission.object, "spec.replicas")).toBe(2);
  });

  test("keeps a field that two appliers share, and removes it only after both omit it", async () => {
    const cluster = await TestCluster.started();
    await apply(cluster, "configmaps", configMap({ a: "1" }), "one");
    await apply(cluster, "configmaps", configMap({ a: "1" }), "two");
    expect((await apply(cluster, "configmaps", configMap({}), "one")).object.data).toEqual({ a: "1" });
    expect((await apply(cluster, "configmaps", configMap({}), "two")).object.data).toBeUndefined();
  });

  test("supports dryRun and rejects invalid requests", async () => {
    const cluster = await TestCluster.started();
    const { writes } = cluster.store;
    const dryRunResult = await apply(cluster, "configmaps", configMap({ a: "1" }), "kubectl", { dryRun: "All" });
    expect([valueAt(dryRunResult.object, "data.a"), cluster.store.writes]).toEqual(["1", writes]);
    expect((await rejectionOf(apply(cluster, "configmaps", configMap({}), ""))).message).toContain(
      "is required for apply patch",
    );
    const withManagedFields = { ...configMap({}), metadata: { name: "web", managedFields: [{ manager: "x" }] } };
    expect((await rejectionOf(apply(cluster, "configmaps", withManagedFields))).message).toBe(
      "metadata.managedFields must be nil",
    );
    const withWrongName = { ...configMap({}), metadata: { name: "shop" } };
    expect((await rejectionOf(apply(cluster, "configmaps", withWrongName))).code).toBe(400);
    const withUnknownField = { ...configMap({}), dat: {} };
    expect(
      (await rejectionOf(apply(cluster, "configmaps", withUnknownField, "kubectl", { fieldValidation: "Strict" })))
        .message,
    ).toBe(
      "failed to create typed patch object (default/web; /v1, Kind=ConfigMap): .dat: field not declared in schema",
    );
    const duplicateKeyOptions = {
      name: "web",
      patchType: applyPatchType,
      query: { fieldManager: "kubectl", fieldValidation: "Strict" },
      decodeProblems: ['line 9: key "a" already set in map'],
    };
    expect(
      (await rejectionOf(cluster.send("patch", "configmaps", duplicateKeyOptions, configMap({ a: "2" })))).message,
    ).toBe(
      'error strict decoding YAML: error converting YAML to JSON: yaml: unmarshal errors:\n  line 9: key "a" already set in map',
    );
    const withWrongApiVersion = { ...deployment(), apiVersion: "apps/v1beta1" };
    expect((await rejectionOf(apply(cluster, "deployments", withWrongApiVersion))).message).toBe(
      "Incorrect version specified in apply patch. Specified patch version: apps/v1beta1, expected: apps/v1",
    );
  });

  test("reports the subresource and version of a conflicting update", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("deployments", deployment({ replicas: 1 }), { userAgent: "kubectl-create" });
    const scale = { subresource: "scale", userAgent: "hpa" };
    await cluster.patch("deployments", "web", "application/merge-patch+json", { spec: { replicas: 3 } }, scale);
    const conflictingSpec = { replicas: 2, paused: true, revisionHistoryLimit: 1, progressDeadlineSeconds: 60 };
    const error = await rejectionOf(apply(cluster, "deployments", deployment(conflictingSpec)));
    expect(error.message.split("\n")).toEqual([
      'Apply failed with 3 conflicts: conflicts with "hpa" with subresource "scale" using apps/v1:',
      "- .spec.replicas",
      'conflicts with "kubectl-create" using apps/v1:',
      "- .spec.progressDeadlineSeconds",
      "- .spec.revisionHistoryLimit",
    ]);
    expect(error.details?.causes?.[1]).toEqual({
      reason: "FieldManagerConflict",
      message: 'conflict with "kubectl-create" using apps/v1',
      field: ".spec.progressDeadlineSeconds",
    });
  });

  test("does not remove a field that another manager set with a create or update", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("configmaps", configMap({ a: "1", b: "1" }), { userAgent: "one" });
    await apply(cluster, "configmaps", configMap({ a: "1", c: "1" }));
    expect((await apply(cluster, "configmaps", configMap({}))).object.data).toEqual({ a: "1", b: "1" });
  });

  test("does not conflict with client-side apply if the manager is kubectl, and updates the last-applied annotation", async () => {
    const cluster = await TestCluster.started();
    const key = "kubectl.kubernetes.io/last-applied-configuration";
    const applied = deployment({ replicas: 1 });
    const annotations = { [key]: `${JSON.stringify(applied)}\n` };
    await cluster.create(
      "deployments",
      { ...applied, metadata: { name: "web", annotations } },
      { userAgent: "kubectl-client-side-apply" },
    );
    expect((await rejectionOf(apply(cluster, "deployments", deployment({ replicas: 2 }), "flux"))).code).toBe(409);
    const { object } = await apply(cluster, "deployments", deployment({ replicas: 2 }));
    expect(valueAt(object, "spec.replicas")).toBe(2);
    const lastAppliedText: unknown = Object.values(
      (object.metadata && valueAt(object, "metadata.annotations")) || {},
    )[0];
    expect(JSON.parse(String(lastAppliedText))).toEqual(deployment({ replicas: 2 }));
  });

  test("applies defaults to list keys before matching items, and rejects duplicate or missing keys", async () => {
    const cluster = await TestCluster.started();
    const service = (ports: object[]) => ({ apiVersion: "v1", kind: "Service", spec: { selector: { a: "b" }, ports } });
    await apply(
      cluster,
      "services",
      service([
        { name: "a", port: 80 },
        { name: "b", port: 81 },
      ]),
    );
    const { object } = await apply(
      cluster,
      "services",
      service([
        { name: "b", port: 81 },
        { name: "u", port: 80, protocol: "UDP" },
      ]),
    );
    expect([0, 1, 2].map((at) => valueAt(object, `spec.ports.${at}.name`))).toEqual(["b", "u", undefined]);
    const serviceWithDuplicatePorts = service([
      { name: "a", port: 80 },
      { name: "b", port: 80, protocol: "TCP" },
    ]);
    expect((await rejectionOf(apply(cluster, "services", serviceWithDuplicatePorts))).message).toEndWith(
      '.spec.ports: duplicate entries for key [port=80,protocol="TCP"]',
    );
    const spec = { containers: [{ name: "a", image: "a" }] };
    const pod = { apiVersion: "v1", kind: "Pod", spec };
    const missingNameError = await rejectionOf(
      apply(cluster, "pods", { ...pod, spec: { ...spec, containers: [{ image: "a" }] } }),
    );
    expect(missingNameError.code).toBe(422);
  });

  test("merges sets by value and replaces atomic lists and maps entirely", async () => {
    const cluster = await TestCluster.started();
    const configMapWithFinalizers = (...names: string[]) => ({
      ...configMap({}),
      metadata: { name: "web", finalizers: names },
    });
    await apply(cluster, "configmaps", configMapWithFinalizers("a.b/one"), "one");
    await apply(cluster, "configmaps", configMapWithFinalizers("a.b/two"), "two");
    const afterRemoval = await apply(cluster, "configmaps", configMapWithFinalizers(), "one");
    expect(valueAt(afterRemoval.object, "metadata.finalizers")).toEqual(["a.b/two"]);

    const service = (selector: object) => ({
      apiVersion: "v1",
      kind: "Service",
      spec: { selector, ports: [{ port: 80 }] },
    });
    await apply(cluster, "services", service({ app: "a", tier: "b" }), "one");
    const error = await rejectionOf(apply(cluster, "services", service({ app: "a" }), "two"));
    expect(error.details?.causes?.map(({ field }) => field)).toEqual([".spec.selector"]);
    const forced = await apply(cluster, "services", service({ app: "a" }), "two", { force: "true" });
    expect(valueAt(forced.object, "spec.selector")).toEqual({ app: "a" });
  });

  test("does not store an empty map, and is a no-op the second time", async () => {
    const cluster = await TestCluster.started();
    const { object } = await apply(cluster, "configmaps", configMap({}));
    expect([object.data, valueAt(object, "metadata.managedFields.0.fieldsV1")]).toEqual([undefined, { "f:data": {} }]);
    cluster.clock.advance(1000);
    expect((await apply(cluster, "configmaps", configMap({}))).object).toBe(object);
  });

  test("resets a field to its default if the value is null", async () => {
    const cluster = await TestCluster.started();
    await apply(cluster, "deployments", deployment({ replicas: 3 }));
    const { object } = await apply(cluster, "deployments", deployment({ replicas: null }));
    expect(valueAt(object, "spec.replicas")).toBe(1);
    expect(valueAt(object, "metadata.managedFields.0.fieldsV1.f:spec.f:replicas")).toEqual({});
  });

  test("takes ownership of only the status through /status, and of only the replicas through /scale", async () => {
    const cluster = await TestCluster.started();
    await apply(cluster, "deployments", deployment({ replicas: 1 }));
    const requestOptions = (subresource: string, force = "false") => ({
      name: "web",
      subresource,
      patchType: applyPatchType,
      query: { fieldManager: "hpa", force },
    });
    const status = { apiVersion: "apps/v1", kind: "Deployment", spec: { replicas: 9 }, status: { replicas: 1 } };
    const { object } = await cluster.send("patch", "deployments", requestOptions("status"), status);
    expect([valueAt(object, "spec.replicas"), valueAt(object, "status.replicas")]).toEqual([1, 1]);
    expect(valueAt(object, "metadata.managedFields.0")).toMatchObject({
      manager: "hpa",
      subresource: "status",
      fieldsV1: { "f:status": { "f:replicas": {} } },
    });
    const scale = { apiVersion: "autoscaling/v1", kind: "Scale", spec: { replicas: 5 } };
    expect((await rejectionOf(cluster.send("patch", "deployments", requestOptions("scale"), scale))).message).toBe(
      'Apply failed with 1 conflict: conflict with "kubectl": .spec.replicas',
    );
    expect(
      valueAt(
        (await cluster.send("patch", "deployments", requestOptions("scale", "true"), scale)).object,
        "spec.replicas",
      ),
    ).toBe(5);
    // "hpa" now owns spec.replicas, so the value stays when kubectl applies a configuration without it.
    expect(valueAt((await apply(cluster, "deployments", deployment())).object, "spec.replicas")).toBe(5);
  });

  test("treats the configuration's uid and resourceVersion as preconditions", async () => {
    const cluster = await TestCluster.started();
    const configWith = (metadata: object) => ({ ...configMap({ a: "2" }), metadata: { name: "web", ...metadata } });
    expect((await rejectionOf(apply(cluster, "configmaps", configWith({ uid: "u" })))).message).toContain(
      "uid mismatch: the provided object specified uid u, and no existing object was found",
    );
    await apply(cluster, "configmaps", configMap({ a: "1" }));
    expect((await rejectionOf(apply(cluster, "configmaps", configWith({ uid: "u" })))).code).toBe(409);
    expect((await rejectionOf(apply(cluster, "configmaps", configWith({ resourceVersion: "1" })))).code).toBe(409);
  });
});
