import { expect, test } from "bun:test";
import { keptDataFindings } from "./kept_data_findings.ts";

/**
 * Returns the severities of the findings for a deleted volume that stays in the trash. `bytes` is the volume's size,
 * and `availableBytes` is the free space on its 100 GB disk.
 */
const severitiesOf = (bytes: number, availableBytes: number) =>
  keptDataFindings([
    { id: "1", subject: "shop/data", node: "n1", reason: "", bytes, disk: { sizeBytes: 100e9, availableBytes } },
  ]).map(({ severity }) => severity);

test("reports non-expiring trash data if it is large or its disk is low on space", () => {
  expect([severitiesOf(1e6, 50e9), severitiesOf(2e9, 50e9)]).toEqual([[], ["low"]]);
  expect([severitiesOf(1e6, 15e9), severitiesOf(2e9, 15e9)]).toEqual([["low"], ["medium"]]);
});
