import { describe, expect, test } from "bun:test";
import { noConf } from "../../raft/types.ts";
import { VirtualClock } from "../../sim/clock.ts";
import type { Member } from "../cluster.ts";
import { type Command, encodeProposal } from "../replication/command.ts";
import { encodeSnapshot, SnapshotDecoder } from "../snapshot/format.ts";
import { type Operation, StoreError } from "../store.ts";
import { planQuotaAlarmChanges, unknownFaultyMember } from "./alarms.ts";
import { hashFrozenView } from "./state_hash.ts";
import { StateMachine } from "./state_machine.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const allKeys = { key: Uint8Array.of(0), end: Uint8Array.of(0) };
const conf = { ...noConf, voters: [1n] };

const put = (key: string, value: string | Uint8Array, lease = 0n): Operation => ({
  type: "put",
  key: bytes(key),
  value: typeof value === "string" ? bytes(value) : value,
  lease,
});
const remove = (key: string): Operation => ({ type: "deleteRange", key: bytes(key) });
const txn = (...success: Operation[]): Command => ({ type: "txn", request: { compare: [], success, failure: [] } });

class TestStateMachine {
  readonly clock = new VirtualClock();
  readonly state = new StateMachine(this.clock, { revoke: async () => {}, checkpoint: async () => {} });

  /**
   * Applies a command. Returns "txn" for a successful transaction, "done" for any other successful command, or else the
   * error code.
   */
  apply(command: Command): string {
    const data = encodeProposal({ session: 1n, number: 1, command });
    const applied = this.state.apply({ index: this.state.appliedIndex + 1, term: 1, type: "normal", data });
    if (applied === undefined) throw new Error("The entry contained no proposal");
    return applied.outcome.type === "refused" ? applied.outcome.error.code : applied.outcome.type;
  }

  snapshot(memberId = 0n): Uint8Array[] {
    const frozen = this.state.freeze({ clusterId: 9n, memberId, conf });
    try {
      return [...encodeSnapshot(frozen.state, frozen.heads())];
    } finally {
      frozen.release();
    }
  }

  load(pieces: Iterable<Uint8Array>): void {
    const decoder = new SnapshotDecoder("a snapshot");
    for (const piece of pieces) decoder.push(piece);
    const { state, versions } = decoder.finish();
    this.state.restore(state, versions);
  }

  async hash(revision = 0): Promise<number> {
    const hashing = this.state.hashKv(revision);
    await this.clock.advance(100);
    return (await hashing).hash;
  }

  contents(): unknown {
    const { mvcc } = this.state;
    const states = [];
    for (let at = Math.max(1, mvcc.compactRevision); at <= mvcc.revision; at++) {
      const { kvs } = mvcc.range({ ...allKeys, revision: at });
      states.push(
        kvs.map(({ key, value, modRevision, version, lease }) => [`${key}`, `${value}`, modRevision, version, lease]),
      );
    }
    return states;
  }
}

/** Applies a mix of changes, and compacts at the steps listed in `compactions`. */
function fill(machine: TestStateMachine, compactions: readonly number[]): void {
  machine.apply({ type: "leaseGrant", id: 7n, ttlSeconds: 60 });
  for (let at = 0; at < 400; at++) {
    const key = `k${(at * 13) % 37}`;
    if (at % 11 === 3) machine.apply(txn(remove(key)));
    else if (at % 17 === 5) machine.apply(txn(put(key, `${at}`, 7n), remove("k1"), put("both", `${at}`)));
    else machine.apply(txn(put(key, `value ${at}`)));
    if (compactions.includes(at)) machine.apply({ type: "compact", revision: machine.state.mvcc.revision - 10 });
  }
}

describe("The state hash", () => {
  test("is not affected by restoring a snapshot, or by compacted versions that are still in memory", async () => {
    const machineA = new TestStateMachine();
    fill(machineA, [100, 250, 399]);
    const hash = await machineA.hash();

    // A frozen view keeps this state machine from freeing compacted versions.
    const withFrozenView = new TestStateMachine();
    withFrozenView.apply(txn(put("first", "1"), remove("none")));
    const frozen = withFrozenView.state.mvcc.freeze();
    const referenceMachine = new TestStateMachine();
    referenceMachine.apply(txn(put("first", "1"), remove("none")));
    for (const machine of [withFrozenView, referenceMachine]) fill(machine, [100, 250, 399]);
    const expected = await referenceMachine.hash();
    expect(await withFrozenView.hash()).toBe(expected);
    expect(expected).not.toBe(hash);
    frozen.release();
    expect(await withFrozenView.hash()).toBe(expected);
    expect(withFrozenView.state.mvcc.bytesInUse).toBe(referenceMachine.state.mvcc.bytesInUse);

    const restored = new TestStateMachine();
    restored.load(referenceMachine.snapshot());
    expect(await restored.hash()).toBe(expected);
    const { revision, compactRevision } = referenceMachine.state.mvcc;
    for (let at = compactRevision; at <= revision; at++)
      expect(await restored.hash(at)).toBe(await referenceMachine.hash(at));
    expect(restored.contents()).toEqual(referenceMachine.contents());
    expect(restored.snapshot()).toEqual(referenceMachine.snapshot());
  });

  test("changes if any value, lease, revision or deletion differs", async () => {
    const hashes = new Set<number>();
    const variants: Command[][] = [
      [txn(put("a", "1"))],
      [txn(put("a", "2"))],
      [txn(put("b", "1"))],
      [txn(put("a", "1", 7n))],
      [txn(put("z", "1")), txn(put("a", "1"))],
      [txn(put("a", "1")), txn(remove("a"))],
      [],
    ];
    for (const commands of variants) {
      const machine = new TestStateMachine();
      machine.apply({ type: "leaseGrant", id: 7n, ttlSeconds: 60 });
      for (const command of commands) machine.apply(command);
      hashes.add(await machine.hash());
    }
    expect(hashes.size).toBe(variants.length);
  });

  test("cannot be computed at a compacted or future revision", async () => {
    const machine = new TestStateMachine();
    for (let at = 0; at < 10; at++) machine.apply(txn(put("a", `${at}`)));
    machine.apply({ type: "compact", revision: 5 });
    for (const [revision, code] of [
      [4, "Compacted"],
      [12, "FutureRevision"],
    ] as const) {
      const error = await machine.state.hashKv(revision).catch((thrown: unknown) => thrown);
      expect(error instanceof StoreError && error.code).toBe(code);
    }
    const before = await machine.hash(7);
    machine.apply(txn(put("a", "more")));
    expect(await machine.hash(7)).toBe(before);
  });
});

describe("A snapshot", () => {
  test("is a point-in-time view, even while writes and compactions continue", () => {
    const machine = new TestStateMachine();
    for (let at = 0; at < 2000; at++) machine.apply(txn(put(`k${at % 700}`, "v".repeat(400))));
    machine.apply({ type: "compact", revision: 900 });
    const expected = machine.snapshot();
    const frozen = machine.state.freeze({ clusterId: 9n, memberId: 0n, conf });
    const pieces: Uint8Array[] = [];
    let at = 0;
    for (const piece of encodeSnapshot(frozen.state, frozen.heads())) {
      pieces.push(piece);
      for (let more = 0; more < 300; more++, at++)
        machine.apply(at % 3 ? txn(put(`k${at % 900}`, "new")) : txn(remove(`k${at % 700}`)));
      machine.apply({ type: "compact", revision: machine.state.mvcc.revision });
    }
    frozen.release();
    expect(pieces.length).toBeGreaterThan(5);
    expect(pieces).toEqual(expected);
  });

  test("is identical on all members at the same index, except for its header", () => {
    const machineA = new TestStateMachine();
    const machineB = new TestStateMachine();
    for (const machine of [machineA, machineB]) fill(machine, [300]);
    const [first, ...firstBody] = machineA.snapshot(1n);
    const [other, ...otherBody] = machineB.snapshot(2n);
    expect(first).not.toEqual(other);
    expect(firstBody).toEqual(otherBody);
  });

  test("replaces all previous keys, leases, alarms and members when it is restored", () => {
    const machineA = new TestStateMachine();
    fill(machineA, [300]);
    const machineB = new TestStateMachine();
    machineB.apply({ type: "leaseGrant", id: 8n, ttlSeconds: 60 });
    machineB.apply(txn(put("old", "1", 8n)));
    machineB.apply({ type: "alarm", raised: true, alarm: "NOSPACE", member: 1n });
    machineB.load(machineA.snapshot());
    expect(machineB.snapshot()).toEqual(machineA.snapshot());
    expect(machineB.state.leases.has(8n)).toBe(false);
    expect(machineB.apply(txn(put("new", "1")))).toBe("txn");
    machineB.apply({ type: "leaseRevoke", id: 7n });
    machineA.apply(txn(put("new", "1")));
    machineA.apply({ type: "leaseRevoke", id: 7n });
    expect(machineB.contents()).toEqual(machineA.contents());
  });
});

describe("A large compaction", () => {
  test("takes effect immediately, and frees memory incrementally without affecting reads", async () => {
    const machine = new TestStateMachine();
    const { mvcc } = machine.state;
    for (let at = 0; at < 30_000; at++)
      machine.apply(at % 50 ? txn(put(`k${at % 100}`, "x".repeat(100))) : txn(remove(`k${at % 100}`)));
    const bytesBefore = mvcc.bytesInUse;
    const modRevisions = mvcc.range(allKeys).kvs.map(({ modRevision }) => modRevision);
    machine.apply({ type: "compact", revision: mvcc.revision - 10 });
    expect(() => mvcc.checkRevision(mvcc.revision - 11)).toThrow("compacted");
    expect(mvcc.hasGarbage).toBe(true);
    expect(mvcc.bytesInUse).toBeGreaterThan(bytesBefore / 2);
    const contentsAfterFirstCompaction = machine.contents();
    expect(mvcc.range(allKeys).kvs.map(({ modRevision }) => modRevision)).toEqual(modRevisions);
    // A second compaction may start before the first has finished.
    machine.apply(txn(put("k1", "again")));
    machine.apply({ type: "compact", revision: mvcc.revision - 10 });
    const contentsAfterSecondCompaction = machine.contents();
    await machine.clock.advance(1);
    expect(mvcc.hasGarbage).toBe(false);
    expect(machine.contents()).toEqual(contentsAfterSecondCompaction);
    expect(contentsAfterSecondCompaction).toEqual([
      ...(Array.isArray(contentsAfterFirstCompaction) ? contentsAfterFirstCompaction.slice(1) : []),
      expect.anything(),
    ]);
    expect(mvcc.bytesInUse).toBeLessThan(bytesBefore / 100);
    const restoredMachine = new TestStateMachine();
    restoredMachine.load(machine.snapshot());
    expect(mvcc.bytesInUse).toBe(restoredMachine.state.mvcc.bytesInUse);
  });

  test("leaves only the live keys on the heap after many overwrites", async () => {
    const machine = new TestStateMachine();
    const heapMb = () => {
      Bun.gc(true);
      return process.memoryUsage().heapUsed / 1e6;
    };
    for (let at = 0; at < 500; at++) machine.apply(txn(put(`k${at}`, new Uint8Array(1024))));
    const heapMbBefore = heapMb();
    for (let at = 0; at < 60_000; at++) machine.apply(txn(put(`k${at % 500}`, new Uint8Array(1024))));
    expect(heapMb() - heapMbBefore).toBeGreaterThan(50);
    machine.apply({ type: "compact", revision: machine.state.mvcc.revision });
    await machine.clock.advance(1);
    expect(heapMb() - heapMbBefore).toBeLessThan(5);
  });
});

describe("Alarms", () => {
  const alarmCommand = (raised: boolean, kind: "NOSPACE" | "CORRUPT", member = 1n): Command => ({
    type: "alarm",
    raised,
    alarm: kind,
    member,
  });

  test("NOSPACE rejects puts and lease grants, but allows deletions, compactions and revocations", () => {
    const machine = new TestStateMachine();
    machine.apply({ type: "leaseGrant", id: 7n, ttlSeconds: 60 });
    machine.apply(txn(put("a", "1", 7n), put("b", "1")));
    machine.apply(alarmCommand(true, "NOSPACE"));
    expect(machine.apply(txn(put("a", "2")))).toBe("NoSpace");
    const nested: Operation = { type: "txn", request: { compare: [], success: [], failure: [put("c", "1")] } };
    expect(machine.apply(txn(nested))).toBe("NoSpace");
    expect(machine.apply({ type: "leaseGrant", id: 8n, ttlSeconds: 60 })).toBe("NoSpace");
    expect(machine.apply(txn(remove("b")))).toBe("txn");
    expect(machine.apply({ type: "leaseRevoke", id: 7n })).toBe("done");
    expect(machine.apply({ type: "compact", revision: 3 })).toBe("done");
    machine.apply(alarmCommand(true, "NOSPACE", 2n));
    machine.apply(alarmCommand(false, "NOSPACE"));
    expect(machine.apply(txn(put("a", "2")))).toBe("NoSpace");
    machine.apply(alarmCommand(false, "NOSPACE", 2n));
    expect(machine.apply(txn(put("a", "2")))).toBe("txn");
  });

  test("CORRUPT rejects deletions too, and is stored in snapshots", () => {
    const machine = new TestStateMachine();
    machine.apply(txn(put("a", "1")));
    machine.apply(alarmCommand(true, "CORRUPT", unknownFaultyMember));
    const other = new TestStateMachine();
    other.load(machine.snapshot());
    for (const each of [machine, other]) expect(each.apply(txn(remove("a")))).toBe("Corrupt");
    expect(other.state.alarms.list()).toEqual([{ alarm: "CORRUPT", member: unknownFaultyMember }]);
  });

  test("CORRUPT is cleared when the faulty member is removed", () => {
    const member = (id: bigint): Member => ({
      id,
      name: `n${id}`,
      publicKey: `key ${id}`,
      peerAddresses: [],
      clientUrls: [],
      role: "learner",
    });
    const machine = new TestStateMachine();
    for (const id of [1n, 2n, 3n]) machine.apply({ type: "memberAdd", member: member(id) });
    for (const id of [1n, 2n, 3n]) machine.apply(alarmCommand(true, "CORRUPT", id));
    machine.apply({ type: "memberRemove", id: 1n });
    machine.apply({ type: "memberReplace", id: 2n, member: { ...member(4n), publicKey: "key 2" } });
    expect(machine.state.alarms.list()).toEqual([{ alarm: "CORRUPT", member: 3n }]);
    machine.apply(alarmCommand(true, "CORRUPT", 1n));
    machine.apply(alarmCommand(false, "CORRUPT", 3n));
    expect(machine.apply(txn(put("a", "1")))).toBe("txn");
  });

  test("NOSPACE is raised once, and cleared when usage is well below the quota", () => {
    const machine = new TestStateMachine();
    const applyQuotaCheck = (bytesInUse: number, member = 1n) => {
      const changes = planQuotaAlarmChanges(machine.state.alarms, { bytesInUse, quotaBytes: 1000, member });
      for (const change of changes) machine.apply(change);
      return changes.map(({ raised, member: memberId }) => `${raised ? "raise" : "clear"} ${memberId}`);
    };
    expect(applyQuotaCheck(1000)).toEqual([]);
    expect(applyQuotaCheck(1001)).toEqual(["raise 1"]);
    expect(applyQuotaCheck(1001)).toEqual([]);
    expect(applyQuotaCheck(990, 2n)).toEqual([]);
    expect(applyQuotaCheck(940, 2n)).toEqual(["clear 1"]);
    expect(applyQuotaCheck(940, 2n)).toEqual([]);
  });
});

describe("An entry", () => {
  test("is rejected if it is applied twice or out of order", () => {
    const machine = new TestStateMachine();
    const data = encodeProposal({ session: 1n, number: 1, command: txn(put("a", "1")) });
    machine.state.apply({ index: 1, term: 1, type: "normal", data });
    for (const index of [1, 3])
      expect(() => machine.state.apply({ index, term: 1, type: "normal", data })).toThrow("after entry 1");
    expect(machine.state.mvcc.revision).toBe(2);
  });
});

describe("The hash of a large state", () => {
  test("is the same when computed incrementally", async () => {
    const pieceBytes = 50_000;
    const states = {
      "many keys": Array.from({ length: 1000 }, (_, at) => put(`k${at}`, "x")),
      "large values": Array.from({ length: 40 }, (_, at) => put(`k${at}`, new Uint8Array(20_000))),
      "a long history": Array.from({ length: 500 }, () => put("k", new Uint8Array(1000))),
      "deleted keys": Array.from({ length: 500 }, (_, at) => [put(`k${at}`, "x"), remove(`k${at}`)]).flat(),
    };
    for (const [name, operations] of Object.entries(states)) {
      const machine = new TestStateMachine();
      for (const operation of operations) machine.apply(txn(operation));
      const { mvcc } = machine.state;
      const { revision, compactRevision } = mvcc;
      const hashSteps = hashFrozenView(mvcc.freeze(), { revision, compactRevision }, pieceBytes);
      let pieces = 1;
      for (let step = hashSteps.next(); ; step = hashSteps.next(), pieces++)
        if (step.done) {
          expect(step.value.hash).toBe(await machine.hash());
          break;
        }
      expect([name, pieces >= (operations.length * 400) / pieceBytes]).toEqual([name, true]);
      expect([name, pieces >= mvcc.bytesInUse / 2 / pieceBytes]).toEqual([name, true]);
    }
  });
});
