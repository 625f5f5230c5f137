import { expect, test } from "bun:test";
import { childMemoryLimitBytes } from "../../../lib/small_host.ts";
import { withTotalMemory } from "./total_memory.ts";

const table = (total: number, free: number, available: number, inactive: number) =>
  `MemTotal: ${total} kB\nMemFree: ${free} kB\nMemAvailable: ${available} kB\nInactive(file): ${inactive} kB\nSwapFree: 9000 kB\n`;

test("the override replaces the total, and never leaves more memory unused than that", () => {
  expect(withTotalMemory(table(24_000, 100, 300, 150), 2000 * 1024)).toBe(table(2000, 100, 300, 150));
  expect(withTotalMemory(table(24_000, 1500, 9000, 7000), 2000 * 1024)).toBe(table(2000, 1500, 2000, 500));
});

test.each([
  [480e6, 256],
  [2 ** 29, 256],
  [760e6, 384],
  [950e6, 512],
  [64e9, 512],
])("on a host that reports %d bytes, a child's usual limit of 512 becomes %d", (hostBytes, limit) => {
  expect(childMemoryLimitBytes(512, hostBytes)).toBe(limit);
});
