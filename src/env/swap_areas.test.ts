import { expect, test } from "bun:test";
import { parseSwapTable } from "./swap_areas.ts";

const header = "Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority\n";
const none = { totalBytes: 0, freeBytes: 0 };

test("a host without swap has none of either kind", () => {
  for (const table of ["", header]) expect(parseSwapTable(table)).toEqual({ disk: none, zram: none });
});

test("files and partitions are on disk, whatever their names, and zram devices are not", () => {
  const rows = [
    "/var/my\\040swap/zram0                   file\t\t1000\t\t100\t\t-2",
    "/dev/vda2                               partition\t2000\t\t0\t\t-3",
    "/dev/zram0                              partition\t400\t\t400\t\t100",
    "/zram1                                  partition\t400\t\t100\t\t100",
  ];
  expect(parseSwapTable(`${header}${rows.join("\n")}\n`)).toEqual({
    disk: { totalBytes: 3000 * 1024, freeBytes: 2900 * 1024 },
    zram: { totalBytes: 800 * 1024, freeBytes: 300 * 1024 },
  });
});
