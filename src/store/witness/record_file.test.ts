import { describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Disk } from "../../env/disk.ts";
import { realDisk } from "../../env/real/fs/disk.ts";
import { emptyWitnessRecord, type WitnessRecord } from "../../raft/raft.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";
import { StoreError } from "../store.ts";
import { secondCopyOffset, WitnessFile, witnessFilePath } from "./record_file.ts";

const identity = { clusterId: 5n, memberId: 9n };
/** Builds a record, which is the Raft state of a witness. A witness is a member that votes but stores no data. */
const recordAt = (term: number, lastIndex: number): WitnessRecord => ({ term, vote: 7n, lastTerm: term, lastIndex });

async function expectKeptRecord(disk: Disk, directory: string): Promise<void> {
  await disk.makeDirectory(directory);
  const file = await WitnessFile.create(disk, directory, identity);
  const { record, version } = await file.read();
  expect(record).toEqual(emptyWitnessRecord);
  const swaps = [file.swap(version, recordAt(3, 2 ** 40)), file.swap(version, recordAt(4, 1))];
  expect(await Promise.all(swaps)).toEqual([true, false]);
  await file.close();
  const reopened = await WitnessFile.open(disk, directory);
  expect(reopened.record).toEqual(recordAt(3, 2 ** 40));
  await reopened.close();
}

describe("A witness's record starts empty, and keeps the first of two concurrent writes", () => {
  test("on a simulated disk", () => expectKeptRecord(new SimulatedDisk({ random: new SeededRandom(1) }), "/w"));

  test("on a real disk", async () => {
    const directory = mkdtempSync(join(tmpdir(), "wherry-witness-"));
    await expectKeptRecord(realDisk, join(directory, "w")).finally(() => rmSync(directory, { recursive: true }));
  });
});

describe("A witness's record on a disk", () => {
  const createUpdatedFile = async (disk: SimulatedDisk) => {
    await disk.makeDirectory("/w");
    const file = await WitnessFile.create(disk, "/w", identity);
    for (let count = 1; count <= 3; count++) await file.swap((await file.read()).version, recordAt(count, 10 * count));
    return file;
  };
  const errorCodeOf = (promise: Promise<unknown>) =>
    promise.then(
      () => "none",
      (error: unknown) => (error instanceof StoreError ? error.code : String(error)),
    );

  test("recovers from a power cut with either the last acknowledged update or the interrupted update", async () => {
    for (let seed = 1; seed <= 40; seed++)
      for (let operationsUntilCut = 1; operationsUntilCut <= 12; operationsUntilCut++) {
        const disk = new SimulatedDisk({ random: new SeededRandom(seed) });
        const file = await createUpdatedFile(disk);
        let acknowledgedTerm = 3;
        disk.cutPowerAtOperation = disk.operationCount + operationsUntilCut;
        try {
          for (let next = 4; next <= 9; next++)
            if (await file.swap((await file.read()).version, recordAt(next, 10 * next))) acknowledgedTerm = next;
        } catch {
          // The power is cut.
        }
        disk.restorePower();
        const recovered = await WitnessFile.open(disk, "/w");
        expect([acknowledgedTerm, acknowledgedTerm + 1]).toContain(recovered.record.term);
        // The recovered record is durable.
        disk.cutPower();
        disk.restorePower();
        expect((await WitnessFile.open(disk, "/w")).record).toEqual(recovered.record);
      }
  });

  test("survives a flipped bit in one copy, but not in both", async () => {
    // The file holds two copies of the record, of 65 bytes each.
    for (let byte = 0; byte < 65; byte++)
      for (const copyOffset of [0, secondCopyOffset]) {
        const disk = new SimulatedDisk({ random: new SeededRandom(byte) });
        await (await createUpdatedFile(disk)).close();
        disk.flipBit(witnessFilePath("/w"), copyOffset + byte, byte % 8);
        const reopened = await WitnessFile.open(disk, "/w");
        expect(reopened.record).toEqual(recordAt(3, 30));
        expect(reopened.repaired).toBe(true);
        await reopened.close();
        // Opening the file repaired the damaged copy, so the record now survives damage to the other copy.
        disk.flipBit(witnessFilePath("/w"), secondCopyOffset - copyOffset + byte, byte % 8);
        expect((await WitnessFile.open(disk, "/w")).record).toEqual(recordAt(3, 30));
        for (const offset of [0, secondCopyOffset]) disk.flipBit(witnessFilePath("/w"), offset + byte, byte % 8);
        expect(await errorCodeOf(WitnessFile.open(disk, "/w"))).toBe("Corrupt");
      }
  });

  test("is reported as corrupt if its file is missing", async () => {
    const disk = new SimulatedDisk({ random: new SeededRandom(1) });
    await disk.makeDirectory("/w");
    expect(await errorCodeOf(WitnessFile.open(disk, "/w"))).toBe("Corrupt");
  });

  test("rejects all calls after a failed sync", async () => {
    const disk = new SimulatedDisk({ random: new SeededRandom(1) });
    const file = await createUpdatedFile(disk);
    const { version } = await file.read();
    disk.failSyncs(1);
    expect(await errorCodeOf(file.swap(version, recordAt(4, 40)))).toBe("Unavailable");
    expect(await errorCodeOf(file.swap(version, recordAt(4, 40)))).toBe("Unavailable");
    expect(await errorCodeOf(file.read())).toBe("Unavailable");
  });

  test("is updated with two small writes and one sync, without growing", async () => {
    const disk = new SimulatedDisk({ random: new SeededRandom(1) });
    const file = await createUpdatedFile(disk);
    const writtenBefore = disk.bytesWritten;
    const syncsBefore = disk.syncCount;
    const usedBefore = disk.usedBytes();
    await file.swap((await file.read()).version, recordAt(4, 40));
    expect(disk.bytesWritten - writtenBefore).toBe(130);
    expect(disk.syncCount - syncsBefore).toBe(1);
    expect(disk.usedBytes()).toBe(usedBefore);
  });
});
