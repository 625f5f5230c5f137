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
    await shop.mustRun("compose logs");
  },
);
