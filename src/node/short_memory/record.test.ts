import { expect, test } from "bun:test";
import { simHostInfo } from "../../sim/devices/host.ts";
import { isMemoryShort } from "../../wherry_api/node/memory_short.ts";
import { TestNode, web } from "../kubelet.test_support.ts";

const minuteMs = 60_000;

async function nodeWithTwoApps() {
  const node = new TestNode();
  const totalBytes = simHostInfo.memoryBytes;
  node.kernelFiles.setHostMemory({ totalBytes, availableBytes: totalBytes / 2, disk: { totalBytes, freeBytes: 0 } });
  node.start();
  const use = (share: number) => {
    for (const name of ["a", "b"])
      node.kernelFiles.setUsage(name, { cores: 0, memoryBytes: (share * simHostInfo.memoryBytes) / 2 });
  };
  for (const name of ["a", "b"]) await node.createPod(name, { containers: [web] });
  const isShort = () => {
    const object = node.nodeObject();
    return object !== undefined && isMemoryShort(object);
  };
  return { node, use, isShort };
}

test("memory is short once the pods exceed it, and until they have fitted for half an hour", async () => {
  const { node, use, isShort } = await nodeWithTwoApps();
  use(1);
  await node.clock.advance(3 * minuteMs);
  expect(isShort()).toBe(false);
  for (let round = 0; round < 2; round++) {
    use(1.25);
    await node.clock.advance(2 * minuteMs);
    use(0.75);
    await node.clock.advance(28 * minuteMs);
    expect(isShort()).toBe(true);
  }
  await node.clock.advance(3 * minuteMs);
  expect(isShort()).toBe(false);
  expect(node.files.text("/data/memory-short")).toBeUndefined();
  await node.stop();
});

test("the record outlasts a restart, and the low usage after it", async () => {
  const { node, use, isShort } = await nodeWithTwoApps();
  use(1.25);
  await node.until(isShort, "short memory", 3 * minuteMs);
  use(0);
  await node.clock.advance(20 * minuteMs);
  await node.stop();
  node.start();
  await node.clock.advance(20 * minuteMs);
  expect(isShort()).toBe(true);
  await node.stop();
});

test("swap counts, except for what the swap cache and zswap keep in memory", async () => {
  const { node, isShort } = await nodeWithTwoApps();
  const quarter = simHostInfo.memoryBytes / 4;
  const use = (stat: string) => {
    for (const name of ["a", "b"])
      node.kernelFiles.setUsage(name, { cores: 0, memoryBytes: quarter, swapBytes: 1.5 * quarter, stat });
  };
  for (const key of ["swapcached", "zswap"]) {
    use(`${key} ${quarter}\n`);
    await node.clock.advance(2 * minuteMs);
    expect([key, isShort()]).toEqual([key, false]);
  }
  use("");
  await node.clock.advance(2 * minuteMs);
  expect(isShort()).toBe(true);
  await node.stop();
});
