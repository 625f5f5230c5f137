/** Tests what a restore in place says about the app, and a backup that uses the schedule's settings. */
import { afterEach, expect, mock, spyOn } from "bun:test";
import { SimProcess } from "../../devices/container_process.ts";
import type { SimCluster } from "../../workloads/deploys/sim_cluster.ts";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

afterEach(() => mock.restore());

const restore = "restore /mnt/backups -n shop --in-place";
const flags = '-v data:/data --host shop.example.com --release-command ["sim","print","migrating","exit","0"]';
const dockerfile = (level: number) => ({
  Dockerfile: `FROM base\nENV PROJECT=shop SERVICE=web LEVEL=${level}\nEXPOSE 80`,
});

/** The release command writes its LEVEL to the volume, and the site answers 500 if that differs from its own. */
function simulateSchema(cluster: SimCluster) {
  const site = { status: 200, migrations: 0 };
  spyOn(SimProcess.prototype, "statusAt").mockImplementation(() => site.status);
  cluster.onStart(async ({ id, environment: { LEVEL }, read, write }) => {
    if (LEVEL === undefined) return;
    const { command = [], args = [] } = cluster.node.docker.containers.get(id)?.config ?? {};
    if ([...command, ...args].includes("migrating")) {
      site.migrations++;
      await write("/data/schema", LEVEL);
    }
    site.status = (await read("/data/schema")) === LEVEL ? 200 : 500;
  });
  return site;
}

const deployers: Record<string, (shop: Shop, level: number) => Promise<unknown>> = {
  async directory(shop, level) {
    await shop.cluster.writeProjectFiles(projectDir, dockerfile(level));
    await shop.mustRun(`deploy ${flags}`);
  },
  async "source (slow)"(shop, level) {
    const repository = await shop.cluster.push("shop", dockerfile(level));
    await shop.mustRun(level === 1 ? `source add ${repository} ${flags}` : "source sync shop");
  },
  async "console (slow)"(shop, level) {
    await shop.cluster.writeProjectFiles(projectDir, { unrelated: "" });
    const common = { volumes: ["data:/data"], environment: { PROJECT: "shop", SERVICE: "web", LEVEL: `${level}` } };
    const depends_on = { migrate: { condition: "service_completed_successfully" } };
    const labels = { "traefik.http.routers.web.rule": "Host(`shop.example.com`)" };
    const files = composeFile(
      service("migrate", { ...common, restart: "no", command: "sim print migrating exit 0" }),
      service("web", { ...common, depends_on, labels, expose: [80] }),
    );
    await shop.deploy({ "compose.yaml": `${files["compose.yaml"]}\nvolumes: {data: {}}` });
  },
};

for (const [origin, deploy] of Object.entries(deployers))
  scenario(`data from before a migration is named, and both ways on work: ${origin}`, async (shop, cluster) => {
    const site = simulateSchema(cluster);
    await deploy(shop, 1);
    await shop.mustRun("backup now --to /mnt/backups --volumes");
    await deploy(shop, 2);
    await cluster.sleep(70_000);
    for (const way of ["To keep the code", "To go back to the code"]) {
      const { code, stderr } = await shop.run(restore);
      expect(stderr).toMatch(/WARNING: .* from release 1 of shop, but release \d stays.*DOES NOT SERVE.*status 500/s);
      expect(stderr).not.toContain("--probe");
      expect([code, site.status]).toEqual([1, 500]);
      const command = new RegExp(`${way}.*, run: wherry (.*)`).exec(stderr)?.[1];
      await shop.mustRun(command ?? stderr);
      // Only the first way runs a migration, and the restores run none.
      expect(site).toEqual({ status: 200, migrations: 3 });
      await cluster.sleep(70_000);
    }
    const output = await shop.mustRun(restore);
    expect(output).toMatch(/^Restored 1 volume of shop to \S+Z\. shop serves again$/m);
    expect(output).not.toMatch(/WARNING|already exists, unchanged|will be loaded|persistentvolumeclaims|\bpod\b/);
  });

scenario("a restore in place checks an app that was down before, but no stopped one (slow)", async (shop, cluster) => {
  const site = simulateSchema(cluster);
  await deployers.directory?.(shop, 1);
  await shop.mustRun("backup now --to /mnt/backups --volumes");
  await deployers.directory?.(shop, 2);
  await cluster.sleep(70_000);
  const quickly = async (line: string) => {
    const startMs = cluster.nowMs();
    const output = await shop.mustRun(line);
    expect(cluster.nowMs() - startMs).toBeLessThan(10_000);
    return output;
  };
  for (const scope of ["", " --volume data"])
    expect(await quickly(`${restore}${scope} --dry-run`)).toContain("from release 1 of shop");
  expect(await quickly(`${restore} --timeout 0`)).toContain("wherry rollback shop 1\n");
  await cluster.sleep(10_000);
  expect(site.status).toBe(500);
  expect(await shop.run(restore)).toMatchObject({ code: 1, stderr: expect.stringContaining("DOES NOT SERVE") });
  const volume = `${restore} --volume data`;
  await quickly(volume);
  expect(await shop.run(`${volume} --timeout 5m`)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("DOES NOT SERVE"),
  });
  await shop.mustRun("compose -p shop stop");
  expect(await quickly(restore)).toContain("shop has no running service");
});

scenario(
  "a restore in place says that it has caused the rollback of a release on trial (slow)",
  async (shop, cluster) => {
    simulateSchema(cluster);
    await deployers.directory?.(shop, 1);
    await cluster.sleep(70_000);
    await shop.mustRun("backup now --to /mnt/backups --volumes");
    await shop.mustRun("deploy -e LEVEL=2");
    expect(await shop.mustRun(restore)).toMatch(/shop serves again, rolled back to release 1\. Ignore/);
  },
);

scenario("backup now uses the destination and the key of the schedule", async (shop, cluster) => {
  const withoutPassphrase = (line: string) =>
    cluster.wherry({ host: "node", project: "shop" }, line.split(" "), 600_000, { WHERRY_BACKUP_PASSPHRASE: "" });
  expect(await withoutPassphrase("backup now")).toMatchObject({ code: 2, stderr: expect.stringContaining("--to") });
  await deployers.directory?.(shop, 1);
  await shop.mustRun("backup schedule @yearly --to /mnt/backups --no-volumes");
  await cluster.sleep(40_000);
  for (const line of ["backup now", "backup now --to /mnt/backups/"]) {
    await cluster.sleep(2000);
    const { code, stdout, stderr } = await withoutPassphrase(line);
    expect([code, stderr.includes("no volume data")], stderr).toEqual([0, line === "backup now"]);
    await shop.mustRun(`backup verify ${stdout.split(" ")[0]}`);
  }
  await cluster.sleep(2000);
  expect(await shop.mustRun("backup now --to /mnt/backups")).not.toContain("another key");
  await cluster.sleep(2000);
  await cluster.writeProjectFiles(projectDir, { key: "another passphrase" });
  expect(await shop.mustRun("backup now --to /mnt/backups --passphrase-file key")).toContain("another key");
  for (const target of ["--data-dir /srv/new", "-n shop --in-place"])
    expect((await shop.run(`restore /mnt/backups ${target}`)).stderr).toContain("An earlier backup may");
  await cluster.node.hostDisk.makeDirectory("/mnt/other");
  expect((await withoutPassphrase("backup now --to /mnt/other")).stderr).toContain("no passphrase or key");
  expect((await shop.run("backup now")).stderr).toContain("is on the servers");
});
