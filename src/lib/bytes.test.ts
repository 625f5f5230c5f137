import { expect, test } from "bun:test";
import { concatBytes } from "./bytes.ts";

test("parts are concatenated in order", () => {
  expect(concatBytes([Uint8Array.of(1, 2), new Uint8Array(0), Uint8Array.of(3)])).toEqual(Uint8Array.of(1, 2, 3));
  expect(concatBytes([])).toEqual(new Uint8Array(0));
});

test("slice() on the result returns a copy, even if the parts are Buffers", () => {
  const bytes = concatBytes([Buffer.from([1, 2])]);
  bytes.slice().fill(0);
  expect([...bytes]).toEqual([1, 2]);
});
