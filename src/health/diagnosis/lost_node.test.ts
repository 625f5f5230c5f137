import { expect, test } from "bun:test";
import { holdAnnotation } from "../../kinds/storage/volume_hold.ts";
import { diagnose } from "./causes/diagnose.ts";
import { type ClusterSnapshot, clusterChecks } from "./findings/cluster_findings.ts";
import type { Observation } from "./observation.ts";
import { kubernetesTerms } from "./terms.ts";

const atMinute = (minute: number) => `2026-12-19T03:0${minute}:00Z`;
const node = (name: string, status: string) => ({
  metadata: { name, labels: { "kubernetes.io/hostname": name } },
  spec: {},
  status: { conditions: [{ type: "Ready", status }] },
});
const n1 = node("n1", "True");
const n2 = node("n2", "True");
const lostN2 = node("n2", "Unknown");
const pod = (name: string, spec: object, metadata: object = {}, status: object = {}) => ({
  metadata: { name, namespace: "shop", uid: name, creationTimestamp: atMinute(0), ...metadata },
  spec: { containers: [{ name: "app" }], ...spec },
  status: { phase: "Pending", conditions: [{ type: "PodScheduled", status: "False" }], ...status },
});
const stuckPod = (kind: string, spec: object = {}) =>
  pod("db-0", { nodeName: "n2", ...spec }, { deletionTimestamp: atMinute(1), ownerReferences: [{ kind }] });
const specWithPvc = { volumes: [{ name: "data", persistentVolumeClaim: { claimName: "ledger" } }] };
const volume = (phase = "Bound") => ({
  metadata: { name: "pv1" },
  spec: {
    claimRef: { namespace: "shop", name: "ledger" },
    local: { path: "/srv/db" },
    nodeAffinity: {
      required: {
        nodeSelectorTerms: [{ matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: ["n2"] }] }],
      },
    },
  },
  status: { phase },
});

function diagnoseCluster(overrides: object) {
  const subject = { kind: "Deployment", typeName: "deployment", name: "db", namespace: "shop" };
  const state = {
    nowMs: Date.parse(atMinute(9)),
    terms: kubernetesTerms,
    subject,
    workload: { ...subject, replicas: 1, dependentNames: [], revisions: [], labels: {}, template: { containers: [] } },
    claims: [{ metadata: { namespace: "shop", name: "ledger" }, spec: {}, status: { phase: "Bound" } }],
    nodes: [n1, lostN2],
    volumes: [volume("Released")],
    events: [],
    pastEvents: [],
    services: [],
    storageClasses: [],
    configObjects: [],
    lastLogLines: [],
    usage: [],
    leases: [],
    certificates: [],
    pods: [],
    ...overrides,
  };
  // Safe casts: no other fields are read.
  const { causes } = diagnose(state as unknown as Observation);
  const findings = Object.values(clusterChecks(state as unknown as ClusterSnapshot))
    .flat()
    .filter(({ id }) => /Stuck|Volume/.test(id));
  return { cause: causes[0], causeIds: causes.map(({ id }) => id), findings };
}

test("reports a StatefulSet pod stuck on a lost node, and says to power off the node before tainting it out-of-service", () => {
  const { cause, findings } = diagnoseCluster({ pods: [stuckPod("StatefulSet")] });
  expect(cause?.summary).toBe("the container shop/db-0 is stuck in Terminating on the server n2, which is unreachable");
  expect(cause?.remedy.command).toBe("wherry taint node n2 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute");
  expect(cause?.remedy.text).toContain("powered off");
  expect(findings).toMatchObject([{ id: "PodStuckOnLostNode", severity: "high", autoFixable: false }]);
  expect(findings[0]?.command).toContain("only if n2 is powered off");
  expect(diagnoseCluster({ pods: [stuckPod("StatefulSet")], nodes: [n1, n2] }).findings).toEqual([]);
});

test("the diagnosis mentions that a stuck pod's nodeSelector matches no other node", () => {
  const pinned = stuckPod("StatefulSet", { nodeSelector: { "kubernetes.io/hostname": "n2" } });
  expect(diagnoseCluster({ pods: [pinned] }).cause?.evidence).toContain("No other node matches");
});

test("a stuck pod is not listed as a cause once its Deployment has replaced it", () => {
  const ready = pod("db-1", { nodeName: "n1" }, {}, { conditions: [{ type: "Ready", status: "True" }] });
  const { causeIds, findings } = diagnoseCluster({ pods: [stuckPod("ReplicaSet"), ready] });
  expect(causeIds).toEqual([]);
  expect(findings).toMatchObject([{ id: "PodStuckOnLostNode", severity: "medium" }]);
  expect(diagnoseCluster({ pods: [stuckPod("ReplicaSet"), pod("db-1", {})] }).causeIds).toEqual([
    "Unschedulable",
    "PodStuckOnLostNode",
  ]);
});

test("a volume on a lost node is reported as the only cause, for both the Terminating pod and its Pending replacement", () => {
  const old = stuckPod("ReplicaSet", specWithPvc);
  const replacement = pod("db-1", specWithPvc);
  for (const pods of [[old], [replacement], [old, replacement]]) {
    const { causeIds, cause, findings } = diagnoseCluster({ pods, volumes: [volume()] });
    expect(causeIds).toEqual(["VolumeOnLostNode"]);
    for (const { metadata } of pods) expect(cause?.evidence).toContain(metadata.name);
    expect(findings).toMatchObject([{ id: "VolumeOnLostNode", about: "shop/ledger", severity: "high" }]);
  }
});

test("reports a volume on a removed node, and warns that a new volume would be empty", () => {
  const overrides = { pods: [pod("db-0", specWithPvc)], nodes: [n1], volumes: [volume()] };
  const { causeIds, cause, findings } = diagnoseCluster(overrides);
  expect(causeIds).toEqual(["VolumeOnRemovedNode"]);
  expect(cause?.summary).toMatch(/shop\/ledger is on the server n2/);
  expect(cause?.remedy).toMatchObject({
    text: expect.stringContaining("empty"),
    command: "wherry volume adopt ledger --node NODE -n shop",
  });
  expect(findings).toMatchObject([{ id: "VolumeOnRemovedNode", severity: "high" }]);
  expect(diagnoseCluster({ ...overrides, pods: [] }).findings).toMatchObject([{ severity: "medium" }]);
  for (const other of [{ nodes: [] }, { nodes: [n1, n2] }, { volumes: [volume("Released")] }])
    expect(diagnoseCluster({ ...overrides, ...other }).findings).toEqual([]);
});

test("reports a missing volume directory, unless the container has since started or the event is from an earlier pod", () => {
  const event = (uid: string) => ({
    metadata: { name: "db-0.1", creationTimestamp: atMinute(2) },
    involvedObject: { kind: "Pod", namespace: "shop", name: "db-0", uid },
    reason: "FailedMount",
    message: 'MountVolume.NewMounter initialization failed for volume "pv1" : path "/srv/db" does not exist',
  });
  const diagnoseWithContainerState = (state: object, uid = "db-0") =>
    diagnoseCluster({
      nodes: [n1, n2],
      volumes: [volume()],
      events: [event(uid)],
      pods: [pod("db-0", { nodeName: "n2", ...specWithPvc }, {}, { containerStatuses: [{ name: "app", state }] })],
    });
  const creating = { waiting: { reason: "ContainerCreating" } };
  const { cause, findings } = diagnoseWithContainerState(creating);
  expect(cause?.summary).toBe("the directory /srv/db of the volume shop/ledger is missing on the server n2");
  expect(cause?.remedy.text).toContain("empty volume");
  expect(findings).toMatchObject([{ id: "VolumeDirectoryMissing", about: "shop/ledger" }]);
  expect(diagnoseWithContainerState({ running: { startedAt: atMinute(3) } }).findings).toEqual([]);
  expect(diagnoseWithContainerState(creating, "earlier").findings).toEqual([]);
});

test("reports a bind mount whose disk is missing, until the container has started", () => {
  const missing = JSON.stringify({ path: "/mnt/nas/db", mountPoint: "/mnt/nas", node: "n2" });
  const event = {
    metadata: { name: "db-0.1", creationTimestamp: atMinute(2), annotations: { "wherry.io/missing-mount": missing } },
    involvedObject: { kind: "Pod", namespace: "shop", name: "db-0", uid: "db-0" },
    reason: "FailedMount",
  };
  const diagnoseWith = (state: object) =>
    diagnoseCluster({
      nodes: [n1, n2],
      events: [event],
      pods: [pod("db-0", { nodeName: "n2" }, {}, { containerStatuses: [{ name: "app", state }] })],
    });
  const { cause, findings } = diagnoseWith({ waiting: { reason: "DiskNotMounted" } });
  expect(cause?.summary).toBe("the disk of the bind mount /mnt/nas/db is not mounted at /mnt/nas on the server n2");
  expect(cause?.remedy.text).toContain("wherry volume adopt /mnt/nas/db --node n2");
  expect(findings).toMatchObject([{ id: "VolumeDirectoryMissing", about: "n2:/mnt/nas/db", severity: "high" }]);
  expect(diagnoseWith({ running: { startedAt: atMinute(3) } }).findings).toEqual([]);
});

const annotatedVolume = (name: string, value: object, spec: object = volume().spec) => ({
  ...volume(),
  metadata: { name: "pv1", annotations: { [name]: JSON.stringify({ version: 1, ...value }) } },
  spec,
});

test.each([
  ["restore", "the volume shop/ledger is held because its data is not back yet"],
  ["move", "the data of the volume shop/ledger is on the server n2, which is no longer in the cluster"],
])("a volume of a removed node that a %s holds is reported as: %s", (operation, finding) => {
  const hold = { operation, reason: "its data is not back yet", finish: "wherry finish", since: atMinute(9) };
  const volumes = [annotatedVolume(holdAnnotation, hold)];
  const { findings } = diagnoseCluster({ pods: [pod("db-0", specWithPvc)], nodes: [n1], volumes });
  expect(findings.find(({ id }) => id === "VolumeOnRemovedNode")).toMatchObject({ severity: "high", finding });
});

test("the remedy for a lost volume restores from its last good backup", () => {
  const lastGood = { time: atMinute(0), to: "s3://backups/shop", backup: "b", bytes: 1 };
  const volumes = [
    annotatedVolume("wherry.io/backup-status", { lastGood, lastAttempt: { time: atMinute(0), result: "good" } }),
  ];
  for (const nodes of [[n1], [n1, lostN2]])
    expect(diagnoseCluster({ pods: [pod("db-0", specWithPvc)], nodes, volumes }).cause?.remedy.text).toContain(
      '"wherry restore s3://backups/shop --volume ledger --in-place -n shop"',
    );
});

test("the remedy for a replicated volume on a lost node depends on whether a copy exists", () => {
  const spec = { claimRef: volume().spec.claimRef, csi: { driver: "replicated.wherry.io" } };
  // The holder is the node with the writable data, and the standby receives copies. `armed` means that automatic
  // failover is enabled.
  const record = { sequence: 1, epoch: 1, holder: "n2", standby: "n1", since: atMinute(0), armed: false };
  const diagnoseWithReplicaState = (state: object) =>
    diagnoseCluster({
      pods: [stuckPod("StatefulSet", specWithPvc)],
      volumes: [annotatedVolume("wherry.io/replica", { ...record, ...state }, spec)],
    });
  const { cause, findings } = diagnoseWithReplicaState({ state: "Protected", copiedAt: atMinute(4) });
  expect(cause).toMatchObject({
    evidence: "n1 has a copy that is 5m old",
    remedy: { command: "wherry volume promote ledger -n shop" },
  });
  expect(findings).toMatchObject([{ id: "VolumeOnLostNode", severity: "high" }]);
  expect(diagnoseWithReplicaState({ state: "Copying" }).cause?.remedy.command).toStartWith("wherry restore SOURCE");
  expect(diagnoseWithReplicaState({ state: "Fencing" }).cause?.remedy.text).toContain("automatically");
  for (const state of ["Protected", "Fencing"]) {
    const blocked = diagnoseWithReplicaState({
      state,
      armed: true,
      copiedAt: atMinute(4),
      failoverBlocked: "the standby is cordoned",
    });
    expect(blocked.findings[0]?.finding).toEndWith("failover is blocked: the standby is cordoned");
    expect(blocked.cause?.remedy.command).toBe("wherry volume promote ledger -n shop");
  }
});

test("a volume locked by a move appears in `wherry why` at once, but in `wherry doctor` only after ten minutes", () => {
  // A hold is a lock on a volume. `finish` and `cancel` are the commands that complete or abort the move.
  const hold = {
    operation: "move",
    reason: "it is moving",
    finish: "wherry finish",
    cancel: "wherry cancel",
    since: atMinute(0),
  };
  const overrides = {
    nodes: [n1, n2],
    pods: [pod("db-0", specWithPvc)],
    volumes: [annotatedVolume("wherry.io/hold", hold)],
  };
  const { causeIds, cause, findings } = diagnoseCluster(overrides);
  expect([causeIds, findings]).toEqual([["VolumeHeld"], []]);
  expect(cause?.remedy).toEqual({ text: expect.stringContaining('"wherry cancel"'), command: "wherry finish" });
  expect(diagnoseCluster({ ...overrides, nowMs: Date.parse(atMinute(9)) + 60_000 }).findings).toMatchObject([
    { id: "VolumeHeld", severity: "high" },
  ]);
});
