import { expect, test } from "bun:test";
import { defaultThresholdFlags } from "../../../node/eviction/settings.ts";
import { parseThresholds, type ThresholdFlags } from "../../../node/eviction/thresholds.ts";
import { type BudgetInput, minDiskFreeBytes, planBudget, planGrowth, planShrink } from "./budget.ts";
import { planQuota } from "./quota.ts";

const gibibyte = 2 ** 30;

/**
 * Builds the planning input for a pool, which is a node's btrfs file system for replicated volumes. The pool is stored
 * in an image file on a 100 GiB disk. `isImageFs` means that this disk is also the kubelet's imagefs.
 */
function budgetInput(
  poolTotalGiB: number,
  poolFreeGiB: number,
  diskFreeGiB: number,
  flags: Partial<ThresholdFlags> = {},
  isImageFs = false,
) {
  const thresholds = parseThresholds({ ...defaultThresholdFlags, ...flags });
  return {
    space: { totalBytes: poolTotalGiB * gibibyte, freeBytes: poolFreeGiB * gibibyte },
    disk: { sizeBytes: 100 * gibibyte, availableBytes: diskFreeGiB * gibibyte, thresholds, isImageFs },
    volumes: [{ name: "own", sizeBytes: 50 * gibibyte, usedBytes: 0 }],
    headroomBytes: gibibyte,
  } satisfies BudgetInput;
}

test.each<[Partial<ThresholdFlags>, boolean, number]>([
  [{}, false, 15],
  [{}, true, 20],
  [{ hard: "nodefs.available<30Gi" }, true, 35],
  [{ soft: "nodefs.available<25%", softGracePeriod: "nodefs.available=1m" }, true, 30],
  [{ minimumReclaim: "nodefs.available=2Gi" }, false, 17],
  [{ hard: "memory.available<50%" }, true, 5],
])(
  "with the eviction flags %j and isImageFs %j, the pool image leaves %d GiB of its disk free",
  (flags, isImageFs, minFreeGibibytes) => {
    expect(minDiskFreeBytes(budgetInput(2, 0, 50, flags, isImageFs).disk)).toBe(minFreeGibibytes * gibibyte);
    expect(planGrowth(budgetInput(2, 0, minFreeGibibytes + 0.5, flags, isImageFs))).toBe(0.5 * gibibyte);
  },
);

test("the image file shrinks when the pool is empty or its disk is nearly full", () => {
  expect(planShrink(budgetInput(40, 40, 50))).toEqual({ bytes: 38 * gibibyte, isUrgent: false });
  expect(planShrink(budgetInput(40, 8, 50))).toBeUndefined();
  expect(planShrink(budgetInput(40, 8, 10))).toEqual({ bytes: 5 * gibibyte, isUrgent: true });
});

test("the pool does not oscillate between growing and shrinking", () => {
  for (const poolTotalGiB of [0.5, 2, 3, 10, 60])
    for (const freeShare of [0, 0.05, 0.2, 0.5, 0.9, 1])
      for (const diskFreeGiB of [0, 10, 11.5, 12.6, 15, 16, 39]) {
        const poolFreeGiB = poolTotalGiB * freeShare;
        const inputAfterResize = (delta: number) =>
          budgetInput(poolTotalGiB + delta, poolFreeGiB + delta, diskFreeGiB - delta);
        const growth = planGrowth(inputAfterResize(0));
        const shrink = planShrink(inputAfterResize(0))?.bytes ?? 0;
        if (growth > 0) expect([shrink, planShrink(inputAfterResize(growth / gibibyte))]).toEqual([0, undefined]);
        if (shrink > 0) expect(planGrowth(inputAfterResize(-shrink / gibibyte))).toBe(0);
      }
});

test("replication continues when disk space is low, but stops just before pods would be evicted", () => {
  expect(planBudget(budgetInput(10, 2, 12)).availableForCopiesBytes).toBeGreaterThan(0);
  expect(planBudget({ ...budgetInput(10, 1.25, 10), volumes: [] })).toMatchObject({
    availableForCopiesBytes: 0,
    isLowOnSpace: true,
  });
});

// Each row is [title, usage that btrfs counts, total size of the files, expected quota]. After files have been
// overwritten, btrfs counts more bytes than the files contain, so the quota allows for this overhead.
test.each([
  ["it is less than half full", 40, 40, 100],
  ["its files need room for future overwrites", 64, 64, 132],
  ["its files have been overwritten", 127, 64, 195],
  ["it is full", 100, 100, 100],
  ["its files exceed 100 bytes", 120, 120, 120],
  ["the btrfs overhead exceeds the allowed maximum", 290, 10, 305],
])("computes the quota of a 100-byte volume when %s", (_, referencedBytes, fileBytes, quotaBytes) => {
  expect(planQuota({ sizeBytes: 100, referencedBytes, fileBytes }).quotaBytes).toBe(quotaBytes);
});
