import { expect, test } from "bun:test";
import { rejectionOf, TestCluster } from "../registry/cluster.test_support.ts";

const container = (cpu: string, memory: string) => ({
  name: "app",
  image: "shop:1",
  resources: { requests: { cpu, memory } },
});

test("a resize is rejected if the pod's node could never hold it", async () => {
  const cluster = await TestCluster.started();
  await cluster.create("nodes", { metadata: { name: "one" }, status: { allocatable: { cpu: "2", memory: "1Gi" } } });
  for (const [name, nodeName] of [
    ["bound", "one"],
    ["unscheduled", undefined],
  ]) {
    const spec = { automountServiceAccountToken: false, nodeName, containers: [container("1", "64Mi")] };
    await cluster.create("pods", { metadata: { name }, spec });
  }
  const resize = (name: string, cpu: string, memory: string) => {
    const patch = { spec: { containers: [container(cpu, memory)] } };
    return cluster.patch("pods", name, "application/strategic-merge-patch+json", patch, { subresource: "resize" });
  };
  const error = await rejectionOf(resize("bound", "2001m", "2Gi"));
  expect(error.message).toBe(
    'pods "bound" is forbidden: node didn\'t have enough allocatable resources: ' +
      "cpu, requested: 2001, allocatable: 2000; memory, requested: 2147483648, allocatable: 1073741824",
  );
  expect(error.details?.causes).toEqual([{ reason: "NodeCapacity" }]);
  expect(await resize("bound", "2", "1Gi")).toMatchObject({ spec: { containers: [container("2", "1Gi")] } });
  expect(await resize("unscheduled", "9", "1Gi")).toMatchObject({ spec: { containers: [container("9", "1Gi")] } });
});
