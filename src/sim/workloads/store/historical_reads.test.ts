import { expect, test } from "bun:test";
import { StoreError } from "../../../store/store.ts";
import { checkRejectedRead, expectedHistoricalRead, KnownHistory } from "./historical_reads.ts";

const all = { key: Uint8Array.of(0), end: Uint8Array.of(0) };

test("the state at an old revision is derived from the first watch event for each revision", () => {
  const known = new KnownHistory();
  const change = (revision: number, key: string, value: string | undefined) => known.learn(revision, [{ key, value }]);
  change(2, "b", "1");
  change(3, "a", "2");
  change(3, "a", "told again");
  change(5, "a", "told too early");
  change(4, "b", "3");
  change(5, "a", undefined);
  expect(known.newest).toBe(5);
  expect(expectedHistoricalRead(known, { ...all, revision: 1 })).toEqual([]);
  const [a, b] = ["a=2 created 3 changed 3 version 1", "b=3 created 2 changed 4 version 2"];
  expect(expectedHistoricalRead(known, { ...all, revision: 4 })).toEqual([a, b]);
  const newestFirst = { by: "mod", order: "descend" } as const;
  expect(expectedHistoricalRead(known, { ...all, revision: 4, sort: newestFirst, limit: 1 })).toEqual([b]);
  expect(expectedHistoricalRead(known, { ...all, revision: 5 })).toEqual([b]);
});

test("a read at an old revision may fail only if it was compacted or the member lags", () => {
  const compacted = (compactRevision: number) => new StoreError("Compacted", "", { compactRevision });
  const refused = (error: unknown, serializable = false) =>
    checkRejectedRead(error, { ...all, revision: 7, serializable }, 9);
  refused(compacted(8));
  expect(() => refused(compacted(7))).toThrow("rejected as compacted to 7");
  expect(() => refused(compacted(10))).toThrow("the highest requested compaction is 9");
  const ahead = new StoreError("FutureRevision", "");
  refused(ahead, true);
  expect(() => refused(ahead)).toThrow("rejected as a future revision");
  expect(() => refused(new TypeError("a bug"))).toThrow("a bug");
});
