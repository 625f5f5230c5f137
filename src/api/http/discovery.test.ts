import { expect, test } from "bun:test";
import { testServer } from "./http.test_support.ts";

const aggregatedMediaType = (version: string) =>
  `application/json;g=apidiscovery.k8s.io;v=${version};as=APIGroupDiscoveryList`;

test.each(["v2", "v2beta1"])("aggregated discovery responds in the requested version: %s", async (version) => {
  const server = testServer();
  const response = await server.fetch("/apis", {
    headers: { accept: `${aggregatedMediaType(version)},application/json` },
  });
  expect(response.headers.get("content-type")).toBe(aggregatedMediaType(version));
  const body = await response.json();
  expect(body).toMatchObject({ kind: "APIGroupDiscoveryList", apiVersion: `apidiscovery.k8s.io/${version}` });
  const apps = body.items.find((group: { metadata: { name: string } }) => group.metadata.name === "apps");
  const { resources } = apps.versions[0];
  expect(resources.find(({ resource }: { resource: string }) => resource === "deployments")).toMatchObject({
    resource: "deployments",
    responseKind: { group: "apps", version: "v1", kind: "Deployment" },
    scope: "Namespaced",
    singularResource: "deployment",
    shortNames: ["deploy"],
    categories: ["all"],
    subresources: [
      { subresource: "scale", responseKind: { group: "autoscaling", version: "v1", kind: "Scale" } },
      { subresource: "status", responseKind: { group: "apps", version: "v1", kind: "Deployment" } },
    ],
  });
});

test("discovery uses the first supported Accept type, and plain JSON selects legacy discovery", async () => {
  const server = testServer();
  const both = await server.fetch("/api", {
    headers: { accept: `${aggregatedMediaType("v2")},${aggregatedMediaType("v2beta1")}` },
  });
  expect(both.headers.get("content-type")).toBe(aggregatedMediaType("v2"));
  expect(await (await server.fetch("/api")).json()).toMatchObject({ kind: "APIVersions", versions: ["v1"] });
  const groups = await (await server.fetch("/apis", { headers: { accept: "application/json" } })).json();
  expect(groups.groups.map((group: { name: string }) => group.name)).toContain("apps");
  expect(groups.groups.map((group: { name: string }) => group.name)).not.toContain("");
});

test("a group with several versions prefers the newest, and lists the resources of each", async () => {
  const server = testServer();
  expect(await (await server.fetch("/apis/autoscaling")).json()).toMatchObject({
    versions: [{ version: "v2" }, { version: "v1" }],
    preferredVersion: { groupVersion: "autoscaling/v2" },
  });
  for (const version of ["v1", "v2"]) {
    const { resources } = await (await server.fetch(`/apis/autoscaling/${version}`)).json();
    expect(resources[0]).toMatchObject({ name: "horizontalpodautoscalers", shortNames: ["hpa"] });
  }
});

test("legacy discovery lists pods/eviction as policy/v1, as kubectl drain requires", async () => {
  const server = testServer();
  const { resources } = await (await server.fetch("/api/v1")).json();
  expect(resources).toContainEqual({
    name: "pods/eviction",
    singularName: "",
    namespaced: true,
    group: "policy",
    version: "v1",
    kind: "Eviction",
    verbs: ["create"],
  });
  expect((await server.fetch("/apis/none/v1")).status).toBe(404);
  expect(await (await server.fetch("/apis/apps")).json()).toMatchObject({ preferredVersion: { version: "v1" } });
});

test("storageVersionHash is the same for every version of a resource", async () => {
  const server = testServer();
  const hashOf = async (path: string, name: string) => {
    const { resources } = await (await server.fetch(path)).json();
    return resources.find((one: { name: string }) => one.name === name)?.storageVersionHash;
  };
  // The values that kube-apiserver reports.
  expect(await hashOf("/api/v1", "configmaps")).toBe("qFsyl6wFWjQ=");
  expect(await hashOf("/apis/apps/v1", "deployments")).toBe("8aSe+NMegvE=");
  expect(await hashOf("/apis/autoscaling/v1", "horizontalpodautoscalers")).toBe("qwQve8ut294=");
  expect(await hashOf("/apis/autoscaling/v2", "horizontalpodautoscalers")).toBe("qwQve8ut294=");
  expect(await hashOf("/apis/authentication.k8s.io/v1", "tokenreviews")).toBeUndefined();
});

test("aggregated discovery returns 304 only for a matching ETag", async () => {
  const server = testServer();
  const accept = aggregatedMediaType("v2");
  const first = await server.fetch("/apis", { headers: { accept } });
  const etag = first.headers.get("etag") ?? "";
  expect([first.headers.get("vary"), etag.length]).toEqual(["Accept", 66]);
  expect((await server.fetch("/apis", { headers: { accept, "if-none-match": etag } })).status).toBe(304);
  expect((await server.fetch("/api", { headers: { accept, "if-none-match": etag } })).status).toBe(200);
});
