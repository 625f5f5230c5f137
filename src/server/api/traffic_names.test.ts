import { expect, test } from "bun:test";
import type { NodeTraffic } from "../../wherry_api/metrics/traffic_report.ts";
import { resolveTrafficFlows, type TrafficObjects } from "./traffic_names.ts";

const ownedBy = (uid: string, kind: string, name: string) => [
  { apiVersion: "apps/v1", controller: true, uid, kind, name },
];
const pod = (namespace: string, app: string, podIP: string) => ({
  metadata: {
    namespace,
    name: `${app}-x`,
    labels: { app },
    ownerReferences: ownedBy(`rs-${app}`, "ReplicaSet", `${app}-1`),
  },
  spec: { containers: [] },
  status: { phase: "Running", podIP },
});
const service = (namespace: string, name: string, clusterIP: string, selector?: object) => ({
  metadata: { namespace, name },
  spec: { clusterIP, selector },
  status: {},
});
// Safe cast: the code under test reads only these fields.
const objects = {
  pods: [pod("shop", "front", "10.42.0.2"), pod("shop", "cart", "10.42.0.3"), pod("bank", "safe", "10.42.0.4")],
  services: [
    service("shop", "cart", "10.43.0.3", { app: "cart" }),
    service("default", "kubernetes", "10.43.0.1"),
    service("kube-system", "kube-dns", "10.43.0.10"),
  ],
  controllers: ["front", "cart", "safe"].map((app) => ({
    metadata: {
      uid: `rs-${app}`,
      namespace: app === "safe" ? "bank" : "shop",
      ownerReferences: ownedBy(app, "Deployment", app),
    },
  })),
} as unknown as TrafficObjects;

const connection = (from: string, to: string, endpoint?: string) => ({
  from,
  to,
  port: 80,
  connections: 1,
  bytes: 100,
  ...(endpoint === undefined ? {} : { endpoint }),
});
const reports: NodeTraffic[] = [
  {
    seconds: 10,
    calls: [
      connection("10.42.0.2", "10.43.0.3", "10.42.0.3"),
      // The endpoint's pod no longer exists, so the Service's selector identifies the workload.
      connection("10.42.0.2", "10.43.0.3", "10.42.0.99"),
      connection("10.42.0.3", "10.42.0.4", "10.42.0.4"),
      connection("10.42.0.4", "10.43.0.1"),
      connection("10.42.0.2", "10.43.0.10"),
    ],
    requests: [{ namespace: "shop", service: "cart", requests: 50, bytes: 1000 }],
  },
];
const flows = (isVisible: (namespace: string) => boolean) =>
  resolveTrafficFlows(reports, objects, isVisible).map(
    ({ from, to, connections, bytesPerSecond, requestsPerSecond }) => {
      const [caller, callee] = [from, to].map((peer) =>
        "name" in peer ? `${peer.kind} ${peer.namespace}/${peer.name}` : peer.kind,
      );
      return [caller, callee, connections, bytesPerSecond, requestsPerSecond];
    },
  );

test("traffic is reported between workloads, and DNS queries are omitted", () => {
  expect(flows(() => true)).toEqual([
    ["outside", "Deployment shop/cart", 0, 100, 5],
    ["Deployment shop/front", "Deployment shop/cart", 2, 20, undefined],
    ["Deployment shop/cart", "Deployment bank/safe", 1, 10, undefined],
    ["Deployment bank/safe", "Service default/kubernetes", 1, 10, undefined],
  ]);
});

test("hides workload names in namespaces that the client may not see", () => {
  const visibleFlows = flows((namespace) => namespace === "shop");
  expect(visibleFlows).toContainEqual(["Deployment shop/cart", "hidden", 1, 10, undefined]);
  expect(JSON.stringify(visibleFlows)).not.toMatch(/bank|safe|kubernetes/);
  expect(flows(() => false)).toEqual([]);
});
