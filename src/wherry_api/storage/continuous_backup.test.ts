import { expect, test } from "bun:test";
import { type Period, recoveryText } from "./continuous_backup.ts";

const closed = (from: number, to: number): Period => ({ from: `T${from}`, to: `T${to}` });

test.each([
  [[{ from: "T1" }], "to any second from T1 until now"],
  [[closed(1, 2), closed(2, 3)], "to any second from T1 until T3"],
  [[closed(1, 2), { from: "T3" }], "to any second from T1 until now, except for 1 gap"],
  [[closed(1, 2), closed(3, 4), closed(5, 6), { from: "T7" }], "to any second from T1 until now, except for 3 gaps"],
])("the recovery line has the span and the number of gaps: %j", (periods, text) => {
  expect(recoveryText({ periods })).toBe(text);
});

test("without a period, the recovery line says what it waits for", () => {
  expect(recoveryText({ periods: [], waitsFor: "it runs" })).toBe("has no recoverable period until it runs");
});
