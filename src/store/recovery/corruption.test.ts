import { describe, expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";
import { openEmbeddedStore } from "../embedded_store.ts";
import { silentLog } from "../log.test_support.ts";
import { type RangeResponse, type Store, StoreError } from "../store.ts";
import { firstRecordOffset } from "../wal/format.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const allKeys = { key: Uint8Array.of(0), end: Uint8Array.of(0) };

function open(disk: SimulatedDisk, overrides: { clock?: VirtualClock; onFailure?: (error: Error) => void } = {}) {
  return openEmbeddedStore({
    disk,
    clock: new VirtualClock(),
    random: new SeededRandom(3),
    log: silentLog,
    directory: "/data",
    segmentBytes: 8192,
    snapshotBytes: 4000,
    ...overrides,
  });
}

const put = (store: Store, key: string, value: Uint8Array) =>
  store.txn({ compare: [], success: [{ type: "put", key: bytes(key), value }], failure: [] });

/** Runs pending microtasks without advancing the clock. */
async function flushMicrotasks(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn++) await Promise.resolve();
}

async function storeErrorFrom(promise: Promise<unknown>): Promise<StoreError> {
  try {
    await promise;
  } catch (error) {
    if (error instanceof StoreError) return error;
    throw error;
  }
  throw new Error("It was not refused");
}

/** Creates a store with snapshots and a multi-segment log. The last values in the log are nearly all zeros. */
async function createPopulatedStore(): Promise<{ disk: SimulatedDisk; content: RangeResponse }> {
  const disk = new SimulatedDisk({ random: new SeededRandom(5) });
  const store = await open(disk);
  for (let at = 0; at < 12; at++) await put(store, `k${at % 4}`, bytes("v".repeat(150 + 50 * at)));
  await put(store, "zeros", new Uint8Array(1200));
  const almostZeros = new Uint8Array(1200);
  almostZeros[700] = 1;
  await put(store, "nearly", almostZeros);
  const content = await store.range(allKeys);
  await store.close();
  return { disk, content };
}

describe("Disk corruption", () => {
  test("in any single byte is either harmless or reported with its file and offset", async () => {
    const { disk, content } = await createPopulatedStore();
    const snapshots = ["/data/snapshot", "/data/snapshot.previous"];
    const paths = [...snapshots, ...(await disk.list("/data/wal")).map((name) => `/data/wal/${name}`)];
    expect(paths.length).toBeGreaterThanOrEqual(5);
    let detectedCount = 0;
    let harmlessCount = 0;
    for (const path of paths) {
      const file = await disk.readFile(path);
      for (let offset = 0; offset < file.length; offset++) {
        const damaged = disk.copy(new SeededRandom(offset));
        damaged.flipBit(path, offset, (offset * 5) % 8);
        try {
          const store = await open(damaged);
          expect(await store.range(allKeys)).toEqual(content);
          await store.close();
          harmlessCount++;
        } catch (error) {
          if (!(error instanceof StoreError)) throw new Error(`${path}, byte ${offset}: ${error}`, { cause: error });
          expect([path, offset, error.code]).toEqual([path, offset, "Corrupt"]);
          expect(error.message).toContain(path);
          expect(error.message).toMatch(/damaged at byte \d+: .*[Rr]estore/s);
          detectedCount++;
        }
      }
    }
    expect(detectedCount).toBeGreaterThan(3000);
    expect(harmlessCount).toBeGreaterThan(10);
  }, 240_000);

  test("is detected if a file is truncated at any point", async () => {
    const { disk, content } = await createPopulatedStore();
    const paths = ["/data/snapshot", ...(await disk.list("/data/wal")).map((name) => `/data/wal/${name}`)];
    for (const path of paths) {
      const { length } = await disk.readFile(path);
      for (let truncatedLength = 0; truncatedLength < length; truncatedLength += length < 4000 ? 1 : 97) {
        const damaged = disk.copy(new SeededRandom(truncatedLength));
        const file = await damaged.open(path);
        await file.truncate(truncatedLength);
        await file.sync();
        const error = await open(damaged).then(
          () => undefined,
          (thrown: unknown) => thrown,
        );
        expect([path, truncatedLength, error instanceof StoreError && error.code]).toEqual([
          path,
          truncatedLength,
          "Corrupt",
        ]);
      }
    }
    expect(content.count).toBe(6);
  }, 120_000);

  test("does not cause any writes to the damaged store", async () => {
    const { disk } = await createPopulatedStore();
    const [name] = await disk.list("/data/wal");
    disk.flipBit(`/data/wal/${name}`, firstRecordOffset + 40, 3);
    const before = disk.bytesWritten;
    expect((await storeErrorFrom(open(disk))).code).toBe("Corrupt");
    expect(disk.bytesWritten).toBe(before);
  });

  test("is detected if the snapshot or the log is missing", async () => {
    const { disk } = await createPopulatedStore();
    const withoutSnapshot = disk.copy(new SeededRandom(1));
    await withoutSnapshot.remove("/data/snapshot");
    await withoutSnapshot.remove("/data/snapshot.previous");
    expect((await storeErrorFrom(open(withoutSnapshot))).message).toContain("a log but no snapshot");
    const withoutLog = disk.copy(new SeededRandom(1));
    for (const name of await withoutLog.list("/data/wal")) await withoutLog.remove(`/data/wal/${name}`);
    expect((await storeErrorFrom(open(withoutLog))).message).toContain("has no log");
  });
});

describe("A full disk", () => {
  test("causes writes to be rejected until space is freed, without losing data", async () => {
    const disk = new SimulatedDisk({ random: new SeededRandom(5) });
    const clock = new VirtualClock();
    const store = await open(disk, { clock });
    await put(store, "first", bytes("1"));
    disk.capacityBytes = disk.usedBytes() + 100;
    const acknowledged: string[] = [];
    let error: StoreError | undefined;
    for (let at = 0; at < 40 && error === undefined; at++) {
      try {
        await put(store, `k${at}`, bytes("v".repeat(500)));
        acknowledged.push(`k${at}`);
      } catch (thrown) {
        if (!(thrown instanceof StoreError)) throw thrown;
        error = thrown;
      }
    }
    expect(error?.code).toBe("NoSpace");
    expect(store.status().alarm).toBe("NOSPACE");
    // Concurrent writes must also be accepted only if they fit on the disk.
    const concurrentWrites = await Promise.allSettled(
      Array.from({ length: 30 }, (_, at) => put(store, `m${at}`, bytes("w".repeat(400)))),
    );
    const acceptedNames = [
      ...acknowledged,
      ...concurrentWrites.flatMap((result, at) => (result.status === "fulfilled" ? [`m${at}`] : [])),
    ];
    const rejectedNames = concurrentWrites.flatMap((result, at) => (result.status === "rejected" ? [`m${at}`] : []));
    expect(rejectedNames.length).toBeGreaterThan(0);
    for (const result of concurrentWrites) if (result.status === "rejected") expect(result.reason.code).toBe("NoSpace");
    const keys = async (from: Store) =>
      (await from.range({ ...allKeys, keysOnly: true })).kvs.map((kv) => new TextDecoder().decode(kv.key));
    expect(await keys(store)).toEqual(["first", ...acceptedNames].sort());

    disk.capacityBytes = Number.POSITIVE_INFINITY;
    await clock.advance(1000);
    expect(store.status().alarm).toBeUndefined();
    await put(store, "last", bytes("1"));
    await store.close();
    const reopened = await open(disk);
    expect(await keys(reopened)).toEqual(["first", "last", ...acceptedNames].sort());
    await reopened.close();
  });

  test("limits concurrent writes to the space left in the last segment", async () => {
    const disk = new SimulatedDisk({ random: new SeededRandom(5) });
    const store = await open(disk);
    await put(store, "first", bytes("1"));
    // Space for one more segment.
    disk.capacityBytes = disk.usedBytes() + 9000;
    const settled = await Promise.race([
      Promise.allSettled(Array.from({ length: 120 }, (_, at) => put(store, `m${at}`, bytes("w".repeat(400))))),
      flushMicrotasks(20_000).then(() => undefined),
    ]);
    if (settled === undefined) throw new Error("Some were neither written nor refused");
    const rejected = settled.filter(({ status }) => status === "rejected");
    expect(rejected.length).toBeGreaterThan(0);
    expect(rejected.length).toBeLessThan(120);
    for (const each of rejected) expect(each).toMatchObject({ reason: { code: "NoSpace" } });
    await store.close();
  });

  test("makes the first start fail, but the store starts once space is freed", async () => {
    const disk = new SimulatedDisk({ random: new SeededRandom(5), capacityBytes: 100 });
    let failed = false;
    await open(disk).catch(() => {
      failed = true;
    });
    expect(failed).toBe(true);
    disk.capacityBytes = Number.POSITIVE_INFINITY;
    const store = await open(disk);
    await put(store, "a", bytes("1"));
    await store.close();
  });

  test("is also reported (as NOSPACE) if only the store's quota is exceeded, and deletes still work", async () => {
    const logged: string[] = [];
    const record = (message: string) => logged.push(message);
    const disk = new SimulatedDisk({ random: new SeededRandom(5) });
    const store = await openEmbeddedStore({
      disk,
      clock: new VirtualClock(),
      random: new SeededRandom(3),
      log: { ...silentLog, error: record, info: record },
      directory: "/data",
      quotaBytes: 5000,
    });
    let rejectionError: StoreError | undefined;
    for (let at = 0; at < 20 && rejectionError === undefined; at++)
      await put(store, "k", bytes("v".repeat(1000))).catch((error: StoreError) => {
        rejectionError = error;
      });
    expect(rejectionError?.code).toBe("NoSpace");
    expect(store.status().alarm).toBe("NOSPACE");
    await store.txn({ compare: [], success: [{ type: "deleteRange", key: bytes("k") }], failure: [] });
    await store.compact(store.status().revision);
    await flushMicrotasks(100);
    expect(store.status().alarm).toBeUndefined();
    await put(store, "k", bytes("v"));
    expect(logged.filter((line) => line.includes("quota"))).toEqual([
      expect.stringMatching("is over its quota"),
      expect.stringMatching("is within its quota again"),
    ]);
    await store.close();
  });
});

describe("A failed sync", () => {
  test("stops the store without losing acknowledged writes", async () => {
    const disk = new SimulatedDisk({ random: new SeededRandom(9) });
    let failure: Error | undefined;
    const store = await open(disk, {
      onFailure: (error) => {
        failure = error;
      },
    });
    await put(store, "a", bytes("1"));
    const syncs = disk.syncCount;
    disk.failSyncs();
    expect((await storeErrorFrom(put(store, "b", bytes("1")))).code).toBe("Unavailable");
    expect(disk.syncCount).toBe(syncs + 1);
    expect(failure?.message).toContain("Cannot write the log in /data/wal");
    for (const request of [put(store, "c", bytes("1")), store.range(allKeys), store.compact(2), store.leaseGrant(5)])
      expect((await storeErrorFrom(request)).code).toBe("Unavailable");
    expect(store.status().isLeader).toBe(false);
    expect(disk.syncCount).toBe(syncs + 1);
    await store.close();
    disk.cutPower();
    disk.restorePower();
    const reopened = await open(disk);
    expect((await reopened.range({ key: bytes("a") })).count).toBe(1);
    expect((await reopened.range({ key: bytes("c") })).count).toBe(0);
    await reopened.close();
  });
});

describe("An idle store", () => {
  test("writes nothing for a day", async () => {
    const disk = new SimulatedDisk({ random: new SeededRandom(9) });
    const clock = new VirtualClock();
    const store = await open(disk, { clock });
    await put(store, "a", bytes("1"));
    await store.leaseGrant(7 * 24 * 3600);
    await clock.advance(60_000);
    const before = disk.operationCount;
    await clock.advance(24 * 3600 * 1000);
    expect(disk.operationCount).toBe(before);
    await store.close();
  });
});
