import { expect, test } from "bun:test";
import { type Prober, probeTargetPorts, type RoutingObjects } from "./closed_ports.ts";

const pod = (namespace: string) => ({
  metadata: { namespace, name: "web-1", labels: { app: "web" } },
  spec: { containers: [{ name: "app", ports: [{ containerPort: 80 }] }] },
  status: { conditions: [{ type: "Ready", status: "True" }] },
});
const service = {
  metadata: { namespace: "shop", name: "web" },
  spec: { selector: { app: "web" }, ports: [{ port: 80, targetPort: 8080 }] },
};
// Safe cast: no other fields are read.
const objects = { pods: [pod("other"), pod("shop")], services: [service], ingresses: [] } as unknown as RoutingObjects;

test("finds a closed target port and caches the result for a minute", async () => {
  const probed: string[] = [];
  let nowMs = 0;
  const prober: Prober = {
    async isPortClosed({ namespace }, port) {
      probed.push(`${namespace}:${port}`);
      return port === 8080;
    },
    monotonicMs: () => nowMs,
    cache: new Map(),
  };
  for (nowMs of [0, 30_000, 61_000])
    expect(await probeTargetPorts(objects, prober)).toEqual([{ namespace: "shop", pod: "web-1", port: 8080 }]);
  expect(probed).toEqual(["shop:8080", "shop:80", "shop:8080", "shop:80"]);
});

test("a port that cannot be probed is not reported as closed", async () => {
  const isPortClosed = () => Promise.reject(new Error("forbidden"));
  expect(await probeTargetPorts(objects, { isPortClosed, monotonicMs: () => 0, cache: new Map() })).toEqual([]);
});
