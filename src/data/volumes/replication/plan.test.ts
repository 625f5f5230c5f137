import { expect, test } from "bun:test";
import {
  checkReplicationParameters,
  firstReplicaRecord,
  type ReplicaRecord,
} from "../../../kinds/storage/replicated.ts";
import { toGroupFieldValue } from "./groups.ts";
import { nextNodeAction } from "./node_plan.ts";
import type { MemberState, NodeState, Observation } from "./observation.ts";
import type { CopyStatus } from "./operations.ts";
import { planGroup, planPodDeletion, replaceStandbyAfterMs } from "./plan.ts";

const copiedAt = "2026-01-01T00:00:00Z";
// A replica record is a volume's replication state. The tests use these terms:
// - holder: the node that serves the volume (by default "a")
// - standby: the node that stores the copy (by default "b")
// - epoch: a counter that increases whenever the holder changes
// - armed: automatic failover is enabled
// - Protected, Behind: the standby's copy is current, or is too old
// - group: the volumes that the same pods use
// - on hold: blocked by an operation such as a restore (unrelated to the holder)
const baseRecord: ReplicaRecord = { ...firstReplicaRecord("a", 0), standby: "b", state: "Protected", armed: true };
const standbyStatus: CopyStatus = {
  epoch: 1,
  hasData: false,
  inTrash: false,
  copies: [{ name: "copy-1-01", id: "1" }],
  ageMs: 0,
  kept: [],
  lineage: { spans: [] },
};
const healthyNode = {
  isServer: true,
  isReady: true,
  isCordoned: false,
  readyUnknownForMs: undefined,
  unavailableForMs: 0,
  sinceFailureMs: 0,
  unschedulableReason: undefined,
  unschedulableForMs: 0,
};
const lostNode = { isReady: false, readyUnknownForMs: 0 };
type Nodes = Record<string, Partial<NodeState>>;

type Overrides = Partial<Observation & MemberState> & { status?: CopyStatus };

/** Returns the replica records that the leader plans to write for a group, by volume name. */
function plannedRecords(records: Record<string, Partial<ReplicaRecord>>, nodes: Nodes, overrides: Overrides = {}) {
  const names = Object.keys(records);
  const group = toGroupFieldValue(names);
  const plan = planGroup({
    members: Object.entries(records).map(([name, record]) => ({
      name,
      displayName: name,
      record: { ...baseRecord, ...(group && { group, copiedTogether: true }), ...record },
      parameters: { failoverAfterMs: 30_000, maxLossMs: 60_000 },
      unchangedForMs: 0,
      isInUse: true,
      hasUnreadyPod: false,
      isOnHold: false,
      wantedGroup: group,
      ...overrides,
    })),
    nowMs: 0,
    nodes: Object.entries({ a: {}, b: {}, ...nodes }).map(([name, state]) => ({ name, ...healthyNode, ...state })),
    toleratesServerFailure: true,
    statuses: new Map(
      ["b", "c"].map((node) => [node, new Map(names.map((name) => [name, overrides.status ?? standbyStatus]))]),
    ),
    ...overrides,
  });
  return Object.fromEntries(plan.action === "write" ? plan.changes.map(({ name, record }) => [name, record]) : []);
}

/** The record that the leader writes for a single volume, or undefined if it waits. */
const nextRecord = (record: Partial<ReplicaRecord>, nodes: Nodes, overrides: Overrides = {}) =>
  plannedRecords({ data: record }, nodes, overrides).data;

test("fencing starts 30 s before failoverAfter has elapsed, and the standby is promoted 30 s later", () => {
  const parameters = { failoverAfterMs: 60_000, maxLossMs: 60_000 };
  expect(nextRecord({ copiedAt }, { a: { ...lostNode, readyUnknownForMs: 29_999 } }, { parameters })).toBeUndefined();
  expect(nextRecord({ copiedAt }, { a: { ...lostNode, readyUnknownForMs: 30_000 } }, { parameters })?.state).toBe(
    "Fencing",
  );
  expect(nextRecord({ state: "Fencing" }, { a: lostNode }, { unchangedForMs: 29_999 })).toBeUndefined();
  const promoted = nextRecord({ state: "Fencing" }, { a: lostNode }, { unchangedForMs: 30_000 });
  expect(promoted).toMatchObject({ state: "Promoting", epoch: 2, holder: "b", armed: false });
  expect(nextRecord({ state: "Fencing" }, {}, { unchangedForMs: 30_000 })).toMatchObject({
    state: "Protected",
    epoch: 1,
  });
});

test("failover requires an armed, Protected volume and a ready standby with a copy", () => {
  expect(nextRecord({ copiedAt, armed: false }, { a: lostNode })).toBeUndefined();
  expect(nextRecord({ copiedAt, state: "Behind" }, { a: lostNode })).toBeUndefined();
  expect(nextRecord({ copiedAt }, { a: lostNode, b: lostNode })).toBeUndefined();
  const status = { ...standbyStatus, copies: [] };
  expect(nextRecord({ state: "Fencing" }, { a: lostNode }, { unchangedForMs: 30_000, status })?.state).toBe("Behind");
});

test("a group with --sync-writes fails over only if it is in sync, and stays armed otherwise", () => {
  const inSync = { copiedAt, inSync: true } as const;
  const states = (second: Partial<ReplicaRecord>, overrides: Overrides = {}) =>
    Object.values(plannedRecords({ data: inSync, wal: second }, { a: lostNode }, { syncsWrites: true, ...overrides }));
  expect(states(inSync)).toMatchObject([{ state: "Fencing" }, { state: "Fencing" }]);
  expect(states({ copiedAt })).toEqual([]);
  expect(states(inSync, { hasUnprotectedApp: true })).toEqual([]);
  const afterFencing = (record: Partial<ReplicaRecord>) =>
    nextRecord({ state: "Fencing", ...record }, { a: lostNode }, { syncsWrites: true, unchangedForMs: 30_000 });
  expect(afterFencing({})).toBeUndefined();
  expect(afterFencing(inSync)).toMatchObject({ holder: "b", promotion: { wasInSync: true } });
});

test("an interrupted copy is not promoted automatically", () => {
  const status = { ...standbyStatus, isInterrupted: true };
  for (const state of ["Protected", "Fencing"] as const)
    expect(nextRecord({ copiedAt, state }, { a: lostNode }, { unchangedForMs: 30_000, status })).toMatchObject({
      state: "Behind",
      reason: expect.stringContaining("Start node a"),
    });
});

test("a holder that shuts down keeps its standby, and a standby that shuts down needs no uncordon", () => {
  const shuttingDown = { isCordoned: true, isShuttingDown: true };
  const nodes = { b: lostNode, c: {} };
  expect(nextRecord({}, { a: { isCordoned: true }, ...nodes }, { isInUse: false })?.standby).toBe("c");
  expect(nextRecord({}, { a: shuttingDown, ...nodes }, { isInUse: false })).toBeUndefined();
  expect(nextRecord({}, { b: shuttingDown }, { syncsWrites: true })).toMatchObject({
    failoverBlocked: "the standby b has been shut down",
    standbyIsStopping: true,
  });
});

test("reports that failover is blocked if there are too few voting members or the standby is unusable", () => {
  const cases: [Nodes, Partial<Observation>, string][] = [
    [{}, { toleratesServerFailure: false }, "witness"],
    [{ b: { unschedulableReason: "a taint" } }, {}, "a taint"],
    [{ b: { isCordoned: true } }, {}, "wherry uncordon b"],
  ];
  for (const [nodes, overrides, reason] of cases) {
    const blocked = nextRecord({ copiedAt }, { a: lostNode, ...nodes }, overrides);
    expect(blocked?.failoverBlocked).toContain(reason);
    expect(nextRecord({ ...blocked }, { a: lostNode, ...nodes }, overrides)).toBeUndefined();
  }
});

test("a manual promotion first fences the holder if the volume is armed, and uses an epoch above all known epochs", () => {
  const requested = { node: "b", action: "promote", afterEpoch: 7 } as const;
  expect(nextRecord({ requested }, { a: lostNode })).toMatchObject({ state: "Fencing", epoch: 1 });
  expect(nextRecord({ requested, armed: false }, { a: lostNode })).toMatchObject({ state: "Promoting", epoch: 8 });
});

test("a volume leaves a cordoned node only if it is unused and its pods can run on the standby", () => {
  const a = { isCordoned: true };
  expect(nextRecord({}, { a })).toBeUndefined();
  expect(nextRecord({}, { a }, { isInUse: false, isOnHold: true })).toBeUndefined();
  expect(nextRecord({}, { a, b: { unschedulableReason: "a selector" } }, { isInUse: false })?.state).toBe("Protected");
  expect(nextRecord({}, { a }, { isInUse: false })?.state).toBe("Switching");
});

test("another server replaces a standby that has been down for ten minutes", () => {
  const b = { ...lostNode, unavailableForMs: replaceStandbyAfterMs };
  expect(nextRecord({}, { b: lostNode, c: {} })).toBeUndefined();
  expect(nextRecord({}, { b, c: {} })).toMatchObject({ standby: "c", state: "Copying" });
  expect(nextRecord({}, { b, c: { isServer: false } })).toBeUndefined();
  expect(nextRecord({ copiedAt }, { a: lostNode, b, c: {} })).toBeUndefined();
});

test("a server without btrfs does not become the standby", () => {
  const status = { ...standbyStatus, unsupported: "btrfs-progs is missing" };
  const alone = nextRecord({ state: "Alone", standby: undefined }, {}, { status });
  expect(alone).toMatchObject({ state: "Alone", reason: expect.stringContaining("btrfs-progs") });
});

test("deletes old pods after a promotion, and force-deletes them on a lost node", () => {
  const record = { ...baseRecord, holder: "b", promotion: { from: "a", at: copiedAt, kind: "automatic" } } as const;
  const pod = { nodeName: "a", createdAtMs: 0, isTerminating: false };
  // The last argument of `planPodDeletion` is whether the pod's node is lost.
  expect([planPodDeletion(record, pod, true), planPodDeletion(record, pod, false)]).toEqual(["force", "delete"]);
  expect(planPodDeletion(record, { ...pod, nodeName: "b" }, false)).toBeUndefined();
  expect(planPodDeletion(record, { ...pod, createdAtMs: Date.parse(copiedAt) + 1000 }, true)).toBeUndefined();
});

test("a node detects conflicts with the record, and a former standby keeps its copy until the new standby is current", () => {
  expect(nextNodeAction(baseRecord, "a", { epoch: 2, hasData: true, copies: [] })).toBe("conflict");
  expect(nextNodeAction(baseRecord, "b", { epoch: 1, hasData: true, copies: [] })).toBe("conflict");
  expect(nextNodeAction({ ...baseRecord, epoch: 2 }, "b", { epoch: 1, hasData: true, copies: [] })).toBe("step down");
  expect(nextNodeAction({ ...baseRecord, state: "Copying" }, "c", standbyStatus)).toBe("nothing");
  expect(nextNodeAction(baseRecord, "c", standbyStatus)).toBe("remove copies");
});

test("rejects a StorageClass with an unknown parameter or an invalid duration", () => {
  const countErrors = (parameters: Record<string, string>) =>
    checkReplicationParameters(parameters, "parameters").length;
  expect(countErrors({ failoverAfter: "30s", maxLoss: "2m" })).toBe(0);
  expect(
    [{ failoverAfter: "29s" }, { maxLoss: "soon" }, { copies: "3" }].map((each) => countErrors(each as never)),
  ).toEqual([1, 1, 1]);
});

test("does not fail over to a copy that is missing more than maxLoss of writes", () => {
  const status = { ...standbyStatus, ageMs: 100_000 };
  for (const state of ["Protected", "Fencing"] as const) {
    // The data loss is the copy's age (100 s) minus the time since the failure. `idleCopy` names a copy after which the
    // holder wrote nothing, so a failover to that copy loses no data.
    const recordAfterFailure = (sinceFailureMs: number, idleCopy?: string) =>
      nextRecord(
        { state, copiedAt, idleCopy },
        { a: { ...lostNode, sinceFailureMs } },
        { status, unchangedForMs: 30_000 },
      );
    const nextState = state === "Protected" ? "Fencing" : "Promoting";
    expect(recordAfterFailure(39_000)).toMatchObject({
      state: "Behind",
      epoch: 1,
      reason: expect.stringContaining("maxLoss"),
    });
    expect([
      recordAfterFailure(40_000)?.state,
      recordAfterFailure(0, "copy-1-01")?.state,
      recordAfterFailure(0, "other")?.state,
    ]).toEqual([nextState, nextState, "Behind"]);
  }
});

test.each([
  ["the leader's estimate", 40_000, 45_000, 40_000],
  ["the last round, if the leader knows only an old heartbeat", 250_000, 42_000, 42_000],
  ["the start of fencing, if rounds have gone on", 40_000, 1000, 30_000],
])("a failover dates the loss by %s", (_, sinceFailureMs, ageMs, expectedMs) => {
  const promotion = nextRecord(
    { state: "Fencing", copiedAt },
    { a: { ...lostNode, sinceFailureMs } },
    { status: { ...standbyStatus, ageMs }, unchangedForMs: 30_000 },
  )?.promotion;
  expect(Date.parse(promotion?.at ?? "") - Date.parse(promotion?.lostAt ?? "")).toBe(expectedMs);
});

test("if a deleted holder's failure time is unknown, the expected data loss is the copy's full age", () => {
  const nodes = [{ name: "b", ...healthyNode }];
  const stateAt = (ageMs: number) =>
    nextRecord({ copiedAt }, {}, { nodes, status: { ...standbyStatus, ageMs } })?.state;
  expect([stateAt(60_000), stateAt(61_000)]).toEqual(["Fencing", "Behind"]);
});

test("a group is promoted from its newest set of snapshots taken at the same instant", () => {
  const withCopies = (...names: string[]) => ({
    ...standbyStatus,
    copies: names.map((name) => ({ name, id: name, ageMs: 0 })),
  });
  const failOver = (data: CopyStatus, wal: CopyStatus) => {
    const statuses = new Map([["b", new Map(Object.entries({ data, wal }))]]);
    const fencing = { state: "Fencing" } as const;
    return plannedRecords({ data: fencing, wal: fencing }, { a: lostNode }, { unchangedForMs: 30_000, statuses });
  };
  const { data = {}, wal } = failOver(withCopies("copy-1-05", "copy-1-06"), withCopies("copy-1-05"));
  for (const record of [data, wal]) expect(record).toMatchObject({ holder: "b", promotion: { snapshot: "copy-1-05" } });
  // If only the record of `data` was promoted, the next plan completes the same promotion for `wal`.
  expect(plannedRecords({ data, wal: { state: "Fencing" } }, {})).toMatchObject({ wal: wal ?? baseRecord });
  // A snapshot's name ends in its time. A leading zero, as in "05", means that the group's volumes were snapshotted
  // together. An older Wherry release snapshots each volume separately and omits the zero. Such snapshots do not allow
  // a failover, even if their times are equal.
  expect(failOver(withCopies("copy-1-5"), withCopies("copy-1-5")).data).toMatchObject({ state: "Behind", epoch: 1 });
});

test("a group does not fail over unless all its volumes are copied together from one node", () => {
  const dataRecordWhenHolderLost = (wal: Partial<ReplicaRecord>) =>
    plannedRecords({ data: { copiedAt }, wal: { copiedAt, ...wal } }, { a: lostNode }).data;
  expect(dataRecordWhenHolderLost({})?.state).toBe("Fencing");
  expect(dataRecordWhenHolderLost({ holder: "b", standby: "a" })).toMatchObject({
    state: "Protected",
    failoverBlocked: expect.stringContaining("wal"),
  });
  expect(dataRecordWhenHolderLost({ copiedTogether: undefined })?.failoverBlocked).toContain("upgrade");
  expect(dataRecordWhenHolderLost({ state: "Behind" })).toBeUndefined();
});

test("moves a group's volumes to the same holder and standby, unless a manual promotion may have lost data", () => {
  expect(plannedRecords({ data: {}, wal: { standby: "c" } }, { c: {} })).toMatchObject({
    wal: { standby: "b", state: "Copying" },
  });
  const planSplitGroup = (kind: "switchover" | "manual") =>
    plannedRecords(
      { data: {}, wal: { holder: "b", standby: "a", promotion: { from: "a", at: copiedAt, kind } } },
      {},
      { isInUse: false },
    );
  expect([planSplitGroup("switchover").data?.state, planSplitGroup("manual").data?.state]).toEqual([
    "Switching",
    "Protected",
  ]);
});
