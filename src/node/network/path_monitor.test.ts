import { expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { silentLog } from "../../store/log.test_support.ts";
import type { PathCheck } from "../../wherry_api/node/pod_network.ts";
import { PathMonitor } from "./path_monitor.ts";

test("a path is reported once it has failed for a minute, unless the other node is down or behind NAT", async () => {
  const clock = new VirtualClock();
  const peer = { result: "lost" as PathCheck["result"], ready: "True", labels: {} };
  const node = (name: string, status: string, labels: Record<string, string>) => ({
    apiVersion: "v1",
    kind: "Node",
    metadata: { name, labels, uid: name, resourceVersion: "1", creationTimestamp: "2026-01-01T00:00:00Z" },
    spec: {},
    status: { conditions: [{ type: "Ready", status }] },
  });
  const path = { node: "b", via: "192.0.2.2", podCidr: "10.42.1.0/24", kind: "vxlan" } as const;
  const podNetwork = { checkPaths: async () => [{ ...path, result: peer.result }] };
  const monitor = new PathMonitor({ podNetwork, clock, log: silentLog, nodeName: "a", onProblemsChanged() {} });
  const stop = new AbortController();
  const running = monitor.run(() => [node("a", "True", {}), node("b", peer.ready, peer.labels)], stop.signal);
  const problemsAfter = async (seconds: number, change: Partial<typeof peer> = {}) => {
    Object.assign(peer, change);
    await clock.advance(seconds * 1000);
    return monitor.problems.join();
  };
  expect(await problemsAfter(55)).toBe("");
  expect(await problemsAfter(25)).toMatch(/from a to b \(192\.0\.2\.2\).*allow UDP port 4789/);
  expect(await problemsAfter(6, { result: "tooLarge" })).toContain("full-size packets are lost");
  expect(await problemsAfter(6, { result: "open" })).toBe("");
  expect(await problemsAfter(120, { result: "unknown" })).toBe("");
  expect(await problemsAfter(120, { result: "lost", ready: "Unknown" })).toBe("");
  const labels = { "node.kubernetes.io/exclude-from-external-load-balancers": "true" };
  expect(await problemsAfter(120, { ready: "True", labels })).toBe("");
  stop.abort();
  await running;
});
