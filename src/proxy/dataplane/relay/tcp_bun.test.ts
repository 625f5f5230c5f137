import { expect, test } from "bun:test";
import { unwrittenPart } from "./tcp_bun.ts";

test("a small remainder of a Buffer does not retain the entire chunk", () => {
  const remainder = unwrittenPart(Buffer.alloc(1000).fill(7, 998), 998);
  expect([...remainder]).toEqual([7, 7]);
  expect(remainder.buffer.byteLength).toBe(2);
});
