/** Tests that the built-in backups stay usable after the owner's schedule has replaced them. */
import { expect } from "bun:test";
import { rfc3339 } from "../../../env/clock.ts";
import type { Shop } from "../shop.test_support.ts";
import { archives, builtInScenario, deployWeb, directory, web } from "./shop.test_support.ts";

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
