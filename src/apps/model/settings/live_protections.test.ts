import { expect, test } from "bun:test";
import { settingOf } from "./live_protections.ts";

type ByDomain = Record<string, string> | undefined;

test.each<[Record<string, string | undefined>, ByDomain, ByDomain]>([
  [{ a: "new", b: "new" }, undefined, { "*": "new" }],
  [{ a: undefined }, { "*": "old" }, undefined],
  [{ a: "new", b: undefined }, undefined, { a: "new" }],
  [
    { a: "own", b: "new" },
    { "*": "old", a: "own" },
    { "*": "new", a: "own" },
  ],
  [{ a: "own" }, { "*": "old", a: "own" }, { "*": "old", a: "own" }],
  [{ a: "new", b: "old" }, { "*": "old" }, { a: "new", b: "old" }],
])("the live values %j with the last setting %j are spelled %j", (values, known, expected) => {
  expect(settingOf(new Map(Object.entries(values)), known)).toEqual(expected);
});
