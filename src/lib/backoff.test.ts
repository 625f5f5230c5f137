import { expect, test } from "bun:test";
import { backoffDelayMs, nextBackoffMs } from "./backoff.ts";

test("the delay doubles with each retry, up to the maximum", () => {
  expect([0, 1, 2, 3, 4].map((retry) => backoffDelayMs(retry, 100, 500))).toEqual([100, 200, 400, 500, 500]);
  expect(backoffDelayMs(10, 1000)).toBe(1_024_000);
});

test("the delay stays at the maximum when the power of two overflows", () => {
  for (const retry of [31, 32, 64, 1024, 1e9]) expect(backoffDelayMs(retry, 5, 30_000)).toBe(30_000);
});

test("the next delay is twice the previous one, within the limits", () => {
  expect([0, 100, 200, 400, 500].map((ms) => nextBackoffMs(ms, 500, 100))).toEqual([100, 200, 400, 500, 500]);
});
