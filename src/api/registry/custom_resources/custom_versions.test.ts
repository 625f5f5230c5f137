import { describe, expect, test } from "bun:test";
import type { HttpClient } from "../../../env/http.ts";
import { rejectionOf, TestCluster, valueAt } from "../cluster.test_support.ts";
import type { Fields } from "../object.ts";

const schema = (properties: Fields) => ({
  openAPIV3Schema: { type: "object", properties: { spec: { type: "object", properties } } },
});
const stringSchema = { type: "string" };

function definition(versions: Fields[], conversion?: Fields): Fields {
  return {
    metadata: { name: "boats.example.com" },
    spec: { group: "example.com", scope: "Namespaced", names: { plural: "boats", kind: "Boat" }, versions, conversion },
  };
}

async function clusterWith(body: Fields, httpClient?: HttpClient): Promise<TestCluster> {
  const cluster = await TestCluster.started(httpClient ? { httpClient } : {});
  const created = await cluster.create("customresourcedefinitions", body);
  const status = {
    acceptedNames: valueAt(created, "spec.names"),
    conditions: [{ type: "NamesAccepted", status: "True" }],
    storedVersions: valueAt(created, "status.storedVersions"),
  };
  await cluster.update(
    "customresourcedefinitions",
    "boats.example.com",
    { ...created, status },
    { subresource: "status" },
  );
  await cluster.core.refreshKinds();
  return cluster;
}

/** Gets or creates the test's custom resource, a Boat named "ark", through the given API version. */
async function requestInVersion(
  cluster: TestCluster,
  version: string,
  verb: "get" | "create",
  body?: Fields,
): Promise<Fields> {
  const request = cluster.buildRequest(verb, "boats", verb === "get" ? { name: "ark" } : {}, body);
  const { object } = await cluster.core.call({ ...request, resource: { ...request.resource, version } });
  return object as Fields;
}

describe("a custom resource in two versions", () => {
  const versions = [
    {
      name: "v1",
      served: true,
      storage: true,
      schema: schema({ name: stringSchema, oars: { type: "integer", default: 2 } }),
    },
    {
      name: "v2",
      served: true,
      storage: false,
      schema: schema({ name: stringSchema, sail: { ...stringSchema, default: "none" } }),
    },
  ];

  test("is pruned by the schema of the version that the client requests", async () => {
    const cluster = await clusterWith(definition(versions));
    const created = await requestInVersion(cluster, "v1", "create", {
      metadata: { name: "ark" },
      spec: { name: "Ark", oars: 4 },
    });
    const other = await requestInVersion(cluster, "v2", "get");
    expect(other).toMatchObject({ apiVersion: "example.com/v2", metadata: created.metadata, spec: { name: "Ark" } });
    expect(other.spec).not.toHaveProperty("oars");
  });

  test("gets defaults that were added to the CRD after the object was written", async () => {
    const [v1, v2] = versions;
    const cluster = await clusterWith(definition([{ ...v1, schema: schema({ name: stringSchema }) }, v2 ?? {}]));
    await requestInVersion(cluster, "v1", "create", { metadata: { name: "ark" }, spec: { name: "Ark" } });
    expect((await requestInVersion(cluster, "v1", "get")).spec).toEqual({ name: "Ark" });
    const mergePatchType = "application/merge-patch+json";
    await cluster.patch("customresourcedefinitions", "boats.example.com", mergePatchType, { spec: { versions } });
    await cluster.core.refreshKinds();
    expect((await requestInVersion(cluster, "v1", "get")).spec).toEqual({ name: "Ark", oars: 2 });
  });
});

test("a watch survives a change to the CRD's conditions, but ends when the CRD's spec changes", async () => {
  const versions = (properties: Fields) => [{ name: "v1", served: true, storage: true, schema: schema(properties) }];
  const cluster = await clusterWith(definition(versions({ name: stringSchema })));
  const mergePatchType = "application/merge-patch+json";
  const patchCrd = (patch: Fields, options = {}) =>
    cluster.patch("customresourcedefinitions", "boats.example.com", mergePatchType, patch, options);
  const events = cluster.watch("boats");
  await cluster.create("boats", { metadata: { name: "ark" }, spec: { name: "a", sail: "b" } });
  expect((await events.next())?.object.spec).toEqual({ name: "a" });
  await patchCrd(
    {
      status: {
        conditions: [
          { type: "Other", status: "True" },
          { type: "NamesAccepted", status: "True" },
        ],
      },
    },
    { subresource: "status" },
  );
  await cluster.core.refreshKinds();
  await cluster.create("boats", { metadata: { name: "raft" } });
  await patchCrd({ spec: { versions: versions({ name: stringSchema, sail: stringSchema }) } });
  await cluster.core.refreshKinds();
  expect(await events.nextSummaries(2)).toEqual(["ADDED raft", "end"]);
});

describe("a conversion webhook", () => {
  const versions = [
    { name: "v1", served: true, storage: true, schema: schema({ host: stringSchema, port: stringSchema }) },
    { name: "v2", served: true, storage: false, schema: schema({ address: stringSchema }) },
  ];
  const conversion = {
    strategy: "Webhook",
    webhook: { clientConfig: { url: "https://hook.example/convert" }, conversionReviewVersions: ["v1"] },
  };

  /**
   * A fake webhook that converts between v1's `host` and `port` and v2's `address`. `corrupt` modifies the webhook's
   * response.
   */
  function webhook(corrupt: (response: Fields) => Fields = (response) => response) {
    const reviews: Fields[] = [];
    const fetch: HttpClient["fetch"] = async (_, init) => {
      const review = JSON.parse(String(init?.body));
      reviews.push(review);
      const { uid, desiredAPIVersion: apiVersion, objects } = review.request;
      const convertedObjects = objects.map((object: { spec: Record<string, string> }) => {
        const { host, port, address = "" } = object.spec;
        const [toHost, toPort] = address.split(":");
        const spec = apiVersion === "example.com/v2" ? { address: `${host}:${port}` } : { host: toHost, port: toPort };
        return { ...object, apiVersion, spec };
      });
      const response = corrupt({ uid, result: { status: "Success" }, convertedObjects });
      return Response.json({ apiVersion: "apiextensions.k8s.io/v1", kind: "ConversionReview", response });
    };
    return { reviews, httpClient: { fetch } };
  }

  test("converts in both directions, and is not called again for an unchanged object", async () => {
    const { reviews, httpClient } = webhook();
    const cluster = await clusterWith(definition(versions, conversion), httpClient);
    const body = { metadata: { name: "ark" }, spec: { address: "example.com:80" } };
    expect(await requestInVersion(cluster, "v2", "create", body)).toMatchObject({
      apiVersion: "example.com/v2",
      spec: body.spec,
    });
    expect((await requestInVersion(cluster, "v1", "get")).spec).toEqual({ host: "example.com", port: "80" });
    const calls = reviews.length;
    await requestInVersion(cluster, "v2", "get");
    await requestInVersion(cluster, "v2", "get");
    expect(reviews.length).toBe(calls);
  });

  const invalidResponses: [string, (response: Fields) => Fields, string][] = [
    ["the wrong uid", (response) => ({ ...response, uid: "x" }), "failed: expected response.uid="],
    [
      "a failure",
      (response) => ({ ...response, result: { status: "Failure", message: "no idea" } }),
      "conversion webhook for example.com/v2, Kind=Boat failed: no idea",
    ],
    ["too few objects", (response) => ({ ...response, convertedObjects: [] }), "returned 0 objects, expected 1"],
    [
      "a renamed object",
      (response) => ({
        ...response,
        convertedObjects: [{ apiVersion: "example.com/v1", kind: "Boat", metadata: { name: "x" } }],
      }),
      "must have the same name: ark != x",
    ],
  ];
  for (const [description, corrupt, message] of invalidResponses)
    test(`fails the request if it responds with ${description}`, async () => {
      const cluster = await clusterWith(definition(versions, conversion), webhook(corrupt).httpClient);
      const created = requestInVersion(cluster, "v2", "create", {
        metadata: { name: "ark" },
        spec: { address: "a:1" },
      });
      const error = await rejectionOf(created);
      expect(error.code).toBe(500);
      expect(error.message).toContain(message);
    });
});
