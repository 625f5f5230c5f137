import { describe, expect, test } from "bun:test";
import { rejectionOf, TestCluster, valueAt } from "../cluster.test_support.ts";

const merge = "application/merge-patch+json";
const ready = (status: string) => [{ type: "Ready", status }];

/** Creates the running and ready pods "a" and "b", and a PodDisruptionBudget for both with an up-to-date status. */
async function guarded(status: object = {}, spec: object = {}) {
  const cluster = await TestCluster.started();
  for (const name of ["a", "b"]) {
    await cluster.create("pods", {
      metadata: { name, labels: { app: "web" } },
      spec: { nodeName: "n", containers: [{ name: "c", image: "c" }] },
    });
    await says(cluster, name, { phase: "Running", conditions: ready("True") });
  }
  await cluster.create("poddisruptionbudgets", {
    metadata: { name: "guard" },
    spec: { selector: { matchLabels: { app: "web" } }, minAvailable: 1, ...spec },
  });
  await counts(cluster, status);
  return cluster;
}
function says(cluster: TestCluster, name: string, status: object) {
  return cluster.patch("pods", name, merge, { status }, { subresource: "status" });
}
function counts(cluster: TestCluster, status: object) {
  const now = { observedGeneration: 1, disruptionsAllowed: 1, currentHealthy: 2, desiredHealthy: 1, expectedPods: 2 };
  const where = { subresource: "status" };
  return cluster.patch("poddisruptionbudgets", "guard", merge, { status: { ...now, ...status } }, where);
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
const isLeaving = async (cluster: TestCluster, name: string) =>
  valueAt(await cluster.get("pods", name), "metadata.deletionTimestamp") !== undefined;

describe("an eviction", () => {
  test("takes from the budget, and says on the pod who ends it", async () => {
    const cluster = await guarded();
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
    expect(await isLeaving(cluster, "a")).toBe(true);
    expect(valueAt(await cluster.get("poddisruptionbudgets", "guard"), "status")).toMatchObject({
      disruptionsAllowed: 0,
      disruptedPods: { a: "2026-01-02T03:04:05Z" },
      conditions: [{ type: "DisruptionAllowed", status: "False", reason: "InsufficientPods" }],
    });
    const refused = await rejectionOf(evict(cluster, "b"));
    expect(refused.toStatus()).toEqual({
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
    expect(await isLeaving(cluster, "b")).toBe(false);
  });

  test("of several pods at once passes for as many as the budget allows", async () => {
    const cluster = await guarded();
    const answers = await Promise.allSettled(["a", "b"].map((name) => evict(cluster, name)));
    expect(answers.map(({ status }) => status).sort()).toEqual(["fulfilled", "rejected"]);
  });

  test("waits for the controller to count, and names a budget that cannot be counted", async () => {
    const cluster = await guarded({ observedGeneration: 0 });
    expect((await rejectionOf(evict(cluster, "a"))).details).toEqual({
      causes: [
        { reason: "DisruptionBudget", message: "The disruption budget guard is still being processed by the server." },
      ],
      retryAfterSeconds: 10,
    });
    const failed = { type: "DisruptionAllowed", status: "False", reason: "SyncFailed", message: "nobody knows" };
    const conditions = [{ ...failed, lastTransitionTime: "2026-01-02T03:04:05Z" }];
    await counts(cluster, { disruptionsAllowed: 0, conditions });
    expect((await rejectionOf(evict(cluster, "a"))).details?.causes?.[0]?.message).toBe(
      "The disruption budget guard does not allow evicting pods currently because it failed sync: nobody knows",
    );
  });

  test("of a pod that serves nobody passes while enough others are healthy, or where the budget always allows it", async () => {
    const spent = { disruptionsAllowed: 0, currentHealthy: 1, desiredHealthy: 1 };
    const enough = await guarded(spent);
    await says(enough, "a", { conditions: ready("False") });
    await evict(enough, "a");
    expect(valueAt(await enough.get("poddisruptionbudgets", "guard"), "status.disruptedPods")).toBeUndefined();

    const few = { ...spent, desiredHealthy: 2 };
    const strict = await guarded(few);
    await says(strict, "a", { conditions: ready("False") });
    expect((await rejectionOf(evict(strict, "a"))).code).toBe(429);
    const lenient = await guarded(few, { unhealthyPodEvictionPolicy: "AlwaysAllow" });
    await says(lenient, "a", { conditions: ready("False") });
    await evict(lenient, "a");
    expect((await rejectionOf(evict(lenient, "b"))).code).toBe(429);
  });

  test("of a pod that has ended or not begun asks no budget", async () => {
    for (const phase of ["Pending", "Succeeded", "Failed"]) {
      const cluster = await guarded({ disruptionsAllowed: 0 });
      await says(cluster, "a", { phase });
      expect((await evict(cluster, "a")).code).toBe(201);
    }
  });

  test("is refused where several budgets protect the pod", async () => {
    const cluster = await guarded();
    await cluster.create("poddisruptionbudgets", {
      metadata: { name: "all" },
      spec: { selector: {}, minAvailable: 0 },
    });
    const refused = await rejectionOf(evict(cluster, "a"));
    expect(refused.code).toBe(500);
    expect(refused.message).toBe(
      "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.",
    );
  });

  test("that is tried only changes nothing", async () => {
    const cluster = await guarded();
    const before = [await cluster.get("pods", "a"), await cluster.get("poddisruptionbudgets", "guard")];
    await evict(cluster, "a", { dryRun: ["All"] });
    await evict(cluster, "a", undefined, { dryRun: "All" });
    expect([await cluster.get("pods", "a"), await cluster.get("poddisruptionbudgets", "guard")]).toEqual(before);
    await counts(cluster, { disruptionsAllowed: 0 });
    expect((await rejectionOf(evict(cluster, "a", { dryRun: ["All"] }))).code).toBe(429);
  });

  test("of another pod than was meant takes nothing from the budget", async () => {
    const cluster = await guarded();
    for (const preconditions of [{ uid: "other" }, { resourceVersion: "1" }]) {
      const refused = await rejectionOf(evict(cluster, "a", { preconditions }));
      expect(refused.message).toStartWith('Operation cannot be fulfilled on Pod "a": the ');
    }
    expect(valueAt(await cluster.get("poddisruptionbudgets", "guard"), "status.disruptionsAllowed")).toBe(1);
    await says(cluster, "a", { phase: "Pending" });
    expect((await rejectionOf(evict(cluster, "a", { preconditions: { uid: "other" } }))).code).toBe(409);
    const { resourceVersion } = Object(valueAt(await cluster.get("pods", "a"), "metadata"));
    await evict(cluster, "a", { preconditions: { resourceVersion } });
  });

  test("must name the pod", async () => {
    const cluster = await guarded();
    const refused = await rejectionOf(
      cluster.send("create", "pods", { name: "a", subresource: "eviction" }, { metadata: { name: "b" } }),
    );
    expect(refused.message).toBe("name in URL does not match name in Eviction object");
    expect(refused.code).toBe(400);
  });
});
