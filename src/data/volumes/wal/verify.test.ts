import { expect, test } from "bun:test";
import type { WalArchive } from "./archive.ts";
import { baseAt, hourMs, segmentAt, segmentName, startMs, timeAt } from "./history.test_support.ts";
import { verifyLogs } from "./verify.ts";

async function damagedAmong(listed: number[], unreadable?: number, nowMs = startMs, { newest = 0, dropped = "" } = {}) {
  const archive: Pick<WalArchive, "list" | "read" | "droppedUntil"> = {
    list: async () => listed.map((hour) => segmentAt(hour)),
    droppedUntil: async () => dropped,
    read: async ({ name }) => (name === segmentName(unreadable ?? 99) ? undefined : Buffer.alloc(0)),
  };
  const { damaged } = await verifyLogs(archive, [baseAt(1)], nowMs, newest ? [segmentAt(newest)] : []);
  return [...new Set(damaged.map(({ name }) => Number.parseInt(name.slice(8), 16)))];
}

test.each([
  ["nothing", [0, 1, 2, 3], undefined, []],
  ["an unreadable last segment", [0, 1, 2, 3], 3, [3]],
  ["a segment that is missing in the middle", [0, 1, 3], undefined, [2]],
  ["a lost start", [2, 3], undefined, [1]],
  ["a lost log", [], undefined, [1]],
])("verify reports %s", async (_, listed, unreadable, expected) => {
  expect(await damagedAmong(listed, unreadable)).toEqual(expected);
});

test("verify reports the first of the newest segments that a node has stored, and the listing lacks", async () => {
  expect(await damagedAmong([0, 1, 2], undefined, startMs, { newest: 4 })).toEqual([3]);
  expect(await damagedAmong([0, 1, 2], undefined, startMs, { newest: 1 })).toEqual([]);
});

test("a log that was dropped on purpose is not reported", async () => {
  expect(await damagedAmong([], undefined, startMs, { newest: 4, dropped: timeAt(1) })).toEqual([]);
  expect(await damagedAmong([], undefined, startMs, { dropped: timeAt(0) })).toEqual([1]);
});

test("an expired log is not reported", async () => {
  expect(await damagedAmong([], undefined, startMs + 200 * hourMs)).toEqual([]);
});
