import { expect, test } from "bun:test";
import type { JsonSchema } from "../apiextensions/json_schema.ts";
import { publishedSchema } from "./published_schema.ts";

const stringSchema = { type: "string" };
const objectFields = { apiVersion: stringSchema, kind: stringSchema, metadata: { $ref: "#/meta" } };

test("an embedded resource gets apiVersion, kind and metadata", () => {
  const template: JsonSchema = {
    type: "object",
    "x-kubernetes-embedded-resource": true,
    properties: { spec: stringSchema },
  };
  const schema: JsonSchema = { type: "object", properties: { list: { type: "array", items: template } } };
  const items = { ...template, required: ["kind", "apiVersion"], properties: { spec: stringSchema, ...objectFields } };
  expect(publishedSchema(schema, objectFields, 3)).toEqual({
    type: "object",
    properties: { list: { type: "array", items }, ...objectFields },
  });
});

test("OpenAPI v2 omits the keywords and properties that it cannot express", () => {
  const preserveUnknown = { "x-kubernetes-preserve-unknown-fields": true };
  const schema: JsonSchema = {
    type: "object",
    required: ["either", "maybe"],
    properties: {
      either: { type: "string", oneOf: [{ minLength: 1 }], description: "One." },
      maybe: { type: "object", nullable: true, properties: { a: stringSchema } },
      open: { ...preserveUnknown, type: "object", properties: { a: stringSchema } },
      template: { ...preserveUnknown, type: "object", "x-kubernetes-embedded-resource": true },
    },
  };
  expect(publishedSchema(schema, objectFields, 2)).toEqual({
    type: "object",
    required: ["either"],
    properties: {
      either: { type: "string", description: "One." },
      maybe: {},
      open: preserveUnknown,
      template: { ...preserveUnknown, "x-kubernetes-embedded-resource": true },
      ...objectFields,
    },
  });
  expect(publishedSchema({ ...schema, ...preserveUnknown, description: "All." }, objectFields, 2)).toEqual({
    type: "object",
  });
});

test("a deeply nested schema is published in linear time", () => {
  let schema: JsonSchema = { type: "string" };
  for (let depth = 0; depth < 500; depth++) schema = { type: "array", items: schema };
  expect(JSON.stringify(publishedSchema({ type: "object", properties: { schema } }, objectFields, 3))).toContain(
    "string",
  );
});
