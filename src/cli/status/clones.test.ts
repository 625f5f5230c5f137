import { expect, test } from "bun:test";
import { cloneReports } from "./clones.ts";

// A clone is a second host that uses the key of a running node, such as a copy of its virtual machine.
test("reports a rejected clone as a problem for five minutes, then as a warning for a day", () => {
  const refusedAt = "2026-01-01T00:00:00Z";
  const nodes = [{ name: "a1", clone: { address: "192.0.2.9", refusedAt } }, { name: "a2" }];
  const reportsAfterMinutes = (minutes: number) => cloneReports(nodes, Date.parse(refusedAt) + minutes * 60_000);
  expect(reportsAfterMinutes(1)).toEqual([
    { node: "a1", message: expect.stringContaining("192.0.2.9"), isProblem: true },
  ]);
  expect(reportsAfterMinutes(6)).toMatchObject([{ isProblem: false }]);
  expect(reportsAfterMinutes(24 * 60)).toEqual([]);
});
