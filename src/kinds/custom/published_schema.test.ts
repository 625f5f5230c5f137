import { expect, test } from "bun:test";
import type { JsonSchema } from "../apiextensions/json_schema.ts";
import { publishedSchema } from "./published_schema.ts";

const text = { type: "string" };
const common = { apiVersion: text, kind: text, metadata: { $ref: "#/meta" } };

test("an embedded resource gets apiVersion, kind and metadata", () => {
  const template: JsonSchema = { type: "object", "x-kubernetes-embedded-resource": true, properties: { spec: text } };
  const schema: JsonSchema = { type: "object", properties: { list: { type: "array", items: template } } };
  const items = { ...template, required: ["kind", "apiVersion"], properties: { spec: text, ...common } };
  expect(publishedSchema(schema, common, 3)).toEqual({
    type: "object",
    properties: { list: { type: "array", items }, ...common },
  });
});

test("OpenAPI v2 omits the keywords and properties that it cannot express", () => {
  const open = { "x-kubernetes-preserve-unknown-fields": true };
  const schema: JsonSchema = {
    type: "object",
    required: ["either", "maybe"],
    properties: {
      either: { type: "string", oneOf: [{ minLength: 1 }], description: "One." },
      maybe: { type: "object", nullable: true, properties: { a: text } },
      open: { ...open, type: "object", properties: { a: text } },
      template: { ...open, type: "object", "x-kubernetes-embedded-resource": true },
    },
  };
  expect(publishedSchema(schema, common, 2)).toEqual({
    type: "object",
    required: ["either"],
    properties: {
      either: { type: "string", description: "One." },
      maybe: {},
      open,
      template: { ...open, "x-kubernetes-embedded-resource": true },
      ...common,
    },
  });
  expect(publishedSchema({ ...schema, ...open, description: "All." }, common, 2)).toEqual({ type: "object" });
});

test("a deeply nested schema is published in linear time", () => {
  let schema: JsonSchema = { type: "string" };
  for (let depth = 0; depth < 500; depth++) schema = { type: "array", items: schema };
  expect(JSON.stringify(publishedSchema({ type: "object", properties: { schema } }, common, 3))).toContain("string");
});
