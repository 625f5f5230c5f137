import { describe, expect, test } from "bun:test";
import { noConf } from "../../raft/types.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";
import { placeholderMember } from "../membership/members.ts";
import { readSnapshot, type SnapshotState, writeSnapshot } from "./snapshot.ts";

const state: SnapshotState = {
  clusterId: 5n,
  memberId: 7n,
  index: 9,
  term: 2,
  conf: { ...noConf, voters: [7n] },
  members: [placeholderMember(7n)],
  revision: 3,
  compactRevision: 0,
  leases: [],
  alarms: [],
};

async function emptyDisk(): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk({ random: new SeededRandom(1) });
  await disk.makeDirectory("/data");
  return disk;
}

describe("A snapshot", () => {
  test("preserves the complete Raft configuration", async () => {
    const disk = await emptyDisk();
    const conf = {
      voters: [7n, 8n, 9n],
      votersOutgoing: [7n, 10n],
      learners: [11n],
      learnersNext: [10n],
      witnesses: [9n],
      autoLeave: true,
    };
    await writeSnapshot(disk, "/data", { ...state, conf }, []);
    expect((await readSnapshot(disk, "/data"))?.state.conf).toEqual(conf);
  });

  test("can be read in format version 1", async () => {
    const disk = await emptyDisk();
    await disk.writeFileAtomic("/data/snapshot", Buffer.from(version1SnapshotHex, "hex"));
    expect((await readSnapshot(disk, "/data"))?.state).toEqual(state);
  });
});

/** `state` encoded in format version 1. */
const version1SnapshotHex =
  "574845525259534e0100000020000000e3beca550500000000000000070000000000000009020107000000000000000000030000010000001df722c600";
