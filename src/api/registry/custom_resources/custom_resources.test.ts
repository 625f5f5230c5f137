import { describe, expect, test } from "bun:test";
import { rejectionOf, TestCluster, valueAt } from "../cluster.test_support.ts";
import type { Fields } from "../object.ts";

const boatsDefinition = (versionOverrides: Fields = {}): Fields => ({
  metadata: { name: "boats.example.com" },
  spec: {
    group: "example.com",
    scope: "Namespaced",
    names: { plural: "boats", kind: "Boat" },
    versions: [
      {
        name: "v1",
        served: true,
        storage: true,
        subresources: { status: {} },
        schema: {
          openAPIV3Schema: {
            type: "object",
            properties: {
              spec: { type: "object", properties: { oars: { type: "integer", default: 2 }, name: { type: "string" } } },
              status: { type: "object", properties: { afloat: { type: "boolean" } } },
            },
          },
        },
        ...versionOverrides,
      },
    ],
  },
});

/** Marks a CRD's names as accepted, as the CRD controller does if they do not conflict. */
async function establish(cluster: TestCluster, name: string): Promise<void> {
  const definition = await cluster.get("customresourcedefinitions", name);
  const names = valueAt(definition, "spec.names");
  const conditions = [{ type: "NamesAccepted", status: "True" }];
  const status = { acceptedNames: names, conditions, storedVersions: ["v1"] };
  await cluster.update("customresourcedefinitions", name, { ...definition, status }, { subresource: "status" });
}

async function clusterWithBoats(versionOverrides?: Fields): Promise<TestCluster> {
  const cluster = await TestCluster.started();
  await cluster.create("customresourcedefinitions", boatsDefinition(versionOverrides));
  await establish(cluster, "boats.example.com");
  await cluster.core.refreshKinds();
  return cluster;
}

describe("a custom resource", () => {
  test("is served only after its definition's names are accepted", async () => {
    const cluster = await TestCluster.started();
    const listRequest = {
      ...cluster.buildRequest("list", "pods"),
      resource: { group: "example.com", version: "v1", plural: "boats" },
    };
    await cluster.create("customresourcedefinitions", boatsDefinition());
    expect(await rejectionOf(cluster.core.call(listRequest))).toMatchObject({ code: 404 });
    await establish(cluster, "boats.example.com");
    const { object } = await cluster.core.call(listRequest);
    expect(object).toMatchObject({ kind: "BoatList", apiVersion: "example.com/v1", items: [] });
  });

  test.each([{}, { subresource: "status" }])(
    "can be updated with only a warning if an unchanged field violates a newly added validation rule (%j)",
    async (target) => {
      const cluster = await clusterWithBoats();
      const boat = await cluster.create("boats", { metadata: { name: "ark" }, spec: { oars: 5 } });
      const path = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/oars/x-kubernetes-validations";
      const addRule = [{ op: "add", path, value: [{ rule: "self < 3" }] }];
      await cluster.patch("customresourcedefinitions", "boats.example.com", "application/json-patch+json", addRule);
      await cluster.core.refreshKinds();
      const changed = { ...boat, spec: { oars: 5, name: "Ark" }, status: { afloat: true } };
      const { warnings } = await cluster.send("update", "boats", { name: "ark", ...target }, changed);
      expect(warnings).toEqual(['spec.oars: Invalid value: "integer": failed rule: self < 3']);
    },
  );

  test("is pruned and defaulted, and an absent spec stays absent", async () => {
    const cluster = await clusterWithBoats();
    const body = { metadata: { name: "ark" }, spec: { name: "Ark", sail: 1 }, status: { afloat: true } };
    const { object, warnings } = await cluster.send("create", "boats", {}, body);
    expect(object.spec).toEqual({ name: "Ark", oars: 2 });
    expect(object).not.toHaveProperty("status");
    expect(warnings).toEqual(['unknown field "spec.sail"']);
    const strict = cluster.send("create", "boats", { query: { fieldValidation: "Strict" } }, body);
    expect((await rejectionOf(strict)).message).toBe(
      'Boat in version "v1" cannot be handled as a Boat: strict decoding error: unknown field "spec.sail"',
    );
    expect(await cluster.create("boats", { metadata: { name: "raft" } })).not.toHaveProperty("spec");
  });

  test("accepts status changes only through the status subresource", async () => {
    const cluster = await clusterWithBoats();
    await cluster.create("boats", { metadata: { name: "ark" }, spec: {} });
    const options = { subresource: "status" };
    const merge = "application/merge-patch+json";
    const patch = { metadata: { labels: { a: "b" } }, spec: { oars: 9 }, status: { afloat: true } };
    const afterStatusPatch = await cluster.patch("boats", "ark", merge, patch, options);
    expect(afterStatusPatch).toMatchObject({
      spec: { oars: 2 },
      status: { afloat: true },
      metadata: { generation: 1 },
    });
    expect(afterStatusPatch.metadata).not.toHaveProperty("labels");
    const afterMainPatch = await cluster.patch("boats", "ark", merge, { spec: { oars: 4 }, status: { afloat: false } });
    expect(afterMainPatch).toMatchObject({ spec: { oars: 4 }, status: { afloat: true }, metadata: { generation: 2 } });
  });

  test("supports server-side apply but not strategic merge patch", async () => {
    const cluster = await clusterWithBoats();
    const config = { apiVersion: "example.com/v1", kind: "Boat", metadata: { name: "ark" }, spec: { name: "Ark" } };
    const options = { query: { fieldManager: "me" } };
    const applied = await cluster.patch("boats", "ark", "application/apply-patch+yaml", config, options);
    expect(applied.spec).toEqual({ name: "Ark", oars: 2 });
    const strategic = cluster.patch("boats", "ark", "application/strategic-merge-patch+json", { spec: {} });
    expect(await rejectionOf(strategic)).toMatchObject({ code: 415 });
  });

  test("tracks field ownership per list item if the list has x-kubernetes-list-type: map", async () => {
    const port = {
      type: "object",
      properties: { name: { type: "string" }, port: { type: "integer" } },
      required: ["name"],
    };
    const ports = {
      type: "array",
      items: port,
      "x-kubernetes-list-type": "map",
      "x-kubernetes-list-map-keys": ["name"],
    };
    const spec = { type: "object", properties: { ports } };
    const cluster = await clusterWithBoats({ schema: { openAPIV3Schema: { type: "object", properties: { spec } } } });
    const apply = (fieldManager: string, ...items: Fields[]) =>
      cluster.patch(
        "boats",
        "ark",
        "application/apply-patch+yaml",
        { apiVersion: "example.com/v1", kind: "Boat", metadata: { name: "ark" }, spec: { ports: items } },
        { query: { fieldManager } },
      );
    await apply("first", { name: "a", port: 1 });
    const both = await apply("second", { name: "b", port: 2 });
    expect(valueAt(both, "spec.ports")).toEqual([
      { name: "a", port: 1 },
      { name: "b", port: 2 },
    ]);
    expect((await rejectionOf(apply("second", { name: "a", port: 3 }))).message).toContain(
      '.spec.ports[name="a"].port',
    );
  });

  test("can be watched", async () => {
    const cluster = await clusterWithBoats();
    const events = cluster.watch("boats");
    await cluster.create("boats", { metadata: { name: "ark" } });
    expect(await events.nextSummaries(1)).toEqual(["ADDED ark"]);
    await cluster.delete("boats", "ark");
    expect(await events.nextSummaries(1)).toEqual(["DELETED ark"]);
    events.abort();
  });

  test("can be read and deleted, but not created, while its definition is terminating", async () => {
    const cluster = await clusterWithBoats();
    await cluster.create("boats", { metadata: { name: "ark" } });
    const terminating = await cluster.delete("customresourcedefinitions", "boats.example.com");
    expect(terminating.metadata).toMatchObject({ finalizers: ["customresourcecleanup.apiextensions.k8s.io"] });
    const rejection = await rejectionOf(cluster.create("boats", { metadata: { name: "raft" } }));
    expect(rejection).toMatchObject({
      code: 405,
      message: "create not allowed while custom resource definition is terminating",
    });
    expect(await cluster.list("boats")).toHaveLength(1);
    await cluster.delete("boats", "ark");
  });
});

test("a CRD created through one server is also served by another server", async () => {
  const cluster = await clusterWithBoats();
  const other = new TestCluster({ store: cluster.store });
  const listRequest = { ...cluster.buildRequest("list", "boats") };
  expect((await other.core.call(listRequest)).object).toMatchObject({ kind: "BoatList" });
});
