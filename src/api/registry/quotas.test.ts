import { describe, expect, spyOn, test } from "bun:test";
import { rejectionOf, TestCluster, valueAt } from "./cluster.test_support.ts";
import type { Fields } from "./object.ts";

/** Starts a cluster with a quota, and initializes the quota's status to zero usage, as the quota controller would. */
async function clusterWithQuota(hard: Record<string, string>, spec: object = {}): Promise<TestCluster> {
  const cluster = await TestCluster.started();
  await cluster.create("resourcequotas", { metadata: { name: "q" }, spec: { hard, ...spec } });
  await initializeUsage(cluster, hard);
  return cluster;
}

async function initializeUsage(cluster: TestCluster, hard: Record<string, string>): Promise<void> {
  const quota = await cluster.get("resourcequotas", "q");
  const used = Object.fromEntries(Object.keys(hard).map((name) => [name, "0"]));
  await cluster.update("resourcequotas", "q", { ...quota, status: { hard, used } }, { subresource: "status" });
}

const quotaUsage = async (cluster: TestCluster) => valueAt(await cluster.get("resourcequotas", "q"), "status.used");
const pod = (name: string, requests?: object, spec: object = {}): Fields => ({
  metadata: { name },
  spec: { containers: [{ name: "a", image: "a", ...(requests ? { resources: { requests } } : {}) }], ...spec },
});

describe("a quota", () => {
  test("is charged on creation and released on deletion", async () => {
    const cluster = await clusterWithQuota({ pods: "2", "requests.memory": "1Gi", "count/configmaps": "5" });
    await cluster.create("pods", pod("a", { memory: "300Mi" }));
    await cluster.create("pods", pod("b", { memory: "100Mi" }));
    await cluster.create("configmaps", { metadata: { name: "c" } });
    expect(await quotaUsage(cluster)).toEqual({ pods: "2", "requests.memory": "400Mi", "count/configmaps": "1" });
    await cluster.delete("pods", "a");
    expect(await quotaUsage(cluster)).toEqual({ pods: "1", "requests.memory": "100Mi", "count/configmaps": "1" });
  });

  test("rejects excess usage with Kubernetes' message", async () => {
    const cluster = await clusterWithQuota({ pods: "1", "requests.cpu": "500m" });
    const requests = { cpu: "1" };
    expect((await rejectionOf(cluster.create("pods", pod("a", requests)))).message).toBe(
      'pods "a" is forbidden: exceeded quota: q, requested: requests.cpu=1, used: requests.cpu=0, limited: requests.cpu=500m',
    );
    const dryRun = cluster.create("pods", pod("a", requests), { query: { dryRun: "All" } });
    expect((await rejectionOf(dryRun)).code).toBe(403);
    expect((await rejectionOf(cluster.create("pods", pod("a")))).message).toBe(
      'pods "a" is forbidden: failed quota: q: must specify requests.cpu for: a',
    );
    expect(await quotaUsage(cluster)).toEqual({ pods: "0", "requests.cpu": "0" });
  });

  test("rejects a pod in its scope that omits a constrained request or limit", async () => {
    for (const limitedResource of ["cpu", "memory", "requests.cpu", "requests.memory", "limits.cpu", "limits.memory"]) {
      const cluster = await clusterWithQuota({ [limitedResource]: "1" });
      expect((await rejectionOf(cluster.create("pods", pod("p")))).message).toBe(
        `pods "p" is forbidden: failed quota: q: must specify ${limitedResource} for: a`,
      );
      const dryRun = cluster.create("pods", pod("p"), { query: { dryRun: "All" } });
      expect((await rejectionOf(dryRun)).code).toBe(403);
      await cluster.create("configmaps", { metadata: { name: "c" } });
    }
    const scopedCluster = await clusterWithQuota({ "requests.cpu": "1" }, { scopes: ["Terminating"] });
    await scopedCluster.create("pods", pod("p"));
  });

  test("rejects writes while the usage of a limited resource is unknown", async () => {
    const cluster = await clusterWithQuota({ pods: "1" });
    const quota = await cluster.get("resourcequotas", "q");
    const status = { hard: { pods: "1" }, used: {} };
    await cluster.update("resourcequotas", "q", { ...quota, status }, { subresource: "status" });
    expect((await rejectionOf(cluster.create("pods", pod("a")))).message).toBe(
      'pods "a" is forbidden: status unknown for quota: q, resources: pods',
    );
  });

  test("ignores objects outside its scopes", async () => {
    const cluster = await clusterWithQuota({ pods: "1" }, { scopes: ["BestEffort"] });
    await cluster.create("pods", pod("a", { cpu: "1" }));
    await cluster.create("pods", pod("b"));
    expect(await quotaUsage(cluster)).toEqual({ pods: "1" });
    await rejectionOf(cluster.create("pods", pod("c")));
  });

  test("releases a pod's usage exactly once when the pod terminates", async () => {
    const cluster = await clusterWithQuota({ pods: "1", "count/pods": "9" });
    const created = await cluster.create("pods", pod("a"));
    await cluster.update("pods", "a", { ...created, status: { phase: "Succeeded" } }, { subresource: "status" });
    expect(await quotaUsage(cluster)).toEqual({ pods: "0", "count/pods": "1" });
    await cluster.delete("pods", "a");
    expect(await quotaUsage(cluster)).toEqual({ pods: "0", "count/pods": "0" });
  });

  test("charges a ResourceClaim for the most devices that it could receive from each device class", async () => {
    const deviceQuotaKey = (name: string) => `${name}.deviceclass.resource.k8s.io/devices`;
    const cluster = await clusterWithQuota({ [deviceQuotaKey("gpu")]: "40", [deviceQuotaKey("disk")]: "9" });
    const createClaim = (name: string, ...requests: object[]) =>
      cluster.create("resourceclaims", { metadata: { name }, spec: { devices: { requests } } });
    const alternatives = [
      { name: "many", deviceClassName: "gpu", count: 3 },
      { name: "few", deviceClassName: "gpu", count: 2 },
      { name: "else", deviceClassName: "disk", count: 4 },
    ];
    await createClaim(
      "a",
      { name: "a", exactly: { deviceClassName: "gpu" } },
      { name: "b", firstAvailable: alternatives },
    );
    expect(await quotaUsage(cluster)).toEqual({ [deviceQuotaKey("gpu")]: "4", [deviceQuotaKey("disk")]: "4" });
    const allDevicesRequest = { name: "a", exactly: { deviceClassName: "gpu", allocationMode: "All" } };
    await createClaim("b", allDevicesRequest);
    expect(await quotaUsage(cluster)).toEqual({ [deviceQuotaKey("gpu")]: "36", [deviceQuotaKey("disk")]: "4" });
    expect((await rejectionOf(createClaim("c", allDevicesRequest))).message).toContain(
      `requested: ${deviceQuotaKey("gpu")}=32`,
    );
  });

  test("also applies to an update that increases usage", async () => {
    const cluster = await clusterWithQuota({ "services.nodeports": "1" });
    const service = (type: string, ...ports: number[]) => ({
      metadata: { name: "s" },
      spec: { type, ports: ports.map((port) => ({ port, name: `p${port}` })) },
    });
    await cluster.create("services", service("ClusterIP", 80, 81));
    const error = await rejectionOf(cluster.update("services", "s", service("NodePort", 80, 81)));
    expect(error.message).toContain("requested: services.nodeports=2, used: services.nodeports=0");
    await cluster.update("services", "s", service("NodePort", 80));
    expect(await quotaUsage(cluster)).toEqual({ "services.nodeports": "1" });
  });

  test("is charged when a pod is resized", async () => {
    const cluster = await clusterWithQuota({ "requests.memory": "1Gi" });
    await cluster.create("pods", pod("a", { memory: "300Mi" }));
    const resize = (memory: string) =>
      cluster.patch("pods", "a", "application/strategic-merge-patch+json", pod("a", { memory }), {
        subresource: "resize",
      });
    await resize("500Mi");
    expect(await quotaUsage(cluster)).toEqual({ "requests.memory": "500Mi" });
    expect((await rejectionOf(resize("2Gi"))).message).toContain(
      "exceeded quota: q, requested: requests.memory=1548Mi",
    );
    expect(await quotaUsage(cluster)).toEqual({ "requests.memory": "500Mi" });
  });

  test("rejects the controller's initial usage count if a concurrent pod creation has made it stale", async () => {
    const cluster = await TestCluster.started();
    const quota = await cluster.create("resourcequotas", { metadata: { name: "q" }, spec: { hard: { pods: "1" } } });
    await cluster.create("pods", pod("a"));
    const quotaWithStaleUsage = { ...quota, status: { hard: { pods: "1" }, used: { pods: "0" } } };
    const stale = cluster.update("resourcequotas", "q", quotaWithStaleUsage, { subresource: "status" });
    expect((await rejectionOf(stale)).reason).toBe("Conflict");
  });

  test("is enforced even if another server has only just created it", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("configmaps", { metadata: { name: "first" } });
    const other = new TestCluster({ store: cluster.store });
    cluster.store.beforeTxn = async () => {
      await other.create("resourcequotas", { metadata: { name: "q" }, spec: { hard: { pods: "1" } } });
      await initializeUsage(other, { pods: "0" });
    };
    expect((await rejectionOf(cluster.create("pods", pod("a")))).message).toContain("exceeded quota: q");
  });

  test("stays deleted if another server deletes it during a write", async () => {
    const cluster = await clusterWithQuota({ pods: "2" });
    await cluster.create("resourcequotas", { metadata: { name: "newer" }, spec: { hard: { pods: "2" } } });
    const other = new TestCluster({ store: cluster.store });
    cluster.store.beforeTxn = async () => {
      await other.delete("resourcequotas", "q");
    };
    await cluster.create("pods", pod("a"));
    expect((await rejectionOf(cluster.get("resourcequotas", "q"))).code).toBe(404);
  });

  test("adds no comparison to a write that it does not count, because etcd limits their number", async () => {
    const cluster = await clusterWithQuota({ pods: "2" });
    const txn = spyOn(cluster.store, "txn");
    await cluster.create("pods", pod("a"));
    const comparisonCount = txn.mock.lastCall?.[0].compare?.length ?? 0;
    await cluster.create("resourcequotas", { metadata: { name: "other" }, spec: { hard: { secrets: "1" } } });
    await cluster.create("pods", pod("b"));
    expect(txn.mock.lastCall?.[0].compare).toHaveLength(comparisonCount);
  });
});
