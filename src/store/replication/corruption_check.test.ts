import { afterAll, afterEach, describe, expect, setDefaultTimeout, spyOn, test } from "bun:test";
import type { StoreCluster, StoreMachine } from "../../sim/store_cluster.ts";
import { createCluster } from "../membership/members.test_support.ts";
import { StateMachine } from "../mvcc/state_machine.ts";
import { type Store, StoreError } from "../store.ts";
import { corruptAlarmChanges, inconsistentMembers } from "./corruption_check.ts";

setDefaultTimeout(30_000);

const bytes = (text: string) => new TextEncoder().encode(text);
const put = (store: Store, key: string, value: string) =>
  store.txn({ compare: [], success: [{ type: "put", key: bytes(key), value: bytes(value) }], failure: [] });

describe("Comparing hashes", () => {
  const hashesOf = (...hashes: number[]) => new Map(hashes.map((hash, at) => [BigInt(at + 1), hash]));

  test("identifies the members that differ from the majority", () => {
    expect(inconsistentMembers(hashesOf(7, 7, 7), 3)).toEqual([]);
    expect(inconsistentMembers(hashesOf(7, 8, 7), 3)).toEqual([2n]);
    // Member ID 0 means that the hashes differ, but no majority shows which member is wrong.
    expect(inconsistentMembers(hashesOf(7, 8), 2)).toEqual([0n]);
    expect(inconsistentMembers(hashesOf(7, 8), 3)).toEqual([0n]);
    expect(inconsistentMembers(hashesOf(7, 8, 9), 3)).toEqual([0n]);
    expect(inconsistentMembers(hashesOf(7, 8, 8, 9, 8), 5)).toEqual([1n, 4n]);
    expect(inconsistentMembers(hashesOf(7, 7, 8, 8), 4)).toEqual([0n]);
    expect(inconsistentMembers(hashesOf(7), 3)).toEqual([]);
  });

  test("raises an alarm on a mismatch and clears it once the hashes match", () => {
    const changes = (alarmedIds: readonly bigint[], hashes: ReadonlyMap<bigint, number>, memberCount: number) =>
      corruptAlarmChanges(
        alarmedIds.map((member) => ({ alarm: "CORRUPT", member })),
        hashes,
        memberCount,
      ).map(({ raised, member }) => `${raised ? "raise" : "clear"} ${member}`);
    expect(changes([], hashesOf(7, 8, 7), 3)).toEqual(["raise 2"]);
    expect(changes([2n], hashesOf(7, 8, 7), 3)).toEqual([]);
    expect(changes([2n], hashesOf(7, 7, 7), 3)).toEqual(["clear 2"]);
    expect(changes([3n], hashesOf(7, 7), 3)).toEqual([]);
    expect(changes([0n], hashesOf(7, 7), 3)).toEqual([]);
    expect(changes([0n], hashesOf(7, 7, 7), 3)).toEqual(["clear 0"]);
    expect(changes([0n], hashesOf(7, 8, 7), 3)).toEqual(["raise 2", "clear 0"]);
    expect(changes([2n], hashesOf(7, 8), 3)).toEqual(["raise 0"]);
  });
});

describe("the corruption check", () => {
  let cluster: StoreCluster | undefined;
  afterEach(async () => {
    await cluster?.close();
    cluster = undefined;
  });

  const alarms = () =>
    cluster?.machines.map(({ store }) =>
      store
        .alarms()
        .map(({ alarm, member }) => `${alarm} ${member}`)
        .join(),
    );
  const hashSpy = spyOn(StateMachine.prototype, "hashAt");
  afterAll(() => hashSpy.mockRestore());
  /** Starts counting state hash computations. The returned function gives the count so far. */
  function startCountingHashes(): () => number {
    const before = hashSpy.mock.calls.length;
    return () => hashSpy.mock.calls.length - before;
  }
  const allMembersReport = (alarm: string) => () => alarms()?.every((text) => text === alarm) ?? false;

  /** Attempts a write. Returns the StoreError's code and message, or "none" if there is no StoreError. */
  async function tryWrite(store: Store): Promise<string> {
    const error: unknown = await cluster?.wait(put(store, "a", "9").catch((thrown: unknown) => thrown));
    return error instanceof StoreError ? `${error.code}: ${error.message}` : "none";
  }

  /**
   * Flips a bit of a value in one member's memory. This works because reads return the stored bytes without copying.
   */
  async function flipBit({ store }: StoreMachine, key: string): Promise<void> {
    const { kvs } = await store.range({ key: bytes(key), serializable: true });
    const value = kvs[0]?.value;
    if (value === undefined) throw new Error(`There is no key ${key}`);
    value.set([(value[0] ?? 0) ^ 1]);
  }

  async function startThreeMembers(): Promise<[StoreCluster, StoreMachine, StoreMachine, StoreMachine]> {
    cluster = await createCluster(3, 1, { corruptionCheckIntervalMs: 10_000 });
    for (let at = 0; at < 50; at++) await cluster.wait(put(cluster.leader().store, `k${at}`, "1"));
    const leader = cluster.leader();
    const [second, third] = cluster.followers();
    if (second === undefined || third === undefined) throw new Error("expected followers");
    return [cluster, leader, second, third];
  }

  test("blocks writes until a member with corrupt memory is replaced", async () => {
    for (const at of [1, 2]) {
      const [testCluster, leader, ...followers] = await startThreeMembers();
      const victim = [leader, ...followers][at - 1];
      if (victim === undefined) throw new Error("expected three nodes");
      await flipBit(victim, "k7");
      const { memberId } = victim.store.status();
      await testCluster.until(allMembersReport(`CORRUPT ${memberId}`), 30_000);
      const text = await tryWrite(leader.store);
      expect(text).toStartWith("Corrupt: ");
      expect(text).toContain(`wherry member remove ${memberId.toString(16)}`);
      expect(await tryWrite(victim.store)).toBe(text);

      await testCluster.wait(
        followers[1]?.store.memberRemove(memberId) ?? Promise.reject(new Error("expected two followers")),
      );
      victim.kill();
      const replacement = await testCluster.addMachine();
      testCluster.machines.splice(testCluster.machines.indexOf(victim), 1);
      await testCluster.join(replacement);
      expect(await tryWrite(testCluster.leader().store)).toBe("none");
      const { revision } = testCluster.leader().store.status();
      await testCluster.clock.advance(30_000);
      expect(alarms()).toEqual(["", "", ""]);
      const hashes = await testCluster.wait(
        Promise.all(testCluster.machines.map(({ store }) => store.hashKv(revision))),
      );
      expect(new Set(hashes.map(({ hash }) => hash)).size).toBe(1);
      await testCluster.close();
    }
  });

  test("clears the alarm after a restart if the member's disk is intact", async () => {
    const [testCluster, , victim] = await startThreeMembers();
    await flipBit(victim, "k7");
    await testCluster.until(allMembersReport(`CORRUPT ${victim.store.status().memberId}`), 30_000);
    victim.kill();
    await testCluster.wait(victim.start());
    await testCluster.wait(victim.store.ready);
    await testCluster.until(allMembersReport(""), 30_000);
    expect(await tryWrite(victim.store)).toBe("none");
  });

  test("identifies the faulty member only once a third member is available", async () => {
    const [testCluster, , victim, offline] = await startThreeMembers();
    const { memberId } = victim.store.status();
    offline.kill();
    testCluster.machines.splice(testCluster.machines.indexOf(offline), 1);
    await flipBit(victim, "k7");
    await testCluster.until(allMembersReport("CORRUPT 0"), 30_000);
    expect(await tryWrite(victim.store)).toContain("not known which member is wrong");
    testCluster.machines.push(offline);
    await testCluster.wait(offline.start());
    await testCluster.until(allMembersReport(`CORRUPT ${memberId}`), 60_000);
  });

  test("raises no false alarm when a member lags, compacts late, or joins from a snapshot", async () => {
    cluster = await createCluster(2, 1, { corruptionCheckIntervalMs: 300, snapshotBytes: 20_000 });
    cluster.network.setLatency("n1", "n2", [1, 400]);
    const leader = cluster.leader();
    const hashCount = startCountingHashes();
    for (let at = 0; at < 400; at++) {
      await cluster.wait(put(leader.store, `k${at % 7}`, "x".repeat(100)));
      if (at % 20 === 19) await cluster.wait(leader.store.compact(leader.store.status().revision - 10));
    }
    cluster.network.heal();
    await cluster.join(await cluster.addMachine());
    await cluster.wait(put(leader.store, "a", "1"));
    await cluster.clock.advance(5000);
    expect(alarms()).toEqual(["", "", ""]);
    expect(hashCount()).toBeGreaterThan(5);
  });

  test("does not run while nothing is written", async () => {
    const [testCluster] = await startThreeMembers();
    const hashCount = startCountingHashes();
    await testCluster.clock.advance(60_000);
    const before = hashCount();
    await testCluster.clock.advance(60 * 60_000);
    expect(hashCount()).toBe(before);
    await testCluster.wait(put(testCluster.leader().store, "a", "2"));
    await testCluster.clock.advance(60_000);
    expect(hashCount()).toBe(before + 3);
  });
});
