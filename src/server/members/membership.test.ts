import { expect, test } from "bun:test";
import type { Log } from "../../env/log.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";
import type { Member } from "../../store/cluster.ts";
import { containsStore } from "../../store/recovery/recovery.ts";
import type { StoreStatus } from "../../store/store.ts";
import { logLeaderChanges } from "./membership.ts";

const member = (id: bigint, name: string): Member => ({
  id,
  name,
  role: "voter",
  publicKey: name,
  peerAddresses: [],
  clientUrls: [],
});

function recordingLog(lines: string[]): Log {
  const recorderFor =
    (level: string) =>
    (message: string, fields: object = {}) => {
      lines.push(`${level} ${message} ${JSON.stringify(fields)}`);
    };
  const log: Log = {
    debug: recorderFor("debug"),
    info: recorderFor("info"),
    warn: recorderFor("warn"),
    error: recorderFor("error"),
    with: () => log,
  };
  return log;
}

test("each leader change is logged once", async () => {
  const status: StoreStatus = {
    revision: 1,
    compactRevision: 0,
    term: 2,
    isLeader: false,
    clusterId: 9n,
    memberId: 1n,
    leaderId: 2n,
    appliedIndex: 1,
    commitIndex: 1,
    bytesInUse: 0,
    bytesOnDisk: 0,
  };
  let currentStatus: StoreStatus = status;
  let wasRemoved = false;
  const members = [member(1n, "one"), member(2n, "two"), member(3n, "three")];
  const connections = () => [
    { id: 2n, connected: false, address: undefined, roundTripMs: undefined },
    { id: 3n, connected: true, address: undefined, roundTripMs: undefined },
  ];
  const clock = new VirtualClock();
  const lines: string[] = [];
  const shutdown = new AbortController();
  const store = { status: () => currentStatus, members: () => members, appearsRemoved: () => wasRemoved, connections };
  const done = logLeaderChanges(store, { clock, log: recordingLog(lines) }, shutdown.signal);
  await clock.advance(10_000);
  expect(lines.splice(0)).toEqual(['info the cluster has a leader {"leader":"two","term":2}']);

  // A short election logs only its result. A `leaderId` of 0 means that there is no leader.
  currentStatus = { ...status, leaderId: 0n };
  await clock.advance(2000);
  currentStatus = { ...status, leaderId: 3n, term: 3 };
  await clock.advance(10_000);
  expect(lines.splice(0)).toEqual(['info the cluster has a leader {"leader":"three","term":3}']);

  currentStatus = { ...status, leaderId: 0n, term: 4 };
  await clock.advance(10_000);
  expect(lines.splice(0)).toEqual([
    'warn the cluster has no leader; writes fail until enough servers are connected for a quorum {"lost":"two"}',
  ]);

  wasRemoved = true;
  currentStatus = { ...status, leaderId: 0n, term: 5 };
  await clock.advance(10_000);
  expect(lines).toEqual([]);
  shutdown.abort();
  await done;
});

test("a server still finds its store after a power failure interrupts the store's rebuild", async () => {
  const disk = new SimulatedDisk({ random: new SeededRandom(1) });
  await disk.makeDirectory("/data");
  expect(await containsStore(disk, "/data/store")).toBe(false);
  await disk.makeDirectory("/data/store.recovering");
  await disk.writeFileAtomic("/data/store.recovering/snapshot", new Uint8Array(1));
  expect(await containsStore(disk, "/data/store")).toBe(true);
  expect(await disk.exists("/data/store/snapshot")).toBe(true);
});

test("a server still finds its store after a power failure interrupts the installation of a snapshot", async () => {
  const disk = new SimulatedDisk({ random: new SeededRandom(1) });
  await disk.makeDirectory("/data/store");
  await disk.writeFileAtomic("/data/store/members.json", new Uint8Array(1));
  expect(await containsStore(disk, "/data/store")).toBe(false);
  await disk.writeFileAtomic("/data/store/snapshot.previous", new Uint8Array(1));
  expect(await containsStore(disk, "/data/store")).toBe(true);
});
