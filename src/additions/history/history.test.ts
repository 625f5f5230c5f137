import { expect, test } from "bun:test";
import { gunzipSync } from "node:zlib";
import { silentLog } from "../../api/registry/cluster.test_support.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";
import { History } from "./history.ts";
import type { HistoryEvent } from "./history_event.ts";

const directory = "/data/history";
const hourMs = 3_600_000;

/** A fixture whose store expires events after an hour, as Kubernetes does. */
class HistoryFixture {
  readonly clock = new VirtualClock();
  readonly disk = new SimulatedDisk({ random: new SeededRandom(7) });
  readonly events = new Map<string, { readonly event: HistoryEvent; readonly revision: number }>();
  revision = 1;
  shutdown = new AbortController();
  readonly limits: { readonly maxDays?: number; readonly maxBytes?: number };
  history: History;

  constructor(limits: HistoryFixture["limits"] = {}) {
    this.limits = limits;
    this.history = this.#createHistory();
  }

  #createHistory(): History {
    return new History({
      clock: this.clock,
      disk: this.disk,
      log: silentLog,
      directory,
      maxDays: this.limits.maxDays ?? 7,
      maxBytes: this.limits.maxBytes ?? 1e6,
      readRecentEvents: async (after) => ({ revision: this.revision, events: this.#eventsAfter(after) }),
    });
  }

  async *#eventsAfter(revision: number): AsyncGenerator<readonly HistoryEvent[]> {
    for (const [uid, { event }] of this.events) if (event.lastMs < this.clock.now() - hourMs) this.events.delete(uid);
    yield [...this.events.values()].filter((one) => one.revision > revision).map(({ event }) => event);
  }

  /** Records an event. Reusing a UID increments the existing event's count. */
  record(message: string, { uid = `${this.revision}`, namespace = "shop" } = {}): void {
    const previous = this.events.get(uid)?.event;
    const now = this.clock.now();
    const event: HistoryEvent = {
      namespace,
      kind: "Pod",
      name: "web-0",
      type: "Warning",
      reason: "Unhealthy",
      message,
      by: "kubelet",
      firstMs: previous?.firstMs ?? now,
      lastMs: now,
      uid,
      count: (previous?.count ?? 0) + 1,
      before: 0,
    };
    this.events.set(uid, { event, revision: ++this.revision });
  }

  start(): void {
    this.shutdown = new AbortController();
    this.history = this.#createHistory();
    void this.history.run(this.shutdown.signal);
  }

  /**
   * Returns the history as "MESSAGE TOTAL_COUNT" strings. An entry's `before` field counts the earlier Events that were
   * merged into it.
   */
  async read(sinceMs = 0) {
    const all = await this.clock.complete(
      this.history.read(sinceMs, () => true),
      1000,
    );
    return all.map(({ message, count, before }) => `${message} ${count + before}`);
  }

  /** Simulates a power failure and a restart. */
  async cutPower(): Promise<void> {
    this.shutdown.abort();
    this.disk.cutPower();
    this.disk.restorePower();
    this.start();
    await this.clock.advance(1000);
  }
}

test("an event is still readable two days after it expired from the store", async () => {
  const world = new HistoryFixture();
  world.start();
  world.record("the disk is full");
  await world.clock.advance(50 * hourMs);
  expect(world.events.size).toBe(0);
  expect(await world.read()).toEqual(["the disk is full 1"]);
  expect(await world.read(world.clock.now() - hourMs)).toEqual([]);
});

test("stores an event that repeats ten thousand times as a single line", async () => {
  const world = new HistoryFixture();
  world.start();
  for (let at = 0; at < 10_000; at++) {
    world.record(`port ${at} refused`, { uid: "one" });
    if (at % 100 === 0) await world.clock.advance(60_000);
  }
  for (let at = 0; at < 10_000; at++) world.record(`no answer from 10.42.0.${at % 250}`);
  await world.clock.advance(30 * hourMs);
  expect(await world.read()).toEqual(["port 9999 refused 10000", "no answer from 10.42.0.249 10000"]);
  // Trigger another write, which compacts the previous day's files into one.
  world.record("later");
  await world.clock.advance(hourMs);
  const [first = ""] = await world.disk.list(directory);
  const lines = gunzipSync(await world.disk.readFile(`${directory}/${first}`)).toString();
  expect(lines.trim().split("\n")).toHaveLength(2);
});

test("a power failure at any point of a write loses and duplicates no events", async () => {
  for (let operation = 1; operation < 60; operation++) {
    const world = new HistoryFixture();
    world.start();
    world.record("first");
    await world.clock.advance(20 * hourMs);
    for (let at = 0; at < 5; at++) {
      world.record(`word ${"x".repeat(at + 1)}`);
      await world.clock.advance(hourMs / 2);
    }
    world.disk.cutPowerAt = world.disk.operationCount + operation;
    world.record("last");
    for (let minute = 0; minute < 40 && !world.disk.isDown; minute++) await world.clock.advance(60_000);
    await world.cutPower();
    expect(await world.read()).toEqual([
      "first 1",
      "word x 1",
      "word xx 1",
      "word xxx 1",
      "word xxxx 1",
      "word xxxxx 1",
      "last 1",
    ]);
  }
});

test("writes nothing for an idle cluster, and at most twice an hour for a busy cluster", async () => {
  const world = new HistoryFixture();
  world.start();
  await world.clock.advance(24 * hourMs);
  expect(await world.disk.exists(directory)).toBe(false);
  const before = world.disk.operationCount;
  let syncs = 0;
  for (let minute = 0; minute < 600; minute++) {
    const files = (await world.disk.exists(directory)) ? await world.disk.list(directory) : [];
    world.record(`probe ${"abcdefghij"[minute % 10]}`);
    await world.clock.advance(60_000);
    if ((await world.disk.exists(directory)) && (await world.disk.list(directory)).join() !== files.join()) syncs++;
  }
  expect(world.disk.operationCount).toBeGreaterThan(before);
  expect(syncs).toBeLessThanOrEqual(20);
});

test("deletes expired entries, and deletes the oldest entries above the size limit", async () => {
  const world = new HistoryFixture({ maxDays: 2 });
  world.start();
  for (const day of ["Monday", "Tuesday", "Wednesday", "Thursday"]) {
    world.record(day);
    await world.clock.advance(24 * hourMs);
  }
  world.record("Friday");
  await world.clock.advance(hourMs);
  expect(await world.read()).toEqual(["Wednesday 1", "Thursday 1", "Friday 1"]);
  const sizeLimitedWorld = new HistoryFixture({ maxBytes: 600 });
  sizeLimitedWorld.start();
  for (const day of ["Monday", "Tuesday", "Wednesday", "Thursday"]) {
    sizeLimitedWorld.record(day);
    await sizeLimitedWorld.clock.advance(24 * hourMs);
  }
  const remaining = await sizeLimitedWorld.read();
  expect(remaining.at(-1)).toBe("Thursday 1");
  expect(remaining.length).toBeLessThan(4);
});

test("a corrupt file loses only its own entries", async () => {
  const world = new HistoryFixture();
  world.start();
  world.record("Monday");
  await world.clock.advance(24 * hourMs);
  world.record("Tuesday");
  await world.clock.advance(hourMs);
  const [first = ""] = await world.disk.list(directory);
  await world.disk.writeFileAtomic(`${directory}/${first}`, new Uint8Array([31, 139, 8, 0, 1]));
  expect(await world.read()).toEqual(["Tuesday 1"]);
});

test("re-reads the store from the beginning if its revision goes backwards", async () => {
  const world = new HistoryFixture();
  world.revision = 1_000_000;
  world.start();
  world.record("old");
  await world.clock.advance(24 * hourMs);
  world.shutdown.abort();
  world.revision = 5;
  world.record("new");
  world.start();
  expect(await world.read()).toEqual(["old 1", "new 1"]);
});

test("a noisy namespace cannot evict the entries of another namespace", async () => {
  const world = new HistoryFixture({ maxBytes: 100_000 });
  const random = new SeededRandom(1);
  world.start();
  world.record("Monday");
  await world.clock.advance(24 * hourMs);
  for (let hour = 0; hour < 6; hour++) {
    for (let count = 0; count < 100; count++) world.record(random.bytes(600).toBase64(), { namespace: "noisy" });
    await world.clock.advance(hourMs);
  }
  const remaining = await world.read();
  expect(remaining[0]).toBe("Monday 1");
  expect(remaining.length).toBeLessThan(200);
});
