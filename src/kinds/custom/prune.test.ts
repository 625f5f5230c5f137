import { expect, test } from "bun:test";
import { prune } from "./prune.ts";

const preserving = { "x-kubernetes-preserve-unknown-fields": true };

test("an array that preserves unknown fields keeps the fields of its items", () => {
  const object = { values: [{ a: { b: 1 } }, [{ c: 2 }]] };
  expect(prune({ properties: { values: preserving } }, object)).toEqual({ object, problems: [] });
});

test("the declared fields of such items are still pruned", () => {
  const values = { ...preserving, items: { properties: { declared: { type: "object" } } } };
  expect(prune({ properties: { values } }, { values: [{ other: 1, declared: { a: 1 } }] })).toEqual({
    object: { values: [{ other: 1, declared: {} }] },
    problems: ['unknown field "values[0].declared.a"'],
  });
});
