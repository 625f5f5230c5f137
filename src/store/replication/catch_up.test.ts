import { expect, setDefaultTimeout, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";
import { openEmbeddedStore } from "../embedded_store.ts";
import { silentLog } from "../log.test_support.ts";
import { StateMachine } from "../mvcc/state_machine.ts";

setDefaultTimeout(60_000);

const bytes = (text: string) => new TextEncoder().encode(text);

test("applying a large backlog yields to the event loop every 1,000 entries or 1 MB", async () => {
  const disk = new SimulatedDisk({ random: new SeededRandom(1) });
  const clock = new VirtualClock();
  const open = () =>
    openEmbeddedStore({
      disk,
      clock,
      random: new SeededRandom(2),
      log: silentLog,
      directory: "/data",
      compaction: "off",
      snapshotBytes: 1e9,
    });
  const store = await open();
  const put = (at: number, value: Uint8Array) =>
    store.txn({ compare: [], success: [{ type: "put", key: bytes(`k${at % 100}`), value }], failure: [] });
  const small = new Uint8Array(1);
  for (let at = 0; at < 100_000; at += 1000)
    await clock.complete(Promise.all(Array.from({ length: 1000 }, (_, offset) => put(at + offset, small))), 1000);
  const large = new Uint8Array(100_000);
  await clock.complete(Promise.all(Array.from({ length: 40 }, (_, at) => put(at, large))), 1000);
  const { revision } = store.status();
  await store.close();

  const { apply } = StateMachine.prototype;
  let entriesThisTick = 0;
  let bytesThisTick = 0;
  let peakEntries = 0;
  let peakBytes = 0;
  StateMachine.prototype.apply = function (this: StateMachine, entry) {
    entriesThisTick++;
    bytesThisTick += entry.data.length;
    return apply.call(this, entry);
  };
  try {
    const opening = open();
    let isOpen = false;
    void opening.then(() => {
      isOpen = true;
    });
    // Called after each event-loop tick, so it measures the work done without yielding.
    const recordTickAndCheckOpen = () => {
      [peakEntries, peakBytes] = [Math.max(peakEntries, entriesThisTick), Math.max(peakBytes, bytesThisTick)];
      [entriesThisTick, bytesThisTick] = [0, 0];
      return isOpen;
    };
    await clock.runUntil(recordTickAndCheckOpen, 1000);
    const reopened = await opening;
    expect(reopened.status().revision).toBe(revision);
    await reopened.close();
  } finally {
    StateMachine.prototype.apply = apply;
  }
  expect([peakEntries <= 1000, peakBytes <= 1_100_000]).toEqual([true, true]);
  expect([peakEntries, peakBytes > 900_000]).toEqual([1000, true]);
});
