import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { StoreCluster } from "../../sim/store_cluster.ts";
import type { StoreError } from "../store.ts";
import { bytes, createCluster, get, idOf, put } from "./members.test_support.ts";

setDefaultTimeout(60_000);

describe("membership changes", () => {
  let cluster: StoreCluster | undefined;
  afterEach(async () => {
    await cluster?.close();
    cluster = undefined;
  });

  test("a learner's promotion survives a power cut, so the promoted member can form a quorum with one other voter", async () => {
    for (let seed = 1; seed <= 5; seed++) {
      cluster = await createCluster(3, seed);
      await cluster.until(
        () => cluster?.machines.every(({ store }) => store.members().every(({ role }) => role === "voter")) ?? false,
      );
      await cluster.clock.advance(10);
      const [first, second, third] = cluster.machines;
      if (!first || !second || !third) throw new Error("three machines are expected");
      for (const machine of cluster.machines) machine.cutPower();
      // Restart the member that was promoted last, and one of the other two.
      const otherVoter = seed % 2 === 0 ? first : second;
      for (const machine of [otherVoter, third]) await cluster.wait(machine.start());
      await cluster.wait(put(otherVoter.store, "a", "1"));
      await cluster.close();
    }
  });

  test("a follower that removes itself gets a response", async () => {
    for (let seed = 1; seed <= 7; seed++) {
      cluster = await createCluster(3, seed);
      const leader = cluster.leader();
      const [removedMember] = cluster.followers();
      if (removedMember === undefined) throw new Error("expected followers");
      const startMs = cluster.clock.monotonicMs();
      await cluster.wait(removedMember.store.memberRemove(removedMember.store.status().memberId));
      expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(2000);
      expect(leader.store.members().map(({ name }) => name)).not.toContain(removedMember.name);
      await cluster.close();
    }
  });

  test("the only member cannot be removed, and still restarts after the attempt", async () => {
    cluster = await createCluster(1);
    const [onlyMember] = cluster.machines;
    if (onlyMember === undefined) throw new Error("expected one node");
    const errorCode = onlyMember.store.memberRemove(onlyMember.store.status().memberId).catch((error) => error.code);
    expect(await cluster.wait(errorCode)).toBe("InvalidArgument");
    await cluster.wait(put(onlyMember.store, "a", "1"));
    await cluster.wait(put(onlyMember.store, "a", "2"));
    onlyMember.kill();
    await cluster.wait(onlyMember.start());
    expect(await cluster.wait(get(onlyMember.store, "a"))).toBe("2");
  });

  test("the last member restarts alone after the other member is removed", async () => {
    cluster = await createCluster(2);
    const leader = cluster.leader();
    const [other] = cluster.followers();
    if (other === undefined) throw new Error("expected two nodes");
    await cluster.wait(leader.store.memberRemove(other.store.status().memberId));
    other.kill();
    await cluster.wait(put(leader.store, "a", "1"));
    await cluster.wait(put(leader.store, "a", "2"));
    leader.kill();
    await cluster.wait(leader.start());
    expect(await cluster.wait(get(leader.store, "a"))).toBe("2");
  });

  test("a newly elected leader can remove its dead predecessor", async () => {
    cluster = await createCluster(3);
    const removedMember = cluster.leader();
    const [newLeader] = cluster.followers();
    if (newLeader === undefined) throw new Error("expected followers");
    await cluster.wait(removedMember.store.moveLeader(newLeader.store.status().memberId));
    removedMember.kill();
    await cluster.wait(newLeader.store.memberRemove(idOf(newLeader.store, removedMember.name)));
    expect(newLeader.store.members().length).toBe(2);
  });

  for (const howRemoved of ["by itself", "by another member", "while it was offline"])
    test(`a member that was removed ${howRemoved} detects it, even after a restart`, async () => {
      cluster = await createCluster(3);
      const leader = cluster.leader();
      const [removedMember, other] = cluster.followers();
      if (removedMember === undefined || other === undefined) throw new Error("expected two followers");
      const id = idOf(leader.store, removedMember.name);
      expect(removedMember.store.appearsRemoved()).toBe(false);
      if (howRemoved === "while it was offline") removedMember.kill();
      await cluster.wait((howRemoved === "by itself" ? removedMember : leader).store.memberRemove(id));
      if (howRemoved !== "while it was offline") {
        await cluster.until(() => removedMember.store.appearsRemoved());
        removedMember.kill();
      }
      await cluster.clock.advance(2000);
      // Being rejected by a single peer does not prove that the member was removed, because that peer's member list may
      // be out of date.
      if (howRemoved === "while it was offline") {
        other.kill();
        await cluster.wait(removedMember.start());
        await cluster.clock.advance(20_000);
        expect(removedMember.store.appearsRemoved()).toBe(false);
        await cluster.wait(other.start());
      } else await cluster.wait(removedMember.start());
      await cluster.until(() => removedMember.store.appearsRemoved());
      expect(leader.store.appearsRemoved()).toBe(false);

      // The error must not suggest --recover, which would create a second cluster beside the healthy one.
      await cluster.clock.advance(10_000);
      const error = await cluster.wait(removedMember.store.range({ key: new Uint8Array([0]) }).catch(String));
      expect(error).toContain("it has probably been removed from the cluster");
      expect(error).not.toContain("--recover");
    });

  for (const [catchUpSource, snapshotBytes] of [
    ["the log", 1_000_000],
    ["a snapshot", 2000],
  ] as const)
    test(`a new member that catches up from ${catchUpSource} does not mistake an old member list for its removal`, async () => {
      cluster = await createCluster(2, 1, { snapshotBytes });
      const { store } = cluster.leader();
      for (let at = 0; at < 100; at++) await cluster.wait(put(store, `k${at}`, "x".repeat(20_000)));
      const newcomer = await cluster.addMachine();
      await cluster.wait(cluster.restart(newcomer));
      let wasMissingFromOwnList = false;
      await cluster.until(() => {
        expect(newcomer.store.appearsRemoved()).toBe(false);
        const names = newcomer.store.members().map(({ name }) => name);
        wasMissingFromOwnList ||= names.length > 0 && !names.includes(newcomer.name);
        return names.includes(newcomer.name);
      });
      expect(wasMissingFromOwnList).toBe(true);
    });

  test("a member rejoins if the cluster re-adds its key under a new ID", async () => {
    cluster = await createCluster(3);
    const readdedMember = cluster.leader();
    const [follower] = cluster.followers();
    if (follower === undefined) throw new Error("expected followers");
    const { publicKeySha256: publicKey } = readdedMember.identity;
    const member = { name: readdedMember.name, publicKey, peerAddresses: [readdedMember.peerAddress], clientUrls: [] };
    await cluster.wait(follower.store.memberAdd({ ...member, role: "learner" }));
    await cluster.until(() => {
      if (readdedMember.isUp) expect(readdedMember.store.appearsRemoved()).toBe(false);
      return readdedMember.failure !== undefined;
    });
    expect(readdedMember.failure?.message).toContain("it is rejoining the cluster");
  });

  test('a follower\'s self-removal does not fail with "no such member" if the leader crashes', async () => {
    for (let seed = 1; seed <= 10; seed++) {
      cluster = await createCluster(3, seed);
      const leader = cluster.leader();
      const [follower] = cluster.followers();
      if (follower === undefined) throw new Error("expected followers");
      const { memberId } = follower.store.status();
      const removal = follower.store.memberRemove(memberId).then(
        () => "done",
        (error: StoreError) => error.code,
      );
      await cluster.clock.advance(seed / 4);
      leader.kill();
      await cluster.wait(leader.start());
      // The peers disconnect the removed follower, so it may not receive the result.
      expect(["done", "Unavailable"]).toContain(await cluster.wait(removal));
      await cluster.wait(leader.store.range({ key: bytes("a") }));
      expect(leader.store.members().map(({ id }) => id)).not.toContain(memberId);
      await cluster.close();
    }
  });

  test("removing an unknown member fails", async () => {
    cluster = await createCluster(3);
    const [follower] = cluster.followers();
    const errorMessage = follower?.store.memberRemove(77n).catch(String);
    expect(await cluster.wait(errorMessage ?? Promise.resolve())).toMatch(
      /^StoreError: Cannot remove member 0*4d: no such member/,
    );
  });

  test("a member is removed, and a new one replaces it", async () => {
    cluster = await createCluster(3);
    const leader = cluster.leader();
    const [removedMember] = cluster.followers();
    if (removedMember === undefined) throw new Error("expected followers");
    removedMember.kill();
    await cluster.wait(leader.store.memberRemove(idOf(leader.store, removedMember.name)));
    expect(leader.store.members().length).toBe(2);
    const newMachine = await cluster.addMachine();
    await cluster.join(newMachine);
    await cluster.wait(put(newMachine.store, "a", "1"));
    expect(await cluster.wait(get(leader.store, "a"))).toBe("1");
  });

  test("an unresponsive learner is not promoted, because the cluster would lose quorum", async () => {
    cluster = await createCluster(1);
    const { store } = cluster.leader();
    const newMachine = await cluster.addMachine();
    const { publicKeySha256: publicKey } = newMachine.identity;
    const role = "learner";
    const learner = {
      name: newMachine.name,
      publicKey,
      peerAddresses: [newMachine.peerAddress],
      clientUrls: [],
      role,
    } as const;
    const { id: memberId } = await cluster.wait(store.memberAdd(learner));
    expect(await cluster.wait(store.memberPromote(memberId)).catch(String)).toContain("it is not responding");
    await cluster.wait(put(store, "a", "1"));

    await cluster.wait(newMachine.start({ clusterId: store.status().clusterId, memberId, members: store.members() }));
    await cluster.wait(newMachine.store.ready);
    newMachine.kill();
    await cluster.clock.advance(2000);
    expect(await cluster.wait(store.memberPromote(memberId)).catch(String)).toContain("it is not responding");
    await cluster.wait(newMachine.start());
    await cluster.wait(store.memberPromote(memberId));
    await cluster.wait(put(newMachine.store, "a", "2"));
  });

  test("a restarted member accepts a leader that joined during its downtime", async () => {
    cluster = await createCluster(3);
    const leader = cluster.leader();
    const [offline] = cluster.followers();
    if (offline === undefined) throw new Error("expected followers");
    offline.kill();
    const newMachine = await cluster.addMachine();
    await cluster.join(newMachine);
    await cluster.wait(leader.store.moveLeader(newMachine.store.status().memberId));
    await cluster.wait(offline.start());
    await cluster.until(() => offline.store.members().length === 4);
    await cluster.wait(put(offline.store, "a", "1"));
    expect(newMachine.store.status().isLeader).toBe(true);
  });

  test("a removal is rejected if too few remaining members respond, even if they are connected", async () => {
    cluster = await createCluster(3);
    const leader = cluster.leader();
    const [silent, removedMember] = cluster.followers();
    if (silent === undefined || removedMember === undefined) throw new Error("expected two followers");
    silent.pause();
    await cluster.clock.advance(2000);
    expect(leader.store.connections().every(({ connected }) => connected)).toBe(true);
    const removeMember = () => leader.store.memberRemove(idOf(leader.store, removedMember.name));
    expect(await cluster.wait(removeMember()).catch(String)).toContain(
      "only 1 of the 2 remaining members can be reached, which is not a quorum",
    );
    silent.resume();
    await cluster.clock.advance(2000);
    await cluster.wait(removeMember());
    await cluster.wait(put(silent.store, "a", "1"));
  });
});
