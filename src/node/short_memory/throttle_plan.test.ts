import { expect, test } from "bun:test";
import { type Growth, growthAfter, type HostMemory, type ServiceMemory, throttleOf } from "./throttle_plan.ts";

const mb = 1e6;
const shortHost: HostMemory = { totalBytes: 2000 * mb, availableBytes: 200 * mb, freeSwapBytes: 4000 * mb };

/** The limit in MB after each sample. The samples are ten seconds apart, and at most 300 MB of each is in memory. */
function limitsFor(sizesMb: readonly number[], hostChanges = {}, serviceChanges: Partial<ServiceMemory> = {}) {
  const host = { ...shortHost, ...hostChanges };
  let growth: Growth | undefined;
  return sizesMb.map((sizeMb, index) => {
    const residentBytes = Math.min(sizeMb, 300) * mb;
    const swapBytes = sizeMb * mb - residentBytes;
    const service = { residentBytes, swapBytes, zswapBytes: 0, canSwap: true, ...serviceChanges };
    growth = growthAfter(growth, index * 10_000, service, host);
    const limitBytes = throttleOf(growth, index * 10_000, service, host);
    return limitBytes && limitBytes / mb;
  });
}

const ramp = (count: number, fromMb: number, stepMb: number) =>
  Array.from({ length: count }, (_, index) => fromMb + index * stepMb);

test("a leak is throttled to a fifth of the memory, and slow growth is not", () => {
  expect(limitsFor([70, 370, 670])).toEqual([undefined, 400, 400]);
  expect(limitsFor(ramp(50, 70, 15)).filter(Boolean)).toEqual([]);
});

test("a service keeps its earlier size, its compressed pages, and what the host can spare", () => {
  expect(limitsFor([700, 1000]).at(-1)).toBe(700);
  expect(limitsFor([70, 370], {}, { zswapBytes: 50 * mb }).at(-1)).toBe(450);
  expect(limitsFor([70, 370], { availableBytes: 900 * mb }).at(-1)).toBe(700);
});

test("a service is released a minute after it has reached its working size", () => {
  expect(limitsFor([70, ...ramp(7, 600, 0)])).toEqual([undefined, 400, 400, 400, 400, 400, 400, undefined]);
});

test("a leak that the throttle slows down stays throttled, but for at most five minutes", () => {
  const limits = limitsFor([70, ...ramp(60, 600, 10)]);
  expect(limits.slice(1, 32)).toEqual(Array(31).fill(400));
  expect(limits.slice(32).filter(Boolean)).toEqual([]);
});

test("a service whose pages may not fit in swap is not throttled", () => {
  expect(limitsFor([70, 370], { freeSwapBytes: 1500 * mb }).at(-1)).toBeUndefined();
  expect(limitsFor([70, 370], {}, { canSwap: false }).at(-1)).toBeUndefined();
  expect(limitsFor([70, 970], { freeSwapBytes: 1500 * mb }).at(-1)).toBe(400);
});
