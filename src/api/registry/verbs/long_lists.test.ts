import { beforeAll, expect, test } from "bun:test";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { VirtualClock } from "../../../sim/clock.ts";
import { SimulatedDisk } from "../../../sim/devices/disk.ts";
import { SeededRandom } from "../../../sim/random.ts";
import { openEmbeddedStore } from "../../../store/embedded_store.ts";
import type { Store } from "../../../store/store.ts";
import { ManualClock, silentLog, TestCluster, valueAt } from "../cluster.test_support.ts";
import { keyBytes, objectKey } from "../storage/keys.ts";
import { encodeStored } from "../storage/stored_value.ts";

/** The number of stored objects. It exceeds the size of the decoded-object cache. */
const objectCount = 20_100;
const nameOf = (number: number) => `c-${String(number).padStart(5, "0")}`;
let store: Store;
beforeAll(async () => {
  store = await openEmbeddedStore({
    disk: new SimulatedDisk({ random: new SeededRandom(1) }),
    clock: new VirtualClock(),
    random: new SeededRandom(2),
    log: silentLog,
    directory: "/data",
    compaction: "off",
  });
  for (let from = 0; from < objectCount; from += 2000) {
    const puts = Array.from({ length: Math.min(2000, objectCount - from) }, (_, at) => {
      const metadata = {
        name: nameOf(from + at),
        namespace: "default",
        uid: String(from + at),
        labels: { n: `${at}` },
      };
      const value = encodeStored({ apiVersion: "v1", kind: "ConfigMap", metadata });
      return { type: "put", key: keyBytes(objectKey(configMapKind, "default", metadata.name)), value } as const;
    });
    await store.txn({ compare: [], success: puts, failure: [] });
  }
});

/** A clock that advances each time it is read, so that all work appears slow. */
class BusyClock extends ManualClock {
  yieldCount = 0;
  /** The number of callbacks that will resume in the same event loop tick. */
  pendingCallbacks = 0;
  maxPendingCallbacks = 0;
  override monotonicMs(): number {
    this.time += 2;
    return this.time;
  }
  override schedule(delayMs: number, callback: () => void) {
    if (delayMs === 0) {
      this.yieldCount++;
      this.maxPendingCallbacks = Math.max(this.maxPendingCallbacks, ++this.pendingCallbacks);
      queueMicrotask(() => {
        this.pendingCallbacks--;
        callback();
      });
    }
    return { cancel: () => undefined };
  }
}

test("a very long list is paged at one revision, despite concurrent deletions and compaction", async () => {
  const cluster = new TestCluster({ store });
  const listRequest = { ...cluster.buildRequest("list", "configmaps"), allowsStreaming: true };
  const { object, remainingPages } = await cluster.core.call(listRequest);
  const { core } = cluster;
  const filteredResponse = await core.call({ ...listRequest, query: { labelSelector: "n=1999" } });

  for (const name of [nameOf(0), nameOf(objectCount - 1)]) await cluster.delete("configmaps", name);
  await store.compact(store.status().revision);
  const names: unknown[] = [];
  const collectNames = (items: unknown) => {
    if (!Array.isArray(items)) throw new Error("a page is a list");
    names.push(...items.map((item) => valueAt(item, "metadata.name")));
  };
  collectNames(valueAt(object, "items"));
  expect(names.length).toBeLessThan(1000);
  for await (const page of remainingPages ?? []) collectNames(page);
  expect(names).toEqual(Array.from({ length: objectCount }, (_, number) => nameOf(number)));

  names.length = 0;
  collectNames(valueAt(filteredResponse.object, "items"));
  for await (const page of filteredResponse.remainingPages ?? []) collectNames(page);
  expect(names).toEqual(Array.from({ length: 10 }, (_, at) => nameOf(at * 2000 + 1999)));
  expect(await cluster.list("configmaps")).toHaveLength(objectCount - 2);
});

test("a very long list yields to the event loop and does not evict cached objects", async () => {
  const clock = new BusyClock();
  const cluster = new TestCluster({ store, clock });
  const cached = await cluster.get("configmaps", nameOf(7));
  clock.yieldCount = 0;
  await cluster.list("configmaps");
  expect(clock.yieldCount).toBeGreaterThan(20);
  expect(await cluster.get("configmaps", nameOf(7))).toBe(cached);
});

test("concurrent long lists resume one at a time after yielding", async () => {
  const clock = new BusyClock();
  const cluster = new TestCluster({ store, clock });
  await Promise.all(Array.from({ length: 5 }, () => cluster.list("configmaps")));
  expect(clock.yieldCount).toBeGreaterThan(100);
  expect(clock.maxPendingCallbacks).toBe(1);
});
