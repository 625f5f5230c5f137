import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { SeededRandom } from "../../sim/random.ts";
import type { StoreCluster, StoreMachine } from "../../sim/store_cluster.ts";
import { createCluster } from "../membership/members.test_support.ts";
import type { Store } from "../store.ts";

setDefaultTimeout(120_000);

const bytes = (text: string) => new TextEncoder().encode(text);
const text = (value: Uint8Array | undefined) => (value === undefined ? undefined : new TextDecoder().decode(value));
const put = (store: Store, key: string, value: string) =>
  store.txn({ compare: [], success: [{ type: "put", key: bytes(key), value: bytes(value) }], failure: [] });
const get = async (store: Store, key: string) => text((await store.range({ key: bytes(key) })).kvs[0]?.value);

describe("rolling back a disk loses no acknowledged write", () => {
  let cluster: StoreCluster | undefined;
  afterEach(async () => {
    await cluster?.close();
    cluster = undefined;
  });

  /** Stores the last write only on the leader and one follower, then rolls back the leader's disk. */
  async function rollBackLeader(
    seed: number,
    rollbackPoint: "before its election" | "in its term",
    crashType: "kill" | "power cut",
  ) {
    cluster = await createCluster(3, seed);
    const { clock, machines } = cluster;
    const [rolledBack, survivor, lagging] = [...cluster.followers(), cluster.leader()];
    if (rolledBack === undefined || survivor === undefined || lagging === undefined)
      throw new Error("expected three nodes");
    const takeDiskImage = () => rolledBack.disk.copy(new SeededRandom(seed));
    await cluster.wait(put(rolledBack.store, "a", "0"));
    const imageBeforeElection = takeDiskImage();
    // Make `rolledBack` the leader.
    await cluster.wait(rolledBack.store.moveLeader(rolledBack.store.status().memberId));
    await cluster.wait(put(rolledBack.store, "a", "1"));
    const imageInTerm = takeDiskImage();
    lagging.kill();
    for (let at = 0; at < 5; at++) await cluster.wait(put(rolledBack.store, "last", `${at}`));
    const crashed = crashType === "kill" ? [rolledBack] : [rolledBack, survivor];
    for (const machine of crashed) crashType === "kill" ? machine.kill() : machine.cutPower();
    rolledBack.disk.restoreFrom(rollbackPoint === "in its term" ? imageInTerm : imageBeforeElection);
    // Restart any member that has stopped, as a service manager would.
    const start = (machine: StoreMachine) => void cluster?.restart(machine).catch(() => undefined);
    const restartOrder = new SeededRandom(seed).chance(0.5)
      ? [rolledBack, lagging, survivor]
      : [lagging, rolledBack, survivor];
    for (const machine of restartOrder) if (!machine.isRunning) start(machine);
    const isHealthy = () => machines.every(({ isUp }) => isUp) && survivor.store.status().leaderId !== 0n;
    for (const endMs = clock.monotonicMs() + 60_000; clock.monotonicMs() < endMs; await clock.advance(200)) {
      for (const machine of machines) if (!machine.isRunning) start(machine);
      if (isHealthy() && clock.monotonicMs() > endMs - 50_000) break;
    }
    expect(isHealthy()).toBe(true);
    for (const { store } of machines) expect(await cluster.wait(get(store, "last"))).toBe("4");
    expect(survivor.failure).toBeUndefined();
    await cluster.wait(put(survivor.store, "after", "1"));
    await cluster.close();
    cluster = undefined;
  }

  for (const crashType of ["kill", "power cut"] as const)
    for (const rollbackPoint of ["before its election", "in its term"] as const)
      test(`after the leader's disk is rolled back to a point ${rollbackPoint} (${crashType})`, async () => {
        for (let seed = 1; seed <= 8; seed++) await rollBackLeader(seed, rollbackPoint, crashType);
      });

  test("a member gets a new ID if its disk is restored from an image that predates the third member", async () => {
    cluster = await createCluster(2);
    const leader = cluster.leader();
    const [rolledBack] = cluster.followers();
    if (rolledBack === undefined) throw new Error("expected two nodes");
    const image = rolledBack.disk.copy(new SeededRandom(1));
    await cluster.join(await cluster.addMachine());
    await cluster.wait(put(leader.store, "last", "1"));
    const { memberId } = rolledBack.store.status();
    rolledBack.kill();
    rolledBack.disk.restoreFrom(image);
    await cluster.wait(rolledBack.start());
    await cluster.until(() => rolledBack.failure !== undefined);
    void rolledBack.start();
    await cluster.until(() => rolledBack.isUp && rolledBack.store.status().memberId !== memberId);
    expect(await cluster.wait(get(rolledBack.store, "last"))).toBe("1");
  });

  test("in a two-member cluster, a rolled-back member receives the missing data again", async () => {
    for (const isLeader of [true, false]) {
      cluster = await createCluster(2);
      const [rolledBack, other] = isLeader ? cluster.machines : cluster.machines.toReversed();
      if (rolledBack === undefined || other === undefined) throw new Error("expected two nodes");
      const image = rolledBack.disk.copy(new SeededRandom(1));
      await cluster.wait(cluster.leader().store.moveLeader(other.store.status().memberId));
      if (isLeader) await cluster.wait(other.store.moveLeader(rolledBack.store.status().memberId));
      await cluster.wait(put(rolledBack.store, "last", "1"));
      rolledBack.kill();
      rolledBack.disk.restoreFrom(image);
      await cluster.wait(rolledBack.start());
      for (const { store } of [rolledBack, other]) expect(await cluster.wait(get(store, "last"))).toBe("1");
      await cluster.wait(put(rolledBack.store, "after", "1"));
      await cluster.close();
      cluster = undefined;
    }
  });
});
