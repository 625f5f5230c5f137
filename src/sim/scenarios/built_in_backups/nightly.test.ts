/** Tests the backups that a single server takes without a schedule. */
import { expect } from "bun:test";
import { rfc3339 } from "../../../env/clock.ts";
import { type Shop, service } from "../shop.test_support.ts";
import { archives, builtInScenario, deployWeb, directory, web } from "./shop.test_support.ts";

const dayMs = 86_400_000;
const gibibyte = 2 ** 30;
const keyFile = `${directory}/wherry-built-in.key`;

async function deployWithFirstBackup(shop: Shop): Promise<void> {
  await deployWeb(shop);
  await (await web(shop)).write("/data/rows", "orders");
  await shop.cluster.sleep(130_000);
}

async function passDays({ cluster }: Shop, days: number): Promise<void> {
  cluster.clock.jumpWallClock(days * dayMs);
  await cluster.sleep(60_000);
}

function setFreeBytes({ cluster }: Shop, availableBytes: number): Promise<void> {
  cluster.node.diskStats.stats = { ...cluster.node.diskStats.stats, availableBytes };
  return cluster.sleep(45_000);
}

builtInScenario(
  "an app's data comes back without any set-up, with the key of an earlier cluster",
  async (shop, cluster) => {
    const { hostDisk } = cluster.node;
    await cluster.sleep(20_000);
    expect(await hostDisk.exists(directory)).toBe(false);
    await hostDisk.makeDirectory(directory);
    await hostDisk.writeFileAtomic(keyFile, Buffer.from("an earlier key\n"));
    await deployWithFirstBackup(shop);
    expect(await shop.mustRun("status")).toMatch(
      /Backups: +built-in.*\n +No copy is off this server.*\n +shop can go back to/,
    );
    await (await web(shop)).write("/data/rows", "mistake");
    await shop.mustRun("restore -n shop --in-place");
    expect(await (await web(shop)).read("/data/rows")).toBe("orders");
    expect(Buffer.from(await hostDisk.readFile(keyFile)).toString()).toBe("an earlier key\n");
    await shop.mustRun("fork shop copy --timeout 0");
    await shop.mustRun(`backup now --to ${directory}`);
    expect((await archives(shop)).filter((name) => name.endsWith("-00000000.tar.gz.age"))).toHaveLength(2);
  },
);

builtInScenario(
  "backups expire after a week, but the last good one only once its app is gone",
  async (shop, cluster) => {
    await deployWithFirstBackup(shop);
    const [first = ""] = await archives(shop);
    await passDays(shop, 6);
    expect(await archives(shop)).toEqual([first, expect.any(String)]);
    await passDays(shop, 2);
    const [, last = ""] = await archives(shop);
    expect(await archives(shop)).not.toContain(first);
    await shop.mustRun("backup schedule @yearly --to /mnt/backups --no-volumes");
    await passDays(shop, 9);
    expect(await archives(shop)).toEqual([last]);
    await shop.mustRun("remove shop --volumes --yes");
    await cluster.sleep(11 * 60_000);
    expect(await archives(shop)).toEqual([]);
  },
);

builtInScenario(
  "the owner's schedule replaces them with its own settings, until it is turned off",
  async (shop, cluster) => {
    await deployWithFirstBackup(shop);
    const before = rfc3339(cluster.nowMs());
    await cluster.sleep(2000);
    expect((await shop.run(`backup schedule @daily --to ${directory}`)).stderr).toContain("has the built-in backups");
    expect((await shop.run("backup schedule --keep 3")).stderr).toContain("has no backup schedule");
    expect(await shop.mustRun("backup schedule @daily --to /mnt/backups")).toContain("7 daily and 4 weekly");
    await passDays(shop, 1);
    expect(await archives(shop)).toHaveLength(1);
    expect(await shop.mustRun("status")).toMatch(/shop can go back to .*, in \/var\/lib\/wherry-backups/);
    await shop.mustRun(`restore -n shop --volume data --new-name earlier --at ${before}`);
    await shop.mustRun("backup schedule --off");
    await cluster.sleep(140_000);
    expect(await archives(shop)).toHaveLength(2);
  },
);

builtInScenario(
  "they give way oldest first as the disk fills, and start again when it has room",
  async (shop, cluster) => {
    await deployWithFirstBackup(shop);
    await passDays(shop, 1);
    const [, newest = ""] = await archives(shop);
    // The kubelet evicts pods below 2 GiB, and the margin is 2 GiB too.
    await setFreeBytes(shop, 4.5 * gibibyte);
    expect(await archives(shop)).toHaveLength(2);
    expect(await shop.mustRun("status")).toContain("do not run, because the disk is nearly full");
    await setFreeBytes(shop, 3.5 * gibibyte);
    expect(await archives(shop)).toEqual([newest]);
    await setFreeBytes(shop, 2.9 * gibibyte);
    expect(await archives(shop)).toEqual([]);
    expect(await shop.mustRun("status")).not.toContain("can go back");
    expect((await shop.run("backup list")).stderr).toContain("because the disk is nearly full");
    await setFreeBytes(shop, 30 * gibibyte);
    await cluster.sleep(100_000);
    expect(await archives(shop)).toHaveLength(1);
  },
);

builtInScenario("what is too large is left out and named, and status still exits with 0", async (shop, cluster) => {
  const labels = { "wherry.io/backup-dump-command": '["sim", "exit", "1"]' };
  await deployWeb(shop, { labels }, service("store", { volumes: ["large:/data"] }));
  const large = [...cluster.node.files.directories.keys()].find((path) => path.endsWith("_shop_large")) ?? "";
  cluster.node.diskStats.usedBytesByPath.set(large, 17 * gibibyte);
  await cluster.sleep(130_000);
  expect(await shop.mustRun("status")).toMatch(
    /incomplete: volume shop\/large: NOT SAVED: its .* do not fit in the quarter/,
  );
  const { code, stderr } = await shop.run(`backup now --to ${directory}`);
  expect(code).toBe(1);
  for (const text of ["volume shop/data: ", "run no dumps", "a registry has it"]) expect(stderr).toContain(text);
});

builtInScenario(
  "without restic they say why they do not run, and begin once it is installed",
  async (shop, cluster) => {
    const { restic, hostDisk } = cluster.node;
    const version = restic.installedVersion;
    restic.installedVersion = undefined;
    await deployWithFirstBackup(shop);
    expect(await shop.mustRun("status")).toMatch(/do not run, because .*restic/);
    expect(await hostDisk.exists(directory)).toBe(false);
    restic.installedVersion = version;
    await cluster.sleep(140_000);
    expect(await archives(shop)).toHaveLength(1);
  },
);

builtInScenario(
  "they stop when a second server joins, and status gives the command for a destination",
  async (shop, cluster) => {
    await deployWithFirstBackup(shop);
    await cluster.addServer();
    await cluster.sleep(20_000);
    await passDays(shop, 1);
    expect(await archives(shop)).toHaveLength(1);
    expect((await shop.run("status")).stdout).toMatch(
      /because the cluster has several servers\n.*wherry backup schedule/,
    );
  },
);

builtInScenario("with an agent, they cover the server's own data, and name the rest", async (shop, cluster) => {
  await cluster.addAgent();
  const on = (node: string) => ({ deploy: { placement: { constraints: [`node.hostname == ${node}`] } } });
  await deployWeb(shop, on("boat"), service("store", { volumes: ["large:/data"], ...on("a1") }));
  const output = await shop.mustRun(`backup now --to ${directory}`);
  expect(output).toContain("volume shop/data: ");
  expect(output).toContain("shop/large is left out, because built-in backups cover only the data on boat");
});
