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
  readonly witnessHost: WitnessMachine;
}

describe("two data members and a witness", () => {
  let cluster: StoreCluster | undefined;
  afterEach(async () => {
    await cluster?.close();
    cluster = undefined;
  });

  async function startClusterWithWitness(seed = 1): Promise<ClusterWithWitness> {
    cluster = await createCluster(2, seed, { requestTimeoutMs: 5000 });
    const witnessHost = await cluster.addWitness();
    const { clock } = cluster;
    await cluster.until(() => witnessHost.witness.connections().filter(({ connected }) => connected).length === 2);
    // Wait until the witness has responded to the leader.
    await clock.advance(3000);
    const leader = cluster.leader();
    const [follower] = cluster.followers();
    if (follower === undefined) throw new Error("expected two members");
    return { cluster, leader, follower, witnessHost };
  }

  const errorCode = (cluster: StoreCluster, promise: Promise<unknown>) =>
    cluster.wait(
      promise.then(
        () => "no error",
        (error: unknown) => (error instanceof StoreError ? error.code : String(error)),
      ),
    );

  test("the witness writes nothing while both members are healthy", async () => {
    const { cluster, leader, follower, witnessHost } = await startClusterWithWitness();
    const before = [witnessHost.disk.operationCount, witnessHost.disk.bytesWritten];
    for (let count = 0; count < 200; count++)
      await cluster.wait(put(count % 2 ? leader.store : follower.store, "a", "1"));
    await cluster.clock.advance(60_000);
    expect([witnessHost.disk.operationCount, witnessHost.disk.bytesWritten]).toEqual(before);
    expect(witnessHost.witness.record).toMatchObject({ lastTerm: 0, lastIndex: 0 });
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
    const { cluster, leader, follower, witnessHost } = await startClusterWithWitness();
    follower.kill();
    await cluster.wait(put(leader.store, "a", "1"));
    expect(witnessHost.witness.record.lastIndex).toBeGreaterThan(0);
    await cluster.wait(follower.start());
    await cluster.until(() => follower.store.status().revision === leader.store.status().revision);
    await cluster.clock.advance(5000);
    witnessHost.kill();
    await cluster.wait(put(leader.store, "a", "2"));
    expect(await cluster.wait(get(follower.store, "a"))).toBe("2");
  });

  test("a member is not elected if it lacks entries acknowledged by the witness", async () => {
    for (let seed = 1; seed <= 10; seed++) {
      const { cluster, leader: first, follower: second, witnessHost } = await startClusterWithWitness(seed);
      await cluster.wait(put(first.store, "a", "1"));
      first.kill();
      await cluster.until(() => second.store.status().isLeader);
      for (let count = 2; count <= 20; count++) await cluster.wait(put(second.store, "a", String(count)));
      // The last log index that the witness acknowledged must survive a power cut.
      witnessHost.cutPower();
      await cluster.wait(witnessHost.start());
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
    const { cluster, leader, follower, witnessHost } = await startClusterWithWitness();
    const oldMemberId = witnessHost.witness.memberId;
    follower.kill();
    await cluster.wait(put(leader.store, "a", "1"));
    witnessHost.kill();
    for (const copyOffset of [0, secondCopyOffset])
      witnessHost.disk.flipBit(witnessFilePath("/witness"), copyOffset + 30, 1);
    const restarting = witnessHost.start();
    restarting.catch(() => undefined);
    await cluster.clock.advance(20_000);
    // The witness cannot rejoin while the follower is down. Re-adding it under a new ID is a membership change, which
    // needs a quorum. The witness cannot be part of that quorum, because it has forgotten its earlier votes and
    // acknowledgements.
    expect(witnessHost.isUp).toBe(false);
    await cluster.wait(follower.start());
    await cluster.wait(restarting);
    expect(witnessHost.witness.memberId).not.toBe(oldMemberId);
    expect(witnessHost.witness.record.lastIndex).toBe(0);
    await cluster.clock.advance(5000);
    const killedLeader = cluster.leader();
    killedLeader.kill();
    const survivor = killedLeader === leader ? follower : leader;
    await cluster.until(() => survivor.store.status().isLeader);
    expect(await cluster.wait(get(survivor.store, "a"))).toBe("1");
  });

  test("a witness tracks the member list and reports its new address after a restart", async () => {
    const { cluster, leader, follower, witnessHost } = await startClusterWithWitness();
    const third = await cluster.addMachine();
    await cluster.join(third);
    await cluster.until(() => witnessHost.witness.members().length === 4);
    witnessHost.kill();
    witnessHost.host.addresses = ["192.0.2.200"];
    await cluster.wait(witnessHost.start());
    await cluster.until(() =>
      leader.store.members().some(({ peerAddresses }) => peerAddresses.includes("192.0.2.200:2380")),
    );
    await cluster.wait(leader.store.memberRemove(third.store.status().memberId));
    await cluster.until(() => witnessHost.witness.members().length === 3);
    follower.kill();
    await cluster.wait(put(leader.store, "a", "1"));
  });

  test("a witness does not conclude that it was removed when a new member sends an empty member list", async () => {
    const { cluster, leader, follower, witnessHost } = await startClusterWithWitness();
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
    await cluster.until(() => witnessHost.witness.members().length === 4);
    for (const machine of [leader, follower, witnessHost]) machine.kill();
    // The newcomer cannot catch up while both data members are down, so the member list in its store stays empty.
    await cluster.wait(newcomer.start({ clusterId, memberId, members }));
    await cluster.wait(witnessHost.start());
    await cluster.until(() => newcomer.store.connections().some(({ connected }) => connected));
    await cluster.clock.advance(1000);
    expect(witnessHost.failure).toBeUndefined();
    expect(witnessHost.isUp).toBe(true);
  });

  test("a removed witness stops, and the two members continue", async () => {
    const { cluster, leader, follower, witnessHost } = await startClusterWithWitness();
    await cluster.wait(leader.store.memberRemove(witnessHost.witness.memberId));
    await cluster.until(() => witnessHost.failure !== undefined);
    expect(witnessHost.failure?.message).toContain("was removed from the cluster");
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
    const { cluster: clusterWithWitness, witnessHost } = await startClusterWithWitness();
    expect(await add("k2", "witness")).toBe("InvalidArgument");
    expect(await add(witnessHost.identity.publicKeySha256, "learner")).toBe("InvalidArgument");
    expect(await add(clusterWithWitness.machines[1]?.identity.publicKeySha256 ?? "", "witness")).toBe(
      "InvalidArgument",
    );
  });

  test("re-adding a witness with the same key gives it a new ID", async () => {
    const { cluster, leader, follower, witnessHost } = await startClusterWithWitness();
    const oldMemberId = witnessHost.witness.memberId;
    const { publicKeySha256: publicKey } = witnessHost.identity;
    const request = {
      name: "w",
      publicKey,
      peerAddresses: [witnessHost.peerAddress],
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
    await cluster.until(() => witnessHost.failure !== undefined);
    await cluster.until(() => {
      if (!witnessHost.isRunning) witnessHost.start().catch(() => undefined);
      return witnessHost.isUp && leader.store.members().some((member) => member.id === witnessHost.witness.memberId);
    });
    expect(witnessHost.witness.memberId).not.toBe(oldMemberId);
  });
});
