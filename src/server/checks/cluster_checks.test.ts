import { expect, test } from "bun:test";
import { type ClusterCheckOptions, clusterChecks } from "./cluster_checks.ts";

const node = (name: string, status: string) => ({
  metadata: { name },
  status: { conditions: [{ type: "Ready", status }] },
});
const pod = (name: string, spec: object) => ({
  metadata: { name, namespace: "shop" },
  spec: { containers: [], ...spec },
  status: { phase: "Pending" },
});

test("the pods that need a lost node are named, also before the node is marked as not ready", async () => {
  const objects: Record<string, object[]> = {
    Node: [node("up", "True"), node("silent", "True"), node("down", "Unknown")],
    Pod: [
      ...["up", "silent", "down"].map((nodeName) => pod(`on-${nodeName}`, { nodeName })),
      pod("waits-for-data", { volumes: [{ persistentVolumeClaim: {} }] }),
      pod("too-large", {}),
    ],
  };
  const checks = clusterChecks({
    client: { list: async ({ kind }: { kind: string }) => ({ items: objects[kind] ?? [] }) },
    nodeRpc: { call: async (name: string) => (name === "up" ? { items: [] } : Promise.reject(new Error("timeout"))) },
  } as unknown as ClusterCheckOptions);
  const query = { namespace: "shop", isFresh: true, skipsApps: false };
  const lost = await checks.ports({ ...query, namesLostPods: true });
  expect(lost.map((one) => one.pod)).toEqual(["on-silent", "on-down", "waits-for-data"]);
  expect(await checks.ports(query)).toEqual([]);
});
