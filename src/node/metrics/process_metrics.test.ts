import { expect, test } from "bun:test";
import { processMetrics } from "./process_metrics.ts";

test.each([4, 16, 64])("resident memory is correct with a page size of %i KiB", (pageKib) => {
  const files: Record<string, string> = {
    "/proc/self/stat": `7 (wherry) S ${"1 ".repeat(20)}${65_536 / pageKib} 1 1`,
    "/proc/self/status": "VmHWM:\t   99999 kB\nVmRSS:\t   65536 kB\n",
  };
  const families = [...processMetrics({ read: (path) => files[path], directories: () => [] })];
  expect(families.find(({ name }) => name === "process_resident_memory_bytes")?.samples).toEqual([{ value: 64 << 20 }]);
});
