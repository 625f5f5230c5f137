import { expect, test } from "bun:test";
import { canonicalJson, copyJson, deepFreeze, equalJson, ownField } from "./fields.ts";

test("a copy is deep and omits undefined fields", () => {
  const original = { a: [{ b: 1 }], c: undefined };
  const copy = copyJson(original);
  expect(Object.keys(copy)).toEqual(["a"]);
  expect(copy.a).toEqual(original.a);
  expect(copy.a[0]).not.toBe(original.a[0]);
});

test("__proto__ is an ordinary field, and inherited properties are not fields", () => {
  const copy = copyJson(JSON.parse('{"__proto__":{"admin":true}}'));
  expect(copy.admin).toBeUndefined();
  expect(ownField(copy, "__proto__")).toEqual({ admin: true });
  expect(ownField(copy, "constructor")).toBeUndefined();
});

test("equalJson and canonicalJson agree on which values are equal", () => {
  const pairs: [unknown, unknown, boolean][] = [
    [{ a: 1, b: 2 }, { b: 2, a: 1, c: undefined }, true],
    [{ a: null }, {}, false],
    [[1, 2], [2, 1], false],
    [[], {}, false],
    ["1", 1, false],
  ];
  for (const [a, b, isEqual] of pairs)
    expect([equalJson(a, b), equalJson(b, a), canonicalJson(a) === canonicalJson(b)]).toEqual([
      isEqual,
      isEqual,
      isEqual,
    ]);
});

test("deepFreeze reaches objects inside arrays", () => {
  expect(Object.isFrozen(deepFreeze({ a: [{ b: 1 }] }).a[0])).toBe(true);
});
