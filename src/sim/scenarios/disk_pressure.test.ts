/** Tests an only server whose disk stays nearly full. */
import { expect } from "bun:test";
import { composeFile, projectDir, scenario, service } from "./shop.test_support.ts";

scenario(
  "an evicted service starts again on a disk that stays full, and is not reported as not ready",
  async (shop, cluster) => {
    const { diskStats } = cluster.node;
    await cluster.writeProjectFiles(projectDir, composeFile(service("web")));
    await shop.mustRun("compose up -d --wait");
    const [hog] = await shop.containerIds();
    diskStats.usedBytesByPath.set(`/var/lib/containerd/${hog}`, 2 ** 30);
    diskStats.stats = { ...diskStats.stats, availableBytes: 2 ** 20 };
    await cluster.sleep(60_000);
    expect(await shop.mustRun("get pods -n shop -o yaml")).toContain("reason: Evicted");
    expect((await shop.run("status")).stdout).toMatch(/^Pods: +1 ready, 0 completed, 0 not ready$/m);
    const { code, stderr } = await shop.run("compose logs");
    expect([code, stderr]).toEqual([0, expect.stringMatching(/^note: the log of web-\d was removed/)]);
  },
);

scenario("a service that is as large after its eviction is not evicted again", async (shop, cluster) => {
  const { diskStats } = cluster.node;
  await cluster.writeProjectFiles(projectDir, composeFile(service("web")));
  await shop.mustRun("compose up -d --wait");
  diskStats.usedBytes = async (paths) =>
    new Map(paths.map((path) => [path, path.startsWith("/var/lib/containerd/") ? 40 * 2 ** 30 : 0]));
  diskStats.stats = { ...diskStats.stats, availableBytes: 2 ** 30 };
  await cluster.sleep(180_000);
  expect((await shop.mustRun("get pods -n shop -o yaml")).match(/reason: Evicted/g)).toHaveLength(1);
  expect((await shop.run("status")).stdout).toContain("evicted because the disk of server");
});

scenario("compose logs says that the log of a completed service was removed, and succeeds", async (shop, cluster) => {
  const { diskStats } = cluster.node;
  await cluster.writeProjectFiles(projectDir, composeFile(service("once", { restart: "no", command: "sim exit 0" })));
  await shop.mustRun("compose up -d");
  diskStats.stats = { ...diskStats.stats, availableBytes: 2 ** 20 };
  await cluster.sleep(30_000);
  expect(await shop.mustRun("compose logs")).toContain("note: the log of once-1 was removed");
});
