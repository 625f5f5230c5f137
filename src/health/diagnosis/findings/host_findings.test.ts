import { expect, test } from "bun:test";
import { diskFindings } from "./host_findings.ts";

test.each([
  [2000, 390, []],
  [270, 53, []],
  [2000, 20, ["medium"]],
  [2000, 10, ["high"]],
  [40, 7, ["medium"]],
  [6, 0.8, ["high"]],
])("a disk of %d GB with %d GB free has the findings %j", (sizeGb, freeGb, severities) => {
  const disk = { path: "/", sizeBytes: sizeGb * 1e9, availableBytes: freeGb * 1e9, inodes: 0, freeInodes: 0 };
  expect(diskFindings(disk).map(({ severity }): string => severity)).toEqual(severities);
});
