import { expect, test } from "bun:test";
import type { Deployment } from "../kinds/apps/deployment.ts";
import type { ReplicaSet } from "../kinds/apps/replica_set.ts";
import { type Node, nodeKind } from "../kinds/core/node.ts";
import type { Pod } from "../kinds/core/pod.ts";
import type { Live, Observed } from "../kinds/kind.ts";
import { findFreePodCidr } from "./nodes/node_ipam.ts";
import { desiredTaints, unknownConditions } from "./nodes/node_lifecycle.ts";
import { planPodGarbage } from "./nodes/pod_gc.ts";
import { type OwnerState, planGarbageCollection } from "./objects/garbage_collector.ts";
import { namespaceConditions } from "./objects/namespace.ts";
import { planOwnership } from "./ownership.ts";
import { planDeployment } from "./workloads/deployment/plan.ts";
import { rollingUpdateLimits } from "./workloads/deployment/rollout.ts";
import { sameTemplate, templateHash } from "./workloads/deployment/template_hash.ts";
import { planReplicaSet, replicaSetStatus } from "./workloads/replica_set/plan.ts";

const nowMs = Date.UTC(2026, 0, 1, 12);
const timeAgo = (secondsAgo: number) => new Date(nowMs - secondsAgo * 1000).toISOString().replace(".000Z", "Z");
const baseMetadata = (name: string, secondsAgo = 3600) => ({
  namespace: "default",
  name,
  uid: `uid-${name}`,
  resourceVersion: "1",
  creationTimestamp: timeAgo(secondsAgo),
  generation: 1,
});

function deployment(spec: Partial<Live<Deployment>["spec"]> = {}): Observed<Deployment> {
  return {
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: baseMetadata("web"),
    spec: {
      replicas: 3,
      selector: { matchLabels: { app: "web" } },
      template: { metadata: { labels: { app: "web" } } },
      ...spec,
    },
    status: {},
  };
}

function replicaSet(
  name: string,
  spec: Partial<Live<ReplicaSet>["spec"]> = {},
  status: Partial<ReplicaSet["status"]> = {},
): Observed<ReplicaSet> {
  return {
    apiVersion: "apps/v1",
    kind: "ReplicaSet",
    metadata: baseMetadata(name),
    spec: {
      replicas: 3,
      selector: { matchLabels: { app: "web" } },
      template: { metadata: { labels: { app: "web" } } },
      ...spec,
    },
    status: { replicas: 0, ...status },
  };
}

interface PodOptions {
  /** The pod's node, or "" for an unscheduled pod. */
  readonly node?: string;
  readonly phase?: string;
  readonly readySecondsAgo?: number;
  readonly ageSeconds?: number;
  readonly restarts?: number;
  readonly deletionCost?: string;
  readonly labels?: Record<string, string>;
  readonly deleting?: boolean;
  readonly owner?: string;
}
function pod(name: string, options: PodOptions = {}): Observed<Pod> {
  const {
    node = "n",
    phase = "Running",
    readySecondsAgo,
    ageSeconds,
    restarts = 0,
    deletionCost,
    labels,
    deleting,
    owner,
  } = options;
  const ready =
    readySecondsAgo === undefined
      ? []
      : [{ type: "Ready", status: "True", lastTransitionTime: timeAgo(readySecondsAgo) }];
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: {
      ...baseMetadata(name, ageSeconds),
      labels: labels ?? { app: "web" },
      ...(deletionCost === undefined
        ? {}
        : { annotations: { "controller.kubernetes.io/pod-deletion-cost": deletionCost } }),
      ...(deleting ? { deletionTimestamp: timeAgo(0) } : {}),
      ...(owner === undefined
        ? {}
        : {
            ownerReferences: [
              { apiVersion: "apps/v1", kind: "ReplicaSet", name: owner, uid: `uid-${owner}`, controller: true },
            ],
          }),
    },
    spec: { containers: [{ name: "main" }], ...(node === "" ? {} : { nodeName: node }) },
    status: {
      phase,
      conditions: ready,
      containerStatuses: [{ name: "main", image: "", imageID: "", ready: true, restartCount: restarts }],
    },
  };
}

const surgeCases: readonly [
  replicas: number,
  surge: number | string | undefined,
  unavailable: number | string | undefined,
  maxSurge: number,
  maxUnavailable: number,
][] = [
  [10, "25%", "25%", 3, 2],
  [3, "25%", "25%", 1, 0],
  [1, undefined, undefined, 1, 0],
  [5, 0, 0, 0, 1],
  [4, 0, "20%", 0, 1],
  [2, 1, 5, 1, 2],
  [0, "25%", "25%", 0, 0],
];
for (const [replicas, surge, unavailable, maxSurge, maxUnavailable] of surgeCases) {
  test(`${replicas} replicas with maxSurge ${surge} and maxUnavailable ${unavailable} resolve to ${maxSurge} and ${maxUnavailable}`, () => {
    const rollingUpdate = { maxSurge: surge, maxUnavailable: unavailable };
    expect(rollingUpdateLimits(deployment({ replicas, strategy: { type: "RollingUpdate", rollingUpdate } }))).toEqual({
      maxSurge,
      maxUnavailable,
    });
  });
}

const rolloutCases: readonly [
  name: string,
  oldReplicas: number,
  oldAvailable: number,
  newReplicas: number,
  newAvailable: number,
  want: Record<string, number>,
][] = [
  ["the new ReplicaSet grows by maxSurge", 10, 10, 0, 0, { new: 3 }],
  ["old ReplicaSets shrink as far as availability allows", 10, 10, 3, 0, { old: 8 }],
  ["nothing is scaled while new pods are unavailable", 8, 8, 5, 0, {}],
  ["each available new pod allows an old pod to be removed", 8, 8, 5, 2, { old: 6 }],
  ["unavailable old pods are removed first", 10, 6, 3, 3, { old: 5 }],
  ["the remaining old pods are removed at the end", 2, 2, 10, 10, { old: 0 }],
];
for (const [name, oldReplicas, oldAvailable, newReplicas, newAvailable, expected] of rolloutCases) {
  test(`rolling: ${name}`, () => {
    const strategy = { type: "RollingUpdate", rollingUpdate: { maxSurge: 3, maxUnavailable: 2 } };
    const desired = deployment({ replicas: 10, strategy, template: { metadata: { labels: { app: "web", v: "2" } } } });
    const template = { metadata: { labels: { app: "web", v: "2", "pod-template-hash": "x" } } };
    const plan = planDeployment({
      deployment: desired,
      replicaSets: [
        replicaSet("old", { replicas: oldReplicas }, { replicas: oldReplicas, availableReplicas: oldAvailable }),
        replicaSet(
          "new",
          { replicas: newReplicas, template },
          { replicas: newReplicas, availableReplicas: newAvailable },
        ),
      ],
      pods: [],
      nowMs,
    });
    const scaled = plan.updates.filter(({ from, to }) => from !== to);
    expect(Object.fromEntries(scaled.map(({ replicaSet: each, to }) => [each.metadata.name, to]))).toEqual(expected);
  });
}

test("a template's hash ignores the hash label and key order", () => {
  const template = { metadata: { labels: { a: "1", b: "2" } }, spec: { containers: [{ name: "x", image: "y" }] } };
  const reordered = {
    spec: { containers: [{ image: "y", name: "x" }] },
    metadata: { labels: { b: "2", "pod-template-hash": "h", a: "1" } },
  };
  expect(templateHash(reordered, undefined)).toBe(templateHash(template, undefined));
  expect(sameTemplate(reordered, template)).toBe(true);
  expect(templateHash(template, 1)).not.toBe(templateHash(template, undefined));
  const changed = { ...template, spec: { containers: [{ name: "x", image: "z" }] } };
  expect(templateHash(changed, undefined)).not.toBe(templateHash(template, undefined));
  const volume = (source: object) => ({ spec: { containers: [], volumes: [{ name: "v", ...source }] } });
  expect(sameTemplate(volume({ emptyDir: {} }), volume({}))).toBe(false);
});

test("a template with explicit zero values equals one that omits them", () => {
  const template = { metadata: { labels: { a: "1" } }, spec: { containers: [{ name: "x", image: "y" }] } };
  const explicit = {
    metadata: { labels: { a: "1" }, annotations: {} },
    spec: {
      hostNetwork: false,
      nodeSelector: {},
      containers: [{ name: "x", image: "y", tty: false, args: [], env: [] }],
    },
  };
  expect(sameTemplate(explicit, template)).toBe(true);
  const templateWithCpuLimit = (cpu: string) => ({
    spec: { containers: [{ name: "x", resources: { limits: { cpu } } }] },
  });
  expect(sameTemplate(templateWithCpuLimit("+1"), templateWithCpuLimit("1"))).toBe(true);
  expect(templateHash(explicit, undefined)).toBe(templateHash(template, undefined));
});

const scaleDownCases: readonly [name: string, first: PodOptions, second: PodOptions][] = [
  ["an unscheduled pod before a scheduled one", { node: "" }, {}],
  ["a pending pod before a running one", { phase: "Pending" }, {}],
  ["an unready pod before a ready one", {}, { readySecondsAgo: 10 }],
  ["the pod with the lower deletion cost", { readySecondsAgo: 99, deletionCost: "-1" }, { readySecondsAgo: 1 }],
  ["the pod on the node with more replicas", { readySecondsAgo: 99, node: "crowded" }, { readySecondsAgo: 1 }],
  ["the pod that became ready last", { readySecondsAgo: 1 }, { readySecondsAgo: 99 }],
  ["the pod with more restarts", { readySecondsAgo: 9, restarts: 3 }, { readySecondsAgo: 9 }],
  ["the newer pod", { readySecondsAgo: 9, ageSeconds: 10 }, { readySecondsAgo: 9, ageSeconds: 20 }],
];
for (const [name, first, second] of scaleDownCases) {
  test(`scaling down removes ${name}`, () => {
    const relatedOnNode = new Map([
      ["crowded", 5],
      ["n", 1],
    ]);
    for (const pods of [
      [pod("a", first), pod("b", second)],
      [pod("b", second), pod("a", first)],
    ]) {
      const plan = planReplicaSet({
        replicaSet: replicaSet("rs", { replicas: 1 }),
        pods,
        relatedPodCountByNode: () => relatedOnNode,
      });
      expect(plan.podsToDelete.map(({ metadata }) => metadata.name)).toEqual(["a"]);
    }
  });
}

test("terminated and terminating pods are replaced, and do not count as replicas", () => {
  const pods = [
    pod("ready", { readySecondsAgo: 100 }),
    pod("fresh", { readySecondsAgo: 5, labels: { app: "web", extra: "x" } }),
    pod("ended", { phase: "Failed" }),
    pod("leaving", { readySecondsAgo: 100, deleting: true }),
  ];
  const set = replicaSet("rs", {
    replicas: 4,
    minReadySeconds: 30,
    template: { metadata: { labels: { app: "web" } } },
  });
  expect(planReplicaSet({ replicaSet: set, pods, relatedPodCountByNode: () => new Map() })).toEqual({
    createCount: 2,
    podsToDelete: [],
  });
  expect(replicaSetStatus(set, pods, { reason: "FailedCreate", message: "quota" }, nowMs)).toEqual({
    replicas: 2,
    fullyLabeledReplicas: 2,
    readyReplicas: 2,
    availableReplicas: 1,
    terminatingReplicas: 1,
    observedGeneration: 1,
    conditions: [
      {
        type: "ReplicaFailure",
        status: "True",
        reason: "FailedCreate",
        message: "quota",
        lastTransitionTime: timeAgo(0),
      },
    ],
  });
});

test("a persistent ReplicaFailure condition keeps its first message", () => {
  const failedCreate = (name: string) => ({ reason: "FailedCreate" as const, message: `pods "${name}" is forbidden` });
  const first = replicaSetStatus(replicaSet("rs"), [], failedCreate("rs-abcde"), nowMs);
  const set = replicaSet("rs");
  const second = replicaSetStatus({ ...set, status: first }, [], failedCreate("rs-fghij"), nowMs + 60_000);
  expect(second.conditions).toEqual(first.conditions ?? []);
});

test("an owner adopts matching orphans, releases pods that no longer match, and ignores other owners' pods", () => {
  const set = replicaSet("rs");
  const names = (pods: readonly Observed<Pod>[]) => pods.map(({ metadata }) => metadata.name);
  const plan = planOwnership(set, set.spec.selector, [
    pod("free"),
    pod("mine", { owner: "rs" }),
    pod("strayed", { owner: "rs", labels: { app: "else" } }),
    pod("theirs", { owner: "other" }),
    pod("unrelated", { labels: {} }),
    pod("free-but-leaving", { deleting: true }),
  ]);
  expect([names(plan.adopt), names(plan.owned), names(plan.release)]).toEqual([["free"], ["mine"], ["strayed"]]);
});

/** As in Kubernetes' garbage collector, a "solid" owner exists, and a "waiting" owner is in foreground deletion. */
const garbageCollectionCases: readonly [
  states: Record<string, OwnerState>,
  hasDependents: boolean,
  finalizers: string[],
  want: unknown,
][] = [
  [{ a: "solid" }, false, [], { action: "keep" }],
  [{ a: "absent" }, false, [], { action: "delete", policy: "Background" }],
  [{ a: "absent", b: "solid" }, false, [], { action: "release", ownerUids: ["a"] }],
  [{ a: "waiting", b: "solid" }, true, [], { action: "release", ownerUids: ["a"] }],
  [{ a: "waiting" }, true, [], { action: "delete", policy: "Foreground" }],
  [{ a: "waiting" }, false, [], { action: "delete", policy: "Background" }],
  [{ a: "absent" }, true, ["orphan"], { action: "delete", policy: "Orphan" }],
  [{ a: "absent" }, true, ["foregroundDeletion"], { action: "delete", policy: "Foreground" }],
];
for (const [states, hasDependents, finalizers, expected] of garbageCollectionCases) {
  test(`garbage collection of an object with owners ${JSON.stringify(states)}${hasDependents ? " and dependents" : ""} and finalizers [${finalizers}]`, () => {
    const base = pod("p");
    const object = { ...base, metadata: { ...base.metadata, finalizers } };
    expect(planGarbageCollection(object, new Map(Object.entries(states)), hasDependents)).toEqual(
      expected as ReturnType<typeof planGarbageCollection>,
    );
  });
}

test("pod CIDRs are allocated lowest first until none are left", () => {
  expect(findFreePodCidr("10.42.0.0/16", new Set())).toBe("10.42.0.0/24");
  expect(findFreePodCidr("10.42.0.0/16", new Set(["10.42.0.0/24", "10.42.2.0/24"]))).toBe("10.42.1.0/24");
  expect(findFreePodCidr("172.16.254.0/23", new Set(["172.16.254.0/24"]))).toBe("172.16.255.0/24");
  expect(findFreePodCidr("10.0.0.0/24", new Set(["10.0.0.0/24"]))).toBeUndefined();
});

function node(conditions: Record<string, string>, spec: Live<Node>["spec"] = {}): Observed<Node> {
  return {
    apiVersion: nodeKind.apiVersion,
    kind: nodeKind.kind,
    metadata: baseMetadata("n"),
    spec,
    status: { conditions: Object.entries(conditions).map(([type, status]) => ({ type, status })) },
  };
}
const customTaint = { key: "mine", effect: "NoSchedule" };
const taintCases: readonly [name: string, view: Observed<Node>, want: string[]][] = [
  ["ready", node({ Ready: "True" }, { taints: [customTaint] }), ["mine:NoSchedule"]],
  [
    "not ready",
    node({ Ready: "False" }),
    ["node.kubernetes.io/not-ready:NoSchedule", "node.kubernetes.io/not-ready:NoExecute"],
  ],
  [
    "without conditions",
    node({}),
    ["node.kubernetes.io/not-ready:NoSchedule", "node.kubernetes.io/not-ready:NoExecute"],
  ],
  [
    "unknown",
    node({ Ready: "Unknown" }),
    ["node.kubernetes.io/unreachable:NoSchedule", "node.kubernetes.io/unreachable:NoExecute"],
  ],
  ["cordoned", node({ Ready: "True" }, { unschedulable: true }), ["node.kubernetes.io/unschedulable:NoSchedule"]],
  [
    "under disk pressure",
    node({ Ready: "True", DiskPressure: "True" }),
    ["node.kubernetes.io/disk-pressure:NoSchedule"],
  ],
  [
    "under disk pressure, with a kubelet that still admits pods",
    {
      ...node({}),
      status: {
        conditions: [
          { type: "Ready", status: "True" },
          { type: "DiskPressure", status: "True", message: "kubelet has disk pressure, but still admits pods" },
        ],
      },
    },
    ["node.kubernetes.io/disk-pressure:PreferNoSchedule"],
  ],
  [
    "ready again",
    node({ Ready: "True" }, { taints: [{ key: "node.kubernetes.io/not-ready", effect: "NoSchedule" }] }),
    [],
  ],
];
for (const [name, observedNode, expected] of taintCases) {
  test(`the taints match the node's state: ${name}`, () => {
    expect(desiredTaints(observedNode, nowMs).map(({ key, effect }) => `${key}:${effect}`)).toEqual(expected);
  });
}

test("the Unknown conditions of an unreachable node are written only once", () => {
  const first = unknownConditions(node({ Ready: "True", Custom: "True" }), nowMs);
  expect(first.map(({ type, status, reason }) => `${type} ${status} ${reason}`)).toEqual([
    "Custom True undefined",
    "Ready Unknown NodeStatusUnknown",
    "MemoryPressure Unknown NodeStatusNeverUpdated",
    "DiskPressure Unknown NodeStatusNeverUpdated",
    "PIDPressure Unknown NodeStatusNeverUpdated",
  ]);
  const unreachableNode = { ...node({}), status: { conditions: first } };
  expect(unknownConditions(unreachableNode, nowMs + 60_000)).toEqual(first);
});

test("namespace conditions report that no content remains, or that a deletion failed", () => {
  const texts = (remainders: Parameters<typeof namespaceConditions>[1]) =>
    namespaceConditions(undefined, remainders, nowMs).map(({ status, reason }) => `${status} ${reason}`);
  const noFinalizers = new Map<string, number>();
  expect(texts([{ resource: "pods.", count: 0, finalizers: noFinalizers }])).toEqual([
    "False ResourcesDiscovered",
    "False ParsedGroupVersions",
    "False ContentDeleted",
    "False ContentRemoved",
    "False ContentHasNoFinalizers",
  ]);
  expect(texts([{ resource: "pods.", count: 0, finalizers: noFinalizers, error: "no" }])).toContain(
    "True ContentDeletionFailed",
  );
});

test("pod garbage collection selects orphaned, stuck and excess terminated pods", () => {
  const pods = [
    pod("fine"),
    pod("lost", { node: "gone" }),
    pod("unscheduled", { node: "", deleting: true }),
    pod("not-terminating", { node: "off" }),
    pod("terminating", { node: "off", deleting: true }),
    pod("ended-old", { phase: "Succeeded", ageSeconds: 100 }),
    pod("ended-new", { phase: "Failed", ageSeconds: 10 }),
  ];
  const nodeState = { isGone: (name: string) => name === "gone", isOutOfService: (name: string) => name === "off" };
  const garbage = planPodGarbage(pods, nodeState, 1);
  expect(garbage.map(({ pod: { metadata }, isNodeGone }) => [metadata.name, isNodeGone])).toEqual([
    ["lost", true],
    ["unscheduled", false],
    ["terminating", false],
    ["ended-old", false],
  ]);
});

test("template comparison ignores zero values that an older Wherry release stored", () => {
  const container = { name: "x", image: "y", env: [{ name: "A" }], readinessProbe: { tcpSocket: { port: 80 } } };
  const current = { metadata: { labels: { a: "1" } }, spec: { containers: [container] } };
  const readinessProbe = { ...container.readinessProbe, initialDelaySeconds: 0 };
  const containers = [{ ...container, args: [], tty: false, env: [{ name: "A", value: "" }], readinessProbe }];
  const stored = {
    metadata: { labels: { a: "1", "pod-template-hash": "old-hash" }, annotations: {} },
    spec: { hostNetwork: false, nodeSelector: {}, containers },
  };
  expect(sameTemplate(stored, current)).toBe(true);
  expect(sameTemplate({ ...current, spec: { ...current.spec, automountServiceAccountToken: false } }, current)).toBe(
    false,
  );
});
