import { describe, expect, test } from "bun:test";
import type { Random } from "../../env/random.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";
import { openEmbeddedStore } from "../embedded_store.ts";
import { silentLog } from "../log.test_support.ts";
import { type Store, StoreError } from "../store.ts";

const directory = "/data";
const bytes = (text: string) => new TextEncoder().encode(text);
const text = (value: Uint8Array | undefined) => (value === undefined ? undefined : new TextDecoder().decode(value));

const open = (disk: SimulatedDisk, random: Random) =>
  openEmbeddedStore({
    disk,
    clock: new VirtualClock(),
    random,
    log: silentLog,
    directory,
    // Small, so that a short run rolls segments and takes snapshots.
    segmentBytes: 8192,
    snapshotBytes: 6000,
    compaction: { maxAgeMs: 0, maxRevisions: 10 },
  });

/**
 * The attempted and acknowledged writes. Writes are numbered, and cycle through a fixed number of slots. A slot is a
 * pair of keys, such as "a3" and "b3". Each write sets both keys to the same value, so that a partial transaction can
 * be detected.
 */
interface History {
  nextWriteNumber: number;
  /** The highest acknowledged write number of each slot. */
  readonly acknowledged: Map<number, number>;
  /** All attempted write numbers of each slot. */
  readonly attempted: Map<number, Set<number>>;
  revision: number;
}

const slotCount = 5;

async function write(store: Store, history: History, count: number): Promise<void> {
  const writeOne = async () => {
    const number = history.nextWriteNumber++;
    const slot = number % slotCount;
    const tried = history.attempted.get(slot) ?? new Set();
    history.attempted.set(slot, tried.add(number));
    const value = bytes(`${number}:${"v".repeat((number * 37) % 700)}`);
    const response = await store.txn({
      compare: [],
      success: [
        { type: "put", key: bytes(`a${slot}`), value },
        { type: "put", key: bytes(`b${slot}`), value },
      ],
      failure: [],
    });
    // Responses arrive in log order, so within a slot the write numbers increase.
    history.acknowledged.set(slot, Math.max(history.acknowledged.get(slot) ?? 0, number));
    history.revision = Math.max(history.revision, response.revision);
  };
  for (let done = 0; done < count; done += 3) await Promise.all([writeOne(), writeOne(), writeOne()]);
}

async function checkNoWriteLost(store: Store, history: History): Promise<void> {
  const { kvs, revision } = await store.range({ key: Uint8Array.of(0), end: Uint8Array.of(0) });
  expect(revision).toBeGreaterThanOrEqual(history.revision);
  const found = new Map(kvs.map((kv) => [text(kv.key), kv]));
  for (let slot = 0; slot < slotCount; slot++) {
    const a = found.get(`a${slot}`);
    const b = found.get(`b${slot}`);
    expect([slot, text(b?.value), b?.modRevision]).toEqual([slot, text(a?.value), a?.modRevision]);
    const number = a === undefined ? 0 : Number(text(a.value)?.split(":")[0]);
    expect(number).toBeGreaterThanOrEqual(history.acknowledged.get(slot) ?? 0);
    if (a !== undefined) expect(history.attempted.get(slot)?.has(number)).toBe(true);
    // A value that has been read must never be lost, so treat it as acknowledged.
    if (number > 0) history.acknowledged.set(slot, number);
  }
}

const ignoreStorageErrors = async (work: () => Promise<void>) => {
  try {
    await work();
  } catch (error) {
    if (!(error instanceof StoreError) && !(error instanceof Error && error.name === "DiskError")) throw error;
  }
};

/**
 * Runs the store once for each entry of `cuts`, and checks the data after each restart. An entry of N cuts the power at
 * that run's Nth disk operation. Then runs the store once more without a power cut, and returns the number of disk
 * operations in that last run.
 */
async function runWithCuts(seed: number, cuts: readonly number[], ignoresSyncs = false): Promise<number> {
  const random = new SeededRandom(seed);
  const disk = new SimulatedDisk({ random });
  disk.ignoresSyncs = ignoresSyncs;
  const history: History = { nextWriteNumber: 1, acknowledged: new Map(), attempted: new Map(), revision: 1 };
  for (const cut of cuts) {
    disk.operationCount = 0;
    disk.cutPowerAtOperation = cut;
    let store: Store | undefined;
    await ignoreStorageErrors(async () => {
      store = await open(disk, random);
      await checkNoWriteLost(store, history);
      await write(store, history, 24);
    });
    disk.cutPower();
    await store?.close().catch(() => undefined);
    disk.restorePower();
  }
  disk.operationCount = 0;
  const store = await open(disk, random);
  await checkNoWriteLost(store, history);
  await write(store, history, 24);
  await store.close();
  return disk.operationCount;
}

/** Restarts the store and checks its data, then checks that new writes survive a power cut. */
async function restartAndCheck(
  disk: SimulatedDisk,
  random: SeededRandom,
  history: History,
  seed: number,
): Promise<void> {
  const second = await open(disk, random);
  await checkNoWriteLost(second, history);
  await write(second, history, 3 * (seed % 3));
  disk.cutPower();
  await second.close().catch(() => undefined);
  disk.restorePower();
  const third = await open(disk, random).catch((error: unknown) => {
    throw new Error(`seed ${seed}`, { cause: error });
  });
  await checkNoWriteLost(third, history);
  await third.close();
}

/**
 * Returns possible outcomes of a power cut with `count` unsynced changes. Each outcome is a predicate that says whether
 * a given change survives. If there are at most `limit` outcomes, all are returned. Otherwise the result is a sample,
 * in which the survivors are: none, all, exactly one, all but one, the first few, or a random set.
 */
function survivalCases(count: number, limit: number, random: SeededRandom): ((change: number) => boolean)[] {
  if (count < 20 && 2 ** count <= limit)
    return Array.from({ length: 2 ** count }, (_, mask) => (change: number) => ((mask >> change) & 1) === 1);
  const cases: ((change: number) => boolean)[] = [() => false, () => true];
  const step = Math.max(1, Math.ceil((count * 3) / (limit - 6)));
  for (let pivot = 0; pivot < count; pivot += step)
    cases.push(
      (change) => change === pivot,
      (change) => change !== pivot,
      (change) => change <= pivot,
    );
  for (let sample = 0; sample < 4; sample++) {
    const kept = Array.from({ length: count }, () => random.fraction() < 0.5);
    cases.push((change) => kept[change] === true);
  }
  return cases;
}

describe("A power cut", () => {
  test("before any disk operation loses no acknowledged write", async () => {
    const random = new SeededRandom(11);
    const disk = new SimulatedDisk({ random });
    const history: History = { nextWriteNumber: 1, acknowledged: new Map(), attempted: new Map(), revision: 1 };
    const images: { readonly image: SimulatedDisk; readonly history: History; readonly description: string }[] = [];
    let cutPointCount = 0;
    let exhaustiveCount = 0;
    disk.beforeOperation = () => {
      cutPointCount++;
      const count = disk.unsyncedItemCount;
      const cases = survivalCases(count, 128, random);
      if (cases.length === 2 ** count) exhaustiveCount++;
      cases.forEach((survives, at) => {
        const historyAtCut = {
          ...history,
          acknowledged: new Map(history.acknowledged),
          attempted: new Map([...history.attempted].map(([slot, tried]) => [slot, new Set(tried)])),
        };
        const image = disk.imageAfterPowerCut(survives, new SeededRandom(cutPointCount));
        images.push({
          image,
          history: historyAtCut,
          description: `before operation ${cutPointCount}, case ${at} of ${count} things`,
        });
      });
    };
    const store = await open(disk, random);
    await write(store, history, 52);
    await store.close();
    disk.beforeOperation = undefined;
    expect(cutPointCount).toBeGreaterThan(70);
    // Most cut points must have had few enough unsynced changes to test every combination.
    expect(exhaustiveCount / cutPointCount).toBeGreaterThan(0.7);
    for (const { image, history: historyAtCut, description } of images) {
      try {
        const reopened = await open(image, new SeededRandom(1));
        await checkNoWriteLost(reopened, historyAtCut);
        await write(reopened, historyAtCut, 3);
        await reopened.close();
        const last = await open(image, new SeededRandom(2));
        await checkNoWriteLost(last, historyAtCut);
        await last.close();
      } catch (error) {
        throw new Error(`${description}: ${error}`, { cause: error });
      }
    }
    expect(images.length).toBeGreaterThan(2000);
  }, 120_000);

  test("during the first run loses no acknowledged write and leaves no partial transaction", async () => {
    const operations = await runWithCuts(1, []);
    expect(operations).toBeGreaterThan(40);
    for (let cut = 1; cut <= operations; cut++) for (const seed of [1, 2, 3]) await runWithCuts(seed, [cut]);
  }, 120_000);

  test("at random points in several consecutive runs loses no data", async () => {
    for (let seed = 1; seed <= 150; seed++) {
      const random = new SeededRandom(seed * 7919);
      const cuts = Array.from({ length: 4 }, () => 1 + Math.floor(random.fraction() * 90));
      try {
        await runWithCuts(seed, cuts);
      } catch (error) {
        throw new Error(`seed ${seed}, cuts at ${cuts.join(", ")}: ${error}`, { cause: error });
      }
    }
  }, 120_000);

  test("loses nothing after a failed sync and a process restart", async () => {
    for (let seed = 1; seed <= 60; seed++) {
      const random = new SeededRandom(seed);
      const disk = new SimulatedDisk({ random });
      const history: History = { nextWriteNumber: 1, acknowledged: new Map(), attempted: new Map(), revision: 1 };
      const first = await open(disk, random);
      await write(first, history, 3 * (1 + (seed % 5)));
      disk.failSyncs(1);
      await ignoreStorageErrors(() => write(first, history, 24));
      await first.close().catch(() => undefined);
      disk.failSyncs(0);
      disk.killProcess();
      await restartAndCheck(disk, random, history, seed);
    }
  }, 120_000);

  test("loses nothing if an earlier process left a segment rename unsynced", async () => {
    for (let cut = 1; cut <= 60; cut++)
      for (let seed = 1; seed <= 3; seed++) {
        const random = new SeededRandom(cut * 10 + seed);
        const disk = new SimulatedDisk({ random });
        const history: History = { nextWriteNumber: 1, acknowledged: new Map(), attempted: new Map(), revision: 1 };
        const first = await open(disk, random);
        await write(first, history, 6);
        await first.close();
        // Rename the spare (preallocated) log segment to a temporary name and back, so that its name is not durable.
        const spare = `${directory}/wal/${(await disk.list(`${directory}/wal`)).sort().at(-1)}`;
        for (const [from, to] of [
          [spare, `${spare}.tmp`],
          [`${spare}.tmp`, spare],
        ] as const)
          await disk.rename(from, to);
        disk.cutPowerAtOperation = disk.operationCount + cut;
        await ignoreStorageErrors(async () => write(await open(disk, random), history, 24));
        disk.cutPower();
        disk.restorePower();
        const last = await open(disk, random).catch((cause: unknown) => {
          throw new Error(`cut at ${cut}, seed ${seed}`, { cause });
        });
        await checkNoWriteLost(last, history);
        await last.close();
      }
  }, 120_000);

  test("loses nothing after an interrupted repair of a torn write", async () => {
    for (let seed = 1; seed <= 200; seed++) {
      const random = new SeededRandom(seed);
      const disk = new SimulatedDisk({ random });
      const history: History = { nextWriteNumber: 1, acknowledged: new Map(), attempted: new Map(), revision: 1 };
      const first = await open(disk, random);
      await write(first, history, 3 * (1 + (seed % 5)));
      disk.cutPowerAtOperation = disk.operationCount + 1 + (seed % 3);
      await ignoreStorageErrors(() => write(first, history, 24));
      disk.cutPower();
      await first.close().catch(() => undefined);
      disk.restorePower();
      const before = disk.operationCount;
      if (seed % 2 === 0) disk.failSyncs(1);
      else
        disk.beforeOperation = () => {
          if (disk.operationCount === before + 1 + (seed % 5)) disk.killProcess();
        };
      await ignoreStorageErrors(async () => (await open(disk, random)).close());
      disk.failSyncs(0);
      disk.beforeOperation = undefined;
      disk.killProcess();
      await restartAndCheck(disk, random, history, seed);
    }
  }, 120_000);

  test("causes detectable data loss on a disk that ignores syncs", async () => {
    let detectedLosses = 0;
    for (let seed = 1; seed <= 20; seed++) {
      try {
        await runWithCuts(seed, [60, 60], /* ignoresSyncs */ true);
      } catch {
        detectedLosses++;
      }
    }
    expect(detectedLosses).toBeGreaterThan(10);
  });
});
