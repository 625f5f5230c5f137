import { expect, test } from "bun:test";
import { UsageHistoryReport } from "../../wherry_api/metrics/usage_report.ts";
import { TestNode } from "../kubelet.test_support.ts";

const isWeb = ({ name }: { readonly name: string }) => name === "web";

async function nodeWithPod() {
  const node = new TestNode();
  node.start();
  await node.until(() => node.nodeReady(), "the node to be ready");
  await node.createPod("web", { containers: [{ name: "nginx", image: "nginx" }] });
  await node.until(() => node.isReady("web"), "the pod to be ready");
  const usage = async () => {
    const response = await node.kubelet?.requestHandler.serve("GET", "/wherry/v1/usage");
    return Object(await response?.json()).pods;
  };
  return { node, usage };
}

test("a pod's usage is available two seconds after the pod starts, and changes with the load", async () => {
  const { node, usage } = await nodeWithPod();
  node.kernelFiles.setUsage("web", { cores: 0.5, memoryBytes: 64 << 20 });
  await node.clock.advance(2000);
  const [newPodUsage] = await usage();
  expect(newPodUsage).toMatchObject({ namespace: "default", name: "web", containers: [{ memoryBytes: 64 << 20 }] });
  expect(newPodUsage.windowMs).toBeLessThan(3000);
  expect(newPodUsage.containers[0].cpuNanoCores).toBeGreaterThan(300_000_000);

  await node.clock.advance(60_000);
  node.kernelFiles.setUsage("web", { cores: 2, memoryBytes: 64 << 20 });
  await node.clock.advance(30_000);
  const [busyPodUsage] = await usage();
  expect(busyPodUsage.containers[0].cpuNanoCores / 1e9).toBeCloseTo(2, 2);
  expect(busyPodUsage.windowMs).toBeGreaterThanOrEqual(10_000);
  expect(busyPodUsage.windowMs).toBeLessThanOrEqual(30_000);
  await node.stop();
});

test("CPU usage is averaged over at least ten seconds, even if it is requested every second", async () => {
  const { node, usage } = await nodeWithPod();
  await node.clock.advance(60_000);
  for (let second = 0; second < 30; second++) {
    await node.clock.advance(1000);
    const [{ windowMs }] = await usage();
    expect(windowMs).toBeGreaterThanOrEqual(10_000);
    expect(windowMs).toBeLessThanOrEqual(25_000);
  }
  await node.stop();
});

test("the history is accurate from the first minute, and outlives the pod", async () => {
  const { node } = await nodeWithPod();
  node.kernelFiles.setUsage("web", { cores: 0.5, memoryBytes: 64 << 20 });
  await node.clock.advance(5 * 60_000);
  await node.deletePod("web");
  await node.clock.advance(60_000);
  const history = async (minutes: number) => {
    const response = await node.kubelet?.requestHandler.serve("GET", `/wherry/v1/usage-history?minutes=${minutes}`);
    return UsageHistoryReport.parse(await response?.json()).pods.find(isWeb);
  };
  const found = await history(60);
  expect(found?.minutes).toBeGreaterThanOrEqual(4);
  expect(found?.cpuMillis.average).toBeCloseTo(500, -1);
  expect(found?.memoryBytes.highest).toBe(64 << 20);
  expect(await history(1)).toBeUndefined();
  await node.stop();
});

test("a container's swap is reported only if the node has swap", async () => {
  const { node, usage } = await nodeWithPod();
  node.kernelFiles.setUsage("web", { cores: 0, memoryBytes: 1 << 20, swapBytes: 64 << 20 });
  await node.clock.advance(2000);
  expect((await usage())[0].containers[0]).not.toHaveProperty("swapBytes");
  node.kernelFiles.setHostMemory({ totalBytes: 2e9, availableBytes: 1e8, zram: { totalBytes: 1e9, freeBytes: 0 } });
  await node.clock.advance(2000);
  expect((await usage())[0].containers[0]).toMatchObject({ memoryBytes: 1 << 20, swapBytes: 64 << 20 });
  await node.stop();
});
