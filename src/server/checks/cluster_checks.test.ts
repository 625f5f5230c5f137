import { expect, test } from "bun:test";
import { imagePortName, imagePortsCondition } from "../../wherry_api/deploy/image_ports.ts";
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

test("of an image's ports, only the one that a probe or a Service names is checked", async () => {
  const status = { phase: "Running", conditions: [{ type: imagePortsCondition, message: "22,8000,9000" }] };
  const running = (name: string, container: object) => ({
    ...pod(name, { nodeName: "up", containers: [container] }),
    status,
  });
  const startupProbe = { tcpSocket: { port: imagePortName } };
  const objects: Record<string, object[]> = {
    Node: [node("up", "True")],
    Pod: [
      running("site", { startupProbe }),
      running("chosen", { startupProbe, ports: [{ name: imagePortName, containerPort: 5000 }] }),
      running("worker", {}),
    ],
  };
  const checks = clusterChecks({
    client: { list: async ({ kind }: { kind: string }) => ({ items: objects[kind] ?? [] }) },
    nodeRpc: { call: async (_node: string, _operation: unknown, { pods }: { pods: object[] }) => ({ items: pods }) },
  } as unknown as ClusterCheckOptions);
  const asked = await checks.ports({ namespace: "shop", isFresh: true, skipsApps: false });
  expect(asked).toMatchObject([{ ports: [8000] }, { ports: [5000] }]);
});
