import { describe, expect, test } from "bun:test";
import { rejectionOf, TestCluster, valueAt } from "../cluster.test_support.ts";

const mergePatch = "application/merge-patch+json";
const readyConditions = (status: string) => [{ type: "Ready", status }];

/**
 * Creates the running and ready pods "a" and "b", and a PodDisruptionBudget named "guard" that selects both. The
 * budget's status is up to date.
 */
async function clusterWithBudget(status: object = {}, spec: object = {}) {
  const cluster = await TestCluster.started();
  for (const name of ["a", "b"]) {
    await cluster.create("pods", {
      metadata: { name, labels: { app: "web" } },
      spec: { nodeName: "n", containers: [{ name: "c", image: "c" }] },
    });
    await setPodStatus(cluster, name, { phase: "Running", conditions: readyConditions("True") });
  }
  await cluster.create("poddisruptionbudgets", {
    metadata: { name: "guard" },
    spec: { selector: { matchLabels: { app: "web" } }, minAvailable: 1, ...spec },
  });
  await setBudgetStatus(cluster, status);
  return cluster;
}
function setPodStatus(cluster: TestCluster, name: string, status: object) {
  return cluster.patch("pods", name, mergePatch, { status }, { subresource: "status" });
}
function setBudgetStatus(cluster: TestCluster, status: object) {
  const defaults = {
    observedGeneration: 1,
    disruptionsAllowed: 1,
    currentHealthy: 2,
    desiredHealthy: 1,
    expectedPods: 2,
  };
  const options = { subresource: "status" };
  return cluster.patch("poddisruptionbudgets", "guard", mergePatch, { status: { ...defaults, ...status } }, options);
}
function evict(cluster: TestCluster, name: string, deleteOptions?: object, query = {}) {
  const body = {
    apiVersion: "policy/v1",
    kind: "Eviction",
    metadata: { name },
    ...(deleteOptions && { deleteOptions }),
  };
  return cluster.send("create", "pods", { name, subresource: "eviction", query }, body);
}
const isTerminating = async (cluster: TestCluster, name: string) =>
  valueAt(await cluster.get("pods", name), "metadata.deletionTimestamp") !== undefined;

describe("an eviction", () => {
  test("decrements the budget and sets the pod's DisruptionTarget condition", async () => {
    const cluster = await clusterWithBudget();
    expect((await evict(cluster, "a")).code).toBe(201);
    const conditions = valueAt(await cluster.get("pods", "a"), "status.conditions");
    expect(conditions).toMatchObject([
      { type: "Ready" },
      {
        type: "DisruptionTarget",
        status: "True",
        reason: "EvictionByEvictionAPI",
        message: "Eviction API: evicting",
      },
    ]);
    expect(await isTerminating(cluster, "a")).toBe(true);
    expect(valueAt(await cluster.get("poddisruptionbudgets", "guard"), "status")).toMatchObject({
      disruptionsAllowed: 0,
      disruptedPods: { a: "2026-01-02T03:04:05Z" },
      conditions: [{ type: "DisruptionAllowed", status: "False", reason: "InsufficientPods" }],
    });
    const rejection = await rejectionOf(evict(cluster, "b"));
    expect(rejection.toStatus()).toEqual({
      kind: "Status",
      apiVersion: "v1",
      metadata: {},
      status: "Failure",
      message: "Cannot evict pod as it would violate the pod's disruption budget.",
      reason: "TooManyRequests",
      details: {
        causes: [
          {
            reason: "DisruptionBudget",
            message: "The disruption budget guard needs 1 healthy pods and has 2 currently",
          },
        ],
      },
      code: 429,
    });
    expect(await isTerminating(cluster, "b")).toBe(false);
  });

  test("is allowed for only one of two concurrent requests if the budget allows one disruption", async () => {
    const cluster = await clusterWithBudget();
    const results = await Promise.allSettled(["a", "b"].map((name) => evict(cluster, name)));
    expect(results.map(({ status }) => status).sort()).toEqual(["fulfilled", "rejected"]);
  });

  test("is rejected while the budget's status is stale or its sync has failed", async () => {
    const cluster = await clusterWithBudget({ observedGeneration: 0 });
    expect((await rejectionOf(evict(cluster, "a"))).details).toEqual({
      causes: [
        { reason: "DisruptionBudget", message: "The disruption budget guard is still being processed by the server." },
      ],
      retryAfterSeconds: 10,
    });
    const syncFailedCondition = {
      type: "DisruptionAllowed",
      status: "False",
      reason: "SyncFailed",
      message: "unknown controller",
    };
    const conditions = [{ ...syncFailedCondition, lastTransitionTime: "2026-01-02T03:04:05Z" }];
    await setBudgetStatus(cluster, { disruptionsAllowed: 0, conditions });
    expect((await rejectionOf(evict(cluster, "a"))).details?.causes?.[0]?.message).toBe(
      "The disruption budget guard does not allow evicting pods currently because it failed sync: unknown controller",
    );
  });

  test("of an unready pod succeeds if enough pods are healthy or the policy is AlwaysAllow", async () => {
    const exhaustedBudget = { disruptionsAllowed: 0, currentHealthy: 1, desiredHealthy: 1 };
    const healthyCluster = await clusterWithBudget(exhaustedBudget);
    await setPodStatus(healthyCluster, "a", { conditions: readyConditions("False") });
    await evict(healthyCluster, "a");
    expect(valueAt(await healthyCluster.get("poddisruptionbudgets", "guard"), "status.disruptedPods")).toBeUndefined();

    const tooFewHealthy = { ...exhaustedBudget, desiredHealthy: 2 };
    const defaultPolicyCluster = await clusterWithBudget(tooFewHealthy);
    await setPodStatus(defaultPolicyCluster, "a", { conditions: readyConditions("False") });
    expect((await rejectionOf(evict(defaultPolicyCluster, "a"))).code).toBe(429);
    const alwaysAllowCluster = await clusterWithBudget(tooFewHealthy, { unhealthyPodEvictionPolicy: "AlwaysAllow" });
    await setPodStatus(alwaysAllowCluster, "a", { conditions: readyConditions("False") });
    await evict(alwaysAllowCluster, "a");
    expect((await rejectionOf(evict(alwaysAllowCluster, "b"))).code).toBe(429);
  });

  test("of a pending or terminated pod ignores the budget", async () => {
    for (const phase of ["Pending", "Succeeded", "Failed"]) {
      const cluster = await clusterWithBudget({ disruptionsAllowed: 0 });
      await setPodStatus(cluster, "a", { phase });
      expect((await evict(cluster, "a")).code).toBe(201);
    }
  });

  test("is rejected if several budgets select the pod", async () => {
    const cluster = await clusterWithBudget();
    await cluster.create("poddisruptionbudgets", {
      metadata: { name: "all" },
      spec: { selector: {}, minAvailable: 0 },
    });
    const rejection = await rejectionOf(evict(cluster, "a"));
    expect(rejection.code).toBe(500);
    expect(rejection.message).toBe(
      "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.",
    );
  });

  test("with dryRun changes nothing", async () => {
    const cluster = await clusterWithBudget();
    const before = [await cluster.get("pods", "a"), await cluster.get("poddisruptionbudgets", "guard")];
    await evict(cluster, "a", { dryRun: ["All"] });
    await evict(cluster, "a", undefined, { dryRun: "All" });
    expect([await cluster.get("pods", "a"), await cluster.get("poddisruptionbudgets", "guard")]).toEqual(before);
    await setBudgetStatus(cluster, { disruptionsAllowed: 0 });
    expect((await rejectionOf(evict(cluster, "a", { dryRun: ["All"] }))).code).toBe(429);
  });

  test("with a failed precondition does not decrement the budget", async () => {
    const cluster = await clusterWithBudget();
    for (const preconditions of [{ uid: "other" }, { resourceVersion: "1" }]) {
      const rejection = await rejectionOf(evict(cluster, "a", { preconditions }));
      expect(rejection.message).toStartWith('Operation cannot be fulfilled on Pod "a": the ');
    }
    expect(valueAt(await cluster.get("poddisruptionbudgets", "guard"), "status.disruptionsAllowed")).toBe(1);
    await setPodStatus(cluster, "a", { phase: "Pending" });
    expect((await rejectionOf(evict(cluster, "a", { preconditions: { uid: "other" } }))).code).toBe(409);
    const { resourceVersion } = Object(valueAt(await cluster.get("pods", "a"), "metadata"));
    await evict(cluster, "a", { preconditions: { resourceVersion } });
  });

  test("is rejected if its name differs from the pod name in the URL", async () => {
    const cluster = await clusterWithBudget();
    const rejection = await rejectionOf(
      cluster.send("create", "pods", { name: "a", subresource: "eviction" }, { metadata: { name: "b" } }),
    );
    expect(rejection.message).toBe("name in URL does not match name in Eviction object");
    expect(rejection.code).toBe(400);
  });
});
