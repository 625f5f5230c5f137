import { expect, test } from "bun:test";
import { DatabaseState, type Observation } from "./database_state.ts";
import { segmentName, startMs, timeAt } from "./history.test_support.ts";

function createDatabase() {
  const state = new DatabaseState();
  let nowMs = startMs;
  const observe = (minutes: number, changes: Partial<Observation> = {}, series = "a") => {
    nowMs += minutes * 60_000;
    const quiet = { isExpected: true, needsRepository: false, release: "1", isPaused: false };
    state.observe({ ...quiet, confirmed: { series, atMs: nowMs }, ...changes }, nowMs);
    return state.wantsExtraBackup(nowMs);
  };
  const backUp = (result: "base" | "no base" | "no archive", meanwhile?: () => unknown) => {
    const periods = [{ series: "a", after: segmentName(0), from: timeAt(0), to: timeAt(0), isLast: true }];
    const log = { database: "db", periods, newestBase: "b", damage: undefined, conflictingSeries: [] };
    const earlier = state.stored.periods.length === 0 ? [] : [{ ...log, newestBase: "a" }];
    const [name, logs] = result === "no archive" ? [] : (["b", result === "base" ? [log] : earlier] as const);
    const before = new Map([["db", state.current]]);
    meanwhile?.();
    state.recordBackup("db", { name, logs, before, problem: "the freeze was too short" }, nowMs);
  };
  return {
    stored: state.stored,
    observe,
    backUp,
    periods: () => state.periods(nowMs),
    problem: () => state.problem(nowMs),
    waitsFor: () => state.waitsFor(),
  };
}

test("a release gets one backup after its pause, even if that is no base", () => {
  const { observe, backUp } = createDatabase();
  expect([observe(0, { isPaused: true }), observe(0)]).toEqual([false, true]);
  backUp("base");
  expect(observe(0.5, { release: "2" })).toBe(false);
  expect(observe(2, { release: "2", isPaused: true })).toBe(false);
  expect(observe(0, { release: "2" })).toBe(true);
  backUp("no base");
  expect(observe(60, { release: "2" })).toBe(false);
  expect(observe(0, { release: "2" }, "b")).toBe(true);
});

test("the delay grows to a day after backups that are no base, but not while the destination is unreachable", () => {
  const { observe, backUp, problem } = createDatabase();
  observe(0);
  for (const _ of Array(10)) {
    backUp("no archive");
    expect(observe(1)).toBe(true);
  }
  for (const minutes of [5, 60, 1440, 1440]) {
    backUp("no base");
    expect([observe(minutes - 1), observe(1)]).toEqual([false, true]);
  }
  expect(problem()).toMatchObject({
    reason: "ContinuousBackupHasNoBase",
    message: expect.stringContaining("too short"),
  });
});

test.each([
  ["the first series", { confirmed: undefined, needsRepository: true }],
  ["a later series", {}],
])("a backup during which %s starts does not delay its base", (_, before) => {
  const { observe, backUp } = createDatabase();
  observe(0, before);
  backUp("no base", () => observe(2, {}, "b"));
  expect(observe(0, {}, "b")).toBe(true);
});

test("a base in an earlier destination does not protect new writes", () => {
  const { observe, backUp, stored } = createDatabase();
  observe(0);
  backUp("base");
  observe(60);
  expect(stored.withoutBaseSince).toBeUndefined();
  observe(0, { confirmed: undefined, needsRepository: true });
  expect(stored.withoutBaseSince).toBe(timeAt(1));
});

test("a silent node ends the period at its last reading, and a stopped database raises no alert", () => {
  const { observe, backUp, periods, problem } = createDatabase();
  observe(0);
  backUp("base");
  observe(60);
  observe(4, { confirmed: undefined });
  expect([periods(), problem()]).toEqual([[{ from: timeAt(0), to: timeAt(1) }], undefined]);
  observe(2, { confirmed: undefined, problem: "node n1 does not report" });
  expect(periods()).toEqual([{ from: timeAt(0), to: timeAt(1) }]);
  expect(problem()?.message).toBe(`has stopped at ${timeAt(1)}: node n1 does not report`);
  observe(60, { confirmed: undefined, isExpected: false });
  expect(problem()).toBeUndefined();
  observe(1);
  expect(periods()).toEqual([{ from: timeAt(0) }]);
});

test("a damaged segment ends only a period that needs it, and asks for a base", () => {
  const { observe, backUp, periods, problem } = createDatabase();
  const damaged = (hour: number, series = "a") => ({
    damagedSegments: [{ series, name: segmentName(hour), logEnd: timeAt(hour - 1) }],
  });
  observe(0);
  backUp("base");
  expect([observe(300, damaged(0)), observe(0, damaged(3, "b"))]).toEqual([false, false]);
  expect(periods()).toEqual([{ from: timeAt(0) }]);
  expect(observe(0, damaged(3))).toBe(true);
  observe(30, damaged(4));
  expect(periods()).toEqual([{ from: timeAt(0), to: timeAt(2) }]);
  expect(problem()).toMatchObject({ reason: "ContinuousBackupDamaged", since: timeAt(5) });
  observe(1, { droppedAt: timeAt(6) });
  expect(problem(), "a dropped log has no damage").toBeUndefined();
});

test("a problem is named before the base that it prevents", () => {
  const { observe, waitsFor } = createDatabase();
  observe(0);
  expect(waitsFor()).toBe("its next base backup has finished");
  observe(1, { problem: "it runs without the archive_command" });
  expect(waitsFor()).toContain("without the archive_command");
});

test("a problem that the node reports ends the period at once, and the next reading continues it", () => {
  const { observe, backUp, periods, problem, waitsFor } = createDatabase();
  observe(0);
  backUp("base");
  observe(60);
  observe(1, { confirmed: { series: "a", atMs: Date.parse(timeAt(1)) }, problem: "it has a tablespace" });
  expect([periods(), problem()]).toEqual([[{ from: timeAt(0), to: timeAt(1) }], undefined]);
  expect(waitsFor()).toBe("its log is stored again (it has a tablespace)");
  expect([observe(1), periods(), waitsFor()]).toEqual([false, [{ from: timeAt(0) }], undefined]);
  observe(1, { confirmed: undefined, isExpected: false, problem: "it is not running" });
  expect(waitsFor()).toBeUndefined();
});

test("a new destination gets its base at once, and the built-in period lasts as long as its backups", () => {
  const state = new DatabaseState();
  const msAt = (hour: number) => Date.parse(timeAt(hour));
  const quiet = { isExpected: true, needsRepository: false, release: "1", isPaused: false };
  const finished = () => ({ name: "b", problem: undefined, before: new Map([["db", state.current]]) });
  const periods = [{ series: "a", after: segmentName(0), from: timeAt(0), to: timeAt(0), isLast: true }];
  const log = { database: "db", periods, newestBase: "b", damage: undefined, conflictingSeries: [] };
  state.observe({ ...quiet, confirmed: { series: "a", atMs: msAt(0) } }, msAt(0));
  state.recordBackup("db", { ...finished(), logs: [log], isBuiltIn: true }, msAt(0));
  state.observe({ ...quiet, confirmed: { series: "a", atMs: msAt(5) } }, msAt(5));
  state.observe({ ...quiet, needsRepository: true }, msAt(6));
  state.recordBackup("db", { ...finished(), logs: [] }, msAt(6));
  state.observe({ ...quiet, confirmed: { series: "b", atMs: msAt(6) } }, msAt(6));
  expect(state.wantsExtraBackup(msAt(6))).toBe(true);
  expect(state.builtInPeriods(timeAt(2))).toEqual([{ from: timeAt(2), to: timeAt(5) }]);
  expect(state.builtInPeriods(undefined)).toEqual([]);
});
