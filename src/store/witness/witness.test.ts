import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { StoreCluster, StoreMachine, WitnessMachine } from "../../sim/store_cluster.ts";
import { createCluster } from "../membership/members.test_support.ts";
import { type Store, StoreError } from "../store.ts";
import { secondCopyOffset, witnessFilePath } from "./record_file.ts";

setDefaultTimeout(60_000);

const bytes = (text: string) => new TextEncoder().encode(text);
const text = (value: Uint8Array | undefined) => (value === undefined ? undefined : new TextDecoder().decode(value));
const put = (store: Store, key: string, value: string) =>
  store.txn({ compare: [], success: [{ type: "put", key: bytes(key), value: bytes(value) }], failure: [] });
const get = async (store: Store, key: string) => text((await store.range({ key: bytes(key) })).kvs[0]?.value);

interface ClusterWithWitness {
  readonly cluster: StoreCluster;
  readonly leader: StoreMachine;
  readonly follower: StoreMachine;
  /**
   * The host that runs the witness, a member that votes but stores no data. The witness's `record` is its durable Raft
   * state.
   */
  readonly witness: WitnessMachine;
}

describe("two data members and a witness", () => {
  let cluster: StoreCluster | undefined;
  afterEach(async () => {
    await cluster?.close();
    cluster = undefined;
  });

  async function startClusterWithWitness(seed = 1): Promise<ClusterWithWitness> {
    cluster = await createCluster(2, seed, { requestTimeoutMs: 5000 });
    const witness = await cluster.addWitness();
    const { clock } = cluster;
    await cluster.until(() => witness.witness.connections().filter(({ connected }) => connected).length === 2);
    // Wait until the witness has responded to the leader.
    await clock.advance(3000);
    const leader = cluster.leader();
    const [follower] = cluster.followers();
    if (follower === undefined) throw new Error("expected two members");
    return { cluster, leader, follower, witness };
  }

  const errorCode = (cluster: StoreCluster, promise: Promise<unknown>) =>
    cluster.wait(
      promise.then(
        () => "no error",
        (error: unknown) => (error instanceof StoreError ? error.code : String(error)),
      ),
    );

  test("the witness writes nothing while both members are healthy", async () => {
    const { cluster, leader, follower, witness } = await startClusterWithWitness();
    const before = [witness.disk.operationCount, witness.disk.bytesWritten];
    for (let count = 0; count < 200; count++)
      await cluster.wait(put(count % 2 ? leader.store : follower.store, "a", "1"));
    await cluster.clock.advance(60_000);
    expect([witness.disk.operationCount, witness.disk.bytesWritten]).toEqual(before);
    expect(witness.witness.record).toMatchObject({ lastTerm: 0, lastIndex: 0 });
    expect(
      leader.store
        .members()
        .map(({ role }) => role)
        .sort(),
    ).toEqual(["voter", "voter", "witness"]);
  });

  for (const [fault, limitMs] of [
    ["kill", 1500],
    ["cutPower", 8000],
  ] as const)
    test(`if the leader is lost (${fault}), the follower continues with the witness`, async () => {
      for (let seed = 1; seed <= 10; seed++) {
        const { cluster, leader, follower } = await startClusterWithWitness(seed);
        await cluster.wait(put(leader.store, "a", "1"));
        const startMs = cluster.clock.monotonicMs();
        leader[fault]();
        const writeUntilDone = async (): Promise<void> => {
          try {
            await cluster.wait(put(follower.store, "a", "2"));
          } catch {
            await writeUntilDone();
          }
        };
        await writeUntilDone();
        expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(limitMs);
        expect(await cluster.wait(get(follower.store, "a"))).toBe("2");
        await cluster.close();
      }
    });

  test("if the follower or the witness is lost, the leader continues", async () => {
    const { cluster, leader, follower, witness } = await startClusterWithWitness();
    follower.kill();
    await cluster.wait(put(leader.store, "a", "1"));
    expect(witness.witness.record.lastIndex).toBeGreaterThan(0);
    await cluster.wait(follower.start());
    await cluster.until(() => follower.store.status().revision === leader.store.status().revision);
    await cluster.clock.advance(5000);
    witness.kill();
    await cluster.wait(put(leader.store, "a", "2"));
    expect(await cluster.wait(get(follower.store, "a"))).toBe("2");
  });

  test("a member is not elected if it lacks entries acknowledged by the witness", async () => {
    for (let seed = 1; seed <= 10; seed++) {
      const { cluster, leader: first, follower: second, witness } = await startClusterWithWitness(seed);
      await cluster.wait(put(first.store, "a", "1"));
      first.kill();
      await cluster.until(() => second.store.status().isLeader);
      for (let count = 2; count <= 20; count++) await cluster.wait(put(second.store, "a", String(count)));
      // The last log index that the witness acknowledged must survive a power cut.
      witness.cutPower();
      await cluster.wait(witness.start());
      second.kill();
      await cluster.wait(first.start());
      await cluster.until(() => first.store.connections().some(({ connected }) => connected));
      // The first member and the witness are a majority, but the first member lacks committed entries.
      await cluster.clock.advance(30_000);
      expect(first.store.status().isLeader).toBe(false);
      expect(await errorCode(cluster, put(first.store, "a", "lost"))).toBe("Unavailable");
      await cluster.wait(second.start());
      await cluster.wait(second.store.ready);
      expect(await cluster.wait(get(first.store, "a"))).toBe("20");
      await cluster.wait(put(first.store, "a", "21"));
      // Both members have all the data now, so either may fail.
      await cluster.clock.advance(5000);
      second.kill();
      await cluster.until(() => first.store.status().isLeader);
      expect(await cluster.wait(get(first.store, "a"))).toBe("21");
      await cluster.close();
    }
  });

  test("a witness rejoins with a new ID after losing its record", async () => {
    const { cluster, leader, follower, witness } = await startClusterWithWitness();
    const oldMemberId = witness.witness.memberId;
    follower.kill();
    await cluster.wait(put(leader.store, "a", "1"));
    witness.kill();
    for (const copyOffset of [0, secondCopyOffset])
      witness.disk.flipBit(witnessFilePath("/witness"), copyOffset + 30, 1);
    const restarting = witness.start();
    restarting.catch(() => undefined);
    await cluster.clock.advance(20_000);
    // The witness cannot rejoin while the follower is down. Re-adding it under a new ID is a membership change, which
    // needs a quorum. The witness cannot be part of that quorum, because it has forgotten its earlier votes and
    // acknowledgements.
    expect(witness.isUp).toBe(false);
    await cluster.wait(follower.start());
    await cluster.wait(restarting);
    expect(witness.witness.memberId).not.toBe(oldMemberId);
    expect(witness.witness.record.lastIndex).toBe(0);
    await cluster.clock.advance(5000);
    const killedLeader = cluster.leader();
    killedLeader.kill();
    const survivor = killedLeader === leader ? follower : leader;
    await cluster.until(() => survivor.store.status().isLeader);
    expect(await cluster.wait(get(survivor.store, "a"))).toBe("1");
  });

  test("a witness tracks the member list and reports its new address after a restart", async () => {
    const { cluster, leader, follower, witness } = await startClusterWithWitness();
    const third = await cluster.addMachine();
    await cluster.join(third);
    await cluster.until(() => witness.witness.members().length === 4);
    witness.kill();
    witness.host.addresses = ["192.0.2.200"];
    await cluster.wait(witness.start());
    await cluster.until(() =>
      leader.store.members().some(({ peerAddresses }) => peerAddresses.includes("192.0.2.200:2380")),
    );
    await cluster.wait(leader.store.memberRemove(third.store.status().memberId));
    await cluster.until(() => witness.witness.members().length === 3);
    follower.kill();
    await cluster.wait(put(leader.store, "a", "1"));
  });

  test("a witness does not conclude that it was removed when a new member sends an empty member list", async () => {
    const { cluster, leader, follower, witness } = await startClusterWithWitness();
    const newcomer = await cluster.addMachine();
    const { clusterId } = leader.store.status();
    const { id: memberId } = await cluster.wait(
      leader.store.memberAdd({
        name: newcomer.name,
        publicKey: newcomer.identity.publicKeySha256,
        peerAddresses: [newcomer.peerAddress],
        clientUrls: [],
        role: "learner",
      }),
    );
    const members = leader.store.members();
    await cluster.until(() => witness.witness.members().length === 4);
    for (const machine of [leader, follower, witness]) machine.kill();
    // The newcomer cannot catch up while both data members are down, so the member list in its store stays empty.
    await cluster.wait(newcomer.start({ clusterId, memberId, members }));
    await cluster.wait(witness.start());
    await cluster.until(() => newcomer.store.connections().some(({ connected }) => connected));
    await cluster.clock.advance(1000);
    expect(witness.failure).toBeUndefined();
    expect(witness.isUp).toBe(true);
  });

  test("a removed witness stops, and the two members continue", async () => {
    const { cluster, leader, follower, witness } = await startClusterWithWitness();
    await cluster.wait(leader.store.memberRemove(witness.witness.memberId));
    await cluster.until(() => witness.failure !== undefined);
    expect(witness.failure?.message).toContain("was removed from the cluster");
    await cluster.wait(put(leader.store, "a", "1"));
    follower.kill();
    expect(await errorCode(cluster, put(leader.store, "a", "2"))).toBe("Unavailable");
  });

  test("removing the leader waits until the follower has the newest data", async () => {
    const { cluster, leader, follower } = await startClusterWithWitness();
    follower.disk.syncMs = [60_000, 60_000];
    await cluster.wait(put(leader.store, "a", "1"));
    const { memberId } = leader.store.status();
    const removal = leader.store.memberRemove(memberId).catch(() => undefined);
    await cluster.clock.advance(1000);
    follower.cutPower();
    follower.disk.syncMs = [0, 0];
    await cluster.wait(Promise.all([removal, follower.start()]));
    await cluster.until(() => follower.store.members().every(({ id }) => id !== memberId));
    leader.kill();
    await cluster.until(() => follower.store.status().isLeader);
    expect(await cluster.wait(get(follower.store, "a"))).toBe("1");
  });

  test("rejects a second witness, a witness in a single-member cluster, and role changes", async () => {
    cluster = await createCluster(1);
    const add = (publicKey: string, role: "witness" | "learner") => {
      const [machine] = cluster?.machines ?? [];
      if (machine === undefined || cluster === undefined) throw new Error("expected one node");
      const member = { name: publicKey, publicKey, peerAddresses: ["192.0.2.66:2380"], clientUrls: [], role };
      return errorCode(cluster, machine.store.memberAdd(member));
    };
    expect(await add("k1", "witness")).toBe("InvalidArgument");
    await cluster.close();
    const { cluster: clusterWithWitness, witness } = await startClusterWithWitness();
    expect(await add("k2", "witness")).toBe("InvalidArgument");
    expect(await add(witness.identity.publicKeySha256, "learner")).toBe("InvalidArgument");
    expect(await add(clusterWithWitness.machines[1]?.identity.publicKeySha256 ?? "", "witness")).toBe(
      "InvalidArgument",
    );
  });

  test("re-adding a witness with the same key gives it a new ID", async () => {
    const { cluster, leader, follower, witness } = await startClusterWithWitness();
    const oldMemberId = witness.witness.memberId;
    const { publicKeySha256: publicKey } = witness.identity;
    const request = {
      name: "w",
      publicKey,
      peerAddresses: [witness.peerAddress],
      clientUrls: [],
      role: "witness" as const,
    };
    follower.kill();
    expect(await errorCode(cluster, leader.store.memberAdd(request))).toBe("Unavailable");
    await cluster.wait(follower.start());
    await cluster.wait(follower.store.ready);
    await cluster.clock.advance(3000);
    const { id } = await cluster.wait(cluster.leader().store.memberAdd(request));
    expect(id).not.toBe(oldMemberId);
    const witnesses = leader.store.members().filter(({ role }) => role === "witness");
    expect(witnesses.map((member) => member.id)).toEqual([id]);
    // The old process notices that its ID is obsolete, and rejoins when it is restarted.
    await cluster.until(() => witness.failure !== undefined);
    await cluster.until(() => {
      if (!witness.isRunning) witness.start().catch(() => undefined);
      return witness.isUp && leader.store.members().some((member) => member.id === witness.witness.memberId);
    });
    expect(witness.witness.memberId).not.toBe(oldMemberId);
  });
});

describe("two data members and a witness that is only a shared compare-and-swap register", () => {
  let cluster: StoreCluster | undefined;
  afterEach(async () => {
    await cluster?.close();
    cluster = undefined;
  });

  test("the cluster survives the loss of either member", async () => {
    for (let seed = 1; seed <= 10; seed++) {
      cluster = await createCluster(2, seed, { requestTimeoutMs: 5000 });
      // This witness has no process. Its Raft state is a register, a compare-and-swap value that both members access.
      await cluster.addRegisterWitness();
      await cluster.clock.advance(5000);
      const [first, second] = [cluster.leader(), cluster.followers()[0]];
      if (second === undefined) throw new Error("expected two members");
      for (let count = 0; count < 20; count++) await cluster.wait(put(first.store, "a", String(count)));
      await cluster.clock.advance(20_000);
      expect(cluster.simulatedRegisters.swapCount).toBe(0);
      first.kill();
      await cluster.until(() => second.store.status().isLeader);
      await cluster.wait(put(second.store, "a", "without the first"));
      expect(cluster.simulatedRegisters.swapCount).toBeGreaterThan(0);
      // The log index stored in the register prevents the election of the first member, which lacks entries.
      second.kill();
      await cluster.wait(first.start());
      await cluster.clock.advance(20_000);
      expect(first.store.status().isLeader).toBe(false);
      await cluster.wait(second.start());
      await cluster.wait(second.store.ready);
      await cluster.clock.advance(5000);
      second.kill();
      await cluster.until(() => first.store.status().isLeader);
      expect(await cluster.wait(get(first.store, "a"))).toBe("without the first");
      expect(first.store.connections().some(({ connected }) => connected)).toBe(true);
      await cluster.close();
    }
  });
});
