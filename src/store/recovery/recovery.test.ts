import { describe, expect, test } from "bun:test";
import { DiskError } from "../../env/disk.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";
import { openEmbeddedStore } from "../embedded_store.ts";
import { silentLog } from "../log.test_support.ts";
import { readSnapshot, writeSnapshot } from "../snapshot/snapshot.ts";
import { type Store, StoreError } from "../store.ts";
import { firstRecordOffset } from "../wal/format.ts";
import { findDamage, finishInterruptedRecovery, type RecoveryResult, recoverFromSnapshot } from "./recovery.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const everything = { key: Uint8Array.of(0), end: Uint8Array.of(0) };
const directory = "/data/store";

const optionsOf = (disk: SimulatedDisk, seed = 3) => ({
  disk,
  clock: new VirtualClock(),
  random: new SeededRandom(seed),
  log: silentLog,
  directory,
  segmentBytes: 8192,
});
const openStore = (disk: SimulatedDisk, recover?: "snapshot") =>
  openEmbeddedStore({ ...optionsOf(disk), snapshotBytes: 6000, compaction: "off", recover });

/** Performs the test's nth write, whose value starts with n. Each write adds one log entry and one revision. */
const put = (store: Store, writeNumber: number) =>
  store.txn({
    compare: [],
    success: [{ type: "put", key: bytes(`k${writeNumber % 10}`), value: bytes(`${writeNumber}:${"v".repeat(300)}`) }],
    failure: [],
  });

async function contents(store: Store): Promise<string[]> {
  const { kvs } = await store.range(everything);
  return kvs.map(
    ({ key, value }) => `${new TextDecoder().decode(key)}=${new TextDecoder().decode(value).split(":")[0]}`,
  );
}

/** The expected `contents` after the first `count` writes. */
const expectedAfter = (count: number) => {
  const found: string[] = [];
  for (let slot = 0; slot < 10; slot++) {
    const last = count - ((((count - slot) % 10) + 10) % 10);
    if (last >= 1) found.push(`k${slot}=${last}`);
  }
  return found;
};

// The number of writes: enough to trigger two snapshots and leave some entries after the second.
const writeCount = 77;

async function createPopulatedDisk(): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk({ random: new SeededRandom(5) });
  const store = await openStore(disk);
  for (let writeNumber = 1; writeNumber <= writeCount; writeNumber++) await put(store, writeNumber);
  expect(await contents(store)).toEqual(expectedAfter(writeCount));
  await store.close();
  return disk;
}

const snapshotFiles = [`${directory}/snapshot`, `${directory}/snapshot.previous`] as const;
const segments = async (disk: SimulatedDisk) =>
  (await disk.list(`${directory}/wal`)).map((name) => `${directory}/wal/${name}`);

/** Corrupts the record that holds this write. */
async function damageWrite(disk: SimulatedDisk, writeNumber: number): Promise<void> {
  const valuePrefix = bytes(`${writeNumber}:v`);
  for (const path of await segments(disk)) {
    const at = Buffer.from(await disk.readFile(path)).indexOf(valuePrefix);
    if (at > 0) return disk.flipBit(path, at, 2);
  }
  throw new Error(`Write ${writeNumber} is not in the log`);
}

async function runRecovery(disk: SimulatedDisk): Promise<RecoveryResult> {
  expect((await findDamage(disk, directory)).length).toBeGreaterThan(0);
  return recoverFromSnapshot(optionsOf(disk));
}

describe("A damaged single-member store", () => {
  test("loses nothing if only the newest snapshot is corrupt", async () => {
    const disk = await createPopulatedDisk();
    const revision = (await readSnapshot(disk, directory))?.state.revision ?? 0;
    expect(revision).toBeGreaterThan(10);
    disk.flipBit(snapshotFiles[0], 500, 1);
    await expect(openStore(disk)).rejects.toThrow("damaged at byte");
    const store = await openStore(disk, "snapshot");
    expect(await contents(store)).toEqual(expectedAfter(writeCount));
    expect(store.status().revision).toBe(writeCount + 1);
    expect(await disk.list("/data")).toEqual(["store", "store.damaged-1"]);
    await put(store, writeCount + 1);
    await store.close();
    const reopened = await openStore(disk);
    expect(await contents(reopened)).toEqual(expectedAfter(writeCount + 1));
    await reopened.close();
  });

  test("recovers the log entries before the damage and reports the lost entries", async () => {
    const intact = await createPopulatedDisk();
    const { index } = (await readSnapshot(intact, directory))?.state ?? { index: 0 };
    for (const damagedWrite of [writeCount, writeCount - 1, writeCount - 2]) {
      const disk = intact.copy(new SeededRandom(1));
      await damageWrite(disk, damagedWrite);
      await expect(openStore(disk)).rejects.toThrow("damaged at byte");
      const { lost, lastIndex, revision, damagedDirectory } = await runRecovery(disk);
      expect(lastIndex).toBeGreaterThanOrEqual(index);
      // Each write is one entry.
      const lastEntry = lastIndex + (writeCount - damagedWrite) + 1;
      expect(lost).toEqual({ from: lastIndex + 1, through: damagedWrite === writeCount ? undefined : lastEntry });
      expect(revision).toBeGreaterThan(100_000_000);
      const store = await openStore(disk);
      expect(await contents(store)).toEqual(expectedAfter(damagedWrite - 1));
      // A watch from an older revision ends with Compacted.
      const endReasons: StoreError[] = [];
      store.watch(
        { ...everything, startRevision: writeCount },
        { events: () => undefined, ended: (end) => endReasons.push(end) },
      );
      for (let turn = 0; turn < 10; turn++) await Promise.resolve();
      expect(endReasons.map(({ code }) => code)).toEqual(["Compacted"]);
      expect((await put(store, damagedWrite)).revision).toBeGreaterThan(revision);
      await store.close();
      // The damaged files are kept unchanged.
      const damagedCopy = disk.copy(new SeededRandom(1));
      await damagedCopy.rename(directory, "/data/other");
      await damagedCopy.rename(damagedDirectory, directory);
      await expect(openStore(damagedCopy)).rejects.toThrow("damaged at byte");
    }
  });

  test("loses nothing if the snapshot covers the damaged entries", async () => {
    const disk = await createPopulatedDisk();
    const [oldest] = await segments(disk);
    if (oldest === undefined) throw new Error("expected a log");
    disk.flipBit(oldest, firstRecordOffset + 36, 1);
    expect((await runRecovery(disk)).lost).toBeUndefined();
    const store = await openStore(disk);
    expect(await contents(store)).toEqual(expectedAfter(writeCount));
    expect(store.status().revision).toBe(writeCount + 1);
    await store.close();
  });

  test("does not reuse a term", async () => {
    const disk = await createPopulatedDisk();
    // Each restart begins a new term.
    for (let run = 0; run < 3; run++) await (await openStore(disk)).close();
    const store = await openStore(disk);
    const { term } = store.status();
    await put(store, writeCount + 1);
    await store.close();
    await damageWrite(disk, writeCount);
    await runRecovery(disk);
    const reopened = await openStore(disk);
    expect(reopened.status().term).toBeGreaterThan(term);
    await reopened.close();
  });

  test("reports a missing log as data loss, and fails if no snapshot is intact", async () => {
    const disk = await createPopulatedDisk();
    const withoutLog = disk.copy(new SeededRandom(1));
    for (const path of await segments(withoutLog)) await withoutLog.remove(path);
    const { lost } = await runRecovery(withoutLog);
    expect(lost?.through).toBeUndefined();
    expect(lost?.from).toBeGreaterThan(1);
    const store = await openStore(withoutLog);
    await put(store, 1);
    await store.close();

    for (const path of snapshotFiles) disk.flipBit(path, 500, 1);
    const error = await recoverFromSnapshot(optionsOf(disk)).catch((thrown: unknown) => thrown);
    expect(error instanceof StoreError && [error.code, error.message]).toEqual([
      "Corrupt",
      expect.stringContaining("backup"),
    ]);
    expect(await disk.list("/data")).toEqual(["store"]);
  });

  test("is left unchanged if its snapshot lists other voters", async () => {
    const disk = await createPopulatedDisk();
    const snapshot = await readSnapshot(disk, directory);
    if (snapshot === undefined) throw new Error("expected a snapshot");
    const { state } = snapshot;
    const [self] = state.members;
    if (self === undefined) throw new Error("expected a member");
    const members = [self, { ...self, id: 99n }];
    await writeSnapshot(
      disk,
      directory,
      { ...state, members, conf: { ...state.conf, voters: members.map(({ id }) => id) } },
      [],
    );
    const error = await recoverFromSnapshot(optionsOf(disk)).catch((thrown: unknown) => thrown);
    expect(error instanceof StoreError && error.code).toBe("InvalidArgument");
    expect(await disk.list("/data")).toEqual(["store"]);
  });

  test("is recovered atomically if the power is cut during recovery", async () => {
    const intact = await createPopulatedDisk();
    const disk = intact.copy(new SeededRandom(1));
    await damageWrite(disk, writeCount - 1);
    const baselineDisk = disk.copy(new SeededRandom(2));
    await recoverFromSnapshot(optionsOf(baselineDisk));
    const { operationCount } = baselineDisk;
    expect(operationCount).toBeGreaterThan(10);
    for (let powerCutAt = 1; powerCutAt <= operationCount; powerCutAt++) {
      for (const seed of [1, 2, 3, 4, 5, 6]) {
        const interruptedDisk = disk.copy(new SeededRandom(seed * 1000 + powerCutAt));
        interruptedDisk.cutPowerAtOperation = powerCutAt;
        await recoverFromSnapshot(optionsOf(interruptedDisk)).catch((error: unknown) => {
          if (!(error instanceof DiskError || error instanceof StoreError)) throw error;
        });
        interruptedDisk.restorePower();
        const store = await openStore(interruptedDisk, "snapshot").catch((error: unknown) => {
          throw new Error(`cut at ${powerCutAt}, seed ${seed}`, { cause: error });
        });
        expect([powerCutAt, seed, await contents(store)]).toEqual([powerCutAt, seed, expectedAfter(writeCount - 2)]);
        await store.close();
        const directories = await interruptedDisk.list("/data");
        expect([powerCutAt, seed, directories.includes("store.damaged-1")]).toEqual([powerCutAt, seed, true]);
        expect(await findDamage(interruptedDisk, directory)).toEqual([]);
      }
    }
  }, 120_000);
});

describe("An intact store", () => {
  test("reports no damage, and is not changed by recovery", async () => {
    const disk = await createPopulatedDisk();
    expect(await findDamage(disk, directory)).toEqual([]);
    const before = disk.bytesWritten;
    await finishInterruptedRecovery(disk, directory);
    expect(disk.bytesWritten).toBe(before);
    const store = await openStore(disk, "snapshot");
    expect(await contents(store)).toEqual(expectedAfter(writeCount));
    await store.close();
    expect(await disk.list("/data")).toEqual(["store"]);
    expect(await findDamage(new SimulatedDisk({ random: new SeededRandom(1) }), directory)).toEqual([]);
  });
});
