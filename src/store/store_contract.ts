import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import {
  type KeyRange,
  type KeyValue,
  type Operation,
  type RangeRequest,
  type Store,
  StoreError,
  type StoreErrorCode,
  type TxnRequest,
  type WatchEvent,
  type WatchRequest,
} from "./store.ts";

/** A new, empty store to test. */
export interface StoreUnderTest {
  readonly store: Store;
  /** Advances the store's clock by `ms` milliseconds. */
  advanceClock(ms: number): Promise<void>;
  /** Closes the store and reopens its data. Absent if that is not supported. */
  reopen?(): Promise<Store>;
  dispose(): Promise<void>;
}

const bytes = (text: string) => new TextEncoder().encode(text);
const text = (value: Uint8Array) => new TextDecoder().decode(value);
const allKeys = { key: Uint8Array.of(0), end: Uint8Array.of(0) };
const prefix = (start: string) => ({ key: bytes(start), end: bytes(`${start}\u{7f}`) });

const put = (key: string, value: string, overrides: Partial<Extract<Operation, { type: "put" }>> = {}): Operation => ({
  type: "put",
  key: bytes(key),
  value: bytes(value),
  ...overrides,
});
const remove = (key: string): Operation => ({ type: "deleteRange", key: bytes(key) });
const read = (key: string): Operation => ({ type: "range", request: { key: bytes(key) } });
const txn = (success: Operation[], overrides: Partial<TxnRequest> = {}): TxnRequest => ({
  compare: [],
  success,
  failure: [],
  ...overrides,
});
const formatKv = (kv: KeyValue) => `${text(kv.key)}=${text(kv.value)}`;

async function rejectionOf(promise: Promise<unknown>): Promise<StoreError> {
  try {
    await promise;
  } catch (error) {
    if (error instanceof StoreError) return error;
    throw error;
  }
  throw new Error("It was not refused");
}

async function expectRejected(promise: Promise<unknown>, code: StoreErrorCode): Promise<void> {
  expect((await rejectionOf(promise)).code).toBe(code);
}

/**
 * Defines the tests that every Store must pass. Each implementation's test file calls this with a factory for a new
 * store.
 */
export function storeContract(name: string, makeStore: () => Promise<StoreUnderTest>): void {
  describe(`${name} satisfies the store contract`, () => {
    let fixture: StoreUnderTest;
    let store: Store;

    beforeEach(async () => {
      fixture = await makeStore();
      store = fixture.store;
    });
    afterEach(async () => {
      await fixture.dispose();
    });

    const write = async (key: string, value: string) => (await store.txn(txn([put(key, value)]))).revision;
    const get = async (key: string, revision = 0) => (await store.range({ key: bytes(key), revision })).kvs[0];
    const list = async (request = {}) => (await store.range({ ...allKeys, ...request })).kvs.map(formatKv);

    /** Collects a watch's events. `until` waits for a condition on them. */
    const startWatcher = (request: Partial<WatchRequest> = {}, range: KeyRange = allKeys) => {
      const received: string[] = [];
      const batches: { revision: number; events: readonly WatchEvent[] }[] = [];
      const endReasons: StoreError[] = [];
      const progress: number[] = [];
      let wake = () => {};
      const watch = store.watch(
        { ...range, ...request },
        {
          events: (revision, events) => {
            batches.push({ revision, events });
            for (const event of events)
              received.push(
                `${revision} ${event.type} ${event.type === "put" ? formatKv(event.kv) : text(event.kv.key)}`,
              );
            wake();
          },
          progress: (revision) => {
            progress.push(revision);
            wake();
          },
          ended: (reason) => {
            endReasons.push(reason);
            wake();
          },
        },
      );
      const until = async (condition: () => boolean) => {
        while (!condition())
          await new Promise<void>((resolve) => {
            wake = resolve;
          });
      };
      const { cancel, requestProgress } = watch;
      return { received, batches, endReasons, progress, cancel, requestProgress, until };
    };

    test("a fresh store is at revision 1 and empty", async () => {
      const response = await store.range(allKeys);
      expect(response).toEqual({ revision: 1, kvs: [], count: 0, more: false });
      expect(store.status().revision).toBe(1);
    });

    test("a put can be read back with its revisions and version", async () => {
      expect(await write("a", "1")).toBe(2);
      expect(await write("a", "2")).toBe(3);
      const kv = await get("a");
      expect(kv && formatKv(kv)).toBe("a=2");
      expect([kv?.createRevision, kv?.modRevision, kv?.version, kv?.lease]).toEqual([2, 3, 2, 0n]);
    });

    test("a deleted key starts again at version 1", async () => {
      await write("a", "1");
      const deletion = await store.txn(txn([remove("a")]));
      expect(deletion.results).toMatchObject([{ type: "deleteRange", deleted: 1 }]);
      expect(await get("a")).toBeUndefined();
      await write("a", "2");
      const kv = await get("a");
      expect([kv?.createRevision, kv?.modRevision, kv?.version]).toEqual([4, 4, 1]);
    });

    test("deleting a missing key does not create a revision", async () => {
      const response = await store.txn(txn([remove("a")]));
      expect(response.revision).toBe(1);
      expect(response.results).toMatchObject([{ type: "deleteRange", deleted: 0 }]);
    });

    test("keys are ordered by their bytes, and any byte may be in a key", async () => {
      const keys = [[255], [0, 1], [1], [128, 0], [1, 0], [127]].map((key) => Uint8Array.from(key));
      for (const key of keys) await store.txn(txn([{ type: "put", key, value: key }]));
      const response = await store.range(allKeys);
      expect(response.kvs.map((kv) => [...kv.key])).toEqual([[0, 1], [1], [1, 0], [127], [128, 0], [255]]);
      expect(response.kvs.map((kv) => [...kv.value])).toEqual(response.kvs.map((kv) => [...kv.key]));
    });

    test("a range includes its start but not its end", async () => {
      for (const key of ["a", "b", "c"]) await write(key, key);
      const between = async (from: string, to: string) =>
        (await store.range({ key: bytes(from), end: bytes(to) })).kvs.map(formatKv);
      expect(await between("a", "c")).toEqual(["a=a", "b=b"]);
      expect(await between("b", "b")).toEqual([]);
      expect(await between("c", "a")).toEqual([]);
      expect((await store.range({ key: bytes("b"), end: Uint8Array.of(0) })).kvs.map(formatKv)).toEqual(["b=b", "c=c"]);
    });

    test("a range request returns at most `limit` keys, but counts all keys in the range", async () => {
      for (const key of ["a", "b", "c"]) await write(key, key);
      const limitedToTwo = await store.range({ ...allKeys, limit: 2 });
      expect([limitedToTwo.kvs.map(formatKv), limitedToTwo.count, limitedToTwo.more]).toEqual([
        ["a=a", "b=b"],
        3,
        true,
      ]);
      const limitedToThree = await store.range({ ...allKeys, limit: 3 });
      expect([limitedToThree.kvs.length, limitedToThree.count, limitedToThree.more]).toEqual([3, 3, false]);
      const countOnly = await store.range({ ...allKeys, countOnly: true });
      expect([countOnly.kvs.length, countOnly.count]).toEqual([0, 3]);
      const keys = await store.range({ ...allKeys, keysOnly: true });
      expect(keys.kvs.map(formatKv)).toEqual(["a=", "b=", "c="]);
    });

    test("results are sorted by key, version, revisions or value, and filtered by revisions", async () => {
      await write("a", "z");
      await write("b", "y");
      await write("c", "x");
      await write("a", "w");
      const sortedBy = (
        sortBy: "key" | "version" | "create" | "mod" | "value",
        order: "ascend" | "descend",
        limit = 0,
      ) => list({ sort: { by: sortBy, order }, limit });
      expect(await sortedBy("key", "descend")).toEqual(["c=x", "b=y", "a=w"]);
      expect(await sortedBy("value", "ascend")).toEqual(["a=w", "c=x", "b=y"]);
      expect(await sortedBy("mod", "ascend")).toEqual(["b=y", "c=x", "a=w"]);
      expect(await sortedBy("create", "descend")).toEqual(["c=x", "b=y", "a=w"]);
      expect(await sortedBy("version", "descend", 1)).toEqual(["a=w"]);
      expect(await list({ minModRevision: 4 })).toEqual(["a=w", "c=x"]);
      expect(await list({ maxModRevision: 4 })).toEqual(["b=y", "c=x"]);
      expect(await list({ minCreateRevision: 3, maxCreateRevision: 3 })).toEqual(["b=y"]);
    });

    test("an old revision can be read until it is compacted", async () => {
      await write("a", "1");
      await write("b", "1");
      await write("a", "2");
      await store.txn(txn([remove("b")]));
      expect(await list({ revision: 2 })).toEqual(["a=1"]);
      expect(await list({ revision: 3 })).toEqual(["a=1", "b=1"]);
      expect(await list({ revision: 4 })).toEqual(["a=2", "b=1"]);
      expect(await list({ revision: 5 })).toEqual(["a=2"]);
      await store.compact(4);
      await expectRejected(store.range({ ...allKeys, revision: 3 }), "Compacted");
      expect(await list({ revision: 4 })).toEqual(["a=2", "b=1"]);
      expect(await list()).toEqual(["a=2"]);
    });

    test("a future revision is rejected", async () => {
      await expectRejected(store.range({ ...allKeys, revision: 2 }), "FutureRevision");
      await expectRejected(store.compact(2), "FutureRevision");
    });

    test("compacting to the same revision twice is rejected", async () => {
      await write("a", "1");
      await write("a", "2");
      await store.compact(2);
      const error = await rejectionOf(store.compact(2));
      expect(error.code).toBe("Compacted");
      await write("a", "3");
      const kv = await get("a");
      expect([kv?.createRevision, kv?.version]).toEqual([2, 3]);
    });

    test("the success branch runs only if all comparisons hold", async () => {
      await write("a", "m");
      const succeeds = async (...compare: TxnRequest["compare"]) =>
        (await store.txn({ compare, success: [read("a")], failure: [] })).succeeded;
      const a = { key: bytes("a") };
      const missingKey = { key: bytes("none") };
      expect(await succeeds()).toBe(true);
      expect(await succeeds({ ...a, target: "mod", result: "=", operand: 2 })).toBe(true);
      expect(await succeeds({ ...a, target: "mod", result: "=", operand: 1 })).toBe(false);
      expect(await succeeds({ ...a, target: "mod", result: "!=", operand: 1 })).toBe(true);
      expect(await succeeds({ ...a, target: "create", result: "<", operand: 3 })).toBe(true);
      expect(await succeeds({ ...a, target: "version", result: ">", operand: 1 })).toBe(false);
      expect(await succeeds({ ...a, target: "value", result: "=", operand: bytes("m") })).toBe(true);
      expect(await succeeds({ ...a, target: "value", result: "<", operand: bytes("n") })).toBe(true);
      expect(await succeeds({ ...a, target: "value", result: ">", operand: bytes("n") })).toBe(false);
      expect(await succeeds({ ...a, target: "lease", result: "=", operand: 0n })).toBe(true);
      expect(await succeeds({ ...missingKey, target: "create", result: "=", operand: 0 })).toBe(true);
      expect(await succeeds({ ...missingKey, target: "value", result: "!=", operand: bytes("x") })).toBe(false);
      expect(
        await succeeds(
          { ...a, target: "mod", result: "=", operand: 2 },
          { ...missingKey, target: "version", result: ">", operand: 0 },
        ),
      ).toBe(false);
    });

    test("a range comparison holds only if it holds for every key in the range", async () => {
      await write("a", "1");
      await write("b", "2");
      const succeeds = async (compare: TxnRequest["compare"][number]) =>
        (await store.txn({ compare: [compare], success: [], failure: [read("a")] })).succeeded;
      expect(await succeeds({ ...allKeys, target: "version", result: "=", operand: 1 })).toBe(true);
      expect(await succeeds({ ...allKeys, target: "mod", result: "=", operand: 2 })).toBe(false);
      expect(await succeeds({ ...allKeys, target: "mod", result: ">", operand: 1 })).toBe(true);
    });

    test("all changes of a transaction share one revision, and later operations see earlier ones", async () => {
      await write("a", "1");
      const response = await store.txn(txn([put("a", "2", { previous: true }), put("b", "1"), read("a"), remove("c")]));
      expect(response.revision).toBe(3);
      const [first, second, third, fourth] = response.results;
      expect(first?.type === "put" && first.previous && formatKv(first.previous)).toBe("a=1");
      expect(second?.type === "put" && second.previous).toBeUndefined();
      expect(third?.type === "range" && third.kvs.map(formatKv)).toEqual(["a=2"]);
      expect(fourth?.type === "deleteRange" && fourth.deleted).toBe(0);
      expect((await store.range(allKeys)).kvs.map((kv) => kv.modRevision)).toEqual([3, 3]);
    });

    test("exactly one of several concurrent compare-and-swaps succeeds", async () => {
      await write("a", "0");
      const swap = (value: string) =>
        store.txn({
          compare: [{ key: bytes("a"), target: "mod", result: "=", operand: 2 }],
          success: [put("a", value)],
          failure: [read("a")],
        });
      const responses = await Promise.all(Array.from({ length: 8 }, (_, at) => swap(`${at}`)));
      expect(responses.filter((response) => response.succeeded)).toHaveLength(1);
      const winner = responses.findIndex((response) => response.succeeded);
      expect(text((await get("a"))?.value ?? bytes(""))).toBe(`${winner}`);
      for (const response of responses.filter(({ succeeded }) => !succeeded))
        expect(response.results).toMatchObject([{ type: "range", count: 1 }]);
    });

    test("nested comparisons see the state before the outer transaction", async () => {
      const inner: Operation = {
        type: "txn",
        request: {
          compare: [{ key: bytes("a"), target: "version", result: "=", operand: 0 }],
          success: [put("b", "a was absent")],
          failure: [put("b", "a was there")],
        },
      };
      const response = await store.txn(txn([put("a", "1"), inner]));
      expect(response.results[1]).toMatchObject({ type: "txn", succeeded: true });
      expect(await list()).toEqual(["a=1", "b=a was absent"]);
    });

    test("a key may be changed only once in a transaction", async () => {
      await expectRejected(store.txn(txn([put("a", "1"), put("a", "2")])), "DuplicateKey");
      await expectRejected(store.txn(txn([put("a", "1"), { type: "deleteRange", ...prefix("a") }])), "DuplicateKey");
      await expectRejected(
        store.txn(txn([put("a", "1"), { type: "txn", request: txn([put("a", "2")]) }])),
        "DuplicateKey",
      );
      expect(await list()).toEqual([]);
      const putInEitherBranch: Operation = { type: "txn", request: txn([put("b", "1")], { failure: [put("b", "2")] }) };
      expect((await store.txn(txn([putInEitherBranch]))).revision).toBe(2);
    });

    test("a key written by one nested transaction may be deleted by a later one", async () => {
      const nested = (success: Operation[], failure: Operation[] = []): Operation => ({
        type: "txn",
        request: txn(success, { failure }),
      });
      const expectDuplicateKey = (...operations: Operation[]) =>
        expectRejected(store.txn(txn(operations)), "DuplicateKey");
      await expectDuplicateKey(nested([put("a", "1")]), nested([put("a", "2")]));
      await expectDuplicateKey(nested([put("a", "1")]), nested([], [put("a", "2")]));
      await expectDuplicateKey(nested([remove("a")]), nested([put("a", "1")]));
      await expectDuplicateKey(nested([remove("a")]), put("a", "1"));
      await expectDuplicateKey(nested([put("a", "1")]), remove("a"));
      await expectDuplicateKey(nested([], [put("a", "1")]), put("a", "2"));
      await write("a", "before");
      const watcher = startWatcher({ previous: true });
      await store.txn(txn([nested([put("a", "1"), put("b", "1")]), nested([remove("a"), remove("b")])]));
      expect(await list()).toEqual([]);
      expect(await list({ revision: 2 })).toEqual(["a=before"]);
      await watcher.until(() => watcher.received.length >= 4);
      expect(watcher.received).toEqual(["3 put a=1", "3 put b=1", "3 delete a", "3 delete b"]);
      // Previous values are those from before the transaction.
      expect(watcher.batches[0]?.events.map(({ previous }) => previous && formatKv(previous))).toEqual([
        "a=before",
        undefined,
        "a=before",
        undefined,
      ]);
      watcher.cancel();
      await write("a", "2");
      expect((await get("a"))?.version).toBe(1);
    });

    test("a transaction with too many operations is rejected, but a small nested transaction succeeds", async () => {
      const manyPuts = Array.from({ length: 3000 }, (_, at) => put(`k${at}`, ""));
      await expectRejected(store.txn(txn(manyPuts)), "InvalidArgument");
      await expectRejected(store.txn(txn([], { failure: manyPuts })), "InvalidArgument");
      await expectRejected(store.txn(txn([{ type: "txn", request: txn(manyPuts) }])), "InvalidArgument");
      const compare = manyPuts.map(
        (_, at) => ({ ...prefix(`k${at}`), target: "version", result: "=", operand: 0 }) as const,
      );
      await expectRejected(store.txn({ ...txn([]), compare }), "InvalidArgument");
      expect(store.status().revision).toBe(1);
      const inner = txn([put("b", "2", { previous: true }), read("b"), { type: "txn", request: txn([read("a")]) }]);
      const response = await store.txn(txn([put("a", "1"), { type: "txn", request: inner }, read("b")]));
      expect(response.results).toMatchObject([
        { type: "put" },
        {
          type: "txn",
          succeeded: true,
          results: [
            { type: "put" },
            { type: "range", revision: 2, count: 1 },
            { type: "txn", succeeded: true, results: [{ type: "range", revision: 2, count: 1, more: false }] },
          ],
        },
        { type: "range", revision: 2, count: 1 },
      ]);
    });

    test("a transaction that reads an unavailable revision is rejected entirely", async () => {
      for (let at = 0; at < 4; at++) await write("a", `${at}`);
      await store.compact(3);
      const readAt = (revision: number): Operation => ({ type: "range", request: { ...allKeys, revision } });
      await expectRejected(store.txn(txn([put("b", "1"), readAt(2)])), "Compacted");
      await expectRejected(store.txn(txn([put("b", "1"), readAt(6)])), "FutureRevision");
      await expectRejected(store.txn(txn([readAt(2)])), "Compacted");
      expect(await list()).toEqual(["a=3"]);
      // The branch that is not taken is not checked.
      await store.txn(txn([put("b", "1")], { failure: [readAt(2)] }));
      expect(await list()).toEqual(["a=3", "b=1"]);
    });

    test("ignoreValue and ignoreLease cannot be combined with a new value or lease", async () => {
      await expectRejected(store.txn(txn([put("a", "1", { ignoreValue: true })])), "InvalidArgument");
      await expectRejected(store.txn(txn([put("a", "1", { ignoreLease: true, lease: 7n })])), "InvalidArgument");
      await expectRejected(store.txn(txn([put("a", "1", { ignoreLease: true })])), "KeyNotFound");
      await write("a", "1");
      const response = await store.txn(txn([put("a", "", { ignoreValue: true, previous: true })]));
      const [result] = response.results;
      expect(result?.type === "put" && result.previous && formatKv(result.previous)).toBe("a=1");
    });

    test("a range request applies its limit after filtering and sorting, and counts keys before filtering", async () => {
      for (const [key, value] of [
        ["a", "3"],
        ["b", "1"],
        ["c", "2"],
        ["b", "5"],
        ["d", "0"],
      ] as const)
        await write(key, value);
      const page = async (request: Partial<RangeRequest>) => {
        const response = await store.range({ ...allKeys, ...request });
        return [response.kvs.map(formatKv).join(" "), response.count, response.more];
      };
      const sort = (sortField: NonNullable<RangeRequest["sort"]>["by"], order: "ascend" | "descend" = "descend") => ({
        sort: { by: sortField, order },
      });
      expect(await page({ limit: 1, minModRevision: 5 })).toEqual(["b=5", 4, true]);
      expect(await page({ limit: 2, minModRevision: 5 })).toEqual(["b=5 d=0", 4, false]);
      expect(await page({ maxModRevision: 4 })).toEqual(["a=3 c=2", 4, false]);
      expect(await page({ limit: 1, minCreateRevision: 3, ...sort("version") })).toEqual(["b=5", 4, true]);
      expect(await page({ maxCreateRevision: 3 })).toEqual(["a=3 b=5", 4, false]);
      expect(await page({ limit: 2, ...sort("mod") })).toEqual(["d=0 b=5", 4, true]);
      expect(await page({ limit: 2, ...sort("key") })).toEqual(["d=0 c=2", 4, true]);
      expect(await page({ keysOnly: true, ...sort("value", "ascend") })).toEqual(["d= c= a= b=", 4, false]);
      expect(await page({ countOnly: true, limit: 1, minModRevision: 6 })).toEqual(["", 4, false]);
      expect(await page({ revision: 5, limit: 1 })).toEqual(["a=3", 3, true]);
    });

    test("compacting to the current revision leaves that revision readable", async () => {
      for (let at = 0; at < 3; at++) await write("a", `${at}`);
      await expectRejected(store.compact(5), "FutureRevision");
      await store.compact(4);
      expect(await list({ revision: 4 })).toEqual(["a=2"]);
      await expectRejected(store.range({ ...allKeys, revision: 3 }), "Compacted");
    });

    test("an empty key is rejected", async () => {
      await expectRejected(store.txn(txn([put("", "1")])), "InvalidArgument");
      await expectRejected(store.range({ key: bytes("") }), "InvalidArgument");
    });

    test("ignoreValue and ignoreLease require an existing key", async () => {
      await expectRejected(store.txn(txn([put("a", "", { ignoreValue: true })])), "KeyNotFound");
      const { id } = await store.leaseGrant(60);
      await store.txn(txn([put("a", "1", { lease: id })]));
      await store.txn(txn([put("a", "2", { ignoreLease: true })]));
      expect((await get("a"))?.lease).toBe(id);
      await store.txn(txn([put("a", "", { ignoreValue: true })]));
      const kv = await get("a");
      expect([kv && formatKv(kv), kv?.lease, kv?.version]).toEqual(["a=2", 0n, 3]);
    });

    test("a rejected transaction applies none of its operations", async () => {
      await expectRejected(store.txn(txn([put("a", "1"), put("b", "1", { lease: 4711n })])), "LeaseNotFound");
      expect(await list()).toEqual([]);
      expect(store.status().revision).toBe(1);
    });

    test("a value over a megabyte is stored, and a much larger one is rejected", async () => {
      const large = new Uint8Array(1_400_000).fill(7);
      await store.txn(txn([{ type: "put", key: bytes("large"), value: large }]));
      expect((await get("large"))?.value).toEqual(large);
      await expectRejected(
        store.txn(txn([{ type: "put", key: bytes("larger"), value: new Uint8Array(4_000_000) }])),
        "TooLarge",
      );
      expect(await get("larger")).toBeUndefined();
    });

    test("a range deletion returns the deleted values", async () => {
      for (const key of ["a1", "a2", "b1"]) await write(key, key);
      const response = await store.txn(txn([{ type: "deleteRange", ...prefix("a"), previous: true }]));
      const [result] = response.results;
      expect(result?.type === "deleteRange" && result.previous.map(formatKv)).toEqual(["a1=a1", "a2=a2"]);
      expect(await list()).toEqual(["b1=b1"]);
    });

    test("the caller may modify its buffers after the call", async () => {
      const value = bytes("good");
      const key = bytes("a");
      const done = store.txn(txn([{ type: "put", key, value }]));
      value.fill(0);
      key.fill(0);
      await done;
      expect(await list()).toEqual(["a=good"]);
    });

    test("a watch delivers new changes in order, batched by revision", async () => {
      await write("a", "before");
      const watcher = startWatcher();
      await store.txn(txn([put("a", "1"), put("b", "1")]));
      await store.txn(txn([remove("a")]));
      await watcher.until(() => watcher.received.length >= 3);
      expect(watcher.received).toEqual(["3 put a=1", "3 put b=1", "4 delete a"]);
      expect(watcher.batches.map(({ revision, events }) => [revision, events.length])).toEqual([
        [3, 2],
        [4, 1],
      ]);
      const deleted = watcher.batches[1]?.events[0]?.kv;
      expect([deleted?.modRevision, deleted?.createRevision, deleted?.version, deleted?.value.length]).toEqual([
        4, 0, 0, 0,
      ]);
      watcher.cancel();
    });

    test("a watch can start in the past, and continues without gaps or duplicates", async () => {
      for (let at = 0; at < 5; at++) await write("a", `${at}`);
      const watcher = startWatcher({ startRevision: 3 });
      await Promise.all(["b", "c", "d"].map((key) => write(key, "5")));
      await watcher.until(() => watcher.received.length >= 7);
      expect(watcher.received.slice(0, 4)).toEqual(["3 put a=1", "4 put a=2", "5 put a=3", "6 put a=4"]);
      expect(watcher.batches.map(({ revision }) => revision)).toEqual([3, 4, 5, 6, 7, 8, 9]);
      watcher.cancel();
    });

    test("a watch can start in the future", async () => {
      const watcher = startWatcher({ startRevision: 3 });
      await write("a", "1");
      await write("a", "2");
      await watcher.until(() => watcher.received.length >= 1);
      expect(watcher.received).toEqual(["3 put a=2"]);
      watcher.cancel();
    });

    test("a watch delivers only events that match its range and filters", async () => {
      const exactKey = startWatcher({}, { key: bytes("b") });
      const byPrefix = startWatcher({ ...prefix("b") });
      const puts = startWatcher({ filter: { noDelete: true } });
      const deletes = startWatcher({ filter: { noPut: true } });
      await write("a", "1");
      await write("b", "2");
      await store.txn(txn([remove("a")]));
      await write("b", "3");
      await Promise.all([
        puts.until(() => puts.received.length >= 3),
        byPrefix.until(() => byPrefix.received.length >= 2),
        exactKey.until(() => exactKey.received.length >= 2),
        deletes.until(() => deletes.received.length >= 1),
      ]);
      expect(byPrefix.received).toEqual(["3 put b=2", "5 put b=3"]);
      expect(exactKey.received).toEqual(byPrefix.received);
      expect(puts.received).toEqual(["2 put a=1", "3 put b=2", "5 put b=3"]);
      expect(deletes.received).toEqual(["4 delete a"]);
      for (const watcher of [exactKey, byPrefix, puts, deletes]) watcher.cancel();
    });

    test("a watch includes previous values on request", async () => {
      await write("a", "1");
      const watcher = startWatcher({ previous: true });
      await write("a", "2");
      await store.txn(txn([remove("a")]));
      await write("a", "3");
      await watcher.until(() => watcher.received.length >= 3);
      const previous = watcher.batches.map(({ events }) => events[0]?.previous && formatKv(events[0].previous));
      expect(previous).toEqual(["a=1", "a=2", undefined]);
      watcher.cancel();
    });

    test("a watch from a compacted revision ends with Compacted and the revision to resume from", async () => {
      for (let at = 0; at < 4; at++) await write("a", `${at}`);
      await store.compact(4);
      const watcher = startWatcher({ startRevision: 2 });
      await watcher.until(() => watcher.endReasons.length > 0);
      expect([watcher.endReasons[0]?.code, watcher.endReasons[0]?.compactRevision]).toEqual(["Compacted", 4]);
      const resumed = startWatcher({ startRevision: 4 });
      await resumed.until(() => resumed.received.length >= 2);
      expect(resumed.received).toEqual(["4 put a=2", "5 put a=3"]);
      resumed.cancel();
    });

    test("a watch of an empty or reversed range stays open and gets no events", async () => {
      const reversed = startWatcher({}, { key: bytes("b"), end: bytes("a") });
      const empty = startWatcher({}, { key: bytes("b"), end: bytes("b") });
      const all = startWatcher();
      await write("b", "1");
      await all.until(() => all.received.length >= 1);
      expect([reversed, empty].map((watcher) => [watcher.received, watcher.endReasons])).toEqual([
        [[], []],
        [[], []],
      ]);
      for (const watcher of [reversed, empty, all]) watcher.cancel();
    });

    test("a watch reports progress on request, after all earlier events", async () => {
      for (let at = 0; at < 50; at++) await write(at % 2 === 0 ? "a" : "z", `${at}`);
      const { revision } = await store.range(allKeys);
      const fromPast = startWatcher({ startRevision: 2 }, prefix("a"));
      const quiet = startWatcher({}, { key: bytes("q") });
      const filtered = startWatcher({ startRevision: 2, filter: { noPut: true } }, { key: bytes("a") });
      const future = startWatcher({ startRevision: revision + 1000 }, prefix("a"));
      const all = [fromPast, quiet, filtered, future];
      for (const watcher of all) watcher.requestProgress();
      for (const watcher of all) await watcher.until(() => watcher.progress.length >= 1);
      for (const watcher of all) expect(watcher.progress[0]).toBeGreaterThanOrEqual(revision);
      expect(fromPast.received.length).toBe(25);
      expect([quiet.received, filtered.received, future.received]).toEqual([[], [], []]);
      // The watch continues, and progress can be requested again.
      const next = await write("q", "1");
      await quiet.until(() => quiet.received.length >= 1);
      quiet.requestProgress();
      await quiet.until(() => quiet.progress.length >= 2);
      expect(quiet.progress[1]).toBeGreaterThanOrEqual(next);
      await write("a", "last");
      await fromPast.until(() => fromPast.received.length >= 26);
      expect(fromPast.batches.map((batch) => batch.revision)).toEqual(
        [...fromPast.batches.map((batch) => batch.revision)].sort((x, y) => x - y),
      );
      expect([quiet.received.length, filtered.received, future.received]).toEqual([1, [], []]);
      for (const watcher of all) watcher.cancel();
    });

    test("a hundred concurrent watches each get their own events", async () => {
      const watches = Array.from({ length: 100 }, (_, at) => startWatcher({}, { key: bytes(`k${at}`) }));
      await Promise.all(watches.map((_, at) => write(`k${at}`, `${at}`)));
      await Promise.all(watches.map((watcher) => watcher.until(() => watcher.received.length >= 1)));
      expect(watches.map((watcher) => watcher.received.map((line) => line.split(" ")[2]))).toEqual(
        watches.map((_, at) => [`k${at}=${at}`]),
      );
      for (const watcher of watches) watcher.cancel();
    });

    test("a cancelled watch gets no more events", async () => {
      const watcher = startWatcher();
      watcher.cancel();
      const other = startWatcher();
      await write("a", "1");
      await other.until(() => other.received.length >= 1);
      expect(watcher.received).toEqual([]);
      other.cancel();
    });

    test("revoking a lease deletes all of its keys in one revision", async () => {
      const { id, ttlSeconds } = await store.leaseGrant(60);
      expect(ttlSeconds).toBeGreaterThanOrEqual(60);
      await store.txn(txn([put("a", "1", { lease: id }), put("b", "1", { lease: id }), put("c", "1")]));
      const { keys, grantedSeconds, remainingSeconds } = await store.leaseTimeToLive(id);
      expect(keys.map(text).sort()).toEqual(["a", "b"]);
      expect(grantedSeconds).toBe(ttlSeconds);
      expect(remainingSeconds).toBeLessThanOrEqual(ttlSeconds);
      const watcher = startWatcher();
      await store.leaseRevoke(id);
      await watcher.until(() => watcher.received.length >= 2);
      expect(watcher.received).toEqual(["3 delete a", "3 delete b"]);
      expect(await list()).toEqual(["c=1"]);
      await expectRejected(store.leaseTimeToLive(id), "LeaseNotFound");
      await expectRejected(store.leaseRevoke(id), "LeaseNotFound");
      await expectRejected(store.leaseKeepAlive(id), "LeaseNotFound");
      watcher.cancel();
    });

    test("a put without a lease detaches the key from its lease", async () => {
      const { id } = await store.leaseGrant(60);
      await store.txn(txn([put("a", "1", { lease: id })]));
      await write("a", "2");
      await store.leaseRevoke(id);
      expect(await list()).toEqual(["a=2"]);
    });

    test("a lease can have a chosen ID, which must be unique", async () => {
      const { id } = await store.leaseGrant(60, 77n);
      expect(id).toBe(77n);
      await expectRejected(store.leaseGrant(60, 77n), "LeaseExists");
    });

    test("existing leases are listed in ID order", async () => {
      expect(await store.leaseList()).toEqual([]);
      for (const id of [30n, 10n, 20n]) await store.leaseGrant(60, id);
      expect(await store.leaseList()).toEqual([10n, 20n, 30n]);
      await store.leaseRevoke(20n);
      expect(await store.leaseList()).toEqual([10n, 30n]);
    });

    test("a lease with an invalid TTL or ID is rejected", async () => {
      for (const ttlSeconds of [0, -1, 9_000_000_001, 1.5])
        await expectRejected(store.leaseGrant(ttlSeconds), "InvalidArgument");
      await expectRejected(store.leaseGrant(60, -1n), "InvalidArgument");
    });

    test("a lease expires if it is not renewed", async () => {
      const { id, ttlSeconds } = await store.leaseGrant(4);
      await store.txn(txn([put("a", "1", { lease: id })]));
      const watcher = startWatcher();
      await fixture.advanceClock(ttlSeconds * 500);
      expect(await list()).toEqual(["a=1"]);
      expect((await store.leaseKeepAlive(id)).ttlSeconds).toBe(ttlSeconds);
      await fixture.advanceClock(ttlSeconds * 550);
      expect(await list()).toEqual(["a=1"]);
      await fixture.advanceClock(ttlSeconds * 450);
      await watcher.until(() => watcher.received.length >= 1);
      expect(watcher.received).toEqual(["3 delete a"]);
      await expectRejected(store.leaseKeepAlive(id), "LeaseNotFound");
      watcher.cancel();
    });

    test("a transaction is rejected if its term is not the leader's current term", async () => {
      const terms: (number | undefined)[] = [];
      let wake = () => {};
      const unsubscribe = store.onLeadership((term) => {
        terms.push(term);
        wake();
      });
      // The listener is called immediately with the current state.
      expect(terms).toHaveLength(1);
      while (terms.at(-1) === undefined)
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      const term = terms.at(-1) ?? 0;
      expect([store.status().term, store.status().isLeader]).toEqual([term, true]);
      const listKeysWithPrefixA = () => list(prefix("a"));
      await expectRejected(store.txn(txn([put("a", "1")], { term: term + 1 })), "Unavailable");
      await expectRejected(store.txn(txn([put("a", "1")], { term: 0 })), "Unavailable");
      expect(await listKeysWithPrefixA()).toEqual([]);
      const response = await store.txn(
        txn([put("a", "1"), read("a")], {
          term,
          compare: [{ key: bytes("a"), target: "version", result: "=", operand: 0 }],
          failure: [read("a")],
        }),
      );
      expect(response).toMatchObject({ succeeded: true, results: [{ type: "put" }, { type: "range", count: 1 }] });
      expect((await get("a"))?.modRevision).toBe(response.revision);
      const second = await store.txn(
        txn([put("a", "2")], {
          term,
          compare: [{ key: bytes("a"), target: "version", result: "=", operand: 0 }],
          failure: [read("a")],
        }),
      );
      expect(second).toMatchObject({ succeeded: false, results: [{ type: "range", count: 1 }] });
      await expectRejected(store.txn(txn([put("b", ""), put("b", "")], { term })), "DuplicateKey");
      expect(await listKeysWithPrefixA()).toEqual(["a=1"]);
      unsubscribe();
    });

    test("concurrent writes all succeed, each with a different revision", async () => {
      const revisions = await Promise.all(Array.from({ length: 200 }, (_, at) => write(`k${at}`, `${at}`)));
      expect(new Set(revisions).size).toBe(200);
      expect(Math.max(...revisions)).toBe(201);
      expect((await store.range({ ...allKeys, countOnly: true })).count).toBe(200);
    });

    test("all data survives reopening the store", async () => {
      if (fixture.reopen === undefined) return;
      const { id } = await store.leaseGrant(600);
      await store.txn(txn([put("a", "1", { lease: id }), put("b", "1")]));
      await write("a", "2");
      await store.txn(txn([remove("b")]));
      const before = await store.range(allKeys);
      store = await fixture.reopen();
      expect(await store.range(allKeys)).toEqual(before);
      expect(await list({ revision: 2 })).toEqual(["a=1", "b=1"]);
      expect((await store.leaseTimeToLive(id)).keys).toEqual([]);
      const watcher = startWatcher({ startRevision: 2 });
      await watcher.until(() => watcher.received.length >= 4);
      expect(watcher.received).toEqual(["2 put a=1", "2 put b=1", "3 put a=2", "4 delete b"]);
      expect(await write("c", "1")).toBe(5);
      watcher.cancel();
    });

    test("a closed store ends its watches and rejects requests", async () => {
      const watcher = startWatcher();
      await store.close();
      expect(watcher.endReasons.map(({ code }) => code)).toEqual(["Unavailable"]);
      await expectRejected(store.range(allKeys), "Unavailable");
      await expectRejected(store.txn(txn([put("a", "1")])), "Unavailable");
    });
  });
}
