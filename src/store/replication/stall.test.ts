import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { StoreCluster, StoreMachine } from "../../sim/store_cluster.ts";
import { createCluster } from "../membership/members.test_support.ts";
import type { Store } from "../store.ts";

setDefaultTimeout(60_000);

const bytes = (text: string) => new TextEncoder().encode(text);

/**
 * The election timeout is 1.5 to 3 s. The delays in these tests should reduce throughput, but not cause an election.
 */
describe("leadership does not change", () => {
  let cluster: StoreCluster | undefined;
  afterEach(async () => {
    await cluster?.close();
    cluster = undefined;
  });

  const put = (store: Store, key: string) =>
    store.txn({ compare: [], success: [{ type: "put", key: bytes(key), value: bytes("v") }], failure: [] });

  /**
   * Writes continuously through the leader, and checks that leadership does not change. Returns the number of writes.
   * `injectFault` sets up the fault, and returns a function to run before each write.
   */
  async function countWritesUnderFault(
    seed: number,
    durationMs: number,
    injectFault: (cluster: StoreCluster) => () => Promise<void>,
  ): Promise<number> {
    cluster = await createCluster(3, seed);
    await cluster.clock.advance(3000);
    const leader = cluster.leader();
    const { term } = leader.store.status();
    const untilMs = cluster.clock.monotonicMs() + durationMs;
    const beforeWrite = injectFault(cluster);
    let writeCount = 0;
    while (cluster.clock.monotonicMs() < untilMs) {
      await beforeWrite();
      await cluster.wait(put(leader.store, `k${writeCount++ % 10}`));
    }
    await cluster.clock.advance(5000);
    expect([seed, cluster.leader().name, leader.store.status().term]).toEqual([seed, leader.name, term]);
    await cluster.close();
    return writeCount;
  }

  /** Repeatedly pauses a member (SIGSTOP) for the given time, then lets it run for a second. */
  const repeatedStall =
    (selectMachine: (cluster: StoreCluster) => StoreMachine, stallMs = 1000) =>
    (testCluster: StoreCluster) => {
      const machine = selectMachine(testCluster);
      return async () => {
        machine.pause();
        await testCluster.clock.advance(stallMs);
        machine.resume();
        await testCluster.clock.advance(1000);
      };
    };
  const firstFollower = (testCluster: StoreCluster) => {
    const [first] = testCluster.followers();
    if (first === undefined) throw new Error("expected followers");
    return first;
  };

  test("when the leader's event loop stalls for a second", async () => {
    for (let seed = 1; seed <= 10; seed++)
      expect(
        await countWritesUnderFault(
          seed,
          20_000,
          repeatedStall((testCluster) => testCluster.leader()),
        ),
      ).toBeGreaterThan(8);
  });

  test("when a follower's event loop stalls for one or ten seconds", async () => {
    for (let seed = 1; seed <= 5; seed++)
      expect(await countWritesUnderFault(seed, 40_000, repeatedStall(firstFollower, 10_000))).toBeGreaterThan(2);
    for (let seed = 1; seed <= 10; seed++)
      expect(await countWritesUnderFault(seed, 20_000, repeatedStall(firstFollower))).toBeGreaterThan(8);
  });

  const slowDisk =
    (selectMachines: (cluster: StoreCluster) => readonly StoreMachine[]) => (testCluster: StoreCluster) => {
      for (const { disk } of selectMachines(testCluster)) disk.syncMs = [500, 500];
      return async () => testCluster.clock.advance(1);
    };

  test("when syncs take half a second on the leader, a follower or all members", async () => {
    for (let seed = 1; seed <= 3; seed++) {
      expect(
        await countWritesUnderFault(
          seed,
          10_000,
          slowDisk((testCluster) => [testCluster.leader()]),
        ),
      ).toBeGreaterThan(12);
      expect(
        await countWritesUnderFault(
          seed,
          3000,
          slowDisk((testCluster) => [firstFollower(testCluster)]),
        ),
      ).toBeGreaterThan(500);
      expect(
        await countWritesUnderFault(
          seed,
          10_000,
          slowDisk((testCluster) => testCluster.machines),
        ),
      ).toBeGreaterThan(8);
    }
  });

  test("when the leader's links to both followers are slow", async () => {
    const slowLink = (testCluster: StoreCluster) => {
      const leader = testCluster.leader().name;
      for (const { name } of testCluster.followers()) testCluster.network.setLatency(leader, name, [300, 600]);
      return async () => testCluster.clock.advance(1);
    };
    for (let seed = 1; seed <= 5; seed++)
      expect(await countWritesUnderFault(seed, 30_000, slowLink)).toBeGreaterThan(20);
  });
});
