import { expect, test } from "bun:test";
import { untilNextTickMs } from "./clock.ts";

test("ticks are aligned to multiples of the interval, even if a timer fires early", () => {
  const nextTickAt = (nowMs: number, everyMs: number) =>
    nowMs + untilNextTickMs({ now: () => 0, monotonicMs: () => nowMs, schedule: () => ({ cancel() {} }) }, everyMs);
  expect([nextTickAt(8100, 2000), nextTickAt(5003, 5000), nextTickAt(700, 10_000)]).toEqual([10_000, 10_000, 10_000]);
  expect([nextTickAt(9999.5, 5000), nextTickAt(10_000, 5000)]).toEqual([15_000, 15_000]);
});
