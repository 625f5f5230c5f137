import { expect, test } from "bun:test";
import { untilNextTickMs } from "./clock.ts";

test("ticks are aligned to multiples of the interval, even if a timer fires early", () => {
  const at = (nowMs: number, everyMs: number) =>
    nowMs + untilNextTickMs({ now: () => 0, monotonicMs: () => nowMs, schedule: () => ({ cancel() {} }) }, everyMs);
  expect([at(8100, 2000), at(5003, 5000), at(700, 10_000)]).toEqual([10_000, 10_000, 10_000]);
  expect([at(9999.5, 5000), at(10_000, 5000)]).toEqual([15_000, 15_000]);
});
