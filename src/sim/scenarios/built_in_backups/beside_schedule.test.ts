/** Tests that the built-in backups stay usable after the owner's schedule has replaced them. */
import { expect } from "bun:test";
import { parseBackupName } from "../../../data/backup/names.ts";
import { rfc3339 } from "../../../env/clock.ts";
import { imageName } from "../../workloads/deploys/project.ts";
import type { Shop } from "../shop.test_support.ts";
import { archives, builtInScenario, deployWeb, directory, pauseBeforeManifest, web } from "./shop.test_support.ts";

async function deployWithBuiltInBackup(shop: Shop): Promise<string> {
  await deployWeb(shop);
  await (await web(shop)).write("/data/rows", "orders");
  await shop.cluster.sleep(130_000);
  await (await web(shop)).write("/data/rows", "later orders");
  return (await archives(shop))[0] ?? "no backup";
}

builtInScenario("a fork of a time before the schedule uses a built-in backup", async (shop, cluster) => {
  const builtIn = await deployWithBuiltInBackup(shop);
  const before = rfc3339(cluster.nowMs());
  await cluster.sleep(2000);
  await shop.mustRun("backup schedule @yearly --to /mnt/backups");
  await cluster.sleep(30_000);
  const output = await shop.mustRun(`fork shop copy --at ${before}`);
  expect(output).toContain(`Restoring ${builtIn}`);
  expect(output).not.toContain("has no key");
  const rows = await Promise.all((await cluster.containers("shop")).map((one) => one.read("/data/rows")));
  expect(rows.sort()).toEqual(["later orders", "orders"]);
  const [scheduled] = await archives(shop, "/mnt/backups");
  expect(await shop.mustRun("fork shop recent --at 0s --timeout 0")).toContain(`Restoring ${scheduled}`);
  expect((await shop.run("fork shop old --at 2d")).stderr).toContain("has no backup from");
  expect(await shop.mustRun("backup list")).toContain(`wherry backup list ${directory}`);

  cluster.clock.jumpWallClock(8 * 86_400_000);
  await cluster.sleep(60_000);
  expect(await archives(shop)).toEqual([]);
  expect(await shop.mustRun("backup list")).not.toContain(directory);
});

builtInScenario("a restore uses a built-in backup until the schedule has taken its first", async (shop, cluster) => {
  const builtIn = await deployWithBuiltInBackup(shop);
  await shop.mustRun("backup schedule @yearly --to /mnt/backups");
  const share = cluster.node.backups;
  share.state = "missing";
  await cluster.sleep(30_000);
  share.state = "mounted";
  expect(await archives(shop, "/mnt/backups")).toEqual([]);
  expect(await shop.mustRun("backup list")).toContain(`wherry backup list ${directory}`);
  expect(await shop.mustRun("restore -n shop --in-place")).toContain(`Using ${builtIn}`);
  expect(await (await web(shop)).read("/data/rows")).toBe("orders");

  await cluster.sleep(11 * 60_000);
  const [scheduled] = await archives(shop, "/mnt/backups");
  expect(await shop.mustRun("restore -n shop --in-place --dry-run")).toContain(`Using ${scheduled}`);
  // An unmounted disk must not lead to the older data.
  share.state = "unmounted";
  for (const command of ["restore -n shop --in-place --dry-run", "fork shop copy --at 0s"])
    expect((await shop.run(command)).stderr).toMatch(/^error: .*mount/);
});

builtInScenario("a laptop lists and restores the built-in backups beside a schedule", async (shop, cluster) => {
  const builtIn = await deployWithBuiltInBackup(shop);
  const before = rfc3339(cluster.nowMs());
  await cluster.sleep(2000);
  await shop.mustRun("backup schedule @yearly --to /mnt/backups");
  await cluster.sleep(30_000);
  const [scheduled] = await archives(shop, "/mnt/backups");
  cluster.isClient = true;
  expect(await shop.mustRun("backup list")).not.toContain(builtIn);
  expect(await shop.mustRun(`backup list ${directory}`)).toContain(builtIn);
  expect(await shop.mustRun("restore -n shop --in-place --dry-run")).toContain(`Using ${scheduled}`);
  expect(await shop.mustRun(`restore -n shop --in-place --at ${before}`)).toContain(`Using ${builtIn}`);
  await cluster.sleep(10_000);
  expect(await (await web(shop)).read("/data/rows")).toBe("orders");
});

builtInScenario("a directory that the server lacks replaces no backups that work", async (shop, cluster) => {
  const expectRefused = async (flags: string) =>
    expect(await shop.run(`backup schedule ${flags} --to /srv/missing`)).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/nothing was changed.*\/srv\/missing does not exist.*create the directory/),
    });
  await expectRefused("@yearly");
  await deployWeb(shop);
  await expectRefused("@yearly");
  cluster.isClient = true;
  await expectRefused("@yearly");
  await cluster.sleep(30_000);
  expect(await deployWeb(shop, { image: imageName("plain:2") })).toContain("wherry rollback shop --with-data");

  await shop.mustRun("backup schedule @yearly --to /mnt/backups");
  await expectRefused("@daily");
  expect(await shop.mustRun("backup schedule")).toContain("/mnt/backups");
});

builtInScenario("a restore uses a built-in backup while the schedule's first one runs", async (shop, cluster) => {
  const builtIn = await deployWithBuiltInBackup(shop);
  const finish = await pauseBeforeManifest(shop, () => shop.mustRun("backup schedule @yearly --to /mnt/backups"));
  for (const isClient of [false, true]) {
    cluster.isClient = isClient;
    expect(await shop.mustRun("restore -n shop --in-place --dry-run")).toContain(`Using ${builtIn}`);
  }
  finish();
  await cluster.sleep(30_000);
  const [scheduled] = await archives(shop, "/mnt/backups");
  expect(await shop.mustRun("restore -n shop --in-place --dry-run")).toContain(`Using ${scheduled}`);
});

builtInScenario("a backup before a deploy still counts after the next full backup", async (shop, cluster) => {
  await deployWeb(shop);
  await deployWeb(shop, { image: imageName("plain:2") });
  const [beforeDeploy = ""] = await archives(shop);
  const at = rfc3339(cluster.nowMs());
  await cluster.sleep(130_000);
  expect(await archives(shop)).toHaveLength(2);
  expect(await shop.mustRun("status shop")).toContain(`can go back to ${parseBackupName(beforeDeploy)?.created}`);
  await shop.mustRun("backup schedule @yearly --to /mnt/backups");
  await cluster.sleep(30_000);
  expect(await shop.mustRun(`restore -n shop --in-place --at ${at} --dry-run`)).toContain(`Using ${beforeDeploy}`);
});

builtInScenario("a rollback names the earlier destination of its backup", async (shop, cluster) => {
  await deployWithBuiltInBackup(shop);
  await shop.mustRun("backup schedule @yearly --to /mnt/backups");
  await cluster.sleep(30_000);
  await deployWeb(shop, { image: imageName("plain:2") });
  await (await web(shop)).write("/data/rows", "migrated");
  await shop.mustRun("backup schedule --off");
  await cluster.sleep(30_000);
  const { code, stderr } = await shop.run("rollback shop --with-data --yes");
  expect(code).toBe(1);
  expect(stderr).not.toContain("is gone");
  await shop.mustRun(/wherry (restore \/mnt\/backups\/.*--in-place)/.exec(stderr)?.[1] ?? stderr);
  await cluster.sleep(10_000);
  expect(await (await web(shop)).read("/data/rows")).toBe("later orders");
});
