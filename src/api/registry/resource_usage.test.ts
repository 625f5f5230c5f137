import { expect, test } from "bun:test";
import { allKinds, fallbackKinds } from "../../kinds/all.ts";
import { KindRegistry } from "../../kinds/registry.ts";
import type { UsageReport } from "../../wherry_api/metrics/usage_report.ts";
import type { KubeletLink } from "../../wherry_api/node/kubelet_request_handler.ts";
import { admin, rejectionOf, TestCluster, valueAt } from "./cluster.test_support.ts";

const sample = { atMs: Date.parse("2026-01-02T03:04:00Z"), windowMs: 15_250 };
const report = (podName: string): UsageReport => ({
  node: { ...sample, cpuNanoCores: 250_000_000, memoryBytes: 1 << 30 },
  pods: [
    {
      namespace: "default",
      name: podName,
      ...sample,
      containers: [{ name: "nginx", cpuNanoCores: 1_234_567, memoryBytes: 5 << 20 }],
    },
  ],
});

const fakeKubelet = (report: UsageReport | undefined): KubeletLink => {
  const unexpected = () => Promise.reject(new Error("unexpected call"));
  const serve = async () => {
    if (report === undefined) throw new Error("no route to host");
    return Response.json(report);
  };
  return { logs: unexpected, exec: unexpected, attach: unexpected, portForward: unexpected, serve };
};

/**
 * Creates the nodes "near" and "far" with one pod each. `farReport` is the usage report of the node "far", or undefined
 * if that node is unreachable. The returned `read` function queries metrics.k8s.io.
 */
async function clusterWith(farReport: UsageReport | undefined) {
  const kinds = new KindRegistry([...allKinds, ...fallbackKinds]);
  const kubelets = (nodeName: string) => fakeKubelet(nodeName === "near" ? report("web-near") : farReport);
  const cluster = await TestCluster.started({ kinds, kubelets });
  for (const name of ["near", "far"]) {
    const metadata = { labels: { place: name } };
    await cluster.create("nodes", { metadata: { name, ...metadata } }, { namespace: undefined });
    const spec = { containers: [{ name: "nginx", image: "nginx" }], nodeName: name };
    await cluster.create("pods", { metadata: { name: `web-${name}`, ...metadata }, spec });
    const running = { status: { phase: "Running" } };
    await cluster.patch("pods", `web-${name}`, "application/merge-patch+json", running, { subresource: "status" });
  }
  const read = async (plural: string, query: Record<string, string> = {}, name?: string) => {
    const resource = { group: "metrics.k8s.io", version: "v1beta1", plural };
    const namespace = plural === "pods" ? "default" : undefined;
    const verb = name === undefined ? "list" : "get";
    return (await cluster.core.call({ identity: admin, verb, resource, query, name, namespace })).object;
  };
  return { cluster, kinds, read };
}

const namesOf = (list: unknown) => Object(list).items.map((item: unknown) => valueAt(item, "metadata.name"));

test("serves metrics for the pods and nodes of all servers, in metrics-server's format", async () => {
  const { read } = await clusterWith(report("web-far"));
  expect(await read("pods", {}, "web-far")).toEqual({
    kind: "PodMetrics",
    apiVersion: "metrics.k8s.io/v1beta1",
    metadata: {
      name: "web-far",
      namespace: "default",
      creationTimestamp: "2026-01-02T03:04:05Z",
      labels: { place: "far" },
    },
    timestamp: "2026-01-02T03:04:00Z",
    window: "15.25s",
    containers: [{ name: "nginx", usage: { cpu: "1234567n", memory: "5Mi" } }],
  });
  expect(await read("nodes", {}, "near")).toMatchObject({ kind: "NodeMetrics", usage: { cpu: "250m", memory: "1Gi" } });
  expect(await read("pods")).toMatchObject({ kind: "PodMetricsList" });
  expect(namesOf(await read("pods"))).toEqual(["web-far", "web-near"]);
  expect(namesOf(await read("pods", { labelSelector: "place=near" }))).toEqual(["web-near"]);
  expect(namesOf(await read("nodes", { fieldSelector: "metadata.name=far" }))).toEqual(["far"]);
});

test("an unresponsive node does not affect the metrics of other nodes", async () => {
  const { read } = await clusterWith(undefined);
  expect(namesOf(await read("nodes"))).toEqual(["near"]);
  const error = await rejectionOf(read("pods", {}, "web-far"));
  expect(error.message).toBe('pods.metrics.k8s.io "default/web-far" not found');
  expect((await rejectionOf(read("pods", {}, "nobody"))).message).toBe('pods "nobody" not found');
});

test("the built-in metrics stay available in-process if an aggregated API replaces metrics.k8s.io", async () => {
  const { kinds, read } = await clusterWith(report("web-far"));
  expect(kinds.byResource("metrics.k8s.io", "v1beta1", "pods")).toBeDefined();
  kinds.setExtensionApiVersions(new Set(["metrics.k8s.io/v1beta1"]));
  expect(kinds.byResource("metrics.k8s.io", "v1beta1", "pods")).toBeUndefined();
  expect(kinds.kinds.some(({ group }) => group === "metrics.k8s.io")).toBe(false);
  expect(namesOf(await read("pods"))).toHaveLength(2);
  kinds.setExtensionApiVersions(new Set());
  expect(kinds.byResource("metrics.k8s.io", "v1beta1", "pods")).toBeDefined();
});
