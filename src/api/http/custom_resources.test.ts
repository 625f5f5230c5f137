import { expect, test } from "bun:test";
import { TestCluster, valueAt } from "../registry/cluster.test_support.ts";
import { testServer } from "./http.test_support.ts";

/**
 * Starts a server with the custom resource Boat in v1 and in a deprecated v1beta1. No controller runs, so this function
 * marks the CRD as established itself.
 */
async function serverWithBoats(fields: Readonly<Record<string, unknown>> = {}) {
  const cluster = await TestCluster.started();
  const { core, kinds } = cluster;
  const server = testServer({ core, kinds, refreshKinds: () => core.refreshKinds() });
  const spec = { type: "object", description: "What is wanted.", properties: { oars: { type: "integer" }, ...fields } };
  const schema = { openAPIV3Schema: { type: "object", properties: { spec } } };
  const names = { plural: "boats", kind: "Boat", shortNames: ["bt"], categories: ["all"] };
  const created = await cluster.create("customresourcedefinitions", {
    metadata: { name: "boats.example.com" },
    spec: {
      group: "example.com",
      scope: "Namespaced",
      names,
      versions: [
        { name: "v1beta1", served: true, storage: false, deprecated: true, schema },
        {
          name: "v1",
          served: true,
          storage: true,
          schema,
          additionalPrinterColumns: [
            { name: "Oars", type: "integer", jsonPath: ".spec.oars" },
            { name: "Wide", type: "string", jsonPath: ".spec.none", priority: 1 },
          ],
        },
      ],
    },
  });
  const before = await server.fetch("/apis/example.com/v1");
  expect(before.status).toBe(404);
  const conditions = [{ type: "Established", status: "True" }];
  const status = { acceptedNames: valueAt(created, "spec.names"), conditions, storedVersions: ["v1"] };
  await cluster.update(
    "customresourcedefinitions",
    "boats.example.com",
    { ...created, status },
    { subresource: "status" },
  );
  return { ...server, cluster };
}

test("discovery and OpenAPI include a resource as soon as its definition is established", async () => {
  const { fetch } = await serverWithBoats();
  const accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
  const { items } = await (await fetch("/apis", { headers: { accept } })).json();
  const group = items.find(({ metadata }: { metadata: { name?: string } }) => metadata.name === "example.com");
  expect(group.versions.map(({ version }: { version: string }) => version)).toEqual(["v1", "v1beta1"]);
  expect(group.versions[0].resources[0]).toMatchObject({
    resource: "boats",
    singularResource: "boat",
    shortNames: ["bt"],
    categories: ["all"],
    scope: "Namespaced",
  });

  const index = await (await fetch("/openapi/v3")).json();
  const { serverRelativeURL } = index.paths["apis/example.com/v1"];
  const document = await (await fetch(serverRelativeURL)).json();
  const { patch } = document.paths["/apis/example.com/v1/namespaces/{namespace}/boats/{name}"];
  expect(patch["x-kubernetes-group-version-kind"]).toEqual({ group: "example.com", version: "v1", kind: "Boat" });
  // Strategic merge patch must not be advertised: kubectl apply would then use it, and custom resources do not support
  // it.
  expect(Object.keys(patch.requestBody.content)).not.toContain("application/strategic-merge-patch+json");
  expect(patch.parameters.map(({ name }: { name: string }) => name)).toContain("fieldValidation");
  const { properties } = document.components.schemas["com.example.v1.Boat"];
  expect(properties.spec.description).toBe("What is wanted.");
  // kubectl explain shows these descriptions for every kind.
  expect(properties.apiVersion.description).toStartWith("APIVersion defines the versioned schema");
  expect(properties.metadata.description).toStartWith("Standard object's metadata.");
});

test("a Table has the CRD's printer columns, and a deprecated version returns a warning", async () => {
  const { fetch, cluster } = await serverWithBoats();
  await cluster.core.refreshKinds();
  await cluster.create("boats", { metadata: { name: "ark" }, spec: { oars: 4 } });
  const accept = "application/json;as=Table;v=v1;g=meta.k8s.io";
  const table = await (await fetch("/apis/example.com/v1/namespaces/default/boats", { headers: { accept } })).json();
  expect(
    table.columnDefinitions.map(({ name, priority }: { name: string; priority: number }) => [name, priority]),
  ).toEqual([
    ["Name", 0],
    ["Oars", 0],
    ["Wide", 1],
  ]);
  expect(table.rows[0].cells).toEqual(["ark", 4, null]);
  const old = await fetch("/apis/example.com/v1beta1/namespaces/default/boats/ark");
  expect(old.headers.get("warning")).toBe('299 - "example.com/v1beta1 Boat is deprecated"');
});

test("OpenAPI v2 includes a custom resource and its fields", async () => {
  const { fetch, cluster } = await serverWithBoats();
  const first = await fetch("/openapi/v2");
  const { definitions } = await first.json();
  const { properties } = definitions["com.example.v1.Boat"];
  expect(Object.keys(properties).sort()).toEqual(["apiVersion", "kind", "metadata", "spec"]);
  expect(properties.kind.description).toStartWith("Kind is a string value");
  expect(definitions).toContainKeys(["com.example.v1.BoatList", "io.k8s.api.core.v1.Pod"]);

  const fetchV2 = (etag: string | null) => fetch("/openapi/v2", { headers: { "if-none-match": etag ?? "" } });
  expect((await fetchV2(first.headers.get("etag"))).status).toBe(304);
  const stopServingPatch = [{ op: "replace", path: "/spec/versions/0/served", value: false }];
  const patchTarget = { name: "boats.example.com", patchType: "application/json-patch+json" };
  await cluster.send("patch", "customresourcedefinitions", patchTarget, stopServingPatch);
  const later = await (await fetchV2(first.headers.get("etag"))).json();
  const removedDefinitions = Object.keys(definitions).filter((name) => !(name in later.definitions));
  expect(removedDefinitions).toEqual(["com.example.v1beta1.Boat", "com.example.v1beta1.BoatList"]);
  const accept = "application/com.github.proto-openapi.spec.v2@v1.0+protobuf";
  expect((await fetch("/openapi/v2", { headers: { accept } })).status).toBe(200);
});

test("an integer above 2^53 is preserved in the store, in patches and in every response format", async () => {
  const { fetch } = await serverWithBoats();
  const path = "/apis/example.com/v1/namespaces/default/boats";
  const send = async (method: string, url: string, type: string, body: string) =>
    (await fetch(url, { method, body, headers: { "content-type": type } })).text();
  const boat = (oars: string) =>
    `{"apiVersion":"example.com/v1","kind":"Boat","metadata":{"name":"ark"},"spec":{"oars":${oars}}}`;
  expect(await send("POST", path, "application/json", boat("9007199254740993"))).toContain('"oars":9007199254740993}');
  const merge = "application/merge-patch+json";
  expect(await send("PATCH", `${path}/ark`, merge, '{"spec":{"oars":9223372036854775807}}')).toContain(
    '"oars":9223372036854775807}',
  );
  const apply = "apiVersion: example.com/v1\nkind: Boat\nmetadata:\n  name: ark\nspec:\n  oars: 1734460000000000001\n";
  const query = "?fieldManager=noah&force=true";
  expect(await send("PATCH", `${path}/ark${query}`, "application/apply-patch+yaml", apply)).toContain(
    '"oars":1734460000000000001}',
  );
  expect(await (await fetch(`${path}/ark`)).text()).toContain('"oars":1734460000000000001}');
  const accept = "application/json;as=Table;v=v1;g=meta.k8s.io";
  expect(await (await fetch(path, { headers: { accept } })).text()).toContain(
    '"cells":["ark",1734460000000000001,null]',
  );
});

test("integers above 2^53 are preserved in managedFields, errors, watches and OpenAPI", async () => {
  const berth = { type: "integer", enum: [9007199254740993n], default: 9007199254740993n };
  const ids = { type: "array", "x-kubernetes-list-type": "set", items: { type: "integer" } };
  const { fetch } = await serverWithBoats({ berth, ids });
  const path = "/apis/example.com/v1/namespaces/default/boats";
  const create = async (spec: string) => {
    const body = `{"apiVersion":"example.com/v1","kind":"Boat","metadata":{"name":"ark"},"spec":${spec}}`;
    const headers = { "content-type": "application/json" };
    return (await fetch(path, { method: "POST", body, headers })).text();
  };
  expect(await create('{"berth":9007199254740995}')).toContain(
    'Unsupported value: 9007199254740995: supported values: \\"9007199254740993\\"',
  );
  expect(await create('{"ids":[9007199254740995,9007199254740995]}')).toContain("Duplicate value: 9007199254740995");
  const created = await create('{"ids":[9007199254740993,9007199254740995]}');
  expect(created).toContain('"berth":9007199254740993');
  expect(created).toContain('"v:9007199254740993":{},"v:9007199254740995":{}');

  const watch = (await fetch(`${path}?watch=1`)).body?.getReader();
  const line = new TextDecoder().decode((await watch?.read())?.value);
  await watch?.cancel();
  expect(line).toContain('"ids":[9007199254740993,9007199254740995]');
  for (const document of ["/openapi/v2", "/openapi/v3/apis/example.com/v1"])
    expect(await (await fetch(document)).text()).toContain('"default":9007199254740993');
});
