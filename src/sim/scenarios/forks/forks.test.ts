/** Tests the creation of forks, deploys into them, and their end. */
import { expect } from "bun:test";
import type { SimCluster } from "../../workloads/deploys/sim_cluster.ts";
import { composeFile, type Shop, scenario, service } from "../shop.test_support.ts";

const onServer = { host: "node", project: "shop" } as const;
const onLaptop = { host: "laptop", project: "shop" } as const;
const files = (level: string) =>
  composeFile(
    service("web", {
      environment: { PROJECT: "shop", SERVICE: "web", LEVEL: level },
      ports: ["8080:80"],
      volumes: ["./data:/data"],
    }),
  );

async function mustRunIn(cluster: SimCluster, checkout: typeof onServer | typeof onLaptop, line: string) {
  const { code, stdout, stderr } = await cluster.wherry(checkout, line.split(" "), 600_000);
  expect(code, `${line}: ${stdout}${stderr}`).toBe(0);
}

async function deployOriginal(shop: Shop, cluster: SimCluster) {
  await cluster.writeProjectFiles(onServer, files("1"));
  await mustRunIn(cluster, onServer, "deploy --host shop.example.com --tls internal");
  const [original] = await cluster.containers("shop");
  if (original === undefined) throw new Error("the original does not run");
  await original.write("/data/rows", "real");
  await shop.mustRun("backup schedule @weekly --to /mnt/backups");
  return original;
}

const copiesOf = async (cluster: SimCluster, original: { id: string }) =>
  (await cluster.containers("shop")).filter(({ id }) => id !== original.id);

scenario("a bind mount becomes one claim, which deploys from everywhere keep", async (shop, cluster) => {
  const original = await deployOriginal(shop, cluster);
  const production = () => [{ host: "shop.example.com" }, { port: 8080, address: "node" as const }];
  const backends = production().map((endpoint) => cluster.backendsOf(endpoint));
  expect(await shop.mustRun("fork shop copy --host copy.example.com")).toMatch(/Password: \S+/);
  const [copy] = await copiesOf(cluster, original);
  expect(await copy?.read("/data/rows")).toBe("real");
  await copy?.write("/data/rows", "forked");

  const deploys = {
    async server() {
      await cluster.writeProjectFiles(onServer, files("server"));
      await mustRunIn(cluster, onServer, "deploy -n copy");
    },
    async laptop() {
      await cluster.writeProjectFiles(onLaptop, files("laptop"));
      await mustRunIn(cluster, onLaptop, "deploy -n copy --name shop");
    },
    console: () => shop.deploy(files("console"), { namespace: "copy", host: "shop.example.com", port: 80 }),
  };
  for (const [level, deploy] of Object.entries(deploys)) {
    await deploy();
    await cluster.sleep(3000);
    const [current, ...others] = await copiesOf(cluster, original);
    expect([current?.environment.LEVEL, await current?.read("/data/rows"), others]).toEqual([level, "forked", []]);
    expect(production().map((endpoint) => cluster.backendsOf(endpoint))).toEqual(backends);
    const routes = await shop.mustRun("get ingress -n copy -o json");
    expect(routes).toContain('"nginx.ingress.kubernetes.io/auth-secret": "wherry-fork-password"');
  }

  expect((await shop.run("fork delete shop")).stderr).toContain("not a fork");
  await shop.mustRun("fork delete copy");
  expect([await shop.containerIds(), await original.read("/data/rows")]).toEqual([[original.id], "real"]);
});

scenario("a crashing fork is no problem of the cluster, and cannot roll back with data", async (shop, cluster) => {
  await deployOriginal(shop, cluster);
  await shop.mustRun("fork shop copy");
  const containers = [{ name: "web", command: ["sim", "sleep", "1000", "exit", "1"] }];
  const spec = { strategy: { type: "Recreate", rollingUpdate: null }, template: { spec: { containers } } };
  await shop.mustRun(`patch deployment web -n copy -p ${JSON.stringify({ spec })}`);
  await cluster.sleep(300_000);
  expect((await shop.run("why deployment/web -n copy")).stdout).toMatch(/down|crash/i);
  const status = await shop.mustRun("status");
  expect(status).toMatch(/Apps: +1 healthy \(shop\)\n/);
  expect(status).toContain(" 0 not ready");
  const findings = JSON.parse((await shop.run("doctor --data-dir /none -o json")).stdout);
  expect(JSON.stringify(findings)).not.toContain("copy/");
  expect((await shop.run("rollback shop --with-data -n copy")).stderr).toContain("copy is a fork");
});

scenario(
  "without the archive's key, a fork gets that backup's data of a volume that came back",
  async (shop, cluster) => {
    const web = service("web", { environment: { PROJECT: "shop", SERVICE: "web" }, volumes: ["data:/data"] });
    await cluster.writeProjectFiles(onServer, {
      "compose.yaml": JSON.stringify({ services: web, volumes: { data: {} } }),
    });
    await mustRunIn(cluster, onServer, "deploy");
    const [original] = await cluster.containers("shop");
    await original?.write("/data/rows", "one");
    await shop.mustRun("backup schedule @weekly --to /mnt/backups");
    await cluster.sleep(120_000);
    await original?.write("/data/rows", "two");
    await mustRunIn(cluster, onServer, "backup now --recipient age1other");
    await shop.mustRun("remove shop --volumes --yes");
    await cluster.sleep(60_000);
    await mustRunIn(cluster, onServer, "deploy --allow data:web");
    const [recreated] = await cluster.containers("shop");
    await shop.mustRun("fork shop copy --at 0s");
    expect(await (await copiesOf(cluster, recreated ?? { id: "" }))[0]?.read("/data/rows")).toBe("two");
  },
);

scenario("a fork without data starts empty, and is deleted when it expires", async (shop, cluster) => {
  const original = await deployOriginal(shop, cluster);
  await shop.mustRun("fork shop copy --no-data --ttl 2m");
  const copies = await copiesOf(cluster, original);
  expect([copies.length, await copies[0]?.read("/data/rows")]).toEqual([1, undefined]);
  await cluster.sleep(200_000);
  expect(await shop.mustRun("get namespaces")).not.toContain("copy");
  expect(await shop.containerIds()).toEqual([original.id]);
});

scenario("a fork whose server restarts halfway leaves nothing", async (shop, cluster) => {
  const original = await deployOriginal(shop, cluster);
  const forking = shop.run("fork shop copy --host copy.example.com");
  while (!(await shop.mustRun("get namespaces")).includes("copy")) await cluster.sleep(10);
  await cluster.restartServer();
  expect((await forking).code).toBe(2);
  await cluster.sleep(120_000);
  expect(await shop.mustRun("get namespaces")).not.toContain("copy");
  expect([await shop.containerIds(), await original.read("/data/rows")]).toEqual([[original.id], "real"]);
});
