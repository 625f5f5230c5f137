import { expect, test } from "bun:test";
import { defaultEvictionSettings } from "../../../node/eviction/settings.ts";
import {
  cannotFitError,
  memoryLimitOf,
  type NodeResources,
  rankedHeadroomBytes,
  resourceShortageError,
} from "./resources.ts";

const mebibyte = 2 ** 20;
const nodeWith = (availableMib: number, swapMib: number): NodeResources => ({
  thresholds: defaultEvictionSettings.thresholds,
  memoryBytes: 2048 * mebibyte,
  availableMemoryBytes: availableMib * mebibyte,
  swapRoomBytes: swapMib * mebibyte,
  nodefs: undefined,
  imagefs: undefined,
});

test.each<[available: number, swap: number, configured: number | undefined, limit: number, swapLimit: number]>([
  [1800, 0, undefined, 1024, 0],
  [664, 0, undefined, 500, 0],
  [1800, 0, 4096, 1636, 0],
  [50, 4096, undefined, 1024, 1024],
  [64, 1300, undefined, 1024, 176],
  [64, 600, undefined, 500, 0],
  [50, 4096, 256, 256, 0],
  [50, 4096, 3072, 1024, 2048],
  [1800, 4096, 3072, 1636, 1436],
])("with %d MiB available and %d of swap, --build-memory %p gives %d and %d of swap", (...row) => {
  const [available, swap, configured, limit, swapLimit] = row;
  const { bytes, swapBytes } = memoryLimitOf(nodeWith(available, swap), configured && configured * mebibyte);
  expect([bytes / mebibyte, swapBytes / mebibyte]).toEqual([limit, swapLimit]);
});

test("a build is stopped only when both memory and swap run out", () => {
  expect(resourceShortageError("n1", nodeWith(5, 500))).toBeUndefined();
  expect(resourceShortageError("n1", nodeWith(50, 50))?.failure.reason).toBe("OutOfMemory");
});

test.each<[totalMb: number, availableMib: number, swapMib: number, isRefused: boolean]>([
  [480, 200, 0, true],
  [480, 200, 1500, true],
  [480, 260, 0, false],
  [760, 400, 0, false],
  [950, 259, 0, true],
  [950, 260, 0, false],
  [950, 20, 1500, false],
])("on a node with %d MB, %d MiB available and %d of swap, a build is refused: %p", (totalMb, ...row) => {
  const [available, swap, isRefused] = row;
  const error = cannotFitError("n1", { ...nodeWith(available, swap), memoryBytes: totalMb * 1e6 });
  expect(error?.message).toEqual(isRefused ? expect.stringMatching(/does not fit.*n1.*wherry push/) : undefined);
});

test("a node with free memory ranks above one with only swap, which can still build", () => {
  expect(rankedHeadroomBytes(nodeWith(50, 8000))).toBe(128 * mebibyte);
  expect(rankedHeadroomBytes(nodeWith(632, 0))).toBe(500 * mebibyte);
});
