import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { loadSchemaCompiler } from "../../api/schema_compiler.ts";
import { customResourceDefinitionKind } from "../apiextensions/custom_resource_definition.ts";
import type { JsonSchema } from "../apiextensions/json_schema.ts";
import { checkObject, TypeMismatch } from "../machinery/check.ts";
import { StatusError } from "../meta/status_error.ts";
import { setDefaults } from "./defaulting.ts";
import { validateObject } from "./object_validation.ts";
import { prune } from "./prune.ts";
import { schemaProblems } from "./schema_validation.ts";

const compiler = await loadSchemaCompiler();

/** The generators use only a few names and values, so that generated objects often match generated schemas. */
const name = fc.constantFrom("a", "b", "metadata", "kind", "__proto__", "constructor");
const { value } = fc.letrec<{ value: unknown }>((tie) => ({
  value: fc.oneof(
    { depthSize: "small", withCrossShrink: true },
    fc.constantFrom<unknown>(null, true, 0, 1, -1.5, 1e300, "", "a", "aaaaaaaaaaaaaaaaaaaaaaaa!", "😀", "2026-01-02"),
    fc.array(tie("value"), { maxLength: 3 }),
    fc.dictionary(name, tie("value"), { maxKeys: 4 }),
  ),
}));
const { schema } = fc.letrec<{ schema: JsonSchema; schemaList: readonly JsonSchema[] }>((tie) => ({
  schemaList: fc.array(tie("schema"), { maxLength: 2 }),
  schema: fc.oneof(
    { depthSize: "small", withCrossShrink: true },
    fc.constantFrom<JsonSchema>({}, { type: "string" }, { type: "integer", default: 1 }),
    fc.record(
      {
        type: fc.constantFrom("object", "array", "string", "integer", "number", "boolean", "null", "x"),
        properties: fc.dictionary(name, tie("schema"), { maxKeys: 3 }),
        additionalProperties: fc.oneof(fc.boolean(), tie("schema")),
        items: tie("schema"),
        allOf: tie("schemaList"),
        anyOf: tie("schemaList"),
        oneOf: tie("schemaList"),
        not: tie("schema"),
        // Do not generate null defaults. They cannot occur, because decoding a CRD drops all nulls.
        default: value.filter((defaultValue) => defaultValue !== null),
        enum: fc.array(value, { maxLength: 2 }),
        nullable: fc.boolean(),
        required: fc.array(name, { maxLength: 2 }),
        pattern: fc.constantFrom("^(a+)+$", "(", "[a-z]{1000}", "\\p{L}", "(?=a)"),
        format: fc.constantFrom("email", "uri", "date", "date-time", "ipv6", "mac", "hostname", "int32", "new"),
        minLength: fc.integer({ min: -1, max: 3 }),
        maxItems: fc.integer({ min: -1, max: 3 }),
        multipleOf: fc.constantFrom(0, 0.1, -1, 3),
        maximum: fc.constantFrom(0, 1),
        "x-kubernetes-list-type": fc.constantFrom("map", "set", "atomic"),
        "x-kubernetes-list-map-keys": fc.array(name, { maxLength: 2 }),
        "x-kubernetes-embedded-resource": fc.boolean(),
        "x-kubernetes-int-or-string": fc.boolean(),
        "x-kubernetes-preserve-unknown-fields": fc.boolean(),
        "x-kubernetes-validations": fc.constantFrom([{ rule: "self == oldSelf" }], [{ rule: "size(self) > 0" }], []),
      },
      { requiredKeys: [] },
    ),
  ),
}));

test("pruning and defaulting are idempotent, and no step throws unexpectedly", () => {
  fc.assert(
    fc.property(schema, value, (anySchema, anyValue) => {
      schemaProblems(anySchema, "schema", { hasStatusSubresource: true, compiler });
      let pruned: unknown;
      try {
        pruned = prune(anySchema, anyValue).object;
      } catch (error) {
        // Pruning rejects metadata of the wrong type.
        if (error instanceof TypeMismatch) return;
        throw error;
      }
      expect(prune(anySchema, pruned).object).toEqual(pruned);
      const defaultedOnce = structuredClone(pruned);
      setDefaults(anySchema, defaultedOnce);
      const defaultedTwice = structuredClone(defaultedOnce);
      expect(setDefaults(anySchema, defaultedTwice)).toBe(false);
      expect(defaultedTwice).toEqual(defaultedOnce);
      validateObject({ schema: anySchema, compiler, rules: compiler.compileRules(anySchema) }, defaultedOnce, anyValue);
    }),
    { numRuns: 60 },
  );
});

test("a CRD with arbitrary JSON as its schema is decoded or rejected with a Status error", () => {
  fc.assert(
    fc.property(fc.oneof(value, schema), (openAPIV3Schema) => {
      const versions = [{ name: "v1", served: true, storage: true, schema: { openAPIV3Schema } }];
      try {
        checkObject(customResourceDefinitionKind, { spec: { versions } });
      } catch (error) {
        if (!(error instanceof StatusError)) throw error;
      }
    }),
    { numRuns: 300 },
  );
});
