import { expect, test } from "bun:test";
import { checkReplicationParameters, firstReplicaRecord, type ReplicaRecord } from "../../kinds/storage/replicated.ts";
import { planNode } from "./node_plan.ts";
import type { CopyStatus } from "./operations.ts";
import { type NodeState, type Observation, planPod, planReplica, replaceStandbyAfterMs } from "./plan.ts";

const copiedAt = "2026-01-01T00:00:00Z";
const base: ReplicaRecord = { ...firstReplicaRecord("a", 0), standby: "b", state: "Protected", armed: true };
const copy: CopyStatus = { epoch: 1, hasData: false, inTrash: false, copies: [{ name: "c", id: "1" }], kept: [] };
const healthy = {
  isServer: true,
  isReady: true,
  isCordoned: false,
  lostForMs: undefined,
  unavailableForMs: 0,
  unfit: undefined,
};
const lost = { isReady: false, lostForMs: 0 };
type Nodes = Record<string, Partial<NodeState>>;

/** The record that the leader writes, or undefined if it waits. */
function next(record: Partial<ReplicaRecord>, nodes: Nodes, rest: Partial<Observation> = {}) {
  const plan = planReplica({
    record: { ...base, ...record },
    parameters: { failoverAfterMs: 30_000, maxLossMs: 60_000 },
    nowMs: 0,
    unchangedForMs: 0,
    nodes: Object.entries({ a: {}, b: {}, ...nodes }).map(([name, state]) => ({ name, ...healthy, ...state })),
    isInUse: true,
    isHeld: false,
    hasThirdVote: true,
    podWithTwoVolumes: undefined,
    statuses: new Map(["b", "c"].map((name) => [name, copy])),
    ...rest,
  });
  return plan.action === "write" ? plan.record : undefined;
}

test("fencing starts 30 s before failoverAfter, and the promotion follows a full 30 s later", () => {
  const parameters = { failoverAfterMs: 60_000, maxLossMs: 60_000 };
  expect(next({ copiedAt }, { a: { ...lost, lostForMs: 29_999 } }, { parameters })).toBeUndefined();
  expect(next({ copiedAt }, { a: { ...lost, lostForMs: 30_000 } }, { parameters })?.state).toBe("Fencing");
  expect(next({ state: "Fencing" }, { a: lost }, { unchangedForMs: 29_999 })).toBeUndefined();
  const promoted = next({ state: "Fencing" }, { a: lost }, { unchangedForMs: 30_000 });
  expect(promoted).toMatchObject({ state: "Promoting", epoch: 2, holder: "b", armed: false });
  expect(next({ state: "Fencing" }, {}, { unchangedForMs: 30_000 })).toMatchObject({ state: "Protected", epoch: 1 });
});

test("a volume does not fail over unless it is armed, Protected and has a ready standby with a copy", () => {
  expect(next({ copiedAt, armed: false }, { a: lost })).toBeUndefined();
  expect(next({ copiedAt, state: "Behind" }, { a: lost })).toBeUndefined();
  expect(next({ copiedAt }, { a: lost, b: lost })).toBeUndefined();
  const statuses = new Map([["b", { ...copy, copies: [] }]]);
  expect(next({ state: "Fencing" }, { a: lost }, { unchangedForMs: 30_000, statuses })?.state).toBe("Behind");
});

test("two votes, a pod with two replicated volumes and a cordoned standby block failover, with a reason", () => {
  const cases: [Nodes, Partial<Observation>, string][] = [
    [{}, { hasThirdVote: false }, "witness"],
    [{}, { podWithTwoVolumes: "shop/db" }, "shop/db"],
    [{ b: { isCordoned: true } }, {}, "wherry uncordon b"],
  ];
  for (const [nodes, rest, reason] of cases) {
    const blocked = next({ copiedAt }, { a: lost, ...nodes }, rest);
    expect(blocked?.failoverBlocked).toContain(reason);
    expect(next({ ...blocked }, { a: lost, ...nodes }, rest)).toBeUndefined();
  }
});

test("a person's promotion fences an armed holder first, and passes every epoch in the pools", () => {
  const requested = { node: "b", action: "promote", afterEpoch: 7 } as const;
  expect(next({ requested }, { a: lost })).toMatchObject({ state: "Fencing", epoch: 1 });
  expect(next({ requested, armed: false }, { a: lost })).toMatchObject({ state: "Promoting", epoch: 8 });
});

test("a cordoned holder keeps a volume that is in use or held, or whose pods cannot run on the standby", () => {
  const a = { isCordoned: true };
  expect(next({}, { a })).toBeUndefined();
  expect(next({}, { a }, { isInUse: false, isHeld: true })).toBeUndefined();
  expect(next({}, { a, b: { unfit: "a selector" } }, { isInUse: false })?.state).toBe("Protected");
  expect(next({}, { a }, { isInUse: false })?.state).toBe("Switching");
});

test("a standby is replaced after ten minutes, only by a server, and never while the holder is lost", () => {
  const b = { ...lost, unavailableForMs: replaceStandbyAfterMs };
  expect(next({}, { b: lost, c: {} })).toBeUndefined();
  expect(next({}, { b, c: {} })).toMatchObject({ standby: "c", state: "Copying" });
  expect(next({}, { b, c: { isServer: false } })).toBeUndefined();
  expect(next({ copiedAt }, { a: lost, b, c: {} })).toBeUndefined();
});

test("a server without btrfs does not become the standby", () => {
  const statuses = new Map([["b", { ...copy, unsupported: "btrfs-progs is missing" }]]);
  const alone = next({ state: "Alone", standby: undefined }, {}, { statuses });
  expect(alone).toMatchObject({ state: "Alone", reason: expect.stringContaining("btrfs-progs") });
});

test("only pods from before a promotion are deleted, and by force only on a lost node", () => {
  const record = { ...base, holder: "b", promotion: { from: "a", at: copiedAt, kind: "automatic" } } as const;
  const pod = { nodeName: "a", createdAtMs: 0, isTerminating: false };
  expect([planPod(record, pod, true), planPod(record, pod, false)]).toEqual(["force", "delete"]);
  expect(planPod(record, { ...pod, nodeName: "b" }, false)).toBeUndefined();
  expect(planPod(record, { ...pod, createdAtMs: Date.parse(copiedAt) + 1000 }, true)).toBeUndefined();
});

test("a node reports a pool that is ahead of the store, and keeps an old copy until the new one is complete", () => {
  expect(planNode(base, "a", { epoch: 2, hasData: true, copies: [] })).toBe("conflict");
  expect(planNode(base, "b", { epoch: 1, hasData: true, copies: [] })).toBe("conflict");
  expect(planNode({ ...base, epoch: 2 }, "b", { epoch: 1, hasData: true, copies: [] })).toBe("step down");
  expect(planNode({ ...base, state: "Copying" }, "c", copy)).toBe("nothing");
  expect(planNode(base, "c", copy)).toBe("remove copies");
});

test("a class with an unknown parameter or too short a duration is invalid", () => {
  const errors = (parameters: Record<string, string>) => checkReplicationParameters(parameters, "parameters").length;
  expect(errors({ failoverAfter: "30s", maxLoss: "2m" })).toBe(0);
  expect([{ failoverAfter: "29s" }, { maxLoss: "soon" }, { copies: "3" }].map((each) => errors(each as never))).toEqual(
    [1, 1, 1],
  );
});
