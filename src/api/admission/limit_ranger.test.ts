import { describe, expect, test } from "bun:test";
import { rejectionOf, TestCluster, valueAt } from "../registry/cluster.test_support.ts";

async function clusterWithLimits(...limits: object[]): Promise<TestCluster> {
  const cluster = await TestCluster.started();
  await cluster.create("limitranges", { metadata: { name: "limits" }, spec: { limits } });
  return cluster;
}
const pod = (resources?: object) => ({
  metadata: { name: "web" },
  spec: { containers: [{ name: "a", image: "a", ...(resources ? { resources } : {}) }] },
});

test("a container gets the namespace's default resources, and an annotation records them", async () => {
  const cluster = await clusterWithLimits({
    type: "Container",
    default: { memory: "512Mi", cpu: "1" },
    defaultRequest: { memory: "1Mi" },
  });
  const created = await cluster.create("pods", pod({ limits: { memory: "64Mi" } }));
  expect(valueAt(created, "spec.containers.0.resources")).toEqual({
    limits: { memory: "64Mi", cpu: "1" },
    requests: { memory: "64Mi", cpu: "1" },
  });
  expect(Object(valueAt(created, "metadata.annotations"))["kubernetes.io/limit-ranger"]).toBe(
    "LimitRanger plugin set: cpu request for container a; cpu limit for container a",
  );
});

describe("a pod is rejected", () => {
  const cases: [object, object | undefined, string][] = [
    [
      { type: "Container", max: { memory: "1Gi" } },
      { limits: { memory: "1536Mi" } },
      "maximum memory usage per Container is 1Gi, but limit is 1536Mi",
    ],
    [
      { type: "Container", min: { memory: "500Mi" } },
      { requests: { memory: "100Mi" } },
      "minimum memory usage per Container is 500Mi, but request is 100Mi",
    ],
    [{ type: "Pod", max: { cpu: "1" } }, undefined, "maximum cpu usage per Pod is 1.  No limit is specified"],
    [
      { type: "Pod", maxLimitRequestRatio: { cpu: "2" } },
      { requests: { cpu: "100m" }, limits: { cpu: "300m" } },
      "cpu max limit to request ratio per Pod is 2, but provided ratio is 3.000000",
    ],
    [
      { type: "Pod", max: { cpu: "1" }, min: { cpu: "1" } },
      undefined,
      "[minimum cpu usage per Pod is 1.  No request is specified, maximum cpu usage per Pod is 1.  No limit is specified]",
    ],
  ];
  for (const [limit, resources, expectedMessage] of cases)
    test(expectedMessage, async () => {
      const cluster = await clusterWithLimits(limit);
      const error = await rejectionOf(cluster.create("pods", pod(resources)));
      expect(error.message).toBe(`pods "web" is forbidden: ${expectedMessage}`);
    });
});

test("a pod cannot be resized beyond the limits", async () => {
  const cluster = await clusterWithLimits({ type: "Container", max: { memory: "1Gi" } });
  await cluster.create("pods", pod({ limits: { memory: "1Gi" } }));
  const resized = pod({ limits: { memory: "2Gi" }, requests: { memory: "2Gi" } });
  const patchType = "application/strategic-merge-patch+json";
  const error = await rejectionOf(cluster.patch("pods", "web", patchType, resized, { subresource: "resize" }));
  expect(error.message).toContain("maximum memory usage per Container is 1Gi, but limit is 2Gi");
});

test("a LimitRange does not affect other namespaces", async () => {
  const cluster = await clusterWithLimits({ type: "Pod", max: { cpu: "1" } });
  await cluster.create("namespaces", { metadata: { name: "free" } }, { namespace: undefined });
  await cluster.create("pods", pod(), { namespace: "free" });
});
