import { expect, test } from "bun:test";
import { testServer } from "../http.test_support.ts";

async function fetchDocument(server: ReturnType<typeof testServer>, path: string) {
  const { paths } = await (await server.fetch("/openapi/v3")).json();
  return server.fetch(paths[path].serverRelativeURL);
}

test("every group version has a document, and all its references resolve", async () => {
  const server = testServer();
  const { paths } = await (await server.fetch("/openapi/v3")).json();
  expect(Object.keys(paths)).toContain("apis/apps/v1");
  for (const path of Object.keys(paths)) {
    const text = await (await fetchDocument(server, path)).text();
    const { components } = JSON.parse(text);
    for (const [, name] of text.matchAll(/#\/components\/schemas\/([^"]+)"/g))
      expect(components.schemas).toHaveProperty([name ?? ""]);
  }
});

test("a patch operation declares its kind, fieldValidation, dryRun and strategic merge support", async () => {
  const server = testServer();
  const { paths, components } = await (await fetchDocument(server, "apis/apps/v1")).json();
  const { patch } = paths["/apis/apps/v1/namespaces/{namespace}/deployments/{name}"];
  expect(patch["x-kubernetes-group-version-kind"]).toEqual({ group: "apps", kind: "Deployment", version: "v1" });
  expect(patch.parameters.map((one: { name: string }) => one.name)).toEqual(
    expect.arrayContaining(["fieldValidation", "dryRun"]),
  );
  expect(patch.requestBody.content).toHaveProperty(["application/strategic-merge-patch+json"]);
  const deployment = components.schemas["io.k8s.api.apps.v1.Deployment"];
  expect(deployment["x-kubernetes-group-version-kind"]).toEqual([{ group: "apps", version: "v1", kind: "Deployment" }]);
  expect(components.schemas["io.k8s.api.core.v1.PodSpec"].properties.containers).toMatchObject({
    type: "array",
    "x-kubernetes-patch-merge-key": "name",
    "x-kubernetes-patch-strategy": "merge",
  });
});

test("a delete operation declares whether it returns the object or a Status", async () => {
  const server = testServer();
  const { paths } = await (await fetchDocument(server, "api/v1")).json();
  const responseType = (path: string) =>
    paths[`/api/v1/namespaces/{namespace}/${path}`].delete.responses[200].content["application/json"].schema.$ref;
  expect(responseType("services/{name}")).toEndWith("io.k8s.api.core.v1.Service");
  expect(responseType("configmaps/{name}")).toEndWith("meta.v1.Status");
  expect(responseType("services")).toEndWith("meta.v1.Status");
});

test("a document is cacheable as immutable if its URL has the current hash, and a matching ETag gets 304", async () => {
  const server = testServer();
  const response = await fetchDocument(server, "api/v1");
  const etag = response.headers.get("etag") ?? "";
  expect(response.headers.get("cache-control")).toContain("immutable");
  const conditionalResponse = await server.fetch("/openapi/v3/api/v1", { headers: { "if-none-match": etag } });
  expect(conditionalResponse.status).toBe(304);
  expect((await server.fetch("/openapi/v3/api/v1?hash=OLD")).headers.get("cache-control")).not.toContain("immutable");
  expect((await server.fetch("/openapi/v3/apis/none/v1")).status).toBe(404);
});

test("empty parameter lists are omitted, so that the document is unchanged if a Go client parses and re-encodes it", async () => {
  const server = testServer();
  const { paths } = await (await fetchDocument(server, "apis/admissionregistration.k8s.io/v1")).json();
  for (const [path, { parameters }] of Object.entries<{ parameters?: unknown[] }>(paths))
    expect([path, parameters?.length]).not.toEqual([path, 0]);
});

test("enum values are published for a scalar field, and for the items of a list field", async () => {
  const { components } = await (await fetchDocument(testServer(), "api/v1")).json();
  const fieldsOf = (name: string) => components.schemas[`io.k8s.api.core.v1.${name}`].properties;
  expect(fieldsOf("Container").imagePullPolicy.enum).toEqual(["Always", "IfNotPresent", "Never"]);
  expect(fieldsOf("PersistentVolumeClaimSpec").accessModes.items.enum).toContain("ReadWriteOnce");
  expect(fieldsOf("Container").image.enum).toBeUndefined();
});

test("a schema has the same x-kubernetes-group-version-kind in every document that contains it", async () => {
  const server = testServer();
  const { paths } = await (await server.fetch("/openapi/v3")).json();
  const gvkBySchema = new Map<string, unknown>();
  for (const path of Object.keys(paths)) {
    const { components } = await (await fetchDocument(server, path)).json();
    for (const name of Object.keys(components.schemas)) {
      const gvk = components.schemas[name]["x-kubernetes-group-version-kind"];
      if (!gvkBySchema.has(name)) gvkBySchema.set(name, gvk);
      expect([path, name, gvk]).toEqual([path, name, gvkBySchema.get(name)]);
    }
  }
  expect(gvkBySchema.get("io.k8s.api.core.v1.PersistentVolumeClaim")).toEqual([
    { group: "", version: "v1", kind: "PersistentVolumeClaim" },
  ]);
});
