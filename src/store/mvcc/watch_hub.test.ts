import { describe, expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { keyBytes } from "../bytes.ts";
import type { StoreError, WatchEvent, WatchListener, WatchRequest } from "../store.ts";
import { Mvcc } from "./mvcc.ts";
import { WatchHub } from "./watch_hub.ts";

const value = Uint8Array.of(1);

class TestHub {
  readonly clock = new VirtualClock();
  mvcc = new Mvcc();
  readonly watchHub = new WatchHub(() => this.mvcc, this.clock);

  /** Puts the keys in one revision. */
  put(...names: string[]): void {
    for (const name of names) this.mvcc.put(name, value, 0n);
    this.watchHub.publish(this.mvcc.revision + 1, this.mvcc.commit());
  }

  watch(
    request: Partial<WatchRequest> & { from?: string; to?: string } = {},
    listenerOverrides: Partial<WatchListener> = {},
  ) {
    const received: string[] = [];
    const batches: (readonly WatchEvent[])[] = [];
    const endReasons: StoreError[] = [];
    const { from = "\0", to = "\0", ...rest } = request;
    const watch = this.watchHub.watch(
      { key: keyBytes(from), end: keyBytes(to), ...rest },
      {
        events: (revision, events) => {
          batches.push(events);
          received.push(`${revision} ${events.map(({ kv }) => new TextDecoder().decode(kv.key)).join(",")}`);
        },
        progress: (revision) => received.push(`progress ${revision}`),
        ended: (reason) => endReasons.push(reason),
        ...listenerOverrides,
      },
    );
    return { received, batches, endReasons, watch };
  }
}

const flushMicrotasks = async () => {
  for (let at = 0; at < 10; at++) await Promise.resolve();
};

describe("WatchHub", () => {
  test("delivers each event once to every matching watcher, batched by revision", async () => {
    const hub = new TestHub();
    const all = hub.watch();
    const ab = hub.watch({ from: "a", to: "c" });
    const bc = hub.watch({ from: "b", to: "d" });
    const emptyRange = hub.watch({ from: "c", to: "a" });
    const singleKey = hub.watch({ key: keyBytes("b"), end: new Uint8Array(0) });
    await flushMicrotasks();
    hub.put("a", "b", "c");
    hub.put("c");
    expect(all.received).toEqual(["2 a,b,c", "3 c"]);
    expect(ab.received).toEqual(["2 a,b"]);
    expect(bc.received).toEqual(["2 b,c", "3 c"]);
    expect(singleKey.received).toEqual(["2 b"]);
    expect(emptyRange.received).toEqual([]);
  });

  test("shares event arrays between watchers of the same range", async () => {
    const hub = new TestHub();
    const watchers = [hub.watch(), hub.watch(), hub.watch({ previous: true })];
    await flushMicrotasks();
    hub.put("a");
    hub.put("a");
    const [one, two, three] = watchers.map(({ batches }) => batches[1]);
    expect(one).toBe(two);
    expect(three?.[0]?.previous?.modRevision).toBe(2);
    expect(one?.[0]?.previous).toBeUndefined();
  });

  test("replays a long history without gaps or duplicates while writes continue", async () => {
    const hub = new TestHub();
    for (let at = 0; at < 60_000; at++) hub.put(`k${at % 7}`);
    const fromStart = hub.watch({ startRevision: 2 });
    const fromMiddle = hub.watch({ startRevision: 30_000, from: "k1", to: "k3" });
    fromStart.watch.requestProgress();
    const fromNow = hub.watch();
    await flushMicrotasks();
    expect(fromStart.received.length).toBeGreaterThan(0);
    expect(fromStart.received.length).toBeLessThan(30_000);
    // Write a key each time the hub yields to the event loop during the replay.
    let writeCount = 0;
    const write = () => {
      hub.put(`k${writeCount++ % 7}`);
      if (!fromStart.received.some((line) => line.startsWith("progress"))) hub.clock.schedule(0, write);
    };
    hub.clock.schedule(0, write);
    await hub.clock.advance(1);
    expect(writeCount).toBeGreaterThan(2);
    hub.put("k1");
    const revision = hub.mvcc.revision;
    const revisions = fromStart.received
      .filter((line) => !line.startsWith("progress"))
      .map((line) => Number(line.split(" ")[0]));
    expect(revisions).toEqual(Array.from({ length: revision - 1 }, (_, at) => at + 2));
    // Progress is reported only after all earlier events.
    const progressAt = fromStart.received.findIndex((line) => line.startsWith("progress"));
    expect(fromStart.received[progressAt]).toBe(`progress ${fromStart.received[progressAt - 1]?.split(" ")[0]}`);
    const expected: string[] = [];
    hub.mvcc.changesFrom(30_000, ({ name, modRevision }) => {
      if (name >= "k1" && name < "k3") expected.push(`${modRevision} ${name}`);
      return true;
    });
    expect(fromMiddle.received).toEqual(expected);
    expect(fromNow.received.length).toBe(writeCount + 1);
  });

  test("ends a watch with Compacted if a compaction overtakes it", async () => {
    const hub = new TestHub();
    for (let at = 0; at < 60_000; at++) hub.put("k");
    const fromStart = hub.watch({ startRevision: 2 });
    await flushMicrotasks();
    hub.mvcc.compact(59_000);
    await hub.clock.advance(10);
    expect(fromStart.endReasons.map(({ code, compactRevision }) => [code, compactRevision])).toEqual([
      ["Compacted", 59_000],
    ]);
    const delivered = fromStart.received.length;
    hub.put("k");
    expect(fromStart.received.length).toBe(delivered);
    expect(hub.watchHub.size).toBe(0);
  });

  test("resumes watches from a restored snapshot unless their revision is compacted", async () => {
    const hub = new TestHub();
    hub.put("a");
    const watcher = hub.watch();
    const fromRevision9 = hub.watch({ startRevision: 9 });
    const fromRevision3 = hub.watch({ startRevision: 3 });
    await flushMicrotasks();
    hub.put("a");
    const restoredStore = new Mvcc();
    for (const name of ["a", "a", "b", "c", "d"]) {
      restoredStore.put(name, value, 0n);
      restoredStore.commit();
    }
    hub.mvcc = restoredStore;
    hub.watchHub.resyncAfterRestore();
    await flushMicrotasks();
    expect(watcher.received).toEqual(["3 a", "4 b", "5 c", "6 d"]);
    expect(fromRevision3.received).toEqual(watcher.received);
    expect(fromRevision9.received).toEqual([]);
    hub.put("e");
    expect(watcher.received.at(-1)).toBe("7 e");
    const compactedStore = new Mvcc();
    for (let at = 0; at < 20; at++) {
      compactedStore.put("a", value, 0n);
      compactedStore.commit();
    }
    compactedStore.compact(15);
    hub.mvcc = compactedStore;
    hub.watchHub.resyncAfterRestore();
    await flushMicrotasks();
    expect(watcher.endReasons.map(({ code }) => code)).toEqual(["Compacted"]);
    expect(fromRevision9.endReasons.map(({ compactRevision }) => compactRevision)).toEqual([15]);
  });

  test("allows listeners to create and cancel watches", async () => {
    const hub = new TestHub();
    const nestedRevisions: string[] = [];
    const cancelledWatcher = hub.watch();
    const cancellingWatcher = hub.watch(
      {},
      {
        events: (revision) => {
          cancelledWatcher.watch.cancel();
          hub.watch(
            { startRevision: revision },
            { events: (nestedRevision) => nestedRevisions.push(`${nestedRevision}`) },
          );
        },
      },
    );
    await flushMicrotasks();
    hub.put("a");
    cancellingWatcher.watch.cancel();
    await flushMicrotasks();
    hub.put("b");
    expect(nestedRevisions).toEqual(["2", "3"]);
    // This watcher was registered first, so it got the event before it was cancelled.
    expect(cancelledWatcher.received).toEqual(["2 a"]);
  });

  test("calls only the matching watcher out of 10,000", async () => {
    const hub = new TestHub();
    let calls = 0;
    for (let at = 0; at < 10_000; at++) {
      const name = `ns${String(at).padStart(5, "0")}`;
      hub.watch({ from: `${name}/`, to: `${name}0` }, { events: () => calls++ });
    }
    await flushMicrotasks();
    for (let at = 0; at < 10_000; at++) hub.put(`ns${String(at).padStart(5, "0")}/pod`);
    expect(calls).toBe(10_000);
  });
});
