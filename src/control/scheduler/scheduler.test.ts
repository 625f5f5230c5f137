import { expect, test } from "bun:test";
import { eventKind } from "../../kinds/core/event.ts";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Live, Observed } from "../../kinds/kind.ts";
import type { OwnerReference } from "../../kinds/meta/meta.ts";
import { SeededRandom } from "../../sim/random.ts";
import { type Simulation, simulate } from "../../sim/simulation.ts";
import { testCluster } from "../cluster.test_support.ts";
import { podCondition } from "../pod_state.ts";
import { nodeView } from "./node_view.ts";
import { chooseNode } from "./plugins.test_support.ts";
import { SchedulingQueue } from "./queue.ts";
import { podRequests } from "./requests.ts";
import { runScheduler } from "./scheduler.ts";

const baseMetadata = (name: string) => ({
  name,
  uid: name,
  resourceVersion: "1",
  creationTimestamp: "2026-01-01T00:00:00Z",
});

function aPod(
  name: string,
  spec: Partial<Live<Pod>["spec"]> = {},
  metadata: { ownerReferences?: OwnerReference[] } = {},
): Observed<Pod> {
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { ...baseMetadata(name), namespace: "default", ...metadata },
    spec: { containers: [{ name: "main" }], ...spec },
    status: {},
  };
}

function aNode(name: string, spec: Live<Node>["spec"] = {}, labels: Record<string, string> = {}): Observed<Node> {
  return {
    apiVersion: "v1",
    kind: "Node",
    metadata: { ...baseMetadata(name), labels: { "kubernetes.io/hostname": name, ...labels } },
    spec,
    status: { allocatable: { cpu: "2", memory: "4Gi", pods: "3" } },
  };
}

const specWithRequests = (cpu: string, memory = "1Mi"): Partial<Live<Pod>["spec"]> => ({
  containers: [{ name: "main", resources: { requests: { cpu, memory } } }],
});

test("a pod's effective requests account for init containers, sidecars and overhead", () => {
  const cpu = (amount: string) => ({ resources: { requests: { cpu: amount } } });
  const sidecar = { name: "s", restartPolicy: "Always", ...cpu("300m") };
  const containers = [
    { name: "a", ...cpu("200m") },
    { name: "b", resources: { limits: { cpu: "100m" } } },
  ];
  const requests = (spec: Partial<Live<Pod>["spec"]>) => podRequests(aPod("p", { containers, ...spec })).get("cpu");
  expect(requests({})).toBe(300);
  expect(requests({ initContainers: [{ name: "i", ...cpu("250m") }] })).toBe(300);
  expect(requests({ initContainers: [{ name: "i", ...cpu("1") }] })).toBe(1000);
  expect(requests({ initContainers: [sidecar, { name: "i", ...cpu("400m") }] })).toBe(700);
  expect(requests({ initContainers: [{ name: "i", ...cpu("400m") }, sidecar] })).toBe(600);
  expect(requests({ overhead: { cpu: "50m" } })).toBe(350);
});

test("a pod with an infeasible resize is counted by its allocated resources", () => {
  const status = (reason: string) => ({
    conditions: [{ type: "PodResizePending", status: "True", reason }],
    containerStatuses: [
      { name: "main", image: "", imageID: "", ready: true, restartCount: 0, resources: { requests: { cpu: "100m" } } },
    ],
  });
  const pod = aPod("p", specWithRequests("100"));
  expect(podRequests(pod).get("cpu")).toBe(100_000);
  expect(podRequests({ ...pod, status: status("Infeasible") }).get("cpu")).toBe(100);
  expect(podRequests({ ...pod, status: status("Deferred") }).get("cpu")).toBe(100_000);
  // During a deferred resize, a resource that is shrinking still counts at its allocated amount.
  const shrinkingPod = aPod("p", specWithRequests("50m"));
  expect(podRequests({ ...shrinkingPod, status: status("Deferred") }).get("cpu")).toBe(100);
});

const affinity = (operator: string, values: string[]) => ({
  affinity: {
    nodeAffinity: {
      requiredDuringSchedulingIgnoredDuringExecution: {
        nodeSelectorTerms: [{ matchExpressions: [{ key: "disk", operator, values }] }],
      },
    },
  },
});
const selectorMismatchReason = "node(s) didn't match Pod's node affinity/selector";
const preemptionNotHelpful = "Preemption is not helpful for scheduling";
const noVictims = "No preemption victims found for incoming pod";
const taint = { key: "dedicated", value: "db", effect: "NoSchedule" };
const toleration = { key: "dedicated", operator: "Equal", value: "db", effect: "NoSchedule" };
const withPort = (hostPort: number, hostIP?: string) => ({
  containers: [{ name: "main", ports: [{ containerPort: 80, hostPort, ...(hostIP ? { hostIP } : {}) }] }],
});

const cases: readonly [
  name: string,
  pod: Observed<Pod>,
  node: Observed<Node>,
  existingPods: Observed<Pod>[],
  reason: string | undefined,
  preemptionReason?: string,
][] = [
  ["an empty node takes a pod", aPod("p"), aNode("n"), [], undefined],
  [
    "insufficient CPU",
    aPod("p", specWithRequests("1500m")),
    aNode("n"),
    [aPod("q", specWithRequests("1"))],
    "Insufficient cpu",
    noVictims,
  ],
  [
    "requests that exceed the node's capacity",
    aPod("p", specWithRequests("3", "5Gi")),
    aNode("n"),
    [],
    "Insufficient cpu, 1 Insufficient memory",
    preemptionNotHelpful,
  ],
  [
    "a resource that no node has",
    aPod("p", { containers: [{ name: "m", resources: { requests: { "example.com/gpu": "1" } } }] }),
    aNode("n"),
    [],
    "Insufficient example.com/gpu",
    preemptionNotHelpful,
  ],
  [
    "requests that fit exactly",
    aPod("p", specWithRequests("1")),
    aNode("n"),
    [aPod("q", specWithRequests("1"))],
    undefined,
  ],
  ["a full node", aPod("p"), aNode("n"), [aPod("a"), aPod("b"), aPod("c")], "Too many pods", noVictims],
  [
    "a node selector that matches",
    aPod("p", { nodeSelector: { disk: "ssd" } }),
    aNode("n", {}, { disk: "ssd" }),
    [],
    undefined,
  ],
  [
    "a node selector that does not match",
    aPod("p", { nodeSelector: { disk: "ssd" } }),
    aNode("n"),
    [],
    selectorMismatchReason,
    preemptionNotHelpful,
  ],
  ["affinity In", aPod("p", affinity("In", ["ssd", "nvme"])), aNode("n", {}, { disk: "nvme" }), [], undefined],
  [
    "affinity NotIn",
    aPod("p", affinity("NotIn", ["ssd"])),
    aNode("n", {}, { disk: "ssd" }),
    [],
    selectorMismatchReason,
    preemptionNotHelpful,
  ],
  [
    "affinity Gt",
    aPod("p", affinity("Gt", ["10"])),
    aNode("n", {}, { disk: "9" }),
    [],
    selectorMismatchReason,
    preemptionNotHelpful,
  ],
  ["a taint", aPod("p"), aNode("n", { taints: [taint] }), [], "node(s) had untolerated taint(s)", preemptionNotHelpful],
  [
    "a taint that is tolerated",
    aPod("p", { tolerations: [toleration] }),
    aNode("n", { taints: [taint] }),
    [],
    undefined,
  ],
  [
    "a PreferNoSchedule taint",
    aPod("p"),
    aNode("n", { taints: [{ ...taint, effect: "PreferNoSchedule" }] }),
    [],
    undefined,
  ],
  [
    "a cordoned node",
    aPod("p"),
    aNode("n", { unschedulable: true }),
    [],
    "node(s) were unschedulable",
    preemptionNotHelpful,
  ],
  [
    "a cordoned node, for a pod that tolerates all taints",
    aPod("p", { tolerations: [{ operator: "Exists" }] }),
    aNode("n", { unschedulable: true }),
    [],
    undefined,
  ],
  [
    "a host port that is taken",
    aPod("p", withPort(80)),
    aNode("n"),
    [aPod("q", withPort(80, "10.0.0.1"))],
    "node(s) didn't have free ports for the requested pod ports",
    noVictims,
  ],
  [
    "a host port on another address",
    aPod("p", withPort(80, "10.0.0.2")),
    aNode("n"),
    [aPod("q", withPort(80, "10.0.0.1"))],
    undefined,
  ],
];

for (const [name, pod, node, existing, reason, preemptionReason] of cases) {
  test(`node filtering: ${name}`, () => {
    const choice = chooseNode(pod, [nodeView(node, existing)]);
    if (reason === undefined) expect(choice).toEqual({ nodeName: "n" });
    else
      expect(choice.message).toBe(
        `0/1 nodes are available: 1 ${reason}. no new claims to deallocate, preemption: 0/1 nodes are available: 1 ${preemptionReason}.`,
      );
  });
}

test("the unschedulable message counts the nodes for each reason", () => {
  const views = [aNode("a", { unschedulable: true }), aNode("b", { unschedulable: true }), aNode("c")].map((node) =>
    nodeView(node, []),
  );
  expect(chooseNode(aPod("p", specWithRequests("9")), views).message).toBe(
    "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) were unschedulable. no new claims to deallocate, preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling.",
  );
  expect(chooseNode(aPod("p"), []).message).toBe("no nodes available to schedule pods");
});

test("pods of one owner are spread, and other pods prefer the least allocated node", () => {
  const ownerReferences = [{ apiVersion: "apps/v1", kind: "ReplicaSet", name: "rs", uid: "rs", controller: true }];
  const busyNode = nodeView(aNode("a"), [aPod("x", specWithRequests("1"))]);
  const nodeWithSiblingPod = nodeView(aNode("b"), [aPod("y", {}, { ownerReferences })]);
  expect(chooseNode(aPod("p"), [busyNode, nodeWithSiblingPod]).nodeName).toBe("b");
  expect(chooseNode(aPod("p", {}, { ownerReferences }), [busyNode, nodeWithSiblingPod]).nodeName).toBe("a");
});

test("no node is ever overcommitted, for any mix of pods", () => {
  const random = new SeededRandom(5);
  for (let run = 0; run < 50; run++) {
    const nodes = ["a", "b", "c"].map((name) => aNode(name));
    const podsByNode = new Map<string, Observed<Pod>[]>(nodes.map(({ metadata }) => [metadata.name, []]));
    for (let n = 0; n < 15; n++) {
      const pod = aPod(`p${n}`, specWithRequests(`${random.between(1, 15) * 100}m`, `${random.between(1, 3000)}Mi`));
      const { nodeName } = chooseNode(
        pod,
        nodes.map((node) => nodeView(node, podsByNode.get(node.metadata.name) ?? [])),
      );
      if (nodeName !== undefined) podsByNode.get(nodeName)?.push(pod);
    }
    for (const node of nodes) {
      const view = nodeView(node, podsByNode.get(node.metadata.name) ?? []);
      expect(view.pods.length).toBeLessThanOrEqual(3);
      for (const [name, amount] of view.requested) expect(amount).toBeLessThanOrEqual(view.allocatable.get(name) ?? 0);
    }
  }
});

const resourceFitPluginSet: ReadonlySet<string> = new Set(["NodeResourcesFit"]);
const matchAll = () => true;

test("the queue orders pods by priority and retries unschedulable pods after a back-off", () =>
  simulate(1, async ({ clock }) => {
    const queue = new SchedulingQueue(clock);
    queue.add("low", "1", 0);
    queue.add("high", "2", 10);
    expect(await queue.next()).toBe("high");
    expect(await queue.next()).toBe("low");
    queue.markUnschedulable("low", resourceFitPluginSet);
    let dequeued: string | undefined;
    queue.next().then((key) => {
      dequeued = key;
    });
    await clock.advance(100);
    queue.wake((_, rejectedBy) => rejectedBy.has("VolumeBinding"));
    await clock.advance(5000);
    expect(dequeued).toBeUndefined();
    queue.wake((key, rejectedBy) => key === "low" && rejectedBy === resourceFitPluginSet);
    await clock.advance(0);
    expect(dequeued).toBe("low");
    queue.markUnschedulable("low", resourceFitPluginSet);
    queue.wake(matchAll);
    // The back-off doubles after the second failed attempt.
    const startMs = clock.monotonicMs();
    expect(await clock.complete(queue.next(), 5000)).toBe("low");
    expect(clock.monotonicMs() - startMs).toBe(2000);
    queue.markUnschedulable("low", resourceFitPluginSet);
    expect(await clock.complete(queue.next(), 400_000)).toBe("low");
    expect(clock.monotonicMs() - startMs).toBe(302_000);
    queue.close();
    expect(await queue.next()).toBeUndefined();
  }));

test("waking with skipBackoff skips the back-off", () =>
  simulate(1, async ({ clock }) => {
    const queue = new SchedulingQueue(clock);
    queue.add("low", "1", 0);
    queue.add("high", "2", 10);
    for (const key of ["high", "low"]) {
      expect(await queue.next()).toBe(key);
      queue.markUnschedulable(key, resourceFitPluginSet);
    }
    queue.wake(matchAll);
    queue.wake(matchAll, true);
    expect([await queue.next(), await queue.next()]).toEqual(["high", "low"]);
    queue.close();
  }));

function startCluster(sim: Simulation) {
  const base = testCluster(sim);
  base.run(runScheduler);
  return { ...base, pods: base.informers.of(podKind) };
}
const nodeManifest = (name: string, spec: Node["spec"] = {}): Node => ({
  metadata: { name },
  spec,
  status: { allocatable: { cpu: "1", memory: "1Gi", pods: "110" } },
});
const podManifest = (name: string, cpu = "100m"): Pod => ({
  metadata: { namespace: "default", name },
  spec: { containers: [{ name: "main", resources: { requests: { cpu } } }] },
});

test("binding a pod reports the Scheduled event", () =>
  simulate(2, async (sim) => {
    const { client, clock, pods } = startCluster(sim);
    await client.create(nodeKind, nodeManifest("one"));
    await client.create(podKind, podManifest("p"));
    await clock.runUntil(() => pods.get("default", "p")?.spec.nodeName === "one", 1000);
    await clock.advance(10);
    const { items } = await client.list(eventKind);
    expect(items).toMatchObject([
      {
        type: "Normal",
        reason: "Scheduled",
        message: "Successfully assigned default/p to one",
        source: { component: "default-scheduler" },
      },
    ]);
  }));

test("an unschedulable pod gets the reason in its condition, and is bound when resources are freed", () =>
  simulate(3, async (sim) => {
    const { client, clock, pods, api } = startCluster(sim);
    await client.create(nodeKind, nodeManifest("one"));
    await client.create(podKind, podManifest("first", "700m"));
    await clock.advance(100);
    await client.create(podKind, podManifest("second", "700m"));
    await clock.advance(100);
    const second = pods.get("default", "second");
    expect(second && podCondition(second, "PodScheduled")).toMatchObject({
      status: "False",
      reason: "Unschedulable",
      message:
        "0/1 nodes are available: 1 Insufficient cpu. no new claims to deallocate, preemption: 0/1 nodes are available: 1 No preemption victims found for incoming pod.",
    });
    api.calls.length = 0;
    await clock.advance(200_000);
    expect(api.calls).toEqual([]);
    await client.delete(podKind, { namespace: "default", name: "first" }, { gracePeriodSeconds: 0 });
    await clock.runUntil(() => pods.get("default", "second")?.spec.nodeName === "one", 12_000);
    const { items } = await client.list(eventKind);
    expect(items.filter(({ reason }) => reason === "FailedScheduling")).toHaveLength(1);
  }));

test("a burst of a hundred pods fills three nodes without overcommitting them", () =>
  simulate(4, async (sim) => {
    const { client, clock, pods } = startCluster(sim);
    for (const name of ["a", "b", "c"]) await client.create(nodeKind, nodeManifest(name));
    for (let n = 0; n < 100; n++) await client.create(podKind, podManifest(`p${n}`));
    await clock.advance(30_000);
    const counts = new Map<string, number>();
    for (const { spec } of pods.list())
      counts.set(spec.nodeName ?? "none", (counts.get(spec.nodeName ?? "none") ?? 0) + 1);
    expect(Object.fromEntries(counts)).toEqual({ a: 10, b: 10, c: 10, none: 70 });
  }));

test("a pod with pod affinity stays pending until a matching pod is bound", () =>
  simulate(6, async (sim) => {
    const { client, clock, pods } = startCluster(sim);
    await client.create(nodeKind, { ...nodeManifest("one"), metadata: { name: "one", labels: { zone: "z" } } });
    const terms = [{ topologyKey: "zone", labelSelector: { matchLabels: { app: "db" } } }];
    const affinity = { podAffinity: { requiredDuringSchedulingIgnoredDuringExecution: terms } };
    const base = podManifest("follower");
    await client.create(podKind, { ...base, spec: { containers: [{ name: "main" }], affinity } });
    await clock.advance(20_000);
    expect(pods.get("default", "follower")?.spec.nodeName).toBeUndefined();
    await client.create(podKind, {
      ...podManifest("leader"),
      metadata: { namespace: "default", name: "leader", labels: { app: "db" } },
    });
    await clock.runUntil(() => pods.get("default", "follower")?.spec.nodeName === "one", 12_000);
  }));

test("a pod that arrives before any node is bound when the node becomes schedulable", () =>
  simulate(5, async (sim) => {
    const { client, clock, pods } = startCluster(sim);
    await client.create(podKind, podManifest("p"));
    await clock.advance(5000);
    const notReady = { key: "node.kubernetes.io/not-ready", effect: "NoSchedule" };
    await client.create(nodeKind, nodeManifest("one", { taints: [notReady] }));
    await clock.advance(20_000);
    expect(podCondition(pods.list()[0] ?? aPod("none"), "PodScheduled")?.message).toStartWith(
      "0/1 nodes are available: 1 node(s) had untolerated taint(s)",
    );
    await client.patch(nodeKind, { name: "one" }, "application/merge-patch+json", { spec: { taints: null } });
    // A node change skips the pod's back-off, which has grown to several seconds by now.
    await clock.runUntil(() => pods.list()[0]?.spec.nodeName === "one", 100);
  }));

test("a pod that was rejected just before the node became schedulable skips its back-off", () =>
  simulate(7, async (sim) => {
    const { client, clock, pods } = startCluster(sim);
    const notReady = { key: "node.kubernetes.io/not-ready", effect: "NoSchedule" };
    await client.create(nodeKind, nodeManifest("one", { taints: [notReady] }));
    await clock.advance(1000);
    await client.create(podKind, podManifest("p"));
    await clock.runUntil(() => podCondition(pods.list()[0] ?? aPod("none"), "PodScheduled")?.status === "False", 100);
    await client.patch(nodeKind, { name: "one" }, "application/merge-patch+json", { spec: { taints: null } });
    await clock.runUntil(() => pods.list()[0]?.spec.nodeName === "one", 100);
  }));

const highPriorityPod = (name: string, cpu: string, spec: Partial<NonNullable<Pod["spec"]>> = {}): Pod => {
  const base = podManifest(name, cpu);
  return { ...base, spec: { containers: [], ...base.spec, priority: 1000, ...spec } };
};

test("a higher-priority pod preempts a lower-priority pod, and waits for the victim to terminate", () =>
  simulate(8, async (sim) => {
    const { client, clock, pods } = startCluster(sim);
    await client.create(nodeKind, nodeManifest("one"));
    await client.create(podKind, podManifest("low", "700m"));
    await clock.runUntil(() => pods.get("default", "low")?.spec.nodeName === "one", 1000);
    await client.create(podKind, highPriorityPod("high", "700m"));
    await clock.runUntil(() => pods.get("default", "low")?.metadata.deletionTimestamp !== undefined, 1000);
    const low = pods.get("default", "low");
    expect(low && podCondition(low, "DisruptionTarget")).toMatchObject({
      status: "True",
      reason: "PreemptionByScheduler",
      message: "default-scheduler: preempting to accommodate a higher priority pod",
    });
    expect(pods.get("default", "high")?.status).toMatchObject({
      nominatedNodeName: "one",
      conditions: [{ message: "0/1 nodes are available: 1 Insufficient cpu." }],
    });
    // A lower-priority pod cannot use the resources that are reserved for the nominated pod.
    await client.create(podKind, podManifest("small", "400m"));
    await clock.advance(20_000);
    expect(pods.get("default", "small")?.spec.nodeName).toBeUndefined();
    expect(pods.get("default", "high")?.spec.nodeName).toBeUndefined();
    await client.delete(podKind, { namespace: "default", name: "low" }, { gracePeriodSeconds: 0 });
    await clock.runUntil(() => pods.get("default", "high")?.spec.nodeName === "one", 12_000);
    expect(pods.get("default", "small")?.spec.nodeName).toBeUndefined();
    const { items } = await client.list(eventKind);
    expect(items.filter(({ reason }) => reason === "Preempted").map(({ message }) => message)).toEqual([
      `Preempted by pod ${pods.get("default", "high")?.metadata.uid} on node one`,
    ]);
  }));

test("a pending pod is retried only after a relevant change", () =>
  simulate(9, async (sim) => {
    const { client, clock, pods } = startCluster(sim);
    const merge = "application/merge-patch+json";
    await client.create(nodeKind, { ...nodeManifest("one"), metadata: { name: "one", labels: { host: "one" } } });
    await client.create(podKind, {
      ...podManifest("there"),
      metadata: { namespace: "default", name: "there", labels: { app: "a" } },
    });
    const antiAffinityTerms = [{ topologyKey: "host", labelSelector: { matchLabels: { app: "a" } } }];
    const affinity = { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: antiAffinityTerms } };
    await clock.advance(100);
    await client.create(podKind, highPriorityPod("apart", "100m", { affinity, preemptionPolicy: "Never" }));
    await client.create(podKind, highPriorityPod("fast", "100m", { nodeSelector: { disk: "fast" } }));
    await client.create(podKind, podManifest("large", "950m"));
    const attemptsOf = async (name: string) =>
      (await client.list(eventKind)).items
        .filter(({ involvedObject, reason }) => involvedObject.name === name && reason === "FailedScheduling")
        .reduce((sum, { count }) => sum + (count ?? 1), 0);
    await clock.advance(15_000);
    expect([await attemptsOf("apart"), await attemptsOf("fast"), await attemptsOf("large")]).toEqual([1, 1, 1]);
    await client.patch(nodeKind, { name: "one" }, merge, { metadata: { labels: { color: "red" } } });
    await client.patch(podKind, { namespace: "default", name: "there" }, merge, { metadata: { labels: { b: "c" } } });
    await clock.advance(15_000);
    expect([await attemptsOf("apart"), await attemptsOf("fast"), await attemptsOf("large")]).toEqual([1, 1, 1]);
    await client.patch(podKind, { namespace: "default", name: "there" }, merge, { metadata: { labels: { app: "b" } } });
    await clock.runUntil(() => pods.get("default", "apart")?.spec.nodeName === "one", 1000);
    await client.patch(nodeKind, { name: "one" }, merge, { metadata: { labels: { disk: "fast" } } });
    await clock.runUntil(() => pods.get("default", "fast")?.spec.nodeName === "one", 1000);
    expect(await attemptsOf("large")).toBe(1);
  }));

test("pods with another scheduler or with scheduling gates are ignored", () =>
  simulate(10, async (sim) => {
    const { client, clock, pods, api } = startCluster(sim);
    await client.create(nodeKind, nodeManifest("one"));
    await client.create(podKind, highPriorityPod("strange", "100m", { schedulerName: "mine" }));
    await client.create(podKind, highPriorityPod("gated", "100m", { schedulingGates: [{ name: "example.com/wait" }] }));
    await clock.advance(1000);
    api.calls.length = 0;
    await clock.advance(400_000);
    expect(api.calls).toEqual([]);
    await client.patch(podKind, { namespace: "default", name: "gated" }, "application/merge-patch+json", {
      spec: { schedulingGates: null },
    });
    await clock.runUntil(() => pods.get("default", "gated")?.spec.nodeName === "one", 1000);
    expect(pods.get("default", "strange")?.spec.nodeName).toBeUndefined();
  }));
