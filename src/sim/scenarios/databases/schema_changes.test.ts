/** Tests the rollback of a release that has migrated its database when it started. */
import { expect } from "bun:test";
import { deployPath } from "../../../apps/deploy/protocol/protocol.ts";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";
import { SqlServer } from "./sql_server.test_support.ts";

const serves = "sim listen 0.0.0.0:3000 200";
const crashesLater = "sim sleep 20000 exit 1";
const renamed = ["id", "sku"];
const obstacle =
  "the column orders.item in db was dropped or renamed, so the data no longer fits release 1. To go back";

function files(level: number, { web = serves, worker = "sim sleep 99999999", workerLevel = level } = {}) {
  const environment = (SERVICE: string, LEVEL: number) => ({ PROJECT: "shop", SERVICE, LEVEL: `${LEVEL}` });
  return composeFile(
    service("web", { command: web, expose: [3000], depends_on: ["db"], environment: environment("web", level) }),
    service("worker", { command: worker, depends_on: ["db"], environment: environment("worker", workerLevel) }),
    service("db", { image: "postgres:17" }),
  );
}

/** Runs `migrate` as soon as a container of that level starts. */
function onStartOf({ cluster }: Shop, level: number, migrate: () => void): void {
  cluster.onStart(({ environment }) => {
    if (environment.LEVEL === `${level}`) migrate();
  });
}

async function deploy(shop: Shop, texts: ReturnType<typeof files>, flags = "--wait"): Promise<string> {
  await shop.cluster.writeProjectFiles(projectDir, texts);
  const { stdout, stderr } = await shop.run(`deploy ${flags}`.trim());
  return stdout + stderr;
}

async function start(shop: Shop, migrate: (server: SqlServer) => void): Promise<SqlServer> {
  const server = new SqlServer(shop.cluster);
  await deploy(shop, files(1));
  onStartOf(shop, 2, () => migrate(server));
  return server;
}

const rename = (server: SqlServer) => {
  server.columns = renamed;
};

scenario("a renamed column forbids the rollback, also of the next release, until it is back", async (shop) => {
  const server = await start(shop, rename);
  expect(await deploy(shop, files(2, { worker: crashesLater }))).toContain(`not rolled back, because ${obstacle}`);
  expect(await shop.levelEnvByService()).toMatchObject({ web: "2" });
  expect(await deploy(shop, files(3, { worker: crashesLater }))).toContain(obstacle);
  server.columns = ["id", "item", "sku"];
  expect(await deploy(shop, files(4, { worker: crashesLater }))).toContain("Rolled back");
});

scenario("the server does not roll back onto a changed schema after the client has gone", async (shop, cluster) => {
  await start(shop, rename);
  const output = await deploy(shop, files(2, { worker: "sim sleep 40000 exit 1" }), "");
  expect(output).toContain("If this release fails, it is not rolled back, because the column orders.item");
  await cluster.sleep(150_000);
  expect(await shop.mustRun("releases shop 2")).toContain(obstacle);
  expect(await shop.levelEnvByService()).toMatchObject({ web: "2" });
});

scenario("the console's deploy is not rolled back onto a changed schema", async (shop, cluster) => {
  await start(shop, rename);
  const texts = Object.entries(files(2, { worker: crashesLater })).map(([path, text]) => ({ path, text }));
  await cluster.post(`${deployPath}/apply`, { files: texts });
  await cluster.sleep(150_000);
  expect(await shop.mustRun("releases shop 2")).toContain(obstacle);
});

scenario("a source's commit is not rolled back onto a changed schema", async (shop, cluster) => {
  const server = new SqlServer(cluster);
  await shop.mustRun(`source add ${await cluster.push("shop", files(1))}`);
  await cluster.sleep(120_000);
  onStartOf(shop, 2, () => rename(server));
  await cluster.push("shop", files(2, { worker: crashesLater }));
  await shop.run("source sync shop");
  await cluster.sleep(180_000);
  expect((await shop.gitSource("shop")).status.error?.notRolledBack).toContain(obstacle);
  expect(await shop.levelEnvByService()).toMatchObject({ web: "2" });
});

scenario("a version that has never replaced the old one is withdrawn, and the change is named", async (shop) => {
  await start(shop, rename);
  const output = await deploy(shop, files(2, { web: "sim exit 1", workerLevel: 1 }));
  expect(output).toContain("no longer fits release 1, which still runs. To go back");
  expect(output).toContain("Rolled back");
});

scenario("a database that does not answer within 5 s forbids nothing", async (shop) => {
  await start(shop, (server) => {
    rename(server);
    server.isHanging = true;
  });
  expect(await deploy(shop, files(2, { worker: crashesLater }))).toContain("Rolled back");
});

scenario("a manual rollback names a change that its release cannot bear", async (shop) => {
  await start(shop, rename);
  await deploy(shop, files(2));
  const { stderr } = await shop.run("rollback shop 1");
  expect(stderr).toContain("the column orders.item in db was dropped or renamed, so the data may not fit release 1");
  expect((await shop.run("rollback shop 2")).stderr).not.toContain("may not fit");
});
