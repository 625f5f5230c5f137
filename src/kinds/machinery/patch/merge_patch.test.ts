import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { copyJson, equalJson, type Fields, setField } from "../../../lib/json/fields.ts";
import { isRecord } from "../../../lib/record.ts";
import { mergePatch } from "./merge_patch.ts";

test("produces the results of the examples in RFC 7386", () => {
  const examples: [unknown, unknown, unknown][] = [
    [{ a: "b" }, { a: "c" }, { a: "c" }],
    [{ a: "b" }, { b: "c" }, { a: "b", b: "c" }],
    [{ a: "b" }, { a: null }, {}],
    [{ a: ["b"] }, { a: "c" }, { a: "c" }],
    [{ a: "c" }, { a: ["b"] }, { a: ["b"] }],
    [{ a: { b: "c" } }, { a: { b: "d", c: null } }, { a: { b: "d" } }],
    [{ a: [{ b: "c" }] }, { a: [1] }, { a: [1] }],
    [
      ["a", "b"],
      ["c", "d"],
      ["c", "d"],
    ],
    [{ a: "b" }, ["c"], ["c"]],
    [{ a: "foo" }, null, null],
    [{ e: null }, { a: 1 }, { e: null, a: 1 }],
    [[1, 2], { a: "b", c: null }, { a: "b" }],
    [{}, { a: { bb: { ccc: null } } }, { a: { bb: {} } }],
  ];
  for (const [target, patch, result] of examples) expect(mergePatch(target, patch)).toEqual(result);
});

/** The merge patch from `a` to `b`. */
function createMergePatch(a: unknown, b: unknown): unknown {
  if (!isRecord(a) || !isRecord(b)) return b;
  const patch: Fields = {};
  for (const key of Object.keys(a)) if (!Object.hasOwn(b, key)) setField(patch, key, null);
  for (const [key, value] of Object.entries(b)) {
    if (!Object.hasOwn(a, key)) setField(patch, key, value);
    else if (!equalJson(a[key], value)) setField(patch, key, createMergePatch(a[key], value));
  }
  return patch;
}

const { value: arbitraryDocument } = fc.letrec<{ value: unknown }>((tie) => ({
  value: fc.oneof(
    { depthSize: "small" },
    fc.string(),
    fc.integer(),
    fc.array(fc.integer()),
    fc.dictionary(fc.constantFrom("a", "b", "c", "__proto__"), tie("value")),
  ),
}));

test("applying the patch computed from a to b yields b, and does not modify a", () => {
  fc.assert(
    fc.property(arbitraryDocument, arbitraryDocument, (a, b) => {
      const before = copyJson(a);
      expect(equalJson(mergePatch(a, createMergePatch(a, b)), b)).toBe(true);
      expect(equalJson(a, before)).toBe(true);
    }),
    { numRuns: 500 },
  );
});

test("patches are idempotent", () => {
  fc.assert(
    fc.property(arbitraryDocument, arbitraryDocument, (a, patch) => {
      const once = mergePatch(a, patch);
      expect(equalJson(mergePatch(once, patch), once)).toBe(true);
    }),
  );
});
