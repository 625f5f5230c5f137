import { expect, test } from "bun:test";
import { StoreError } from "../../../store/store.ts";
import { checkRejectedRead, expectedHistoricalRead, KnownHistory } from "./historical_reads.ts";

const allKeys = { key: Uint8Array.of(0), end: Uint8Array.of(0) };

test("the state at an old revision is rebuilt from watch events, ignoring duplicate and out-of-order events", () => {
  const history = new KnownHistory();
  const change = (revision: number, key: string, value: string | undefined) =>
    history.recordEvent(revision, [{ key, value }]);
  change(2, "b", "1");
  change(3, "a", "2");
  change(3, "a", "duplicate event");
  change(5, "a", "out-of-order event");
  change(4, "b", "3");
  change(5, "a", undefined);
  expect(history.newestRevision).toBe(5);
  expect(expectedHistoricalRead(history, { ...allKeys, revision: 1 })).toEqual([]);
  const a = "a=2 created 3 changed 3 version 1";
  const b = "b=3 created 2 changed 4 version 2";
  expect(expectedHistoricalRead(history, { ...allKeys, revision: 4 })).toEqual([a, b]);
  const newestFirst = { by: "mod", order: "descend" } as const;
  expect(expectedHistoricalRead(history, { ...allKeys, revision: 4, sort: newestFirst, limit: 1 })).toEqual([b]);
  expect(expectedHistoricalRead(history, { ...allKeys, revision: 5 })).toEqual([b]);
});

test("a read at an old revision may fail only if that revision was compacted or the member lags", () => {
  const compactedError = (compactRevision: number) => new StoreError("Compacted", "", { compactRevision });
  const checkRejection = (error: unknown, serializable = false) =>
    checkRejectedRead(error, { ...allKeys, revision: 7, serializable }, 9);
  checkRejection(compactedError(8));
  expect(() => checkRejection(compactedError(7))).toThrow("rejected as compacted to 7");
  expect(() => checkRejection(compactedError(10))).toThrow("the highest requested compaction is 9");
  const futureRevisionError = new StoreError("FutureRevision", "");
  checkRejection(futureRevisionError, true);
  expect(() => checkRejection(futureRevisionError)).toThrow("rejected as a future revision");
  expect(() => checkRejection(new TypeError("a bug"))).toThrow("a bug");
});
