import { expect, test } from "bun:test";
import { formatBytes, formatCapacity, formatFileSize, formatMegabytes, wholeMebibytes } from "./byte_size.ts";

test("formatBytes chooses a decimal unit, up to terabytes", () => {
  const sizes = [0, 999, 1000, 1500, 37.4e6, 2e9, 5e15];
  expect(sizes.map(formatBytes)).toEqual(["0 B", "999 B", "1.0 kB", "1.5 kB", "37 MB", "2.0 GB", "5000 TB"]);
});

test("formatFileSize() shows at least 0.1 MB for any content, while formatMegabytes() can round to 0.0", () => {
  expect([0, 1, 12.34e6, 2e9].map(formatFileSize)).toEqual(["0.0 MB", "0.1 MB", "12.3 MB", "2000.0 MB"]);
  expect([1, 12.34e6].map(formatMegabytes)).toEqual(["0.0", "12.3"]);
});

test("formatCapacity switches to gigabytes at 100 MB", () => {
  expect([0, 99e6, 1e8, 7.96e9].map(formatCapacity)).toEqual(["0 MB", "99 MB", "0.1 GB", "8.0 GB"]);
});

test("mebibytes are rounded up", () => {
  expect([0, 1, 2 ** 20, 2 ** 20 + 1].map(wholeMebibytes)).toEqual([0, 1, 1, 2]);
});
