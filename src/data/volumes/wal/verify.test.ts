import { expect, test } from "bun:test";
import type { WalArchive } from "./archive.ts";
import { baseAt, hourMs, segmentAt, segmentName, startMs } from "./history.test_support.ts";
import { verifyLogs } from "./verify.ts";

async function damagedAmong(listed: number[], unreadable?: number, nowMs = startMs) {
  const archive: Pick<WalArchive, "list" | "read"> = {
    list: async () => listed.map((hour) => segmentAt(hour)),
    read: async ({ name }) => (name === segmentName(unreadable ?? 99) ? undefined : Buffer.alloc(0)),
  };
  const { damaged } = await verifyLogs(archive, [baseAt(1)], nowMs);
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

test("an expired log is not reported", async () => {
  expect(await damagedAmong([], undefined, startMs + 200 * hourMs)).toEqual([]);
});
