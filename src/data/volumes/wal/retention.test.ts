import { expect, test } from "bun:test";
import { rfc3339 } from "../../../env/clock.ts";
import { backupName, parseBackupName } from "../../backup/names.ts";
import { planPrune } from "../../backup/prune.ts";
import { follows, logOf } from "./archive.ts";
import { baseAt, hourMs, segmentAt, segmentName, startMs } from "./history.test_support.ts";
import { databaseLogs, expiredSegments, keptBases, type WalContents } from "./retention.ts";

/** Runs 30 days with a segment each hour, and prunes after each backup as `--keep 1` would. */
function afterMonth(everyHours: number, { isExtra = false, lastHour = Infinity } = {}): WalContents {
  let contents: WalContents = { bases: [], segments: [], databases: ["shop/db"], nowMs: startMs };
  for (let hour = 0; hour <= 720; hour++) {
    const isOn = hour <= lastHour;
    contents = { ...contents, nowMs: startMs + hour * hourMs, databases: isOn ? ["shop/db"] : [] };
    if (isOn) contents = { ...contents, segments: [...contents.segments, segmentAt(hour)] };
    if (hour % everyHours !== 0 || hour === 0) continue;
    if (isOn) contents = { ...contents, bases: [...contents.bases, baseAt(hour, { isExtra })] };
    const kept = keptBases(contents).map(({ backup }) => backup);
    contents = {
      ...contents,
      bases: contents.bases.filter(
        (one, index, all) => kept.includes(one.backup) || (isOn && index === all.length - 1),
      ),
    };
    const expired = expiredSegments(contents);
    contents = { ...contents, segments: contents.segments.filter((one) => !expired.includes(one)) };
  }
  return contents;
}

test.each([
  ["daily", 24, false, 9],
  ["six-hourly", 6, false, 9],
  ["weekly", 168, false, 3],
  ["three-hourly extra", 3, true, 28],
])("with %s backups, one period covers the last seven days", (_, everyHours, isExtra, maxBases) => {
  const contents = afterMonth(everyHours, { isExtra });
  const [{ periods, damage } = expect.unreachable()] = databaseLogs(contents);
  expect([periods.length, damage]).toEqual([1, undefined]);
  const hours = (contents.nowMs - Date.parse(periods[0]?.from ?? "")) / hourMs;
  expect(hours).toBeWithin(168, 168 + 2 * Math.max(24, everyHours) + 49);
  expect(contents.bases.length).toBeLessThanOrEqual(maxBases);
  expect(contents.segments[0]?.name).toBe(contents.bases[0]?.wal.segment);
});

test("the log of a database that was deleted, or lacks the setting, expires", () => {
  expect(afterMonth(24, { lastHour: 600 }).bases.length).toBeGreaterThan(0);
  expect(afterMonth(24, { lastHour: 500 })).toMatchObject({ bases: [], segments: [] });
});

test("a missing segment splits the period, and a conflict ends the series", () => {
  const segments = [0, 1, 2, 3, 4, 5, 6].map((hour) => segmentAt(hour));
  const contents = { bases: [baseAt(1), baseAt(5)], segments, databases: [], nowMs: startMs };
  const [holed] = databaseLogs({ ...contents, segments: segments.toSpliced(3, 1) });
  expect(holed).toMatchObject({ periods: [{ to: rfc3339(startMs + 2 * hourMs), isLast: false }, { isLast: true }] });
  expect(holed?.damage).toBe(`lacks the segment after ${segmentName(2)}`);
  const [split] = databaseLogs({
    ...contents,
    segments: segments.toSpliced(3, 0, { ...segmentAt(3), digest: "other" }),
  });
  expect(split).toMatchObject({ periods: [{ isLast: false }], newestBase: baseAt(1).backup, conflictingSeries: ["a"] });
  expect(logOf(segments.toSpliced(3, 0, segmentAt(3))).runs).toHaveLength(1);
});

test("a damaged segment splits the period like a missing one, keeps the next base, and expires", () => {
  const segments = [0, 1, 2, 3, 4, 5, 6].map((hour) => segmentAt(hour));
  const damaged = [{ series: "a", name: segmentName(3), logEnd: rfc3339(startMs + 2 * hourMs) }];
  const contents = { bases: [baseAt(1), baseAt(5)], segments, damaged, databases: [], nowMs: startMs };
  const [missing = expect.unreachable()] = databaseLogs({
    ...contents,
    segments: segments.toSpliced(3, 1),
    damaged: [],
  });
  expect(databaseLogs(contents)).toEqual([{ ...missing, damage: `has the unreadable segment ${segmentName(3)}` }]);
  expect(keptBases(contents).map(({ backup }) => backup)).toContain(baseAt(5).backup);
  expect(expiredSegments({ ...contents, nowMs: startMs + 200 * hourMs })).toEqual(segments);
});

test.each([1, 2, 3, 4, 5, 6])("damage to segment %d costs no base, and leaves no open period that needs it", (hour) => {
  const segments = [0, 1, 2, 3, 4, 5, 6].map((one) => segmentAt(one));
  const bases = [baseAt(1), baseAt(3, { isExtra: true }), baseAt(5, { isExtra: true })];
  const contents = { bases, segments, databases: ["shop/db"], nowMs: startMs };
  const damaged = [{ series: "a", name: segmentName(hour), logEnd: rfc3339(startMs + (hour - 1) * hourMs) }];
  for (const broken of [{ damaged }, { damaged, segments: segments.toSpliced(hour, 1) }]) {
    const kept = new Set(keptBases({ ...contents, ...broken }).map(({ backup }) => backup));
    expect(kept).toEqual(new Set(bases.map(({ backup }) => backup)));
    expect(databaseLogs({ ...contents, ...broken })[0]?.periods.at(-1)?.isLast).toBe(hour < 5);
  }
});

test.each([
  ["000000010000000000000009", "00000001000000000000000A", true],
  ["0000000100000000000000FF", "000000010000000100000000", true],
  ["000000010000000000000FFF", "000000010000000100000000", true],
  ["0000000100000000000000FE", "000000010000000100000000", false],
  ["000000010000000000000009", "00000002000000000000000A", false],
  ["000000010000000000000009", "000000010000000000000009", false],
])("after %s comes %s: %p", (previous, next, expected) => {
  expect(follows(previous, next)).toBe(expected);
});

test("extra backups do not use up the policy, and the previous release does not take them for backups", () => {
  const owner = { cluster: "0123abcd", writer: "4567cdef" };
  const old = backupName(startMs, owner);
  const nightly = backupName(startMs + hourMs, owner);
  const [extra = "", latestBackup = ""] = [2, 3].map((hour) =>
    backupName(startMs + hour * hourMs, { ...owner, isExtra: true }),
  );
  const options = { schedule: { keep: 1 }, owner, storeClusterId: "", latestBackup };
  expect(planPrune([old, nightly, extra, latestBackup], options).backupsToRemove).toEqual([old, extra]);
  expect(parseBackupName(extra)).toMatchObject({ owner, isExtra: true });
  expect(extra).not.toMatch(/^wherry-\d{8}T\d{6}Z(-[0-9a-f]{8}-([0-9a-f]{8}|for-[a-z0-9-]+))?\.tar\.gz\.age$/);
});
