import { expect, test } from "bun:test";
import { UsageHistoryReport } from "../../kinds/metrics/usage_report.ts";
import { NodeInTest } from "../kubelet.test_support.ts";

const ofWeb = ({ name }: { readonly name: string }) => name === "web";

async function nodeWithPod() {
  const node = new NodeInTest();
  node.start();
  await node.until(() => node.nodeReady(), "the node to be ready");
  await node.createPod("web", { containers: [{ name: "nginx", image: "nginx" }] });
  await node.until(() => node.isReady("web"), "the pod to be ready");
  const usage = async () => {
    const response = await node.kubelet?.link.serve("GET", "/wherry/v1/usage");
    return Object(await response?.json()).pods;
  };
  return { node, usage };
}

test("a pod's use is known two seconds after its start, and follows its load within the next question", async () => {
  const { node, usage } = await nodeWithPod();
  node.kernelFiles.use("web", { cores: 0.5, memoryBytes: 64 << 20 });
  await node.clock.advance(2000);
  const [young] = await usage();
  expect(young).toMatchObject({ namespace: "default", name: "web", containers: [{ memoryBytes: 64 << 20 }] });
  expect(young.windowMs).toBeLessThan(3000);
  expect(young.containers[0].cpuNanoCores).toBeGreaterThan(300_000_000);

  await node.clock.advance(60_000);
  node.kernelFiles.use("web", { cores: 2, memoryBytes: 64 << 20 });
  await node.clock.advance(30_000);
  const [busy] = await usage();
  expect(busy.containers[0].cpuNanoCores / 1e9).toBeCloseTo(2, 2);
  expect(busy.windowMs).toBeGreaterThanOrEqual(10_000);
  expect(busy.windowMs).toBeLessThanOrEqual(30_000);
  await node.stop();
});

test("who asks each second gets rates over ten seconds at least", async () => {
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

test("the past begins with the first minute's true figure, and outlives the pod", async () => {
  const { node } = await nodeWithPod();
  node.kernelFiles.use("web", { cores: 0.5, memoryBytes: 64 << 20 });
  await node.clock.advance(5 * 60_000);
  await node.deletePod("web");
  await node.clock.advance(60_000);
  const past = async (minutes: number) => {
    const response = await node.kubelet?.link.serve("GET", `/wherry/v1/usage-history?minutes=${minutes}`);
    return UsageHistoryReport.parse(await response?.json()).pods.find(ofWeb);
  };
  const found = await past(60);
  expect(found?.minutes).toBeGreaterThanOrEqual(4);
  expect(found?.cpuMillis.average).toBeCloseTo(500, -1);
  expect(found?.memoryBytes.highest).toBe(64 << 20);
  expect(await past(1)).toBeUndefined();
  await node.stop();
});
