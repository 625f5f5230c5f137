import { expect, test } from "bun:test";
import { list, type Message, message, optional, string } from "../../../kinds/schema.ts";
import { isRecord } from "../../../lib/record.ts";
import { decodeMessage } from "../codec/protobuf.ts";
import { testServer } from "../http.test_support.ts";

/** The Accept header that kubectl sends when it validates the items of a List. */
const accept = "application/com.github.proto-openapi.spec.v2@v1.0+protobuf";

/** The messages of github.com/google/gnostic-models/openapiv2 that the document uses. */
const Any = message("Any", { yaml: optional(2, string) });
const NamedAny = message("NamedAny", { name: optional(1, string), value: optional(2, Any) });
const Schema: Message = message("Schema", {
  $ref: optional(1, string),
  format: optional(2, string),
  description: optional(4, string),
  default: optional(5, Any),
  required: optional(19, list(string)),
  enum: optional(20, list(Any)),
  additionalProperties: optional(21, () => message("AdditionalPropertiesItem", { schema: optional(1, Schema) })),
  type: optional(22, message("TypeItem", { value: optional(1, list(string)) })),
  items: optional(23, () => message("ItemsItem", { schema: optional(1, Schema) })),
  properties: optional(25, () => NamedSchemas),
  extensions: optional(31, list(NamedAny)),
});
const NamedSchema = message("NamedSchema", { name: optional(1, string), value: optional(2, Schema) });
const NamedSchemas = message("Definitions", { entries: optional(1, list(NamedSchema)) });
const Document = message("Document", {
  swagger: optional(1, string),
  info: optional(2, message("Info", { title: optional(1, string), version: optional(2, string) })),
  definitions: optional(9, NamedSchemas),
});

/** Converts a decoded protobuf Schema to its JSON form. */
function toJsonSchema(schema: unknown): unknown {
  if (!isRecord(schema)) return {};
  const result: Record<string, unknown> = {};
  for (const [key, value] of Object.entries(schema)) {
    const record = isRecord(value) ? value : {};
    if (key === "properties") result.properties = toJsonSchemas(value);
    else if (key === "items" || key === "additionalProperties") result[key] = toJsonSchema(record.schema);
    else if (key === "type" && Array.isArray(record.value)) result.type = record.value[0];
    else if (key === "default") result.default = JSON.parse(String(record.yaml));
    else if (key === "enum" && Array.isArray(value)) result.enum = value.map(({ yaml }) => JSON.parse(yaml));
    else if (key === "extensions" && Array.isArray(value))
      for (const { name, value: any } of value) result[name] = JSON.parse(any.yaml);
    else result[key] = value;
  }
  return result;
}

function toJsonSchemas(namedSchemas: unknown): Record<string, unknown> {
  const entries = isRecord(namedSchemas) && Array.isArray(namedSchemas.entries) ? namedSchemas.entries : [];
  return Object.fromEntries(entries.map(({ name, value }) => [name, toJsonSchema(value)]));
}

test("the protobuf document matches the JSON document for every kind and list", async () => {
  const server = testServer();
  const asJson = await (await server.fetch("/openapi/v2")).json();
  const response = await server.fetch("/openapi/v2", { headers: { accept } });
  expect(response.headers.get("content-type")).toBe("application/com.github.proto-openapi.spec.v2.v1.0+protobuf");
  const { definitions, ...rest } = decodeMessage(Document, new Uint8Array(await response.arrayBuffer()));
  expect(rest).toEqual({ swagger: "2.0", info: asJson.info });
  const decoded = toJsonSchemas(definitions);
  // Remove empty `properties` from the JSON document before comparing. The protobuf document omits them, because
  // clients would read an empty `properties` as "no fields are allowed".
  for (const schema of Object.values<Record<string, unknown>>(asJson.definitions))
    if (isRecord(schema.properties) && Object.keys(schema.properties).length === 0) delete schema.properties;
  expect(decoded).toEqual(asJson.definitions);
  expect(decoded["io.k8s.api.apps.v1.Deployment"]).toMatchObject({
    "x-kubernetes-group-version-kind": [{ group: "apps", version: "v1", kind: "Deployment" }],
    description: expect.stringContaining("declarative updates for Pods"),
    properties: { spec: { $ref: "#/definitions/io.k8s.api.apps.v1.DeploymentSpec", description: expect.any(String) } },
  });
  expect(decoded["io.k8s.api.apps.v1.DeploymentList"]).toMatchObject({ required: ["items"] });
});

test("all references resolve, and IntOrString and Quantity are declared as strings", async () => {
  const text = await (await testServer().fetch("/openapi/v2")).text();
  const { definitions } = JSON.parse(text);
  for (const [, name] of text.matchAll(/"\$ref":"#\/definitions\/([^"]+)"/g))
    expect(definitions).toHaveProperty([name ?? ""]);
  expect(text).not.toContain('"oneOf":[');
  expect(definitions["io.k8s.apimachinery.pkg.util.intstr.IntOrString"].type).toBe("string");
  expect(definitions["io.k8s.apimachinery.pkg.api.resource.Quantity"]).toMatchObject({ type: "string" });
});

test("an ETag gets 304 only in the format that it was issued for, and an unsupported format gets 406", async () => {
  const server = testServer();
  const etag = (await server.fetch("/openapi/v2", { headers: { accept } })).headers.get("etag") ?? "";
  const get = (headers: Record<string, string>) => server.fetch("/openapi/v2", { headers });
  expect((await get({ accept, "if-none-match": etag })).status).toBe(304);
  expect((await get({ accept: "application/json", "if-none-match": etag })).status).toBe(200);
  expect((await get({ accept: "application/yaml" })).status).toBe(406);
});
