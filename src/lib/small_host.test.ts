import { expect, test } from "bun:test";
import { childMemoryLimitBytes } from "./small_host.ts";

test.each([
  [480e6, 256],
  [2 ** 29, 256],
  [760e6, 384],
  [950e6, 512],
  [64e9, 512],
])("on a host that reports %d bytes, a child's usual limit of 512 becomes %d", (hostBytes, limit) => {
  expect(childMemoryLimitBytes(512, hostBytes)).toBe(limit);
});
