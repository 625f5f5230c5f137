import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { SeededRandom } from "../../sim/random.ts";
import { StoreCluster, type StoreMachine } from "../../sim/store_cluster.ts";
import type { EmbeddedStoreOptions } from "../embedded_store.ts";
import { silentLog } from "../log.test_support.ts";
import { createCluster } from "../membership/members.test_support.ts";
import { placeholderMember } from "../membership/members.ts";
import { type Store, StoreError } from "../store.ts";
import { encodeProposal, kindOfProposal } from "./command.ts";
import { decodeFrame, type PeerFrame } from "./peer_message.ts";
import { type EntryVersions, ownVersions, PeerVersions } from "./versions.ts";

setDefaultTimeout(30_000);

const bytes = (text: string) => new TextEncoder().encode(text);
const put = (store: Store, key: string) =>
  store.txn({ compare: [], success: [{ type: "put", key: bytes(key), value: bytes("1") }], failure: [] });

/**
 * Returns the version that introduced a kind of Raft log entry. These tests pretend that "compact" was new in version
 * 2.
 */
const minVersionFor = (kind: string) => (kind === "compact" ? 2 : 1);
const [oldRelease, newRelease]: EntryVersions[] = [1, 2].map((version) => ({ version, minVersionFor }));

describe("a new entry kind", () => {
  let cluster: StoreCluster | undefined;
  afterEach(async () => {
    await cluster?.close();
    cluster = undefined;
  });

  async function startThreeMembers(): Promise<[StoreCluster, StoreMachine, StoreMachine, StoreMachine]> {
    if (newRelease === undefined) throw new Error("expected two versions");
    const options: Partial<EmbeddedStoreOptions> = { versions: newRelease, compaction: "off" };
    cluster = await createCluster(3, 1, options);
    const leader = cluster.leader();
    const [second, third] = cluster.followers();
    if (second === undefined || third === undefined) throw new Error("expected followers");
    for (let at = 0; at < 10; at++) await cluster.wait(put(leader.store, `k${at}`));
    return [cluster, leader, second, third];
  }

  async function startWithVersions(
    testCluster: StoreCluster,
    machine: StoreMachine,
    versions: EntryVersions | undefined,
  ): Promise<void> {
    if (versions === undefined) throw new Error("expected two versions");
    machine.overrides = { versions };
    await testCluster.wait(machine.start());
    await testCluster.wait(machine.store.ready);
  }

  const tryCompact = async (testCluster: StoreCluster, { store }: StoreMachine, revision: number) => {
    const error = await testCluster.wait(
      store.compact(revision).then(
        () => undefined,
        (thrown: unknown) => thrown,
      ),
    );
    return error instanceof StoreError ? `${error.code}: ${error.message}` : "done";
  };

  test("is rejected until all members support it", async () => {
    const [testCluster, leader, second, third] = await startThreeMembers();
    expect(await tryCompact(testCluster, leader, 2)).toBe("done");
    third.kill();
    await startWithVersions(testCluster, third, oldRelease);
    const before = leader.store.status().appliedIndex;
    for (const machine of testCluster.machines) {
      const text = await tryCompact(testCluster, machine, 4);
      expect(text).toStartWith(`Unavailable: Member ${third.name} does not support "compact" yet`);
      await testCluster.wait(put(machine.store, "a"));
    }
    // Only the three writes were applied.
    expect(leader.store.status().appliedIndex).toBe(before + 3);
    third.kill();
    await startWithVersions(testCluster, third, newRelease);
    expect(await tryCompact(testCluster, second, 4)).toBe("done");
  });

  test("is rejected if an offline member has not reported its version to the leader", async () => {
    const [testCluster, leader, second, third] = await startThreeMembers();
    third.kill();
    leader.kill();
    await testCluster.wait(leader.start());
    await testCluster.wait(leader.store.ready);
    await testCluster.clock.advance(5000);
    await testCluster.wait(leader.store.moveLeader(leader.store.status().memberId));
    expect(await tryCompact(testCluster, leader, 2)).toContain(`Member ${third.name} does not support`);
    await startWithVersions(testCluster, third, newRelease);
    await testCluster.clock.advance(1000);
    expect(await tryCompact(testCluster, second, 2)).toBe("done");
  });
});

test("a restarted member joins the quorum even if its Raft recovery messages are lost", async () => {
  const options = { clock: new VirtualClock(), random: new SeededRandom(1), log: silentLog };
  const cluster = await new StoreCluster(options).bootstrap(3, (machine) => {
    const originalWrapLink = machine.wrapLink;
    machine.wrapLink = (link) => ({
      open: (network, handler) => {
        const understands = (frame: Uint8Array) => {
          const decoded = decodeFrame(frame);
          return decoded.kind !== "raft" || decoded.message.type !== "recovery";
        };
        const received = (from: string, frame: Uint8Array) => {
          if (understands(frame)) handler.received(from, frame);
        };
        return originalWrapLink(link).open(network, { ...handler, admits: (key) => handler.admits(key), received });
      },
    });
  });
  for (const machine of [...cluster.followers(), cluster.leader()]) {
    machine.kill();
    machine.wrapLink = (link) => link;
    await cluster.wait(machine.start());
    // Stop another member, so that the quorum depends on the restarted one.
    const [offline, last] = cluster.machines.filter((other) => other !== machine);
    if (offline === undefined || last === undefined) throw new Error("expected three nodes");
    offline.kill();
    await cluster.wait(put(last.store, "a"), 10_000);
    await cluster.wait(offline.start());
    await cluster.wait(offline.store.ready);
  }
  await cluster.close();
});

test("a member's version is requested again until the member reports it", () => {
  if (newRelease === undefined) throw new Error("expected two versions");
  const sent: PeerFrame[] = [];
  const versions = new PeerVersions(newRelease, (_, frame) => sent.push(frame) > 0);
  const members = [1n, 2n].map((id) => ({ ...placeholderMember(id), name: `n${id}` }));
  const entry = encodeProposal({ session: 1n, number: 1, command: { type: "compact", revision: 3 } });
  versions.onPeerConnected(2n);
  for (const count of [2, 3]) {
    expect(() => versions.assertSupportedByAll(entry, members, 1n)).toThrow("Member n2 does not support");
    expect(sent).toEqual(Array.from({ length: count }, () => ({ kind: "version", version: 2, wantsReply: true })));
  }
  versions.onVersionReceived(2n, { kind: "version", version: 2, wantsReply: true });
  expect(sent.at(-1)).toEqual({ kind: "version", version: 2, wantsReply: false });
  versions.assertSupportedByAll(entry, members, 1n);
  // After reconnecting, the peer may be running a different release.
  versions.onPeerConnected(2n);
  expect(() => versions.assertSupportedByAll(entry, members, 1n)).toThrow("Member n2 does not support");
  // A witness (a voter without data) never reads log entries, so its version does not matter.
  versions.assertSupportedByAll(
    entry,
    members.map((member) => ({ ...member, role: "witness" })),
    1n,
  );
});

test("an unknown entry kind or format is reported as coming from a newer release", () => {
  const entry = encodeProposal({ session: 1n, number: 1, command: { type: "compact", revision: 3 } });
  expect([kindOfProposal(entry), ownVersions.minVersionFor("compact")]).toEqual(["compact", 1]);
  expect(() => kindOfProposal(Uint8Array.of(1, 200))).toThrow("a newer release of Wherry wrote it");
  expect(() => kindOfProposal(Uint8Array.of(2, 0))).toThrow("format version 2");
});
