import { describe, expect, test } from "bun:test";
import type { AdmissionRequest } from "../../api/admission/admission.ts";
import { agentsGroup } from "../../api/rbac/node_authorizer.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { firstReplicaRecord, replicaAnnotation, replicatedDriver } from "../../kinds/storage/replicated.ts";
import { holdAnnotation } from "../../kinds/storage/volume_hold.ts";
import { unfinishedSetupAnnotation } from "../../wherry_api/deploy/database_setup.ts";
import { imageVolumeKey } from "../../wherry_api/storage/image_volumes.ts";
import { AgentRestriction, type AgentRestrictionOptions } from "./restriction.ts";

/**
 * A fake `client.get` that returns a replicated volume.
 * - The volume's "holder" is the node with the primary copy, and its "standby" is the node with the replica.
 * - The agent under test is named "worker". It is the holder of the volume named "own".
 * - The server n1 is the holder of all other volumes.
 */
const get = async (_: unknown, { name }: { name: string }) => replicatedVolume(name === "own" ? "worker" : "n1");
const restriction = new AgentRestriction({ client: () => ({ get }) } as unknown as AgentRestrictionOptions);
const identity = { name: "system:node:worker", groups: ["system:nodes", agentsGroup] };

/** Validates the agent's update of a volume. Resolves with "allowed", or with the error message. */
async function validateUpdate(old: object | undefined, object: object): Promise<string> {
  const request = { kind: persistentVolumeKind, operation: "UPDATE", name: "pv", identity, old, object };
  const result = restriction.validate(request as unknown as AdmissionRequest);
  expect(result).toBeDefined();
  return Promise.resolve(result).then(() => "allowed", String);
}

function replicatedVolume(holder: string, changes: object = {}) {
  const record = { ...firstReplicaRecord(holder, 0), standby: "n2", state: "Protected", armed: true, ...changes };
  return {
    metadata: { name: "pv", annotations: { [replicaAnnotation]: JSON.stringify(record) } },
    spec: { csi: { driver: replicatedDriver, volumeHandle: "pv" } },
    status: { phase: "Bound" },
  };
}

function localVolume(node: string, spec: object = {}, annotations: object = {}) {
  const nodeSelectorTerms = [{ matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: [node] }] }];
  return {
    metadata: { name: "pv", annotations },
    spec: { local: { path: "/data/pv" }, nodeAffinity: { required: { nodeSelectorTerms } }, ...spec },
    status: { phase: "Bound" },
  };
}

const holderChangeRequests = [
  { requested: { node: "worker", action: "promote" } },
  { requested: { node: "n3", action: "switchover" } },
];

describe("an agent's write to another node's replicated volume", () => {
  const conflict = { state: "Conflict", reason: "the epochs differ", sequence: 2 };

  const standby = { standby: "worker" };

  test("can report a conflict only if the agent is the standby or was requested as the next holder", async () => {
    expect(
      await validateUpdate(replicatedVolume("n1", standby), replicatedVolume("n1", { ...standby, ...conflict })),
    ).toBe("allowed");
    expect(
      await validateUpdate(replicatedVolume("n1", holderChangeRequests[0]), replicatedVolume("n1", conflict)),
    ).toBe("allowed");
    expect(await validateUpdate(replicatedVolume("n1"), replicatedVolume("n1", conflict))).toContain("on its own disk");
    expect(await validateUpdate(replicatedVolume("n1"), replicatedVolume("n1", { ...standby, ...conflict }))).toContain(
      "on its own disk",
    );
  });

  test.each([
    ...holderChangeRequests,
    { holder: "worker" },
    { standby: "n3" },
    { group: ["pv", "other"] },
    { epoch: 9 },
    { armed: false },
    { promotion: { from: "n1", at: "2100-01-01T00:00:00Z", kind: "chosen" } },
    { state: "Fencing" },
  ])("cannot add %j to a conflict report", async (change) => {
    const report = replicatedVolume("n1", { ...standby, ...conflict, ...change });
    expect(await validateUpdate(replicatedVolume("n1", standby), report)).toContain('agent "worker"');
  });
});

describe("an agent's write to its own replicated volume", () => {
  test("can change the state, and keep or clear a pending request for a new holder", async () => {
    const [request] = holderChangeRequests;
    const old = replicatedVolume("worker", request);
    expect(await validateUpdate(old, replicatedVolume("worker", { ...request, armed: false }))).toBe("allowed");
    expect(await validateUpdate(old, replicatedVolume("worker", { state: "Behind" }))).toBe("allowed");
  });

  test.each([...holderChangeRequests, { standby: "n3" }, { holder: "n3" }])("cannot set %j", async (change) => {
    expect(await validateUpdate(replicatedVolume("worker"), replicatedVolume("worker", change))).toContain("cannot");
  });
});

// A "promotion" makes another node the holder of a volume. A "group" is a set of volumes that are promoted together. A
// promotion's `followers` are the other volumes in the group.
describe("an agent's write to the group or promotion field of its own volume", () => {
  const group = ["foreign", "own", "pv"];
  const promotion = (volume: string) => ({ from: "n1", at: "", kind: "switchover", followers: [{ volume }] });
  const old = { group, promotion: promotion("foreign") };
  const updateOwnVolume = (before: object, after: object) =>
    validateUpdate(replicatedVolume("worker", before), replicatedVolume("worker", after));

  test.each([{ group: ["other", "pv"] }, { epoch: 9 }, { state: "Promoting" }, { promotion: promotion("other") }])(
    "cannot affect another node's volume by setting %j",
    async (fields) => expect(await updateOwnVolume(old, { ...old, ...fields })).toContain("cannot"),
  );

  test("can finish a promotion, even if the agent omits the group field", async () => {
    const promoting = { ...old, state: "Promoting" };
    expect(await updateOwnVolume(promoting, { ...promoting, reason: "no copy" })).toBe("allowed");
    expect(await updateOwnVolume(promoting, { ...old, state: "Copying" })).toBe("allowed");
    expect(await updateOwnVolume(promoting, { state: "Copying" })).toBe("allowed");
  });

  test("cannot hand over group members that another node holds", async () => {
    const handover = { holder: "n2", standby: "worker", state: "Promoting", epoch: 2 };
    expect(await updateOwnVolume({ group }, { ...handover, group, promotion: promotion("own") })).toBe("allowed");
    expect(await updateOwnVolume({ group }, { ...handover, group, promotion: promotion("foreign") })).toContain(
      "hand over",
    );
    expect(await updateOwnVolume({}, { ...handover, promotion: promotion("own") })).toContain("hand over");
  });

  test.each([{ standby: "n2" }, { group }, { promotion: promotion("foreign") }, ...holderChangeRequests])(
    "cannot create a volume with %j",
    async (fields) => {
      const volume = replicatedVolume("worker", { standby: undefined, ...fields });
      const spec = { ...volume.spec, claimRef: { namespace: "shop", name: "data" } };
      expect(await validateUpdate(undefined, { ...volume, spec })).toContain("without a standby");
    },
  );
});

// The hold annotation blocks pods from using a volume during a move or a restore. Despite its name, it has nothing to
// do with a replicated volume's holder.
test("an agent can resize its local volume, but cannot change its hold annotation, node or path", async () => {
  const old = localVolume("worker");
  expect(await validateUpdate(old, localVolume("worker", { capacity: { storage: "2Gi" } }))).toBe("allowed");
  expect(await validateUpdate(old, localVolume("worker", {}, { [holdAnnotation]: "{}" }))).toContain(
    "cannot change the hold",
  );
  expect(await validateUpdate(old, localVolume("n1"))).toContain("can only change the capacity");
  expect(await validateUpdate(old, localVolume("worker", { local: { path: "/" } }))).toContain(
    "can only change the capacity",
  );
  expect(await validateUpdate(localVolume("n1"), localVolume("worker"))).toContain("on its own disk");
  const ofImageOn = (node: string) => {
    const record = { namespace: "a", project: "a", service: "db", slot: "0", path: "/data", node, dockerVolume: "v" };
    return { ...old, metadata: { name: "pv", annotations: { [imageVolumeKey]: JSON.stringify(record) } } };
  };
  expect(await validateUpdate(ofImageOn("worker"), ofImageOn("n1"))).toContain("to another node");
});

test("an agent can mark an unfinished setup on a claim that its pods use, and change nothing else", async () => {
  const update = (isUsed: boolean, annotations: object) => {
    const own = new AgentRestriction({ index: { anyPodUses: () => isUsed } } as unknown as AgentRestrictionOptions);
    const old = { metadata: { namespace: "shop", name: "data" }, spec: {} };
    const object = { ...old, metadata: { ...old.metadata, annotations } };
    const request = { kind: persistentVolumeClaimKind, operation: "UPDATE", name: "data", identity, old, object };
    return Promise.resolve(own.validate(request as unknown as AdmissionRequest)).then(() => "allowed", String);
  };
  const mark = { [unfinishedSetupAnnotation]: "uid" };
  expect(await update(true, mark)).toBe("allowed");
  expect(await update(false, mark)).toContain("can only");
  expect(await update(true, { ...mark, other: "1" })).toContain("can only");
});
