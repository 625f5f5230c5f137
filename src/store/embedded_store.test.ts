import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Disk } from "../env/disk.ts";
import { realDisk } from "../env/real/fs/disk.ts";
import { VirtualClock } from "../sim/clock.ts";
import { SimulatedDisk } from "../sim/devices/disk.ts";
import { SeededRandom } from "../sim/random.ts";
import { openEmbeddedStore } from "./embedded_store.ts";
import { silentLog } from "./log.test_support.ts";
import type { Operation, TxnRequest } from "./store.ts";
import { type StoreUnderTest, storeContract } from "./store_contract.ts";

async function openTestStore(disk: Disk, directory: string, dispose: () => void): Promise<StoreUnderTest> {
  const clock = new VirtualClock();
  const random = new SeededRandom(1);
  const open = () => openEmbeddedStore({ disk, clock, random, log: silentLog, directory, compaction: "off" });
  let store = await open();
  return {
    store,
    advanceClock: (ms) => clock.advance(ms),
    reopen: async () => {
      await store.close();
      store = await open();
      return store;
    },
    dispose: async () => {
      await store.close();
      dispose();
    },
  };
}

storeContract("The embedded store on a simulated disk", () =>
  openTestStore(new SimulatedDisk({ random: new SeededRandom(7) }), "/data", () => {}),
);

storeContract("The embedded store on a real disk", () => {
  const directory = mkdtempSync(join(tmpdir(), "wherry-store-"));
  return openTestStore(realDisk, join(directory, "data"), () => rmSync(directory, { recursive: true }));
});

test("if one transaction puts and deletes a key, a watch still gets both events after compaction to that revision", async () => {
  const fixture = await openTestStore(new SimulatedDisk({ random: new SeededRandom(7) }), "/data", () => {});
  let { store } = fixture;
  const key = new TextEncoder().encode("a");
  const txnOf = (...success: Operation[]): TxnRequest => ({ compare: [], success, failure: [] });
  const put: Operation = { type: "put", key, value: key };
  const nested = (operation: Operation): Operation => ({ type: "txn", request: txnOf(operation) });
  await store.txn(txnOf(put));
  await store.txn(txnOf(nested(put), nested({ type: "deleteRange", key })));
  await store.compact(3);
  const firstEvents = () =>
    new Promise<string[]>((resolve, reject) => {
      store.watch(
        { key, startRevision: 3 },
        { events: (revision, events) => resolve(events.map(({ type }) => `${revision} ${type}`)), ended: reject },
      );
    });
  expect(await firstEvents()).toEqual(["3 put", "3 delete"]);
  const before = store.status();
  if (fixture.reopen === undefined) throw new Error("It cannot be opened again");
  store = await fixture.reopen();
  expect(await firstEvents()).toEqual(["3 put", "3 delete"]);
  await store.txn(txnOf(put));
  await store.txn(txnOf({ type: "deleteRange", key }));
  await store.compact(5);
  await store.txn(txnOf({ type: "put", key: new TextEncoder().encode("b"), value: key }));
  await store.compact(6);
  // The deleted key's versions have been freed.
  expect(store.status().bytesInUse).toBeLessThan(before.bytesInUse);
  await fixture.dispose();
});
