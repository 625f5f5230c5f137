/** Tests which backup a restore chooses, on the server and from a laptop. */
import { expect } from "bun:test";
import { releaseNamespaceOf } from "../../../data/backup/names.ts";
import { rfc3339 } from "../../../env/clock.ts";
import { imageName } from "../../workloads/deploys/project.ts";
import { type Shop, service } from "../shop.test_support.ts";
import { archives, builtInScenario, deployWeb, pauseBeforeManifest, web } from "./shop.test_support.ts";

const write = async (shop: Shop, rows: string) => (await web(shop)).write("/data/rows", rows);

async function rowsOf(shop: Shop) {
  await shop.cluster.sleep(10_000);
  return (await web(shop)).read("/data/rows");
}

/** Deploys another app, and waits for the cluster's first backup. */
async function deployFirstApp(shop: Shop): Promise<void> {
  const checkout = { host: "laptop", project: "first" } as const;
  const project = { name: "first", services: service("store", { volumes: ["data:/data"] }), volumes: { data: {} } };
  await shop.cluster.writeProjectFiles(checkout, { "compose.yaml": JSON.stringify(project) });
  expect(await shop.cluster.wherry(checkout, ["deploy"], 600_000)).toMatchObject({ code: 0 });
  await shop.cluster.sleep(130_000);
}

builtInScenario("an app that is deployed later gets one backup within two minutes", async (shop, cluster) => {
  await deployFirstApp(shop);
  await deployWeb(shop);
  await write(shop, "orders");
  expect(await shop.mustRun("status shop")).toMatch(/Backups: +volume shop\/data has no backup yet/);
  await cluster.sleep(120_000);
  expect(await shop.mustRun("status shop")).toMatch(/Backups: +shop can go back to/);
  await write(shop, "mistake");
  await cluster.sleep(600_000);
  expect(await archives(shop)).toHaveLength(2);
  await shop.mustRun("restore -n shop --in-place");
  expect(await rowsOf(shop)).toBe("orders");
});

for (const isClient of [false, true]) {
  const host = isClient ? "a laptop" : "the server";

  builtInScenario(`on ${host}, a backup without the app restores nothing, and says so`, async (shop, cluster) => {
    await shop.mustRun("create namespace shop");
    await deployFirstApp(shop);
    await deployWeb(shop);
    cluster.isClient = isClient;
    for (const flags of ["--in-place", "--in-place --dry-run", "--in-place --at 0s", "--new-name old"])
      expect(await shop.run(`restore -n shop ${flags}`)).toMatchObject({
        code: 1,
        stderr: expect.stringContaining("nothing was restored"),
      });
  });

  builtInScenario(`on ${host}, a removed app comes from the last backup that has it`, async (shop, cluster) => {
    await deployWeb(shop);
    await write(shop, "orders");
    await cluster.sleep(130_000);
    await shop.mustRun("remove shop --volumes --yes");
    await deployFirstApp(shop);
    cluster.isClient = isClient;
    await shop.mustRun("restore -n shop");
    expect(await rowsOf(shop)).toBe("orders");
  });

  builtInScenario(
    `on ${host}, the backup before a deploy counts, and a listed name is enough`,
    async (shop, cluster) => {
      await deployWeb(shop);
      await write(shop, "nightly");
      await cluster.sleep(130_000);
      await write(shop, "before the deploy");
      await deployWeb(shop, { image: imageName("plain:2") });
      const at = rfc3339(cluster.nowMs());
      const [nightly] = await archives(shop);
      cluster.isClient = isClient;
      for (const flags of [`--at ${at}`, "--timeout 0"]) {
        await write(shop, "mistake");
        await shop.mustRun(`restore -n shop --in-place ${flags}`);
        expect(await rowsOf(shop)).toBe("before the deploy");
      }
      await shop.mustRun(`restore ${nightly} -n shop --in-place`);
      expect(await rowsOf(shop)).toBe("nightly");
    },
  );

  builtInScenario(`on ${host}, status counts a backup that is taken by hand`, async (shop, cluster) => {
    await deployFirstApp(shop);
    await deployWeb(shop);
    const before = rfc3339(cluster.nowMs());
    cluster.isClient = isClient;
    await shop.mustRun("backup now");
    const status = await shop.mustRun("status");
    expect(status).toContain("shop can go back to");
    expect((/last taken (\S+)/.exec(status)?.[1] ?? "") >= before).toBe(true);
  });
}

builtInScenario("a restore in place fails if the app's data was left out, but not if it has none", async (shop) => {
  await deployWeb(shop);
  await shop.mustRun("create namespace plain");
  await shop.mustRun("create deployment web -n plain --image plain:1 --replicas 0");
  await shop.mustRun("annotate pvc --all -n shop wherry.io/backup=false");
  await deployFirstApp(shop);
  await shop.mustRun("restore -n plain --in-place");
  expect(await shop.run("restore -n shop --in-place")).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/nothing was restored.*has none, because it was left out/),
  });
});

builtInScenario("a restore says that the first backup is running, beside another app's", async (shop, cluster) => {
  await deployWeb(shop);
  const finish = await pauseBeforeManifest(shop, () => shop.mustRun("backup schedule @yearly --to /mnt/backups"));
  const otherApp = "wherry-20200101T000000Z-0123abcd-for-release-of-blog.tar.gz.age";
  expect(releaseNamespaceOf(otherApp)).toBe("blog");
  await cluster.node.hostDisk.writeFileAtomic(`/mnt/backups/${otherApp}`, Buffer.from("an archive"));
  for (const isClient of [false, true]) {
    cluster.isClient = isClient;
    expect((await shop.run("restore -n shop --in-place")).stderr).toMatch(/^error: .*is still running/m);
  }
  finish();
});
