import { expect, test } from "bun:test";
import { allowanceOf } from "./allowance.ts";

const mib = 1024;
const idle = (count: number) => Array<number>(count).fill(16);

test.each<[string, number, number[], number]>([
  ["a lone database gets half of the room", 2048, [], 1024],
  ["an import beside 29 idle databases gets the maximum", 25_000, idle(29), 2048],
  ["a database beside a full buffer keeps its equal share", 1024, [1024 * mib], 512],
  ["a full disk leaves the minimum", 0, idle(3), 64],
  ["an unknown room drops nothing", Number.POSITIVE_INFINITY, idle(3), 2048],
])("%s", (_, roomMib, others, expectedMib) => {
  expect(allowanceOf(roomMib * mib, 0, others)).toBe(expectedMib * mib);
});

test.each([2, 5, 30])("%d buffers that all keep growing settle at half of the room", (count) => {
  const roomKib = 6000 * mib;
  const used = Array<number>(count).fill(0);
  const total = () => used.reduce((sum, one) => sum + one);
  for (let round = 0; round < 200; round++)
    for (const [at, own] of used.entries())
      used[at] = Math.min(own + (at + 1) * 10 * mib, allowanceOf(roomKib - total(), own, used.toSpliced(at, 1)));
  expect(total()).toBeLessThanOrEqual(roomKib / 2);
  expect(total()).toBeGreaterThan(roomKib / 4);
});
