import { expect, test } from "bun:test";
import { isRecord } from "./record.ts";

test("objects are records, with or without a prototype", () => {
  for (const value of [{}, { a: 1 }, Object.create(null)]) expect(isRecord(value)).toBe(true);
});

test("null, arrays, functions and scalars are not records", () => {
  for (const value of [null, undefined, [], [{}], () => ({}), "", 0, 1n, true]) expect(isRecord(value)).toBe(false);
});
