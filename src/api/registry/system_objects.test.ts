import { expect, test } from "bun:test";
import { rejectionOf, TestCluster, valueAt } from "./cluster.test_support.ts";
import { ensureSystemObjects } from "./system_objects.ts";

const options = { serviceCidr: "10.43.0.0/16", addresses: ["192.0.2.1"], port: 6443 };

test('a new cluster gets the system namespaces and the "kubernetes" Service', async () => {
  const cluster = new TestCluster();
  await ensureSystemObjects(cluster.core, options);
  expect((await cluster.list("namespaces")).map((item) => valueAt(item, "metadata.name"))).toEqual([
    "default",
    "kube-node-lease",
    "kube-public",
    "kube-system",
  ]);
  expect(await cluster.get("services", "kubernetes")).toMatchObject({
    spec: { clusterIP: "10.43.0.1", ports: [{ name: "https", port: 443, targetPort: 6443, protocol: "TCP" }] },
  });
  expect(await cluster.get("endpoints", "kubernetes")).toMatchObject({
    subsets: [{ addresses: [{ ip: "192.0.2.1" }], ports: [{ port: 6443 }] }],
  });
});

test("a restart writes nothing unless a server address has changed", async () => {
  const cluster = new TestCluster();
  await ensureSystemObjects(cluster.core, options);
  const { writes } = cluster.store;
  await ensureSystemObjects(cluster.core, options);
  expect(cluster.store.writes).toBe(writes);
  await ensureSystemObjects(cluster.core, { ...options, addresses: ["192.0.2.7"] });
  expect(valueAt(await cluster.get("endpointslices", "kubernetes"), "endpoints.0.addresses.0")).toBe("192.0.2.7");
});

test("the system PriorityClasses exist and cannot be deleted", async () => {
  const cluster = new TestCluster();
  await ensureSystemObjects(cluster.core, options);
  expect(await cluster.get("priorityclasses", "system-node-critical")).toMatchObject({
    value: 2000001000,
    metadata: { generation: 1 },
  });
  const error = await rejectionOf(cluster.delete("priorityclasses", "system-node-critical"));
  expect([error.code, error.message]).toEqual([
    403,
    'priorityclasses.scheduling.k8s.io "system-node-critical" is forbidden: this is a system priority class and cannot be deleted',
  ]);
});

test("the ServiceCIDR shows the Service range, and each IPAddress refers to its Service", async () => {
  const cluster = new TestCluster();
  await ensureSystemObjects(cluster.core, options);
  expect(await cluster.get("servicecidrs", "kubernetes")).toMatchObject({
    spec: { cidrs: ["10.43.0.0/16"] },
    status: { conditions: [{ type: "Ready", status: "True" }] },
  });
  expect(await cluster.get("ipaddresses", "10.43.0.1")).toMatchObject({
    spec: { parentRef: { resource: "services", namespace: "default", name: "kubernetes" } },
  });
});

test("an IPAddress object is created at startup for a ClusterIP that has none", async () => {
  const cluster = new TestCluster();
  await ensureSystemObjects(cluster.core, options);
  const key = new TextEncoder().encode("/registry/networking.k8s.io/ipaddresses/10.43.0.1");
  await cluster.store.txn({ compare: [], success: [{ type: "deleteRange", key }], failure: [] });
  expect((await rejectionOf(cluster.get("ipaddresses", "10.43.0.1"))).code).toBe(404);
  await ensureSystemObjects(cluster.core, options);
  expect(valueAt(await cluster.get("ipaddresses", "10.43.0.1"), "spec.parentRef.name")).toBe("kubernetes");
});
