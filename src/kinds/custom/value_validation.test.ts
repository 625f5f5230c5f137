import { describe, expect, test } from "bun:test";
import type { JsonSchema } from "../apiextensions/json_schema.ts";
import { validateWithErrorLimit } from "../meta/status_error.ts";
import { validateListTypes, validateValue } from "./value_validation.ts";

const objectOf = (properties: Readonly<Record<string, JsonSchema>>, overrides: JsonSchema = {}): JsonSchema => ({
  type: "object",
  properties,
  ...overrides,
});
const problems = (schema: JsonSchema, value: unknown, old?: unknown) =>
  validateValue(schema, value, { old }).map(({ field, message }) => `${field}: ${message}`);

describe("an invalid custom resource value gets Kubernetes' error message", () => {
  const cases: [string, JsonSchema, unknown, string][] = [
    ["type", { type: "integer" }, "x", 'v: Invalid value: "string": v in body must be of type integer: "string"'],
    [
      "whole numbers",
      { type: "integer" },
      1.5,
      'v: Invalid value: "number": v in body must be of type integer: "number"',
    ],
    ["null", { type: "string" }, null, 'v: Invalid value: "null": v in body must be of type string: "null"'],
    [
      "int-or-string",
      { "x-kubernetes-int-or-string": true },
      true,
      'v: Invalid value: "boolean": v in body must be of type integer,string: "boolean"',
    ],
    ["enum", { type: "string", enum: ["b", "a"] }, "c", 'v: Unsupported value: "c": supported values: "b", "a"'],
    [
      "minimum",
      { type: "integer", minimum: 1 },
      0,
      "v: Invalid value: 0: v in body should be greater than or equal to 1",
    ],
    [
      "exclusive maximum",
      { type: "number", maximum: 2, exclusiveMaximum: true },
      2,
      "v: Invalid value: 2: v in body should be less than 2",
    ],
    [
      "multipleOf",
      { type: "number", multipleOf: 0.1 },
      0.35,
      "v: Invalid value: 0.35: v in body should be a multiple of 0.1",
    ],
    [
      "minLength",
      { type: "string", minLength: 2 },
      "😀",
      'v: Invalid value: "😀": v in body should be at least 2 chars long',
    ],
    ["maxLength", { type: "string", maxLength: 1 }, "ab", "v: Too long: may not be more than 1 bytes"],
    [
      "format",
      { type: "string", format: "ipv4" },
      "::1",
      'v: Invalid value: "::1": v in body must be of type ipv4: "::1"',
    ],
    ["minItems", { type: "array", minItems: 1 }, [], "v: Invalid value: 0: v in body should have at least 1 items"],
    ["maxItems", { type: "array", maxItems: 1 }, [1, 2], "v: Too many: 2: must have at most 1 item"],
    ["maxProperties", { type: "object", maxProperties: 0 }, { a: 1 }, "v: Too many: 1: must have at most 0 items"],
    ["required", objectOf({}, { required: ["a"] }), {}, "v.a: Required value"],
    [
      "not",
      { type: "string", not: { enum: ["a"] } },
      "a",
      '<nil>: Invalid value: "": "v" must not validate the schema (not)',
    ],
  ];
  for (const [title, schema, value, text] of cases)
    test(title, () => expect(problems(objectOf({ v: schema }), { v: value })).toEqual([text]));

  test("oneOf reports the number of matches, and the errors of the closest alternative", () => {
    const oneOf = [{ required: ["a"] }, { required: ["b"] }];
    expect(problems(objectOf({ v: { type: "object", oneOf } }), { v: { a: 1, b: 2 } })).toEqual([
      '<nil>: Invalid value: "": "v" must validate one and only one schema (oneOf). Found 2 valid alternatives',
    ]);
    expect(problems(objectOf({ v: { type: "object", oneOf } }), { v: {} })).toEqual([
      '<nil>: Invalid value: "": "v" must validate one and only one schema (oneOf). Found none valid',
      "v.a: Required value",
    ]);
  });

  test("errors in lists and maps include the index or key", () => {
    const schema = objectOf({
      list: { type: "array", items: objectOf({ n: { type: "integer" } }) },
      map: { additionalProperties: { type: "string" } },
    });
    expect(problems(schema, { list: [{}, { n: "x" }], map: { k: 1 } }).map((text) => text.split(":")[0])).toEqual([
      "list[1].n",
      "map.k",
    ]);
  });
});

test("valid values are accepted", () => {
  const schema = objectOf({
    n: { type: "number", multipleOf: 0.1 },
    s: { type: "string", format: "date-time", nullable: true },
    p: { "x-kubernetes-int-or-string": true },
    whatever: { type: "string", format: "something-new" },
  });
  expect(problems(schema, { n: 0.3, s: "2026-01-02T03:04:05Z", p: "50%", whatever: "x" })).toEqual([]);
  expect(problems(schema, { n: 3, s: null, p: 8080 })).toEqual([]);
});

test("failed anyOf alternatives do not count towards the error limit", () => {
  const schema: JsonSchema = { type: "array", items: { anyOf: [{ type: "integer" }, { type: "string" }] } };
  const ports = Array.from({ length: 5000 }, (_, at) => `port-${at}`);
  expect(validateWithErrorLimit(() => validateValue(schema, ports))).toEqual([]);
});

test("an update skips unchanged values, including items of a list with list-type map", () => {
  const item = objectOf({ name: { type: "string" }, port: { type: "integer", maximum: 9 } });
  const list: JsonSchema = {
    type: "array",
    items: item,
    "x-kubernetes-list-type": "map",
    "x-kubernetes-list-map-keys": ["name"],
  };
  const old = { ports: [{ name: "a", port: 99 }], n: 1 };
  const schema = objectOf({ ports: list, n: { type: "integer" } });
  expect(
    problems(
      schema,
      {
        n: 2,
        ports: [
          { name: "b", port: 1 },
          { name: "a", port: 99 },
        ],
      },
      old,
    ),
  ).toEqual([]);
  expect(problems(schema, { n: 2, ports: [{ name: "a", port: 98 }] }, old)).toHaveLength(1);
});

test("duplicates in lists of type set or map are rejected", () => {
  const set: JsonSchema = { type: "array", "x-kubernetes-list-type": "set", items: { type: "string" } };
  const map: JsonSchema = {
    type: "array",
    "x-kubernetes-list-type": "map",
    "x-kubernetes-list-map-keys": ["a", "b"],
    items: objectOf({}),
  };
  const errors = validateListTypes(objectOf({ set, map }), {
    set: ["x", "y", "x", "x"],
    map: [{ a: 1 }, { a: 1, b: 2 }, { a: 1, c: 3 }],
  });
  expect(errors.map(({ field, message }) => `${field}: ${message}`)).toEqual([
    'set[2]: Duplicate value: "x"',
    'map[2]: Duplicate value: {"a":1}',
  ]);
});

test("validation stops at the work limit", () => {
  const allOf = Array.from({ length: 300 }, () => ({ properties: { x: { minLength: 1 } } }));
  const schema = objectOf({ list: { type: "array", items: { type: "object", allOf } } });
  const [error] = validateValue(
    schema,
    { list: Array.from({ length: 1_000 }, () => ({ x: "a" })) },
    { workLimit: 10_000 },
  );
  expect(error?.message).toContain("too large to validate");
});
