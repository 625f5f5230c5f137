/** Tests what status, doctor and forks make of a server whose apps are mostly in swap. */
import { expect } from "bun:test";
import { durationBucketOf } from "../../../proxy/request_counts.ts";
import { simHostInfo } from "../../devices/host.ts";
import type { SimCluster } from "../../workloads/deploys/sim_cluster.ts";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

const fullMemory = { totalBytes: simHostInfo.memoryBytes, availableBytes: 150e6 };
const swapWith = (freeBytes: number) => ({ totalBytes: 4e9, freeBytes });

async function deploySwappedShop(shop: Shop, cluster: SimCluster): Promise<void> {
  const { node } = cluster;
  node.consoleApp = { "app.js": "", "app.css": "" };
  await cluster.restartServer();
  node.kernelFiles.contentsByPath.set("/proc/stat", "cpu  1 1 1 1 1 1 1\n");
  node.kernelFiles.setHostMemory({ ...fullMemory, disk: swapWith(2e9) });
  await cluster.writeProjectFiles(projectDir, composeFile(service("web"), service("worker")));
  await shop.mustRun("deploy");
  for (const { config } of node.docker.containers.values())
    node.kernelFiles.setUsage(config.pod.name, { cores: 0, memoryBytes: 10e6, swapBytes: 400e6 });
  await cluster.sleep(20_000);
}

scenario("status shows each app's memory and swap, and only swap on disk is room", async (shop, cluster) => {
  await deploySwappedShop(shop, cluster);
  const text = await shop.mustRun("status");
  expect(text).toMatch(/^Memory: +room for 2\.\d GB more \(8\.4 GB of 8\.6 GB used, and 2\.0 GB of 4\.0 GB swap\)$/m);
  expect(text).toMatch(/^App memory: +shop 20 MB \+ 800 MB swap$/m);
  expect(await shop.mustRun("status shop")).toContain("20 MB + 800 MB swap (web 10 MB + 400 MB swap, worker 10 MB");
  expect(JSON.parse(await shop.mustRun("status -o json")).memory).toMatchObject({
    nodes: [{ hasRoom: true }],
    apps: [{ namespace: "shop", name: "shop", memoryBytes: 20e6, swapBytes: 800e6 }],
  });
  cluster.node.kernelFiles.setHostMemory({ ...fullMemory, zram: swapWith(2e9) });
  expect(await shop.mustRun("status")).toMatch(/^Memory: +no room for another app/m);
  cluster.node.kernelFiles.setHostMemory(fullMemory);
  await cluster.sleep(2000);
  expect(await shop.mustRun("status")).toMatch(
    /no swap\)\. To add swap, run on \S+: sudo wherry doctor --swap\nApp memory: +shop 20 MB$/m,
  );
});

scenario("a fork needs the original's swap too, and may use free swap on disk", async (shop, cluster) => {
  await deploySwappedShop(shop, cluster);
  for (const swap of [{ disk: swapWith(500e6) }, { zram: swapWith(2e9) }]) {
    cluster.node.kernelFiles.setHostMemory({ ...fullMemory, ...swap });
    expect((await shop.run("fork shop copy --no-data")).stderr).toContain("the fork needs about 820 MB of memory");
  }
  cluster.node.kernelFiles.setHostMemory({ ...fullMemory, disk: swapWith(1e9) });
  await shop.mustRun("fork shop copy --no-data");
});

scenario("the largest apps are named only while the server stalls and visitors wait", async (shop, cluster) => {
  await deploySwappedShop(shop, cluster);
  const { node } = cluster;
  let stalledMicros = 0;
  const problemsAfter = async (minutes: number, stalledPercent: number, durationMs: number) => {
    for (let minute = 0; minute < minutes; minute++) {
      stalledMicros += stalledPercent * 600_000;
      node.kernelFiles.contentsByPath.set("/proc/pressure/memory", `some avg10=0.00 total=${stalledMicros}\n`);
      const counts = {
        requests: 3,
        clientErrors: 0,
        serverErrors: 0,
        durations: { [durationBucketOf(durationMs)]: 3 },
      };
      node.proxy.requests.push({ namespace: "shop", app: "shop", name: "web", atMs: cluster.nowMs(), ...counts });
      await cluster.sleep(60_000);
    }
    return JSON.parse(await shop.mustRun("status -o json")).memoryProblems;
  };
  expect(await problemsAfter(3, 2, 2000)).toEqual([]);
  expect(await problemsAfter(12, 40, 100)).toEqual([]);
  expect(await problemsAfter(3, 40, 2000)).toMatchObject([{ id: "VisitorsWaitForMemory" }]);
  const text = await shop.mustRun("status");
  expect(text).toContain("Its largest apps are shop (20 MB + 800 MB swap)");
  expect(text).toContain("no room for another app");
});
