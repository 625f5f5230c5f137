import { expect, test } from "bun:test";
import type { Item } from "../../../../cluster/inventory/item.ts";
import type { ChosenSnapshot } from "../../restore/contents.ts";
import { logOf } from "../archive.ts";
import { baseAt, segmentAt, timeAt } from "../history.test_support.ts";
import { timeOfData, type Until, withLog } from "./choose.ts";

// Safe casts: the choice passes both on without reading them.
const item = {} as Item;
const copyOf = (hour: number) =>
  ({ backup: `copy of ${hour}`, time: timeAt(hour), warnings: [] }) as unknown as ChosenSnapshot;

/** The log of the first series has expired. The others run from hour 10 to 15, and from 20 to 25. */
const bases = (
  [
    [2, "x"],
    [10, "a"],
    [13, "a"],
    [20, "b"],
  ] as const
).map(([hour, series]) => ({ ...baseAt(hour, { series }), data: copyOf(hour) }));
const logs = new Map(
  (
    [
      ["a", 9],
      ["b", 19],
    ] as const
  ).map(([series, first]) => [
    series,
    logOf(Array.from({ length: 7 }, (_, index) => segmentAt(first + index, series))),
  ]),
);
const at = (hour: number) => Date.parse(timeAt(hour));

test.each<[string, Until, number, number, number, string | undefined]>([
  ["a time in a period gets the newest base before it", at(14), 13, 13, 14, undefined],
  ["a backup that was captured after the time gives way to an earlier one", at(12.99), 12.98, 10, 12.99, undefined],
  ["a time in a gap gets the log up to the gap", at(17), 13, 13, 15, "is outside the periods"],
  ["a good copy in the gap is better than the log", at(18), 17, 17, 17, "is outside the periods"],
  ["a time before the first base gets the backup", at(1), 0, 0, 0, "is outside the periods"],
  ["a base whose log has expired is used as it is", at(5), 2, 2, 2, "is outside the periods"],
  ["the end of the log comes from the newest series", "end", 13, 20, 25, undefined],
  ["a copy from after the setting was turned off is used as it is", "end", 30, 30, 30, undefined],
  ["a named backup gets no replay, and names the log", "backup", 20, 20, 20, `It ends at ${timeAt(25)}`],
])("%s", (_, until, lastGoodHour, backupHour, dataHour, warning) => {
  const contents = { basesOf: () => bases, lastGoodTimeOf: () => timeAt(lastGoodHour) };
  const data = withLog(contents, item, copyOf(lastGoodHour), { until, logs, nowMs: at(40) });
  expect([data.backup, timeOfData(data)]).toEqual([`copy of ${backupHour}`, timeAt(dataHour)]);
  expect(data.warnings).toEqual(warning === undefined ? [] : [expect.stringContaining(warning)]);
});

test("the end of a log that lacks a segment is the hole, with a warning", () => {
  const broken = new Map([["b", logOf([19, 20, 21, 24, 25].map((hour) => segmentAt(hour, "b")))]]);
  const contents = { basesOf: () => bases, lastGoodTimeOf: () => timeAt(20) };
  const data = withLog(contents, item, copyOf(20), { until: "end", logs: broken, nowMs: at(40) });
  expect(timeOfData(data)).toBe(timeAt(21));
  expect(data.warnings).toEqual([expect.stringContaining(`the writes after ${timeAt(21)} cannot be restored`)]);
});

test("a base that is dated in the future is used only with its own backup", () => {
  const backupFor = (hour: number) => {
    const contents = { basesOf: () => bases, lastGoodTimeOf: () => timeAt(hour) };
    return withLog(contents, item, copyOf(hour), { until: "end", logs, nowMs: at(16) }).backup;
  };
  expect([backupFor(13), backupFor(20)]).toEqual(["copy of 13", "copy of 20"]);
});
