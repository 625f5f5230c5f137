import { describe, expect, test } from "bun:test";
import { rejectionOf, TestCluster, valueAt } from "./cluster.test_support.ts";
import { ensureSystemObjects } from "./system_objects.ts";

async function clusterWithLease(): Promise<TestCluster> {
  const cluster = new TestCluster();
  await ensureSystemObjects(cluster.core, { serviceCidr: "10.43.0.0/16", addresses: ["192.0.2.1"], port: 6443 });
  await cluster.create("leases", lease(0), inLeaseNamespace);
  return cluster;
}

const inLeaseNamespace = { namespace: "kube-node-lease" };
const lease = (renewedAtSecond: number, holderIdentity = "n1") => ({
  metadata: { name: "n1" },
  spec: {
    holderIdentity,
    leaseDurationSeconds: 40,
    renewTime: `2026-01-02T03:04:${String(renewedAtSecond).padStart(2, "0")}.000000Z`,
  },
});

describe("a node's lease", () => {
  test("is renewed in memory without a new resourceVersion, and reads return the renewal", async () => {
    const cluster = await clusterWithLease();
    const first = await cluster.get("leases", "n1", inLeaseNamespace);
    const { writes } = cluster.store;
    const renewed = await cluster.update("leases", "n1", lease(10), inLeaseNamespace);
    expect(cluster.store.writes).toBe(writes);
    expect(valueAt(renewed, "metadata.resourceVersion")).toBe(valueAt(first, "metadata.resourceVersion"));
    const patch = { spec: { renewTime: "2026-01-02T03:04:20.000000Z" } };
    await cluster.patch("leases", "n1", "application/merge-patch+json", patch, inLeaseNamespace);
    const read = await cluster.get("leases", "n1", inLeaseNamespace);
    expect(valueAt(read, "spec.renewTime")).toBe("2026-01-02T03:04:20.000000Z");
    expect(valueAt((await cluster.list("leases", {}, inLeaseNamespace))[0], "spec.renewTime")).toBe(
      "2026-01-02T03:04:20.000000Z",
    );
    // The client's next renewal uses the resourceVersion that it last received.
    await cluster.update("leases", "n1", { ...renewed, spec: lease(30).spec }, inLeaseNamespace);
    expect(cluster.store.writes).toBe(writes);
  });

  test("is persisted every ten minutes", async () => {
    const cluster = await clusterWithLease();
    const { writes } = cluster.store;
    for (let second = 10; second <= 1200; second += 10) {
      cluster.clock.advance(10_000);
      await cluster.update("leases", "n1", lease((second / 10) % 60), inLeaseNamespace);
    }
    expect(cluster.store.writes - writes).toBe(2);
  });

  test("is persisted if its holder changes, and on the first renewal after a server restart", async () => {
    const cluster = await clusterWithLease();
    const { writes } = cluster.store;
    await cluster.update("leases", "n1", lease(1), inLeaseNamespace);
    await cluster.update("leases", "n1", lease(2, "n2"), inLeaseNamespace);
    expect(cluster.store.writes).toBe(writes + 1);
    expect(valueAt(await cluster.get("leases", "n1", inLeaseNamespace), "spec.renewTime")).toBe(
      "2026-01-02T03:04:02.000000Z",
    );
    const restartedServer = new TestCluster({ store: cluster.store });
    await restartedServer.update("leases", "n1", lease(3, "n2"), inLeaseNamespace);
    expect(cluster.store.writes).toBe(writes + 2);
  });

  test("is persisted on every renewal if it is outside kube-node-lease, because such a Lease may be a lock", async () => {
    const cluster = await clusterWithLease();
    await cluster.create("leases", lease(0));
    const { writes } = cluster.store;
    await cluster.update("leases", "n1", lease(1));
    expect(cluster.store.writes).toBe(writes + 1);
  });
});

describe("events", () => {
  const event = (name: string) => ({
    metadata: { name },
    involvedObject: { kind: "Pod", name: "web", namespace: "default" },
    reason: "Started",
    type: "Normal",
  });

  test("share one etcd-style store lease if they are created within five minutes, and expire with that lease", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("events", event("a"));
    await cluster.create("events", event("b"));
    // The lease's TTL is the events' TTL of one hour, plus the five minutes during which it is shared.
    expect([...cluster.store.leases.values()]).toEqual([3600 + 300]);
    cluster.clock.advance(300_000);
    await cluster.create("events", event("c"));
    expect(cluster.store.leases.size).toBe(2);
    await cluster.store.leaseRevoke(1n);
    expect((await cluster.list("events")).map((item) => valueAt(item, "metadata.name"))).toEqual(["c"]);
  });

  test("are written even if their shared store lease was revoked", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("events", event("a"));
    await cluster.store.leaseRevoke(1n);
    // Add a dummy lease, so that the test store does not reuse the revoked ID for its next lease.
    cluster.store.leases.set(7n, 1);
    await cluster.create("events", event("b"));
    expect(await cluster.list("events")).toHaveLength(1);
  });

  test("can be selected by involvedObject", async () => {
    const cluster = await TestCluster.started();
    await cluster.create("events", event("a"));
    const fieldSelector = "involvedObject.name=web,involvedObject.kind=Pod";
    expect(await cluster.list("events", { fieldSelector })).toHaveLength(1);
    expect(await cluster.list("events", { fieldSelector: "involvedObject.name=shop" })).toHaveLength(0);
  });
});

describe("a pod's service account", () => {
  const pod = (serviceAccountName?: string) => ({
    metadata: { name: "web" },
    spec: { containers: [{ name: "c", image: "nginx" }], serviceAccountName },
  });

  test("must exist, unless it is the default service account", async () => {
    const cluster = await TestCluster.started();
    expect(valueAt(await cluster.create("pods", pod()), "spec.serviceAccountName")).toBe("default");
    await cluster.delete("pods", "web");
    const error = await rejectionOf(cluster.create("pods", pod("robot")));
    expect([error.code, error.message]).toEqual([
      403,
      'pods "web" is forbidden: error looking up service account default/robot: serviceaccount "robot" not found',
    ]);
    await cluster.create("serviceaccounts", { metadata: { name: "robot" }, imagePullSecrets: [{ name: "registry" }] });
    expect(valueAt(await cluster.create("pods", pod("robot")), "spec.imagePullSecrets")).toEqual([
      { name: "registry" },
    ]);
  });
});
