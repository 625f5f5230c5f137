import { expect, test } from "bun:test";
import { allKinds } from "../../kinds/all.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import type { OwnerReference } from "../../kinds/meta/meta.ts";
import { podDisruptionBudgetKind } from "../../kinds/policy/pod_disruption_budget.ts";
import { KindRegistry } from "../../kinds/registry.ts";
import { type Simulation, simulate } from "../../sim/simulation.ts";
import { deploymentOf, runFakeNode, type TestCluster, testCluster } from "../cluster.test_support.ts";
import { podCondition } from "../pod_state.ts";
import { runDeploymentController } from "../workloads/deployment/controller.ts";
import { runReplicaSetController } from "../workloads/replica_set/controller.ts";
import { runDisruptionController } from "./disruption.ts";
import { runStaleDisruptionController } from "./stale_disruption.ts";

function startCluster(sim: Simulation): TestCluster {
  const cluster = testCluster(sim);
  const kinds = new KindRegistry(allKinds);
  cluster.run(
    runDeploymentController,
    runReplicaSetController,
    (context, signal) => runDisruptionController({ ...context, kinds }, signal),
    runStaleDisruptionController,
  );
  return cluster;
}

const labels = { app: "web" };
const budgetOf = (name: string, spec: object) => ({
  metadata: { namespace: "default", name },
  spec: { selector: { matchLabels: labels }, ...spec },
});
const podOf = (name: string, ownerReferences: OwnerReference[] = []): Pod => ({
  metadata: { namespace: "default", name, labels, ownerReferences },
  spec: { containers: [{ name: "main", image: "nginx:1" }] },
});
const statusOf = async ({ client }: TestCluster, name: string) =>
  (await client.get(podDisruptionBudgetKind, { namespace: "default", name })).status;
const eventsOf = async ({ client }: TestCluster) =>
  (await client.list(eventKind)).items.map(({ involvedObject, reason, message }) => [
    `${involvedObject.name} ${reason}`,
    message,
  ]);

test("absolute and percentage budgets are computed from the desired replicas, rounded up", () =>
  simulate(1, async (sim) => {
    const cluster = startCluster(sim);
    runFakeNode(cluster, { readyAfterMs: () => 100 });
    await cluster.client.create(deploymentKind, deploymentOf("web", { replicas: 5 }));
    for (const [name, spec] of Object.entries({
      "min-2": { minAvailable: 2 },
      "min-50": { minAvailable: "50%" },
      "max-1": { maxUnavailable: 1 },
      "max-30": { maxUnavailable: "30%" },
      "max-0": { maxUnavailable: 0 },
    }))
      await cluster.client.create(podDisruptionBudgetKind, budgetOf(name, spec));
    await sim.clock.advance(5000);
    const podCounts = async (name: string) => {
      const { expectedPods, currentHealthy, desiredHealthy, disruptionsAllowed } = await statusOf(cluster, name);
      return [expectedPods, currentHealthy, desiredHealthy, disruptionsAllowed];
    };
    expect(await podCounts("min-2")).toEqual([5, 5, 2, 3]);
    expect(await podCounts("min-50")).toEqual([5, 5, 3, 2]);
    expect(await podCounts("max-1")).toEqual([5, 5, 4, 1]);
    expect(await podCounts("max-30")).toEqual([5, 5, 3, 2]);
    expect(await podCounts("max-0")).toEqual([5, 5, 5, 0]);
    expect((await statusOf(cluster, "max-1")).conditions).toMatchObject([
      { type: "DisruptionAllowed", status: "True", reason: "SufficientPods", observedGeneration: 1 },
    ]);
    expect((await statusOf(cluster, "max-0")).conditions).toMatchObject([
      { type: "DisruptionAllowed", status: "False", reason: "InsufficientPods" },
    ]);
  }));

test("a pod in disruptedPods does not count as healthy until the entry expires after two minutes", () =>
  simulate(2, async (sim) => {
    const cluster = startCluster(sim);
    runFakeNode(cluster, { readyAfterMs: () => 100 });
    for (const name of ["a", "b"]) await cluster.client.create(podKind, podOf(name));
    await cluster.client.create(podDisruptionBudgetKind, budgetOf("guard", { minAvailable: 1 }));
    await sim.clock.advance(5000);
    const copy = mutableCopy(
      await cluster.client.get(podDisruptionBudgetKind, { namespace: "default", name: "guard" }),
    );
    expect(copy.status.disruptionsAllowed).toBe(1);
    const now = new Date(sim.clock.now()).toISOString().replace(/\.\d+/, "");
    copy.status = { ...copy.status, disruptionsAllowed: 0, disruptedPods: { a: now } };
    await cluster.client.updateStatus(podDisruptionBudgetKind, copy);
    await sim.clock.advance(110_000);
    expect(await statusOf(cluster, "guard")).toMatchObject({ disruptionsAllowed: 0, disruptedPods: { a: now } });
    await sim.clock.advance(15_000);
    const after = await statusOf(cluster, "guard");
    expect(after.disruptionsAllowed).toBe(1);
    expect(after.disruptedPods).toBeUndefined();
    expect(await eventsOf(cluster)).toContainEqual([
      "a NotDeleted",
      "Pod was expected by PDB default/guard to be deleted but it wasn't",
    ]);
  }));

test("a budget allows no disruptions if its expected pod count is unknown", () =>
  simulate(3, async (sim) => {
    const cluster = startCluster(sim);
    runFakeNode(cluster, { readyAfterMs: () => 100 });
    const owner = { apiVersion: "v1", kind: "ConfigMap", name: "odd", uid: "odd", controller: true };
    await cluster.client.create(podKind, podOf("odd", [owner]));
    await cluster.client.create(podDisruptionBudgetKind, budgetOf("relative", { maxUnavailable: 1 }));
    await cluster.client.create(podDisruptionBudgetKind, budgetOf("absolute", { minAvailable: 0 }));
    await sim.clock.advance(5000);
    expect(await statusOf(cluster, "relative")).toMatchObject({
      disruptionsAllowed: 0,
      conditions: [{ reason: "SyncFailed", message: "configmaps does not implement the scale subresource" }],
    });
    expect((await statusOf(cluster, "absolute")).disruptionsAllowed).toBe(1);
    const events = await eventsOf(cluster);
    expect(events).toContainEqual([
      "relative CalculateExpectedPodCountFailed",
      "Failed to calculate the number of expected pods: configmaps does not implement the scale subresource",
    ]);
    expect(events).toContainEqual([
      "odd MultiplePodDisruptionBudgets",
      'Pod "default"/"odd" matches multiple PodDisruptionBudgets.  Chose "absolute" arbitrarily.',
    ]);
  }));

test("a budget emits an event if it matches no pods or only unmanaged pods", () =>
  simulate(4, async (sim) => {
    const cluster = startCluster(sim);
    runFakeNode(cluster, { readyAfterMs: () => 100 });
    await cluster.client.create(podDisruptionBudgetKind, budgetOf("early", { maxUnavailable: 1 }));
    await sim.clock.advance(1000);
    expect(await eventsOf(cluster)).toContainEqual(["early NoPods", "No matching pods found"]);
    await cluster.client.create(podKind, podOf("alone"));
    await sim.clock.advance(5000);
    expect(await eventsOf(cluster)).toContainEqual([
      "early UnmanagedPods",
      expect.stringContaining("(selector: &LabelSelector{MatchLabels:map[string]string{app: web,},MatchExpressions:[]"),
    ]);
    expect((await statusOf(cluster, "early")).disruptionsAllowed).toBe(0);
  }));

test("DisruptionTarget is cleared after two minutes if the pod was not deleted", () =>
  simulate(5, async (sim) => {
    const cluster = startCluster(sim);
    const lastTransitionTime = new Date(sim.clock.now()).toISOString().replace(/\.\d+/, "");
    const disruptedStatus = (reason: string) => ({
      conditions: [{ type: "DisruptionTarget", status: "True", reason, lastTransitionTime }],
    });
    await cluster.client.create(podKind, { ...podOf("spared"), status: disruptedStatus("EvictionByEvictionAPI") });
    await cluster.client.create(podKind, { ...podOf("kubelet"), status: disruptedStatus("TerminationByKubelet") });
    const conditionStatus = async (name: string) => {
      const pod = await cluster.client.get(podKind, { namespace: "default", name });
      return podCondition(pod, "DisruptionTarget")?.status;
    };
    await sim.clock.advance(115_000);
    expect(await conditionStatus("spared")).toBe("True");
    await sim.clock.advance(10_000);
    expect([await conditionStatus("spared"), await conditionStatus("kubelet")]).toEqual(["False", "True"]);
  }));
