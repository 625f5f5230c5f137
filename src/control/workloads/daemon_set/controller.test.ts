import { expect, test } from "bun:test";
import { controllerRevisionKind } from "../../../kinds/apps/controller_revision.ts";
import { type DaemonSet, daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { eventKind } from "../../../kinds/core/event.ts";
import { type Node, nodeKind } from "../../../kinds/core/node.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { mutableCopy } from "../../../kinds/kind.ts";
import { goJson } from "../../../lib/json/go_json.ts";
import { SeededRandom } from "../../../sim/random.ts";
import { type Simulation, simulate } from "../../../sim/simulation.ts";
import {
  daemonSetOf,
  type FakeNodeOptions,
  injectFaults,
  runFakeNode,
  testCluster,
} from "../../cluster.test_support.ts";
import { isPodActive, isPodReady } from "../../pod_state.ts";
import { planRevision } from "../revisions.ts";
import { runDaemonSetController } from "./controller.ts";

const daemonSetRef = { namespace: "default", name: "agent" };

async function startCluster(sim: Simulation, nodeNames: readonly string[], options: Partial<FakeNodeOptions> = {}) {
  const base = testCluster(sim);
  runFakeNode(base, { readyAfterMs: () => 1000, ...options });
  base.run(runDaemonSetController);
  const { client, informers, clock } = base;
  const pods = informers.of(podKind);
  const status = () => informers.of(daemonSetKind).get("default", "agent")?.status;
  const addNode = (name: string, spec: Node["spec"] = {}) =>
    client.create(nodeKind, { metadata: { name, labels: { "kubernetes.io/hostname": name } }, spec });
  for (const name of nodeNames) await addNode(name);
  return {
    ...base,
    pods,
    status,
    addNode,
    placements: () => pods.list().map(({ spec }) => `${spec.nodeName} ${spec.containers[0]?.image}`),
    async updateSpec(edit: (spec: NonNullable<DaemonSet["spec"]>) => void) {
      const copy = mutableCopy(await client.get(daemonSetKind, daemonSetRef));
      edit(copy.spec);
      await client.update(daemonSetKind, copy);
    },
    async changeNode(name: string, edit: (node: Node) => void) {
      const copy = mutableCopy(await client.get(nodeKind, { name }));
      edit(copy);
      await client.update(nodeKind, copy);
    },
    /** Waits for the same condition as `kubectl rollout status`. */
    async waitForRollout(limitMs = 120_000) {
      const { generation } = (await client.get(daemonSetKind, daemonSetRef)).metadata;
      await clock.runUntil(
        () => {
          const currentStatus = status();
          if (currentStatus === undefined || currentStatus.observedGeneration !== generation) return false;
          const {
            desiredNumberScheduled: desired,
            updatedNumberScheduled: updated = 0,
            numberAvailable = 0,
          } = currentStatus;
          return updated >= desired && numberAvailable >= desired;
        },
        limitMs,
        "the rollout",
      );
    },
  };
}

const setImageTag = (tag: number) => (spec: NonNullable<DaemonSet["spec"]>) => {
  for (const container of spec.template.spec?.containers ?? []) container.image = `nginx:${tag}`;
};

test("each node gets a pod with node affinity and the automatic tolerations", () =>
  simulate(1, async (sim) => {
    const { client, clock, pods, waitForRollout, status, api } = await startCluster(sim, ["a", "b", "c"]);
    await client.create(daemonSetKind, daemonSetOf("agent"));
    await waitForRollout();
    await clock.advance(2000);
    expect(
      pods
        .list()
        .map(({ spec }) => spec.nodeName)
        .sort(),
    ).toEqual(["a", "b", "c"]);
    const [pod] = pods.list();
    const [revision] = api.stored(controllerRevisionKind);
    const { template } = (await client.get(daemonSetKind, daemonSetRef)).spec;
    const unsorted = JSON.parse(JSON.stringify({ spec: { template: { ...template, $patch: "replace" } } }));
    expect(JSON.stringify(revision?.data)).toBe(goJson(unsorted));
    // Earlier releases did not sort the keys.
    expect(planRevision(template, revision ? [{ ...revision, data: unsorted }] : []).action).toBe("keep");
    expect(pod?.metadata.labels?.["controller-revision-hash"]).toBe(
      revision?.metadata.labels?.["controller-revision-hash"] ?? "",
    );
    expect(pod?.spec.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution).toEqual({
      nodeSelectorTerms: [
        { matchFields: [{ key: "metadata.name", operator: "In", values: [pod?.spec.nodeName ?? ""] }] },
      ],
    });
    expect(pod?.spec.tolerations?.map(({ key, effect }) => `${key}:${effect}`)).toEqual([
      "node.kubernetes.io/not-ready:NoExecute",
      "node.kubernetes.io/unreachable:NoExecute",
      "node.kubernetes.io/disk-pressure:NoSchedule",
      "node.kubernetes.io/memory-pressure:NoSchedule",
      "node.kubernetes.io/pid-pressure:NoSchedule",
      "node.kubernetes.io/unschedulable:NoSchedule",
    ]);
    expect(status()).toEqual({
      currentNumberScheduled: 3,
      desiredNumberScheduled: 3,
      numberAvailable: 3,
      numberMisscheduled: 0,
      numberReady: 3,
      observedGeneration: 1,
      updatedNumberScheduled: 3,
    });
    const { items } = await client.list(eventKind);
    expect(items.map(({ reason, message }) => `${reason}: ${message}`)).toContain(
      `SuccessfulCreate: Created pod: ${pod?.metadata.name}`,
    );
    api.calls.length = 0;
    await clock.advance(3_600_000);
    expect(api.calls).toEqual([]);
  }));

test("pods are created and deleted as nodes are added and as taints and selectors change", () =>
  simulate(2, async (sim) => {
    const { client, clock, placements, addNode, changeNode, updateSpec, status } = await startCluster(sim, ["a", "b"]);
    await client.create(daemonSetKind, daemonSetOf("agent"));
    await clock.advance(5000);
    await addNode("c", { taints: [{ key: "own", effect: "NoSchedule" }] });
    await clock.advance(5000);
    expect(placements().sort()).toEqual(["a nginx:1", "b nginx:1"]);
    await changeNode("c", (node) => {
      node.spec = {};
    });
    await clock.advance(5000);
    expect(placements().sort()).toEqual(["a nginx:1", "b nginx:1", "c nginx:1"]);
    // An existing pod stays under a NoSchedule taint, but not under NoExecute.
    await changeNode("a", (node) => {
      node.spec = { taints: [{ key: "own", effect: "NoSchedule" }] };
    });
    await changeNode("b", (node) => {
      node.spec = { taints: [{ key: "own", effect: "NoExecute" }] };
    });
    await clock.advance(5000);
    expect(placements().sort()).toEqual(["a nginx:1", "c nginx:1"]);
    expect(status()).toMatchObject({ desiredNumberScheduled: 1, numberMisscheduled: 1 });
    await updateSpec((spec) => {
      spec.template.spec = { containers: [], ...spec.template.spec, nodeSelector: { "kubernetes.io/hostname": "c" } };
    });
    await clock.advance(10_000);
    expect(placements()).toEqual(["c nginx:1"]);
  }));

test("a rollback recovers from an update whose pods never become ready", () =>
  simulate(3, async (sim) => {
    const { client, clock, placements, updateSpec, waitForRollout, api } = await startCluster(sim, ["a", "b", "c"], {
      readyAfterMs: (pod) => (pod.spec.containers[0]?.image === "nginx:2" ? undefined : 1000),
    });
    await client.create(daemonSetKind, daemonSetOf("agent"));
    await waitForRollout();
    await updateSpec(setImageTag(2));
    await clock.advance(60_000);
    expect(placements().filter((placement) => placement.endsWith("nginx:2"))).toHaveLength(1);
    await updateSpec(setImageTag(1));
    await waitForRollout();
    expect(placements().sort()).toEqual(["a nginx:1", "b nginx:1", "c nginx:1"]);
    expect(
      api
        .stored(controllerRevisionKind)
        .map(({ revision }) => String(revision))
        .sort(),
    ).toEqual(["2", "3"]);
  }));

test("with OnDelete, a pod is updated only after it is deleted", () =>
  simulate(4, async (sim) => {
    const { client, clock, pods, placements, updateSpec, waitForRollout } = await startCluster(sim, ["a", "b"]);
    await client.create(daemonSetKind, daemonSetOf("agent", { updateStrategy: { type: "OnDelete" } }));
    await waitForRollout();
    await updateSpec(setImageTag(2));
    await clock.advance(20_000);
    expect(placements().sort()).toEqual(["a nginx:1", "b nginx:1"]);
    const onA = pods.list().find(({ spec }) => spec.nodeName === "a");
    await client.delete(podKind, { namespace: "default", name: onA?.metadata.name ?? "" });
    await clock.advance(20_000);
    expect(placements().sort()).toEqual(["a nginx:2", "b nginx:1"]);
  }));

test("a pod that keeps failing is replaced with exponential back-off", () =>
  simulate(5, async (sim) => {
    const { client, clock, pods } = await startCluster(sim, ["a"], { readyAfterMs: () => undefined });
    const failureTimesMs: number[] = [];
    pods.on({
      update: async (pod) => {
        if (!pod.spec.nodeName || pod.status.phase === "Failed") return;
        failureTimesMs.push(clock.monotonicMs());
        await client.updateStatus(podKind, { ...mutableCopy(pod), status: { phase: "Failed" } });
      },
    });
    await client.create(daemonSetKind, daemonSetOf("agent"));
    await clock.advance(60_000);
    const delays = failureTimesMs
      .slice(1)
      .map((atMs, index) => Math.floor((atMs - (failureTimesMs[index] ?? 0)) / 1000));
    expect(delays).toEqual([0, 1, 2, 4, 8, 16]);
    const { items } = await client.list(eventKind);
    expect(items.map(({ reason }) => reason)).toContain("FailedDaemonPod");
    expect(items.map(({ message }) => message).join("\n")).toMatch(
      /Found failed daemon pod default\/agent-\w+ on node a, will try to kill it/,
    );
  }));

test("an update stays within maxUnavailable and maxSurge, despite failures", async () => {
  const random = new SeededRandom(11);
  for (let seed = 1; seed <= 12; seed++) {
    const names = Array.from({ length: random.between(1, 6) }, (_, at) => `node-${at}`);
    const [maxUnavailable, maxSurge] = random.pick<readonly [number | string, number | string]>([
      [1, 0],
      [2, 0],
      ["50%", 0],
      [0, 1],
      [0, "50%"],
    ]);
    const minReadySeconds = random.pick([0, 3]);
    await simulate(seed, async (sim) => {
      const fixture = await startCluster(sim, names, { readyAfterMs: () => sim.random.between(10, 4000) });
      const { client, api, updateSpec, waitForRollout, placements } = fixture;
      const updateStrategy = { type: "RollingUpdate", rollingUpdate: { maxUnavailable, maxSurge } };
      await client.create(daemonSetKind, daemonSetOf("agent", { updateStrategy, minReadySeconds }));
      const stopFaults = injectFaults(fixture);
      await waitForRollout(600_000);
      stopFaults();
      const resolve = (value: number | string) => (value === "50%" ? Math.ceil(names.length / 2) : Number(value));
      const minPods = names.length - resolve(maxUnavailable);
      const maxPods = names.length + resolve(maxSurge);
      const violations: string[] = [];
      api.afterCommit = () => {
        const active = api.stored(podKind).filter(isPodActive);
        const readyNodeCount = new Set(active.filter(isPodReady).map(({ spec }) => spec.nodeName)).size;
        if (readyNodeCount < minPods)
          violations.push(`only ${readyNodeCount} of ${names.length} nodes have a ready pod`);
        if (active.length > maxPods)
          violations.push(`${active.length} active pods on ${names.length} nodes exceed maxSurge`);
      };
      await updateSpec(setImageTag(2));
      const stopFaultsAgain = injectFaults(fixture);
      await waitForRollout(900_000);
      stopFaultsAgain();
      await fixture.clock.advance(120_000);
      expect({ seed, found: violations }).toEqual({ seed, found: [] });
      expect(placements().sort()).toEqual(names.map((name) => `${name} nginx:2`));
    });
  }
}, 120_000);
