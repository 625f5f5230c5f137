import { expect, test } from "bun:test";
import { DiskGrowth } from "./disk_growth.ts";

function dailyGrowthAfter(minutes: number, usedAt: (minute: number) => number) {
  const disk = new DiskGrowth();
  for (let minute = 0; minute < minutes; minute++) disk.record(minute, 50e9 - usedAt(minute));
  return disk.bytesPerDay();
}

test("in the first two hours, steady growth is reported and one large image pull is ignored", () => {
  expect(dailyGrowthAfter(30, (minute) => minute * 50e6)).toBe(72e9);
  expect(dailyGrowthAfter(30, (minute) => (minute < 15 ? 0 : 3e9))).toBe(0);
});
