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
   * Returns the history as "MESSAGE TOTAL_COUNT" strings. One history entry can merge several similar Events. Its total
   * is the newest Event's occurrences (`count`) plus the earlier Events' occurrences (`before`).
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
  const fixture = new HistoryFixture();
  fixture.start();
  fixture.record("the disk is full");
  await fixture.clock.advance(50 * hourMs);
  expect(fixture.events.size).toBe(0);
  expect(await fixture.read()).toEqual(["the disk is full 1"]);
  expect(await fixture.read(fixture.clock.now() - hourMs)).toEqual([]);
});

test("stores an event that repeats ten thousand times as a single line", async () => {
  const fixture = new HistoryFixture();
  fixture.start();
  for (let at = 0; at < 10_000; at++) {
    fixture.record(`port ${at} refused`, { uid: "one" });
    if (at % 100 === 0) await fixture.clock.advance(60_000);
  }
  for (let at = 0; at < 10_000; at++) fixture.record(`no answer from 10.42.0.${at % 250}`);
  await fixture.clock.advance(30 * hourMs);
  expect(await fixture.read()).toEqual(["port 9999 refused 10000", "no answer from 10.42.0.249 10000"]);
  // Trigger another write, which compacts the previous day's files into one.
  fixture.record("later");
  await fixture.clock.advance(hourMs);
  const [first = ""] = await fixture.disk.list(directory);
  const lines = gunzipSync(await fixture.disk.readFile(`${directory}/${first}`)).toString();
  expect(lines.trim().split("\n")).toHaveLength(2);
});

test("no events are lost or duplicated if power fails at any point during a write", async () => {
  for (let operation = 1; operation < 60; operation++) {
    const fixture = new HistoryFixture();
    fixture.start();
    fixture.record("first");
    await fixture.clock.advance(20 * hourMs);
    for (let at = 0; at < 5; at++) {
      fixture.record(`word ${"x".repeat(at + 1)}`);
      await fixture.clock.advance(hourMs / 2);
    }
    fixture.disk.cutPowerAtOperation = fixture.disk.operationCount + operation;
    fixture.record("last");
    for (let minute = 0; minute < 40 && !fixture.disk.isDown; minute++) await fixture.clock.advance(60_000);
    await fixture.cutPower();
    expect(await fixture.read()).toEqual([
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
  const fixture = new HistoryFixture();
  fixture.start();
  await fixture.clock.advance(24 * hourMs);
  expect(await fixture.disk.exists(directory)).toBe(false);
  const before = fixture.disk.operationCount;
  let writeCount = 0;
  for (let minute = 0; minute < 600; minute++) {
    const files = (await fixture.disk.exists(directory)) ? await fixture.disk.list(directory) : [];
    fixture.record(`probe ${"abcdefghij"[minute % 10]}`);
    await fixture.clock.advance(60_000);
    if ((await fixture.disk.exists(directory)) && (await fixture.disk.list(directory)).join() !== files.join())
      writeCount++;
  }
  expect(fixture.disk.operationCount).toBeGreaterThan(before);
  expect(writeCount).toBeLessThanOrEqual(20);
});

test("deletes expired entries, and deletes the oldest entries if the history exceeds its size limit", async () => {
  const fixture = new HistoryFixture({ maxDays: 2 });
  fixture.start();
  for (const day of ["Monday", "Tuesday", "Wednesday", "Thursday"]) {
    fixture.record(day);
    await fixture.clock.advance(24 * hourMs);
  }
  fixture.record("Friday");
  await fixture.clock.advance(hourMs);
  expect(await fixture.read()).toEqual(["Wednesday 1", "Thursday 1", "Friday 1"]);
  const sizeLimitedFixture = new HistoryFixture({ maxBytes: 600 });
  sizeLimitedFixture.start();
  for (const day of ["Monday", "Tuesday", "Wednesday", "Thursday"]) {
    sizeLimitedFixture.record(day);
    await sizeLimitedFixture.clock.advance(24 * hourMs);
  }
  const remaining = await sizeLimitedFixture.read();
  expect(remaining.at(-1)).toBe("Thursday 1");
  expect(remaining.length).toBeLessThan(4);
});

test("a corrupt file loses only its own entries", async () => {
  const fixture = new HistoryFixture();
  fixture.start();
  fixture.record("Monday");
  await fixture.clock.advance(24 * hourMs);
  fixture.record("Tuesday");
  await fixture.clock.advance(hourMs);
  const [first = ""] = await fixture.disk.list(directory);
  await fixture.disk.writeFileAtomic(`${directory}/${first}`, new Uint8Array([31, 139, 8, 0, 1]));
  expect(await fixture.read()).toEqual(["Tuesday 1"]);
});

test("re-reads the store from the beginning if its revision goes backwards", async () => {
  const fixture = new HistoryFixture();
  fixture.revision = 1_000_000;
  fixture.start();
  fixture.record("old");
  await fixture.clock.advance(24 * hourMs);
  fixture.shutdown.abort();
  fixture.revision = 5;
  fixture.record("new");
  fixture.start();
  expect(await fixture.read()).toEqual(["old 1", "new 1"]);
});

test("a noisy namespace cannot evict the entries of another namespace", async () => {
  const fixture = new HistoryFixture({ maxBytes: 100_000 });
  const random = new SeededRandom(1);
  fixture.start();
  fixture.record("Monday");
  await fixture.clock.advance(24 * hourMs);
  for (let hour = 0; hour < 6; hour++) {
    for (let count = 0; count < 100; count++) fixture.record(random.bytes(600).toBase64(), { namespace: "noisy" });
    await fixture.clock.advance(hourMs);
  }
  const remaining = await fixture.read();
  expect(remaining[0]).toBe("Monday 1");
  expect(remaining.length).toBeLessThan(200);
});
