/** Tests the hosts on which the built-in backups leave the log out, or do not run. */
import { expect, spyOn, test } from "bun:test";
import { findBuiltInState } from "../../../data/volumes/backup/schedule_objects.ts";
import { openEmbeddedStore } from "../../../store/embedded_store.ts";
import { SimulatedDisk } from "../../devices/disk.ts";
import { loadLazyModules } from "../../lazy_modules.test_support.ts";
import { simulate } from "../../simulation.ts";
import { SimCluster } from "../../workloads/deploys/sim_cluster.ts";
import { Shop } from "../shop.test_support.ts";
import { archives, builtInScenario, deployWeb, directory } from "./shop.test_support.ts";

for (const card of [directory, "/var/lib/wherry"])
  builtInScenario(`with ${card} on an SD card, backups run without a log`, async (shop, { node }) => {
    await deployWeb(shop);
    await shop.cluster.sleep(130_000);
    expect(await archives(shop)).toHaveLength(1);
    expect((await findBuiltInState(node.client))?.logObstacle).toBeUndefined();
    spyOn(node.files, "fileSystemsOf").mockImplementation(async (path) => ({
      containing: path === card ? "179:2" : "8:1",
      below: [],
    }));
    await shop.cluster.sleep(20_000);
    const state = await findBuiltInState(node.client);
    expect([state?.obstacle, state?.logObstacle]).toEqual([undefined, "the log would wear out the SD card"]);
  });

test("with an external etcd, status says why they do not run", async () => {
  await loadLazyModules();
  await simulate(1, async (sim) => {
    const { clock, random, log } = sim;
    const cluster = new SimCluster(sim, ["--built-in-backups", "on", "--datastore-endpoint", "http://127.0.0.1:2379"]);
    const run = async () => {
      const disk = new SimulatedDisk({ random });
      cluster.node.externalEtcd = await openEmbeddedStore({ disk, clock, random, log, directory: "/etcd" });
      await cluster.start();
      const shop = new Shop(cluster);
      await deployWeb(shop);
      await cluster.sleep(20_000);
      expect(await shop.mustRun("status")).toContain("do not run, because the cluster uses an external etcd");
    };
    await clock.complete(run(), 600_000);
  });
});
