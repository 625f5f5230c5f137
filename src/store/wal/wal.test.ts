import { describe, expect, test } from "bun:test";
import { DiskError } from "../../env/disk.ts";
import type { Entry } from "../../raft/types.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";
import { silentLog } from "../log.test_support.ts";
import { StoreError } from "../store.ts";
import { Wal } from "./wal.ts";

const directory = "/data/wal";

function setup(seed: number, segmentBytes = 4096) {
  const clock = new VirtualClock();
  const random = new SeededRandom(seed);
  const disk = new SimulatedDisk({ random, clock });
  const open = (snapshot = { index: 0, term: 0 }) =>
    Wal.open({
      disk,
      clock,
      random,
      log: silentLog,
      directory,
      segmentBytes,
      identity: () => ({ clusterId: 5n, memberId: 7n }),
      snapshot,
    });
  return { clock, disk, open };
}

const entry = (index: number, bytes = 600): Entry => ({
  index,
  term: 3,
  type: "normal",
  data: new Uint8Array(bytes).fill(index),
});
const hardState = (commit: number) => ({ term: 3, vote: 9n, commit });

describe("The WAL", () => {
  test.each(["ENOSPC", "EDQUOT"])("stops reporting a full disk when a write succeeds after %s", async (code) => {
    const { clock, disk, open } = setup(1);
    // Simulate a copy-on-write filesystem, where even a write to a preallocated file can run out of space.
    let isDiskFull = false;
    const openFile = disk.open.bind(disk);
    disk.open = async (path, ...options) => {
      const file = await openFile(path, ...options);
      const write = file.write.bind(file);
      file.write = (...args) => (isDiskFull ? Promise.reject(new DiskError("write", path, code)) : write(...args));
      return file;
    };
    const { wal } = await open();
    await wal.waitForNextSegment();
    isDiskFull = true;
    const appending = wal.append({ hardState: hardState(0), entries: [entry(1)] });
    await clock.advance(10_000);
    expect(wal.isFull).toBe(true);
    isDiskFull = false;
    await clock.advance(10_000);
    await appending;
    expect(wal.isFull).toBe(false);
    await wal.close();
  });

  test("keeps the term and vote if the power is cut while old segments are deleted", async () => {
    for (let seed = 1; seed <= 30; seed++) {
      const { clock, disk, open } = setup(seed);
      const { wal } = await open();
      let index = 0;
      // Fill the segment, so that the next record starts a new one.
      for (; index < 5;) await wal.append({ hardState: hardState(index), entries: [entry(++index)] });
      disk.syncMs = [10, 10];
      const appending = wal.append({ hardState: hardState(index), entries: [entry(index + 1)] }).catch(() => undefined);
      const deleting = wal.deleteSegmentsThrough(index).catch(() => undefined);
      await clock.advance(5);
      disk.cutPower();
      await clock.advance(100);
      await Promise.all([appending, deleting]);
      disk.restorePower();
      disk.syncMs = [0, 0];
      const reopened = await open({ index, term: 3 });
      expect([seed, reopened.hardState.term, reopened.hardState.vote]).toEqual([seed, 3, 9n]);
      await reopened.wal.close();
    }
  });

  test("deletes the segments covered by the snapshot, but keeps the last record", async () => {
    const { disk, open } = setup(1);
    const { wal } = await open();
    let index = 0;
    for (; index < 40;) await wal.append({ hardState: hardState(index), entries: [entry(++index)] });
    await wal.waitForNextSegment();
    const segmentCount = (await disk.list(directory)).length;
    expect(segmentCount).toBeGreaterThan(6);
    await wal.deleteSegmentsThrough(index);
    expect((await disk.list(directory)).length).toBe(2);
    await wal.close();
    const reopened = await open({ index, term: 3 });
    expect([reopened.entries.length, reopened.hardState.vote]).toEqual([0, 9n]);
    await reopened.wal.close();
  });

  test("fails to open if the segment with the newest records is missing", async () => {
    const { disk, open } = setup(1);
    const { wal } = await open();
    for (let index = 0; index < 40;) await wal.append({ hardState: hardState(index), entries: [entry(++index)] });
    await wal.waitForNextSegment();
    await wal.close();
    const names = await disk.list(directory);
    const newestWrittenSegment = names.at(-2);
    await disk.remove(`${directory}/${newestWrittenSegment}`);
    const remainingFiles = await disk.list(directory);
    const error = await open().catch((thrown: unknown) => thrown);
    expect(error instanceof StoreError && [error.code, error.message]).toEqual([
      "Corrupt",
      expect.stringContaining("are missing"),
    ]);
    expect(await disk.list(directory)).toEqual(remainingFiles);
  });

  test("reports the count, size and duration of its syncs, including one in progress", async () => {
    const { clock, disk, open } = setup(1, 64 * 1024);
    const { wal } = await open();
    const { syncMetrics } = wal;
    const countBefore = syncMetrics.count;
    disk.syncMs = [3, 3];
    for (let index = 1; index <= 20; index++) {
      const done = wal.append({ hardState: hardState(index), entries: [entry(index)] });
      await clock.advance(3);
      await done;
    }
    expect(syncMetrics.count - countBefore).toBe(20);
    expect(syncMetrics.bytes).toBeGreaterThan(20 * 600);
    expect(syncMetrics.inFlightMs).toBe(0);
    disk.syncMs = [5000, 5000];
    const slowAppend = wal.append({ hardState: hardState(21), entries: [] });
    await clock.advance(700);
    expect(syncMetrics.inFlightMs).toBe(700);
    await clock.advance(5000);
    await slowAppend;
    expect(syncMetrics.inFlightMs).toBe(0);
    expect(syncMetrics.buckets().find(({ upperBoundMs }) => upperBoundMs === 4)?.count).toBe(20);
    expect(syncMetrics.buckets().at(-1)).toEqual({ upperBoundMs: Number.POSITIVE_INFINITY, count: 21 });
    await wal.close();
  });
});
