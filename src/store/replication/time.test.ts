import { describe, expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";
import { openEmbeddedStore } from "../embedded_store.ts";
import { silentLog } from "../log.test_support.ts";
import type { CompactionPolicy } from "../mvcc/auto_compaction.ts";
import type { Operation, Store } from "../store.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const put = (store: Store, key: string, lease = 0n) =>
  store.txn({ compare: [], success: [{ type: "put", key: bytes(key), value: bytes("v"), lease }], failure: [] });

function setup(compaction: CompactionPolicy | "off" = "off", snapshotBytes = 1_000_000) {
  const disk = new SimulatedDisk({ random: new SeededRandom(1) });
  const clock = new VirtualClock();
  const random = new SeededRandom(2);
  const open = () =>
    openEmbeddedStore({ disk, clock, random, log: silentLog, directory: "/data", compaction, snapshotBytes });
  return { disk, clock, open };
}

describe("Disk usage", () => {
  test("includes the previous snapshot, both before and after a restart", async () => {
    const { disk, clock, open } = setup("off", 1000);
    let store = await open();
    const snapshots = async () => (await disk.list("/data")).filter((name) => name.startsWith("snapshot"));
    for (let at = 0; (await snapshots()).length < 2 || at % 50 !== 0; at++) await put(store, `k${at}`);
    await clock.advance(100);
    expect((await snapshots()).sort()).toEqual(["snapshot", "snapshot.previous"]);
    expect(store.status().bytesOnDisk).toBe(disk.usedBytes());
    await store.close();
    store = await open();
    await clock.advance(100);
    expect(store.status().bytesOnDisk).toBe(disk.usedBytes());
    await store.close();
  });

  test("shrinks within a few writes after most keys are deleted and compacted", async () => {
    const { disk, clock, open } = setup("off", 1000);
    const store = await open();
    const totalSnapshotBytes = async () => {
      const names = (await disk.list("/data")).filter((name) => name.startsWith("snapshot"));
      const sizes = names.map(async (name) => (await disk.readFile(`/data/${name}`)).length);
      return (await Promise.all(sizes)).reduce((sum, size) => sum + size, 0);
    };
    const value = new Uint8Array(20_000);
    for (let at = 0; at < 30; at++)
      await store.txn({ compare: [], success: [{ type: "put", key: bytes(`k${at}`), value }], failure: [] });
    await clock.advance(100);
    expect(await totalSnapshotBytes()).toBeGreaterThan(400_000);
    const deleteAll: Operation = { type: "deleteRange", key: Uint8Array.of(0), end: Uint8Array.of(0) };
    const { revision } = await store.txn({ compare: [], success: [deleteAll], failure: [] });
    await put(store, "one");
    await store.compact(revision + 1);
    for (let at = 0; at < 3; at++) {
      await put(store, "one");
      await clock.advance(100);
    }
    expect(await totalSnapshotBytes()).toBeLessThan(2000);
    expect(store.status().bytesOnDisk).toBe(disk.usedBytes());
    await store.close();
  });
});

describe("A lease", () => {
  test("keeps its checkpointed remaining time after a restart", async () => {
    for (const snapshotBytes of [1_000_000, 500]) {
      const { clock, open } = setup("off", snapshotBytes);
      let store = await open();
      const { id } = await store.leaseGrant(3600);
      await put(store, "a", id);
      for (let at = 0; at < 20; at++) await put(store, "b");
      await clock.advance(2_000_000);
      for (let at = 0; at < 20; at++) await put(store, "b");
      await store.close();
      store = await open();
      const { grantedSeconds, remainingSeconds } = await store.leaseTimeToLive(id);
      expect([grantedSeconds, remainingSeconds]).toEqual([3600, 1800]);
      await clock.advance(1_801_000);
      expect((await store.range({ key: bytes("a") })).count).toBe(0);
      await store.close();
    }
  });

  test("keeps its full TTL after a restart if it was renewed after the checkpoint", async () => {
    const { clock, open } = setup();
    let store = await open();
    const { id } = await store.leaseGrant(3600);
    await clock.advance(2_000_000);
    await store.leaseKeepAlive(id);
    await put(store, "a", id);
    await store.close();
    store = await open();
    expect((await store.leaseTimeToLive(id)).remainingSeconds).toBe(3600);
    await store.close();
  });

  test("with a short TTL is renewed without any disk writes", async () => {
    const { clock, disk, open } = setup();
    const store = await open();
    const { id } = await store.leaseGrant(15);
    await clock.advance(1);
    const before = disk.operationCount;
    for (let at = 0; at < 360; at++) {
      await clock.advance(10_000);
      await store.leaseKeepAlive(id);
    }
    expect(disk.operationCount).toBe(before);
    await store.close();
  });

  test("is revoked once disk space is freed, if it expired while the disk was full", async () => {
    const { clock, disk, open } = setup();
    const store = await open();
    const { id } = await store.leaseGrant(5);
    await put(store, "a", id);
    disk.capacityBytes = 0;
    const value = new Uint8Array(1_000_000);
    const tryLargeWrite = () =>
      store.txn({ compare: [], success: [{ type: "put", key: bytes("fill"), value }], failure: [] }).then(
        () => true,
        () => false,
      );
    while (await tryLargeWrite());
    await clock.advance(20_000);
    disk.capacityBytes = Number.POSITIVE_INFINITY;
    await clock.advance(5000);
    expect((await store.range({ key: bytes("a") })).count).toBe(0);
    await store.close();
  });
});

describe("History", () => {
  test("that exceeds the maximum age is compacted at the next write", async () => {
    const { clock, open } = setup({ maxAgeMs: 300_000, maxRevisions: 0 });
    const store = await open();
    for (let at = 0; at < 10; at++) await put(store, "a");
    await clock.advance(3_600_000);
    expect(store.status().compactRevision).toBe(0);
    const { revision } = await put(store, "a");
    await put(store, "a");
    const { compactRevision } = store.status();
    expect(compactRevision).toBeGreaterThan(1);
    expect(compactRevision).toBeLessThan(revision);
    await store.close();
  });

  test("is compacted only once an hour if there are few revisions", async () => {
    const { clock, open } = setup({ maxAgeMs: 300_000, maxRevisions: 10_000 });
    const store = await open();
    const compactions = new Set<number>();
    for (let minute = 0; minute < 180; minute++) {
      if (minute % 5 === 0) await put(store, "a");
      await clock.advance(60_000);
      compactions.add(store.status().compactRevision);
    }
    compactions.delete(0);
    expect(compactions.size).toBe(3);
    // With many revisions, compaction does not wait for the hour to pass.
    for (let at = 0; at < 200; at++) await put(store, "a");
    await clock.advance(600_000);
    await put(store, "a");
    await put(store, "a");
    expect(store.status().revision - store.status().compactRevision).toBeLessThan(5);
    await store.close();
  });

  test("is bounded by the policy's number of revisions", async () => {
    const { open } = setup({ maxAgeMs: 0, maxRevisions: 100 });
    const store = await open();
    for (let at = 0; at < 1000; at++) await put(store, "a");
    const { revision, compactRevision } = store.status();
    expect(revision - compactRevision).toBeGreaterThanOrEqual(100);
    expect(revision - compactRevision).toBeLessThan(115);
    await store.close();
  });

  test("is the same after a restart, with or without an intermediate snapshot", async () => {
    const contents: unknown[] = [];
    for (const snapshotBytes of [300, 1_000_000]) {
      const { open } = setup({ maxAgeMs: 0, maxRevisions: 20 }, snapshotBytes);
      let store = await open();
      for (let at = 0; at < 200; at++) await put(store, `k${(at * 7) % 13}`);
      await store.close();
      store = await open();
      const { revision, compactRevision } = store.status();
      const states = [];
      for (let at = compactRevision; at <= revision; at++)
        states.push(await store.range({ key: Uint8Array.of(0), end: Uint8Array.of(0), revision: at }));
      const watchedBatches: string[] = [];
      store.watch(
        { key: Uint8Array.of(0), end: Uint8Array.of(0), startRevision: compactRevision },
        { events: (at, events) => watchedBatches.push(`${at} ${events.length}`), ended: () => {} },
      );
      const statesJson = JSON.stringify(states, (name, field) =>
        typeof field === "bigint" ? String(field) : name === "previous" ? undefined : field,
      );
      await Promise.resolve();
      contents.push([revision, compactRevision, statesJson, watchedBatches]);
      await store.close();
    }
    expect(contents[0]).toEqual(contents[1]);
  });
});
