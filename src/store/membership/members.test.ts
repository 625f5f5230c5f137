import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { sleep } from "../../env/clock.ts";
import type { Log } from "../../env/log.ts";
import type { PeerLink } from "../../env/peer_link.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { SeededRandom } from "../../sim/random.ts";
import { StoreCluster } from "../../sim/store_cluster.ts";
import { silentLog } from "../log.test_support.ts";
import { decodeFrame } from "../replication/peer_message.ts";
import type { StoreError } from "../store.ts";
import { bytes, createCluster, get, idOf, put } from "./members.test_support.ts";

setDefaultTimeout(60_000);

describe("a multi-member store", () => {
  let cluster: StoreCluster | undefined;
  afterEach(async () => {
    await cluster?.close();
    cluster = undefined;
  });

  test("a write through any of three members is visible on all of them", async () => {
    cluster = await createCluster(3);
    const [first, second, third] = cluster.machines;
    if (!first || !second || !third) throw new Error("three machines are expected");
    await cluster.wait(put(first.store, "a", "1"));
    await cluster.wait(put(second.store, "b", "2"));
    for (const { store } of cluster.machines) {
      expect(await cluster.wait(get(store, "a"))).toBe("1");
      expect(await cluster.wait(get(store, "b"))).toBe("2");
      expect(store.members().map(({ role }) => role)).toEqual(["voter", "voter", "voter"]);
    }
  });

  test("writes continue after the leader is killed", async () => {
    cluster = await createCluster(3);
    const leader = cluster.leader();
    await cluster.wait(put(leader.store, "a", "1"));
    leader.kill();
    const other = cluster.machines.find(({ isUp }) => isUp);
    if (other === undefined) throw new Error("two machines are left");
    await cluster.wait(put(other.store, "a", "2"));
    await cluster.wait(leader.start());
    expect(await cluster.wait(get(leader.store, "a"))).toBe("2");
  });

  test("elects a new leader within one second if the leader is killed, and within seven seconds if it is unreachable", async () => {
    for (let seed = 1; seed <= 10; seed++)
      for (const [fault, limitMs] of [
        ["kill", 1000],
        ["cutPower", 7000],
      ] as const) {
        cluster = await createCluster(3, seed);
        await cluster.clock.advance(2000);
        const leader = cluster.leader();
        const other = cluster.followers()[0];
        if (other === undefined) throw new Error("expected followers");
        const startMs = cluster.clock.monotonicMs();
        leader[fault]();
        await cluster.wait(put(other.store, "a", "2"));
        expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(limitMs);
        await cluster.close();
      }
  });

  test("requests fail immediately if the cluster has been leaderless for longer than a normal election", async () => {
    cluster = await createCluster(3);
    const { clock } = cluster;
    const [survivor, ...others] = cluster.machines;
    if (survivor === undefined) throw new Error("expected three nodes");
    for (const other of others) other.kill();
    await clock.advance(3000);
    const pendingWrite = put(survivor.store, "a", "1");
    await clock.advance(5000);
    const startMs = clock.monotonicMs();
    const { store } = survivor;
    for (const request of [() => put(store, "b", "1"), () => get(store, "a"), () => store.leaseKeepAlive(1n)])
      await expect(cluster.wait<unknown>(request())).rejects.toThrow(
        /^There has been no leader for \d s, .*: 1 of 3 voting members is reachable, and quorum requires 2. Unreachable: (n\d \(8 s\)(, )?){2}\. .*--recover majority/,
      );
    expect(clock.monotonicMs()).toBe(startMs);
    expect(await cluster.wait(get(store, "a", /* serializable */ true))).toBeUndefined();

    for (const other of others) await cluster.wait(other.start());
    await cluster.wait(pendingWrite);
    expect(await cluster.wait(get(store, "a"))).toBe("1");
  });

  test("a request made just as the leader is lost waits for the next leader", async () => {
    cluster = new StoreCluster({ clock: new VirtualClock(), random: new SeededRandom(1), log: silentLog });
    let onDisconnect: (name: string) => void = () => {};
    await cluster.bootstrap(3, (machine) => {
      machine.wrapLink = (link) => ({
        open: (options, handler) =>
          link.open(options, {
            admits: (key) => handler.admits(key),
            received: (from, frame) => handler.received(from, frame),
            connected: (key) => handler.connected?.(key),
            disconnected: (key) => {
              handler.disconnected?.(key);
              onDisconnect(machine.name);
            },
          }),
      });
    });
    const leader = cluster.leader();
    await cluster.wait(put(leader.store, "a", "1"));
    await cluster.clock.advance(60_000);
    const [follower] = cluster.followers();
    if (follower === undefined) throw new Error("expected followers");
    const pendingRead = new Promise<string | undefined>((resolve, reject) => {
      onDisconnect = (name) => {
        if (name !== follower.name) return;
        onDisconnect = () => {};
        get(follower.store, "a").then(resolve, reject);
      };
    });
    leader.kill();
    expect(await cluster.wait(pendingRead)).toBe("1");
  });

  test("a restarted follower syncs page-cached entries to disk before acknowledging them", async () => {
    for (let seed = 1; seed <= 6; seed++) {
      cluster = await createCluster(3, seed, { snapshotBytes: 2000 });
      const leader = cluster.leader();
      const [follower, offline] = cluster.followers();
      if (follower === undefined || offline === undefined) throw new Error("expected followers");
      // Write enough to trigger a snapshot, which stores the member list. Without that snapshot, the follower would
      // write to disk during its restart. That write could sync the entries by accident and hide the bug.
      for (let at = 0; at < 100; at++) await cluster.wait(put(leader.store, `k${at}`, "1"));
      await cluster.clock.advance(500);
      offline.kill();
      follower.disk.syncMs = [5000, 5000];
      const written = put(leader.store, "a", "1");
      await cluster.clock.advance(500);
      follower.kill();
      follower.disk.syncMs = [0, 0];
      await cluster.wait(follower.start());
      await cluster.wait(written);
      // Both members with the entry lose power, and only the follower returns.
      leader.cutPower();
      follower.cutPower();
      for (const machine of [follower, offline]) await cluster.wait(machine.start());
      await cluster.wait(follower.store.ready);
      expect([seed, await cluster.wait(get(follower.store, "a"))]).toEqual([seed, "1"]);
      await cluster.close();
    }
  });

  test("a forwarded write is applied exactly once if the leader crashes", async () => {
    for (let seed = 1; seed <= 10; seed++) {
      cluster = await createCluster(3, seed);
      const leader = cluster.leader();
      const follower = cluster.followers()[0];
      if (follower === undefined) throw new Error("expected followers");
      const writes = Array.from({ length: 20 }, (_, at) => put(follower.store, `k${at}`, String(at)));
      await cluster.clock.advance(seed / 4);
      leader.kill();
      await cluster.wait(Promise.all(writes));
      const { count } = await cluster.wait(follower.store.range({ key: bytes("k"), end: bytes("l"), countOnly: true }));
      expect(count).toBe(20);
      // Twenty new revisions show that each write was applied exactly once.
      expect(follower.store.status().revision).toBe(21);
      await cluster.close();
    }
  });

  test("forwarded writes succeed even if their total size exceeds the leader's free log space", async () => {
    cluster = await createCluster(3, 1, { segmentBytes: 8192 });
    const [follower] = cluster.followers();
    if (follower === undefined) throw new Error("expected followers");
    const { store } = follower;
    await cluster.wait(Promise.all(Array.from({ length: 40 }, (_, at) => put(store, `k${at}`, "v".repeat(400)))));
    expect((await cluster.wait(store.range({ key: bytes("k"), end: bytes("l"), countOnly: true }))).count).toBe(40);
  });

  test("a restarted follower ignores late rejections of the writes that it sent before the restart", async () => {
    const delayedRejections: (() => void)[] = [];
    let isDelaying = true;
    const delayRejections = (link: PeerLink): PeerLink => ({
      open: async (options, handler) => {
        const network = await link.open(options, {
          ...handler,
          admits: (key) => handler.admits(key),
          received(from, frame) {
            if (decodeFrame(frame).kind === "proposals" && !isDelaying)
              for (const send of delayedRejections.splice(0)) send();
            handler.received(from, frame);
          },
        });
        return {
          get port() {
            return network.port;
          },
          setPeers: (peers) => network.setPeers(peers),
          send(to, frame) {
            if (!isDelaying || decodeFrame(frame).kind !== "proposalRefused") return network.send(to, frame);
            delayedRejections.push(() => network.send(to, frame));
            return true;
          },
          queuedBytes: (to) => network.queuedBytes(to),
          status: () => network.status(),
          close: () => network.close(),
        };
      },
    });
    const options = { clock: new VirtualClock(), random: new SeededRandom(1), log: silentLog };
    cluster = await new StoreCluster({ ...options, store: { segmentBytes: 8192 } }).bootstrap(3, (machine) => {
      machine.wrapLink = delayRejections;
    });
    const leader = cluster.leader();
    const [follower] = cluster.followers();
    if (follower === undefined) throw new Error("expected followers");
    const { term } = leader.store.status();
    leader.disk.capacityBytes = leader.disk.usedBytes();
    for (let at = 0; at < 40; at++) put(follower.store, "a", "v".repeat(1000)).catch(() => undefined);
    await cluster.until(() => delayedRejections.length >= 10);
    follower.kill();
    leader.disk.capacityBytes = Number.POSITIVE_INFINITY;
    await cluster.wait(follower.start());
    await cluster.wait(follower.store.ready);
    // Wait until the leader has noticed the free space.
    await cluster.clock.advance(10_000);
    await cluster.wait(put(leader.store, "a", "v".repeat(1000)));

    isDelaying = false;
    const { revision } = leader.store.status();
    await cluster.wait(Promise.all(Array.from({ length: 40 }, (_, at) => put(follower.store, `k${at}`, "1"))));
    expect(delayedRejections).toEqual([]);
    expect(leader.store.status()).toMatchObject({ term, revision: revision + 40 });
  });

  test("resends a write that was lost when the connection to the leader dropped", async () => {
    let isDroppingProposals = false;
    const dropProposals = (link: PeerLink): PeerLink => ({
      open: async (linkOptions, handler) => {
        const network = await link.open(linkOptions, handler);
        return {
          get port() {
            return network.port;
          },
          setPeers: (peers) => network.setPeers(peers),
          send: (to, frame) =>
            (isDroppingProposals && decodeFrame(frame).kind === "proposals") || network.send(to, frame),
          queuedBytes: (to) => network.queuedBytes(to),
          status: () => network.status(),
          close: () => network.close(),
        };
      },
    });
    const options = { clock: new VirtualClock(), random: new SeededRandom(1), log: silentLog };
    cluster = await new StoreCluster(options).bootstrap(3, (machine) => {
      machine.wrapLink = dropProposals;
    });
    const [follower] = cluster.followers();
    if (follower === undefined) throw new Error("expected followers");
    const { term } = follower.store.status();
    isDroppingProposals = true;
    const write = put(follower.store, "a", "1");
    await cluster.clock.advance(5);
    cluster.network.resetConnections(follower.name);
    isDroppingProposals = false;
    await cluster.wait(write, 1000);
    expect(follower.store.status()).toMatchObject({ term, revision: 2 });
  });

  test("applies a write only once if it is resent to the former leader", async () => {
    let blockedPeerKey: string | undefined;
    let sendAgain: (() => void) | undefined;
    /** Allows a forwarded proposal to be replayed, and drops log entries (but not heartbeats) for one member. */
    const interceptFrames = (link: PeerLink): PeerLink => ({
      open: async (linkOptions, handler) => {
        const network = await link.open(linkOptions, handler);
        return {
          get port() {
            return network.port;
          },
          setPeers: (peers) => network.setPeers(peers),
          send(to, frameBytes) {
            const frame = decodeFrame(frameBytes);
            if (frame.kind === "proposals") sendAgain = () => void network.send(to, frameBytes);
            const message = frame.kind === "raft" ? frame.message : undefined;
            const hasEntries = message?.type === "appendEntries" && message.entries.length > 0;
            return (hasEntries && to === blockedPeerKey) || network.send(to, frameBytes);
          },
          queuedBytes: (to) => network.queuedBytes(to),
          status: () => network.status(),
          close: () => network.close(),
        };
      },
    });
    const options = { clock: new VirtualClock(), random: new SeededRandom(1), log: silentLog };
    cluster = await new StoreCluster(options).bootstrap(3, (machine) => {
      machine.wrapLink = interceptFrames;
    });
    const oldLeader = cluster.leader();
    const [follower, newLeader] = cluster.followers();
    if (follower === undefined || newLeader === undefined) throw new Error("expected followers");
    blockedPeerKey = follower.identity.publicKeySha256;
    const write = put(follower.store, "a", "1");
    await cluster.until(() => oldLeader.store.status().revision === 2);
    await cluster.wait(oldLeader.store.moveLeader(newLeader.store.status().memberId));
    await cluster.until(() => follower.store.status().leaderId === newLeader.store.status().memberId);
    sendAgain?.();
    await cluster.clock.advance(100);
    blockedPeerKey = undefined;
    await cluster.wait(write);
    await cluster.wait(put(follower.store, "b", "1"));
    expect(newLeader.store.status().revision).toBe(3);
  });

  test("the founding member remembers a newly added learner, even after crashing before its next snapshot", async () => {
    cluster = await createCluster(1);
    const [first] = cluster.machines;
    if (first === undefined) throw new Error("expected one node");
    const newcomer = await cluster.addMachine();
    const { clusterId } = first.store.status();
    const added = await cluster.wait(
      first.store.memberAdd({
        name: newcomer.name,
        publicKey: newcomer.identity.publicKeySha256,
        peerAddresses: [`${newcomer.host.addresses[0]}:2380`],
        clientUrls: [],
        role: "learner",
      }),
    );
    const members = first.store.members();
    first.kill();
    await cluster.wait(first.start());
    await cluster.wait(newcomer.start({ clusterId, memberId: added.id, members }));
    await cluster.wait(newcomer.store.ready);
    await cluster.wait(newcomer.store.memberPromote(added.id));
    await cluster.wait(put(newcomer.store, "a", "1"));
  });

  test("a leader serves reads locally under its leader lease, but not after it was paused", async () => {
    cluster = await createCluster(3, 1, { reads: "lease", requestTimeoutMs: 5000 });
    await cluster.clock.advance(3000);
    const { clock } = cluster;
    const leader = cluster.leader();
    await cluster.wait(put(leader.store, "a", "1"));
    const timedRead = async () => {
      const startMs = clock.monotonicMs();
      const value = await cluster?.wait(Promise.race([get(leader.store, "a"), sleep(clock, 500).then(() => "none")]));
      return [value, Math.round(clock.monotonicMs() - startMs)];
    };
    expect(await timedRead()).toEqual(["1", 0]);
    for (const fault of ["pause", "suspend"] as const) {
      leader[fault]();
      await clock.advance(800);
      // The read must time out instead of being served locally. This checks that the lease is measured in clock time:
      // no Raft ticks happen during a pause, so a lease measured in ticks would still seem valid.
      const [value, afterMs] = await timedRead();
      expect([value, afterMs]).toEqual(["none", 500]);
      leader.resume();
      await clock.advance(5000);
      await cluster.wait(cluster.leader().store.moveLeader(leader.store.status().memberId));
      await clock.advance(2000);
      expect(await timedRead()).toEqual(["1", 0]);
    }
    const quorumReadCluster = await createCluster(3);
    const startMs = quorumReadCluster.clock.monotonicMs();
    await quorumReadCluster.wait(get(quorumReadCluster.leader().store, "a"));
    expect(quorumReadCluster.clock.monotonicMs() - startMs).toBeGreaterThan(0);
    await quorumReadCluster.close();
  });

  test("without a quorum, writes and linearizable reads fail", async () => {
    cluster = await createCluster(3, 1, { requestTimeoutMs: 5000 });
    const leader = cluster.leader();
    await cluster.wait(put(leader.store, "a", "1"));
    for (const follower of cluster.followers()) follower.kill();
    const errorMessageOf = async (promise: Promise<unknown>) => {
      const error = await cluster?.wait(
        promise.then(
          () => undefined,
          (cause: unknown) => cause,
        ),
      );
      return error instanceof Error ? error.message : "no error";
    };
    expect(await errorMessageOf(put(leader.store, "a", "2"))).toContain("unknown");
    expect(await errorMessageOf(get(leader.store, "a"))).toContain("try again");
    expect(await get(leader.store, "a", /* serializable */ true)).toBe("1");
  });

  test("watchers miss no events when a partitioned member catches up from a snapshot", async () => {
    cluster = await createCluster(3, 1, { snapshotBytes: 50_000, compaction: "off" });
    const leader = cluster.leader();
    const [offline] = cluster.followers();
    if (offline === undefined) throw new Error("expected followers");
    const revisions: number[] = [];
    offline.store.watch(
      { key: Uint8Array.of(0), end: Uint8Array.of(0), startRevision: 2 },
      { events: (revision) => revisions.push(revision), ended: () => undefined },
    );
    const otherNames = cluster.machines.filter((machine) => machine !== offline).map(({ name }) => name);
    cluster.network.partition([offline.name], otherNames);
    const value = "x".repeat(1000);
    for (let at = 0; at < 11_000; at += 100)
      await cluster.wait(
        Promise.all(Array.from({ length: 100 }, (_, offset) => put(leader.store, `k${(at + offset) % 500}`, value))),
      );
    cluster.network.heal();
    const target = leader.store.status().revision;
    await cluster.until(() => offline.store.status().revision === target);
    expect(revisions).toEqual(Array.from({ length: target - 1 }, (_, at) => at + 2));
    const before = offline.store.status();
    offline.cutPower();
    await cluster.wait(offline.start());
    await cluster.wait(offline.store.ready);
    expect(offline.store.status().revision).toBe(before.revision);
  }, 120_000);

  test("a local snapshot in progress does not overwrite a newer snapshot from a peer", async () => {
    const errors: string[] = [];
    const log: Log = { ...silentLog, error: (message) => errors.push(message), with: () => log };
    const store = { snapshotBytes: 1000, compaction: "off" } as const;
    cluster = new StoreCluster({ clock: new VirtualClock(), random: new SeededRandom(1), log, store });
    await cluster.bootstrap(3);
    const leader = cluster.leader();
    const [offline] = cluster.followers();
    if (offline === undefined) throw new Error("expected followers");
    for (let at = 0; at < 30; at++) await cluster.wait(put(leader.store, `k${at}`, "x".repeat(20_000)));
    await cluster.clock.advance(1000);

    // Deleting and compacting the keys below makes the member write a local snapshot. Stall that write until
    // `snapshotGate` resolves, so that the peer's newer snapshot arrives in the meantime.
    const { disk } = offline;
    const { open } = disk;
    const snapshotGate = Promise.withResolvers<void>();
    let isWritingSnapshot = false;
    disk.open = async (path, options) => {
      if (path.endsWith("/snapshot.tmp")) {
        isWritingSnapshot = true;
        await snapshotGate.promise;
      }
      return open.call(disk, path, options);
    };
    const deleteAll = { type: "deleteRange", key: Uint8Array.of(0), end: Uint8Array.of(0) } as const;
    const { revision } = await cluster.wait(leader.store.txn({ compare: [], success: [deleteAll], failure: [] }));
    await cluster.wait(put(leader.store, "a", "1"));
    await cluster.wait(leader.store.compact(revision + 1));
    await cluster.until(() => isWritingSnapshot);

    const otherNames = cluster.machines.filter((machine) => machine !== offline).map(({ name }) => name);
    cluster.network.partition([offline.name], otherNames);
    for (let at = 0; at < 200; at++) {
      const written = await cluster.wait(put(leader.store, "a", `${at} ${"x".repeat(1000)}`));
      await cluster.wait(leader.store.compact(written.revision));
    }
    cluster.network.heal();
    const hasSnapshotArrived = async () => (await disk.list("/store")).some((name) => name.startsWith("incoming"));
    for (let attempt = 0; !(await hasSnapshotArrived()); attempt++) {
      expect(attempt).toBeLessThan(600);
      await cluster.clock.advance(100);
    }
    await cluster.clock.advance(1000);
    disk.syncMs = [1000, 1000];
    snapshotGate.resolve();
    await cluster.clock.advance(10_000);
    offline.kill();
    disk.syncMs = [0, 0];
    await cluster.wait(offline.start());
    expect(errors).toEqual([]);
    expect(await cluster.wait(get(offline.store, "a"))).toStartWith("199 ");
  });

  test("a member with a damaged log rejoins with a new ID, and its old files are kept", async () => {
    cluster = await createCluster(3);
    const leader = cluster.leader();
    const [broken] = cluster.followers();
    if (broken === undefined) throw new Error("expected followers");
    for (let at = 0; at < 50; at++) await cluster.wait(put(leader.store, `k${at}`, "x".repeat(100)));
    const oldMemberId = broken.store.status().memberId;
    await cluster.wait(broken.stop());
    for (const bit of [1, 2, 3]) broken.disk.flipBit("/store/wal/000000000001.wal", 2000, bit);
    await cluster.wait(put(leader.store, "later", "1"));
    await cluster.wait(broken.start());
    await cluster.wait(broken.store.ready);
    const { memberId } = broken.store.status();
    expect(memberId).not.toBe(oldMemberId);
    expect(
      leader.store
        .members()
        .map(({ role }) => role)
        .sort(),
    ).toEqual(["learner", "voter", "voter"]);
    await cluster.wait(broken.store.memberPromote(memberId));
    expect(await cluster.wait(get(broken.store, "later"))).toBe("1");
    expect(await broken.disk.list("/store.damaged-1")).toContain("wal");
    leader.kill();
    await cluster.wait(put(broken.store, "after", "2"));
  });

  test("a member rejoins with a new ID after its disk is rolled back", async () => {
    for (let seed = 1; seed <= 6; seed++) {
      cluster = await createCluster(3, seed, seed % 2 === 0 ? { snapshotBytes: 2000 } : {});
      const leader = cluster.leader();
      const [rolledBack, other] = cluster.followers();
      if (rolledBack === undefined || other === undefined) throw new Error("expected followers");
      for (let at = 0; at < 20; at++) await cluster.wait(put(leader.store, `k${at}`, "x".repeat(100)));
      const oldDiskImage = rolledBack.disk.copy(new SeededRandom(seed));
      for (let at = 0; at < 40; at++) await cluster.wait(put(leader.store, `k${at}`, "y".repeat(100)));
      const oldMemberId = rolledBack.store.status().memberId;
      // The last write is only on the leader's disk and on the disk that is rolled back.
      other.pause();
      await cluster.wait(put(leader.store, "last", "1"));
      rolledBack.kill();
      rolledBack.disk.restoreFrom(oldDiskImage);
      await cluster.wait(rolledBack.start());
      await cluster.until(() => rolledBack.failure !== undefined);
      expect(rolledBack.failure?.message).toMatch("disk has lost writes that it had acknowledged");
      // `other` lacks the last write, so the rolled-back member must not use its old ID to vote for `other`.
      leader.kill();
      other.resume();
      void rolledBack.start();
      await cluster.clock.advance(20_000);
      expect([rolledBack.isUp, other.store.status().leaderId]).toEqual([false, 0n]);

      await cluster.wait(leader.start());
      await cluster.until(() => rolledBack.isUp);
      await cluster.wait(rolledBack.store.ready);
      const { memberId } = rolledBack.store.status();
      expect(memberId).not.toBe(oldMemberId);
      expect(rolledBack.store.members().find(({ id }) => id === memberId)?.role).toBe("learner");
      await cluster.wait(rolledBack.store.memberPromote(memberId));
      expect(await cluster.wait(get(rolledBack.store, "last"))).toBe("1");
      expect(await cluster.wait(get(rolledBack.store, "k39"))).toBe("y".repeat(100));
      await cluster.close();
    }
  });

  test("a leader transfers leadership when its disk is full", async () => {
    for (let seed = 1; seed <= 4; seed++) {
      cluster = await createCluster(3, seed, { segmentBytes: 8192 });
      const fullLeader = cluster.leader();
      fullLeader.disk.capacityBytes = fullLeader.disk.usedBytes();
      const [other] = cluster.followers();
      if (other === undefined) throw new Error("expected followers");
      const errors: string[] = [];
      const recordError = (error: StoreError) => void errors.push(error.message);
      await cluster.wait(
        Promise.all(Array.from({ length: 40 }, () => put(other.store, "a", "v".repeat(1000)).catch(recordError))),
      );
      expect(errors[0]).toStartWith(`The disk of member ${fullLeader.name} is full`);
      await cluster.until(() => !fullLeader.store.status().isLeader, 5000);
      await cluster.clock.advance(3000);
      for (let at = 0; at < 20; at++) await cluster.wait(put(other.store, `k${at}`, "v".repeat(1000)));
      expect(cluster.leader()).not.toBe(fullLeader);
      fullLeader.disk.capacityBytes = Number.POSITIVE_INFINITY;
      await cluster.clock.advance(5000);
      expect(await cluster.wait(get(fullLeader.store, "k19"))).toBe("v".repeat(1000));
      await cluster.close();
    }
  });

  test("rejects writes immediately if a majority of the members have full disks", async () => {
    cluster = await createCluster(3, 1, { segmentBytes: 8192 });
    const { clock, machines } = cluster;
    const leader = cluster.leader();
    const [firstFollower, secondFollower] = cluster.followers();
    if (firstFollower === undefined || secondFollower === undefined) throw new Error("expected followers");
    const write = (at: number) => put(leader.store, "a", `${at}`.padEnd(1000)).then(String, String);
    const fullDisksByMember = () => machines.map(({ store }) => [...store.fullDisks().keys()].sort());
    firstFollower.disk.capacityBytes = firstFollower.disk.usedBytes();
    for (let at = 0; at < 40; at++) await cluster.wait(write(at));
    await clock.advance(500);
    expect(fullDisksByMember()).toEqual(machines.map(() => [firstFollower.store.status().memberId]));

    secondFollower.disk.capacityBytes = secondFollower.disk.usedBytes();
    const pendingWrites = Array.from({ length: 40 }, (_, at) => write(at));
    const startMs = clock.monotonicMs();
    expect((await cluster.wait(Promise.all(pendingWrites))).at(-1)).toMatch(/The disks of members .* are full/);
    expect(clock.monotonicMs() - startMs).toBeLessThan(3000);
    const ids = [firstFollower, secondFollower].map(({ store }) => store.status().memberId).sort();
    // The followers learn it after the leader.
    await clock.advance(500);
    expect(fullDisksByMember()).toEqual(machines.map(() => ids));
    expect(await cluster.wait(write(0))).toMatch(
      new RegExp(`${firstFollower.name} .*${secondFollower.name}|${secondFollower.name} .*${firstFollower.name}`),
    );
    // Reads need no disk space.
    await cluster.wait(get(leader.store, "a"));

    for (const { disk } of [firstFollower, secondFollower]) disk.capacityBytes = Number.POSITIVE_INFINITY;
    await clock.advance(3000);
    expect(fullDisksByMember()).toEqual(machines.map(() => []));
    await cluster.wait(put(leader.store, "a", "1"));
    for (const { store } of machines) expect(await cluster.wait(get(store, "a"))).toBe("1");
  });

  test("a follower with a full disk rejects requests until space is freed", async () => {
    cluster = await createCluster(3, 1, { segmentBytes: 8192 });
    const { clock } = cluster;
    const leader = cluster.leader();
    const [fullFollower] = cluster.followers();
    if (fullFollower === undefined) throw new Error("expected followers");
    fullFollower.disk.capacityBytes = fullFollower.disk.usedBytes();
    for (let at = 0; at < 40; at++) await cluster.wait(put(leader.store, "a", `${at}`.padEnd(1000)));
    const startMs = clock.monotonicMs();
    for (const request of [() => put(fullFollower.store, "b", "1"), () => get(fullFollower.store, "a")])
      await expect(cluster.wait<unknown>(request())).rejects.toThrow(`The disk of member ${fullFollower.name} is full`);
    expect(clock.monotonicMs()).toBe(startMs);
    fullFollower.disk.capacityBytes = Number.POSITIVE_INFINITY;
    await clock.advance(5000);
    expect(await cluster.wait(get(fullFollower.store, "a"))).toBe("39".padEnd(1000));
  });

  test("a damaged member rejoins once the other members have elected a leader", async () => {
    cluster = await createCluster(3);
    const [first, second, third] = cluster.machines;
    if (!first || !second || !third) throw new Error("three machines are expected");
    for (let at = 0; at < 50; at++) await cluster.wait(put(first.store, `k${at}`, "x".repeat(100)));
    for (const machine of cluster.machines) machine.kill();
    for (const bit of [1, 2, 3]) third.disk.flipBit("/store/wal/000000000001.wal", 2000, bit);
    const starting = third.start();
    await cluster.clock.advance(10_000);
    expect(third.isUp).toBe(false);
    await cluster.wait(first.start());
    await cluster.wait(second.start());
    await cluster.wait(starting);
    expect(await cluster.wait(get(third.store, "k49"))).toBe("x".repeat(100));
  });

  test("a member gets a new ID if it rejoins with the same key but no data", async () => {
    cluster = await createCluster(3);
    const leader = cluster.leader();
    const [wiped] = cluster.followers();
    if (wiped === undefined) throw new Error("expected followers");
    const oldMemberId = wiped.store.status().memberId;
    await cluster.wait(wiped.stop());
    for (const directory of ["/store", "/store/wal"])
      for (const name of await wiped.disk.list(directory)) await wiped.disk.remove(`${directory}/${name}`);
    await cluster.join(wiped);
    expect(wiped.store.status().memberId).not.toBe(oldMemberId);
    expect(leader.store.members().length).toBe(3);
  });

  test("a leadership transfer can be requested through any member", async () => {
    cluster = await createCluster(3);
    const [target, requester] = cluster.followers();
    if (target === undefined || requester === undefined) throw new Error("expected followers");
    await cluster.wait(requester.store.moveLeader(idOf(requester.store, target.name)));
    await cluster.until(() => target.store.status().isLeader);
  });

  test("leadership is not transferred to an unresponsive member, and writes continue", async () => {
    for (const fault of ["kill", "pause"] as const) {
      cluster = await createCluster(3);
      const leader = cluster.leader();
      const [target, requester] = cluster.followers();
      if (target === undefined || requester === undefined) throw new Error("expected followers");
      const id = idOf(requester.store, target.name);
      target[fault]();
      // The first request comes before the leader has noticed the failure, and the second one after.
      for (const limitMs of [3500, 1000]) {
        const beganMs = cluster.clock.monotonicMs();
        const transferResult = requester.store.moveLeader(id).then(() => "done", String);
        await cluster.wait(put(leader.store, "a", "1"));
        expect(await cluster.wait(transferResult)).toMatch(
          /Cannot transfer leadership to member .*: it is not responding/,
        );
        await cluster.wait(put(leader.store, "a", "2"));
        expect(cluster.clock.monotonicMs() - beganMs).toBeLessThan(limitMs);
      }
      target.resume();
      await cluster.close();
    }
  });

  test("a cleared NOSPACE alarm is raised again until the store is below its quota", async () => {
    cluster = await createCluster(3, 1, { quotaBytes: 20_000, compaction: "off" });
    const leader = cluster.leader();
    const [follower] = cluster.followers();
    if (follower === undefined) throw new Error("expected followers");
    const alarms = () =>
      cluster?.machines.map(({ store }) =>
        store
          .alarms()
          .map(({ alarm }) => alarm)
          .join(),
      );
    for (let at = 0; at < 3; at++) await cluster.wait(put(leader.store, "a", "x".repeat(9000)));
    await cluster.until(() => alarms()?.join() === "NOSPACE,NOSPACE,NOSPACE");
    const raised = follower.store.alarms();
    expect(raised).toEqual([{ alarm: "NOSPACE", member: leader.store.status().memberId }]);
    const [alarm] = raised;
    if (alarm === undefined) throw new Error("expected an alarm");
    const before = follower.store.status().appliedIndex;
    await cluster.wait(follower.store.clearAlarm(alarm));
    await cluster.until(
      () => follower.store.status().appliedIndex >= before + 2 && alarms()?.join() === "NOSPACE,NOSPACE,NOSPACE",
    );
    await cluster.wait(follower.store.compact(follower.store.status().revision));
    await cluster.until(() => alarms()?.join("") === "");
    await cluster.wait(follower.store.clearAlarm(alarm));
    expect(follower.store.alarms()).toEqual([]);
  });

  test("a partitioned leader cannot expire a lease that its successor has renewed", async () => {
    cluster = await createCluster(3);
    const leader = cluster.leader();
    const others = cluster.followers();
    const [other] = others;
    if (other === undefined) throw new Error("expected followers");
    const { id } = await cluster.wait(leader.store.leaseGrant(5));
    await cluster.clock.advance(4500);
    cluster.network.partition(
      [leader.name],
      others.map(({ name }) => name),
    );
    // The lease expires on the old leader's clock before that leader knows that it was deposed.
    await cluster.until(() => others.some(({ store }) => store.status().isLeader));
    await cluster.wait(other.store.leaseKeepAlive(id));
    cluster.network.heal();
    await cluster.until(() => leader.store.status().term === other.store.status().term);
    await cluster.clock.advance(2000);
    expect(await cluster.wait(leader.store.leaseList())).toEqual([id]);
  });

  test("a leader that resumes after a long pause does not expire a lease that was renewed in the meantime", async () => {
    for (let seed = 1; seed <= 5; seed++) {
      cluster = await createCluster(3, seed);
      const leader = cluster.leader();
      const [other] = cluster.followers();
      if (other === undefined) throw new Error("expected followers");
      const { id } = await cluster.wait(other.store.leaseGrant(5));
      leader.pause();
      await cluster.until(
        () => cluster?.machines.some((each) => each !== leader && each.store.status().isLeader) ?? false,
      );
      for (let round = 0; round < 3; round++) {
        await cluster.wait(other.store.leaseKeepAlive(id));
        await cluster.clock.advance(2000);
      }
      leader.resume();
      expect(await cluster.wait(leader.store.leaseKeepAlive(id))).toEqual({ ttlSeconds: 5 });
      await cluster.close();
    }
  });

  test("leases can be renewed through followers, and expire without renewal", async () => {
    cluster = await createCluster(3);
    const [follower] = cluster.followers();
    if (follower === undefined) throw new Error("expected followers");
    const { id } = await cluster.wait(follower.store.leaseGrant(5));
    await cluster.wait(
      follower.store.txn({
        compare: [],
        success: [{ type: "put", key: bytes("held"), value: bytes("1"), lease: id }],
        failure: [],
      }),
    );
    for (let round = 0; round < 4; round++) {
      await cluster.clock.advance(3000);
      await cluster.wait(follower.store.leaseKeepAlive(id));
    }
    expect(await cluster.wait(get(follower.store, "held"))).toBe("1");
    expect((await cluster.wait(follower.store.leaseTimeToLive(id))).remainingSeconds).toBeGreaterThanOrEqual(4);
    await cluster.clock.advance(8000);
    expect(await cluster.wait(get(follower.store, "held"))).toBeUndefined();
  });
});
