/** Tests `wherry restore` and `wherry backup list` without a source, on a host that cannot read the backups. */
import { expect } from "bun:test";
import { projectDir } from "../shop.test_support.ts";
import { archives, builtInScenario, deployWeb, web } from "./shop.test_support.ts";

builtInScenario("a laptop lists the backups, and has the server restore an app from them", async (shop, cluster) => {
  await deployWeb(shop);
  await (await web(shop)).write("/data/rows", "orders");
  await cluster.sleep(130_000);
  await (await web(shop)).write("/data/rows", "mistake");
  const [backup = ""] = await archives(shop);
  cluster.isClient = true;
  expect(await shop.mustRun("backup list")).toContain(backup);
  expect(await shop.mustRun("restore -n shop --in-place --dry-run")).toContain("data will be replaced");
  expect(await shop.run("restore -n shop --dump web")).toMatchObject({
    code: 2,
    stderr: expect.stringContaining("on a server"),
  });
  expect(await shop.run("restore -n shop --in-place --timeout 1m")).toMatchObject({
    code: 2,
    stderr: expect.stringContaining("does not wait for the app"),
  });
  expect(await shop.run("restore -n shop --in-place --at 2d")).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("has no backup of shop from"),
  });
  expect(await (await web(shop)).read("/data/rows")).toBe("mistake");
  expect(await shop.mustRun("restore -n shop --in-place")).toContain(`Using ${backup}`);
  await cluster.sleep(10_000);
  expect(await (await web(shop)).read("/data/rows")).toBe("orders");
});

builtInScenario(
  "without a source, a restore uses the destination and the passphrase of the schedule",
  async (shop, cluster) => {
    await deployWeb(shop);
    await (await web(shop)).write("/data/rows", "orders");
    await shop.mustRun("backup schedule @yearly --to /mnt/backups");
    await cluster.sleep(30_000);
    const [backup = ""] = await archives(shop, "/mnt/backups");
    const argv = "restore -n shop --volume data --new-name copy".split(" ");
    const restored = await cluster.wherry(projectDir, argv, 600_000, { WHERRY_BACKUP_PASSPHRASE: "" });
    expect(restored).toMatchObject({ code: 0, stderr: expect.stringContaining(`Using ${backup}`) });
    expect((await shop.run("restore")).stderr).toContain("name the app to restore");
  },
);
