/** Tests the backup that a server takes before a deploy that may migrate the app's data. */
import { expect } from "bun:test";
import { imageName } from "../../workloads/deploys/project.ts";
import { type Shop, service } from "../shop.test_support.ts";
import { archives, builtInScenario, deployWeb, web } from "./shop.test_support.ts";

const migration = (version: number) =>
  service("migrate", { restart: "no", command: `sim print ${version} exit 0`, volumes: ["data:/data"] });
const depends_on = { migrate: { condition: "service_completed_successfully" } };
const newImage = { image: imageName("plain:2") };
const releaseBackups = async (shop: Shop) => (await archives(shop)).filter((name) => name.includes("for-release"));
const undeleteIn = (output: string) => /wherry (undelete .*)/.exec(output)?.[1] ?? output;

async function expectUndone(shop: Shop): Promise<void> {
  await (await web(shop)).write("/data/rows", "migrated");
  await shop.mustRun("rollback shop --with-data --yes");
  expect(await (await web(shop)).read("/data/rows")).toBe("orders");
}

builtInScenario("a one-shot step is undone with its data, right after the first deploy", async (shop) => {
  expect(await deployWeb(shop, { depends_on }, migration(1))).not.toContain("Saved the data");
  await (await web(shop)).write("/data/rows", "orders");
  expect(await deployWeb(shop, { depends_on }, migration(2))).toContain("wherry rollback shop --with-data");
  await expectUndone(shop);
});

builtInScenario(
  "after several deploys the owner names one, and each printed command keeps its backup",
  async (shop) => {
    const undoCommandIn = (output: string) => /wherry (rollback shop --with-data --undo \S+)/.exec(output)?.[1];
    const rows = async () => (await web(shop)).read("/data/rows");
    await deployWeb(shop, { depends_on }, migration(1));
    await (await web(shop)).write("/data/rows", "orders");
    const failing = service("migrate", { restart: "no", command: "sim exit 1", volumes: ["data:/data"] });
    const undoFailed = undoCommandIn(await deployWeb(shop, { depends_on }, failing).catch(String));
    await (await web(shop)).write("/data/rows", "between");
    const undoFixed = undoCommandIn(await deployWeb(shop, { depends_on }, migration(2)));
    await (await web(shop)).write("/data/rows", "migrated");
    for (const command of ["rollback shop --with-data --yes", "rollback shop 1 --with-data --yes"])
      expect(await shop.run(command)).toMatchObject({
        code: 1,
        stderr: expect.stringMatching(/deploy 2 \(failed\).*--undo 2\n.*deploy 3 \(deployed\).*--undo 3/),
      });
    expect(await rows()).toBe("migrated");
    await shop.mustRun(`${undoFixed} --yes`);
    expect(await rows()).toBe("between");
    await shop.mustRun(`${undoFailed} --yes`);
    expect(await rows()).toBe("orders");
    await shop.mustRun("rollback shop --with-data --undo 3 --yes");
    expect(await rows()).toBe("between");
  },
);

builtInScenario(
  "a new image takes a backup, which outlasts a new schedule, and other changes take none",
  async (shop) => {
    await deployWeb(shop);
    await (await web(shop)).write("/data/rows", "orders");
    await deployWeb(shop);
    await deployWeb(shop, { stop_grace_period: "3s" });
    expect(await releaseBackups(shop)).toEqual([]);
    await deployWeb(shop, newImage);
    expect(await releaseBackups(shop)).toHaveLength(1);
    await shop.mustRun("backup schedule @yearly --to /mnt/backups");
    await shop.cluster.sleep(30_000);
    await expectUndone(shop);
  },
);

builtInScenario("a deploy whose data does not fit says so, goes on, and leaves no backup", async (shop, cluster) => {
  await deployWeb(shop);
  const data = [...cluster.node.files.directories.keys()].find((path) => path.endsWith("_shop_data")) ?? "";
  cluster.node.diskStats.usedBytesByPath.set(data, 17 * 2 ** 30);
  expect(await deployWeb(shop, newImage)).toMatch(/cannot be undone with its data.*do not fit/);
  expect(await releaseBackups(shop)).toEqual([]);
  expect((await shop.run("rollback shop --with-data --yes")).stderr).toContain("has no backup of its data");
});

builtInScenario("each printed undelete command gets its own data back, also after several restores", async (shop) => {
  const write = async (rows: string) => (await web(shop)).write("/data/rows", rows);
  const rowsAfter = async (command: string) => {
    await shop.mustRun(command);
    await shop.cluster.sleep(10_000);
    return (await web(shop)).read("/data/rows");
  };
  await deployWeb(shop);
  await write("orders");
  await shop.cluster.sleep(130_000);
  for (const flags of ["--in-place", "--in-place --volume data --path rows"]) {
    const commands = new Map<string, string>();
    for (const rows of ["first", "second"]) {
      await write(rows);
      commands.set(rows, undeleteIn(await shop.mustRun(`restore -n shop ${flags}`)));
      await shop.cluster.sleep(10_000);
    }
    for (const [rows, command] of commands) expect(await rowsAfter(command)).toBe(rows);
  }
});

builtInScenario("the undelete command for a removed app's newer data works after earlier restores", async (shop) => {
  await deployWeb(shop);
  await (await web(shop)).write("/data/rows", "orders");
  await shop.cluster.sleep(130_000);
  await shop.mustRun("restore -n shop --in-place");
  await shop.cluster.sleep(10_000);
  await (await web(shop)).write("/data/rows", "last");
  await shop.mustRun("remove shop --volumes --yes");
  await shop.cluster.sleep(30_000);
  await shop.mustRun(undeleteIn(await shop.mustRun("restore -n shop")));
  await shop.cluster.sleep(10_000);
  expect(await (await web(shop)).read("/data/rows")).toBe("last");
});
