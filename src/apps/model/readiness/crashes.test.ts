import { expect, test } from "bun:test";
import { failsEarly } from "./crashes.ts";

interface Row {
  /** When each run started, in seconds. It crashes a second later. */
  readonly starts: readonly number[];
  /** Since when the other services listen. Null if they do not, or that is unknown (default: from the start). */
  readonly since?: number | null;
  readonly isOnlyVersion?: true;
}

test.each<[string, Row, boolean]>([
  ["no crash", { starts: [] }, false],
  ["three crashes over 15 s", { starts: [0, 1, 15] }, true],
  ["three crashes over 14 s", { starts: [0, 1, 14] }, false],
  ["many crashes while an outside database is away for 10 s", { starts: [0, 1, 2, 4, 6, 9] }, false],
  ["two crashes far apart", { starts: [0, 30] }, false],
  ["ten crashes before the database listens", { starts: [0, 1, 2, 4, 7, 11, 16, 20, 25, 29], since: 30 }, false],
  ["a run that started just before the database listened", { starts: [9, 12, 30], since: 10 }, false],
  ["three crashes after the database listened", { starts: [0, 10, 12, 25], since: 10 }, true],
  ["a span that only an earlier crash would complete", { starts: [0, 10, 12, 20], since: 10 }, false],
  ["crashes beside a service that is not known to listen", { starts: [0, 10, 20, 30], since: null }, false],
  ["two crashes of the only version, 15 s apart", { starts: [0, 15], isOnlyVersion: true }, true],
  ["two crashes of the only version, 14 s apart", { starts: [0, 14], isOnlyVersion: true }, false],
  ["one crash of the only version", { starts: [20], isOnlyVersion: true }, false],
  ["two crashes of the only version, one of them too early", { starts: [0, 20], since: 5, isOnlyVersion: true }, false],
])("%s: %j fails early: %p", (_, { starts, since = 0, isOnlyVersion = false }, expected) => {
  const othersListenSinceMs = since === null ? undefined : since * 1000;
  const crashes = starts.map((at) => ({ startedAtMs: at * 1000, endedAtMs: at * 1000 + 1000, othersListenSinceMs }));
  expect(failsEarly(crashes, isOnlyVersion)).toBe(expected);
});
