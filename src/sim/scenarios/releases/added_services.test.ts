/** Tests the databases, release commands and scheduled commands that an app's settings add, in every entry point. */
import { expect } from "bun:test";
import type { SimCluster } from "../../workloads/deploys/sim_cluster.ts";
import { composeFile, projectDir, type Shop, savedRequest, scenario, service } from "../shop.test_support.ts";
import { Reports } from "../verdicts/reports.test_support.ts";

const dockerfile = (level = 1) => ({
  Dockerfile: `FROM base\nENV PROJECT=shop SERVICE=web LEVEL=${level}\nEXPOSE 80`,
});
const exitsWith = (code: number) => `["sim","exit","${code}"]`;
const settingArgs = (...value: string[]) =>
  JSON.stringify([{ op: "add", path: "/spec/template/spec/containers/0/args", value }]);

async function prepare(cluster: SimCluster, files: Record<string, string> = dockerfile()) {
  for (const image of ["postgres:15", "postgres:17-trixie"]) cluster.node.docker.addRegistryImage(image);
  cluster.node.docker.programs.set("pg_isready", () => ["sim", "exit", "0"]);
  await cluster.writeProjectFiles(projectDir, files);
}

async function failureOf(shop: Shop, line: string): Promise<string> {
  const { code, stderr } = await shop.run(line);
  expect(code, stderr).not.toBe(0);
  return stderr;
}

async function schedule({ cluster }: Shop, value: string) {
  const { code, stderr } = await cluster.wherry(projectDir, ["deploy", "--schedule", value], 600_000);
  expect(code, stderr).toBe(0);
}

const field = async (shop: Shop, object: string, path: string) =>
  (await shop.run(`get ${object} -n shop -o jsonpath={${path}}`)).stdout;
const databaseImage = (shop: Shop) => field(shop, "deployment/postgres", "..image");
const databaseUrl = async (cluster: SimCluster) => (await cluster.containers("shop"))[0]?.environment.DATABASE_URL;

scenario("a database keeps its version and password for as long as its data exists", async (shop, cluster) => {
  await prepare(cluster);
  await shop.mustRun("deploy --with postgres:15");
  const url = await databaseUrl(cluster);
  expect(url).toMatch(/^postgresql:\/\/app:\w{32}@postgres:5432\/app$/);
  expect(await shop.mustRun("deploy")).toContain("up to date");
  await shop.mustRun("deploy --with postgres:15.1 --dry-run");
  expect(await failureOf(shop, "deploy --with postgres:17")).toContain("--allow data:postgres:version");
  expect(await failureOf(shop, "deploy --with postgres:15.1-alpine")).toContain("--allow data:postgres:collation");
  expect(await failureOf(shop, "deploy --with postgres:14")).toContain("if PostgreSQL 15 has written it");
  expect(await failureOf(shop, "deploy --with postgres-")).toContain("--allow data:postgres");
  await shop.mustRun("deploy --with postgres- --allow data:postgres");
  expect(await field(shop, "deployments,services,pvc", ".items[*].metadata.name")).toBe("web web postgres-data");
  await shop.mustRun("deploy");
  await shop.mustRun("deploy --name shop --saved-files --with postgres");
  expect([await databaseImage(shop), await databaseUrl(cluster)]).toEqual(["postgres:15", url]);
  await shop.mustRun("compose -p shop down");
  await shop.mustRun("deploy");
  expect([await databaseImage(shop), await databaseUrl(cluster)]).toEqual(["postgres:15", url]);
  await shop.mustRun("delete secret wherry-generated-shop -n shop");
  expect(await failureOf(shop, "deploy")).toContain("SERVICE_PASSWORD_POSTGRES has no value");
});

scenario("a rollback asks before it changes a database's version, unless it is automatic", async (shop, cluster) => {
  await prepare(cluster);
  for (const image of ["redis:7", "redis:8"]) cluster.node.docker.addRegistryImage(image);
  cluster.node.docker.programs.set("/bin/sh", () => ["sim", "exit", "0"]);
  const image = () => field(shop, "deployment/redis", "..image");
  await shop.mustRun("deploy --with redis:7");
  const upgrade = (version: number) => failureOf(shop, `deploy --with redis:${version} --allow data:redis:version`);
  expect(await upgrade(99)).toMatch(/(?<!not )rolled back/i);
  expect(await image()).toBe("redis:7");
  await cluster.writeProjectFiles(projectDir, { Dockerfile: `${dockerfile().Dockerfile}\nCMD ${exitsWith(1)}` });
  expect(await upgrade(8)).toContain("not rolled back");
  expect(await failureOf(shop, "rollback shop")).toContain("--allow data:redis:version");
  await shop.mustRun("rollback shop --allow data:redis:version");
  expect(await image()).toBe("redis:7");
});

scenario(
  "--with upgrades PostgreSQL, and a failed release command does not undo that (slow)",
  async (shop, cluster) => {
    await prepare(cluster);
    cluster.node.docker.addRegistryImage("postgres:18");
    cluster.node.docker.programs.set("bash", () => ["sim", "exit", "0"]);
    await shop.mustRun("deploy --with postgres:15");
    const upgrade = "deploy --with postgres:18 --allow data:postgres:version --skip-rehearsal";
    expect(await failureOf(shop, `${upgrade} --release-command ${exitsWith(1)}`)).toContain(
      "not protected by continuous",
    );
    await shop.mustRun("rollback shop 1");
    expect(await shop.mustRun("env shop WORD=other")).toContain("postgres stays on postgres:18");
    await shop.mustRun("deploy --with postgres:18");
    expect(await field(shop, "deployment/postgres", "..args")).toContain("archive_mode=on");
    expect([await databaseImage(shop), await field(shop, "pvc", "..metadata.name")]).toEqual([
      "postgres:18",
      "postgres-data-pg18",
    ]);
  },
);

scenario("a rollback keeps the setting for continuous backups, and restarts no database", async (shop, cluster) => {
  await prepare(cluster);
  const args = () => field(shop, "deployment/postgres", "..args");
  await shop.mustRun("deploy --with postgres");
  expect(await args()).toContain("archive_mode=on");
  expect(await shop.mustRun("deploy --no-continuous-backup")).toContain("restarts without continuous backups");
  const pods = await field(shop, "pods -l app.kubernetes.io/name=postgres", "..uid");
  await shop.mustRun("rollback shop");
  expect(await shop.mustRun("deploy")).toContain("up to date");
  expect([await args(), await field(shop, "pods -l app.kubernetes.io/name=postgres", "..uid")]).toEqual(["", pods]);
});

scenario(
  "the console and a Git source deploy the same database, and must confirm its removal (slow)",
  async (shop, cluster) => {
    await prepare(cluster);
    const settings = { databases: { postgres: "" }, releaseCommand: exitsWith(0), schedules: { tidy: "@daily tidy" } };
    await shop.deploy(dockerfile(), { name: "shop", ...settings });
    const url = await databaseUrl(cluster);
    const request = await savedRequest(cluster);
    expect(request).toMatchObject(settings);
    const { preview } = JSON.parse(await cluster.post("/wherry/v1/deploy/preview", { ...request, databases: {} }));
    expect(preview.hazards).toMatchObject([{ id: "data:postgres" }]);
    const { stdout: file } = await shop.run("deploy --name shop --print-compose");
    const repository = await cluster.push("shop", dockerfile());
    const add = `source add ${repository} --allow owner:project:shop`;
    expect(await failureOf(shop, add)).toContain("--with, --release-command, --schedule");
    await shop.mustRun(`${add} --with postgres --release-command ${exitsWith(0)} --allow blank:settings:shop`);
    expect(await failureOf(shop, "source set shop --with postgres-")).toContain("--allow data:postgres");
    cluster.node.docker.addRegistryImage("pgvector/pgvector:pg17-trixie");
    await shop.mustRun("source set shop --with pgvector");
    expect((await shop.gitSource("shop")).spec.databases).toEqual({ pgvector: "" });
    expect([await databaseImage(shop), await databaseUrl(cluster)]).toEqual(["pgvector/pgvector:pg17-trixie", url]);
    // The simulated database does not say which extensions it has.
    expect(await failureOf(shop, "source set shop --with postgres")).toContain("--allow data:postgres:extension");
    await shop.mustRun("source set shop --with postgres --allow data:postgres:extension");
    await cluster.push("shop", { ...dockerfile(), "compose.yaml": file });
    await shop.mustRun("source set shop --path compose.yaml");
    expect((await shop.gitSource("shop")).spec.databases).toBeUndefined();
    expect([await databaseImage(shop), await databaseUrl(cluster)]).toEqual(["postgres:17-trixie", url]);
  },
);

scenario("the printed Compose file restarts nothing (slow)", async (shop, cluster) => {
  await prepare(cluster);
  expect(await failureOf(shop, "deploy --print-compose")).toContain("Deploy it first");
  await shop.mustRun(`deploy --host shop.example.com --with postgres:15 -e A=1 -v media:/media -v ./data:/data`);
  const variables = "-e EMPTY= -e WORD=a$b -e SERVICE_URL_PAY=http://pay -e SERVICE_PASSWORD_X=given";
  await shop.mustRun(`deploy --with postgres --release-command ${exitsWith(0)} ${variables}`);
  await schedule(shop, "tidy=@daily tidy");
  const state = () => field(shop, "deployments,cronjobs,pvc,ingress", ".items[*].spec");
  const before = await state();
  const { stdout, stderr } = await shop.run("deploy --print-compose");
  expect(stderr).toContain("-f compose.yaml --update-order web=start-first");
  await cluster.writeProjectFiles(projectDir, { ...dockerfile(), "compose.yaml": stdout });
  await shop.mustRun("deploy -f compose.yaml --update-order web=start-first");
  expect(await shop.mustRun("deploy")).toContain("from compose.yaml");
  expect(await state()).toBe(before);
  expect(await failureOf(shop, "deploy --print-compose")).toContain("already deployed from a Compose file");
});

scenario(
  "after a failed release command, the app and its scheduled commands keep their version",
  async (shop, cluster) => {
    await prepare(cluster);
    await shop.mustRun(`deploy --release-command ${exitsWith(0)}`);
    await schedule(shop, "tidy=@daily tidy");
    expect((await shop.run("status")).stdout).toMatch(/^Apps: +1 healthy \(shop\)$/m);
    const image = () => field(shop, "cronjob/web-tidy", "..image");
    const first = await image();
    await cluster.writeProjectFiles(projectDir, dockerfile(2));
    expect(await failureOf(shop, `deploy --release-command ${exitsWith(1)}`)).toContain("release failed");
    expect([await shop.levelEnvByService(), await image()]).toEqual([{ web: "1" }, first]);
    await shop.mustRun("deploy --release-command=");
    expect(await field(shop, "jobs", ".items[*].metadata.name")).toBe("");
    expect(await image()).toBe(await field(shop, "deployment/web", "..image"));
    expect(await image()).not.toBe(first);
  },
);

for (const code of [0, 1])
  scenario(
    `start and restart do not run a withdrawn release command that exited with ${code}`,
    async (shop, cluster) => {
      await prepare(cluster);
      await shop.mustRun(`deploy -v data:/data --release-command ${exitsWith(0)}`);
      await cluster.writeProjectFiles(projectDir, dockerfile(2));
      expect((await shop.run(`deploy --release-command ${exitsWith(code)}`)).code).toBe(code);
      if (code === 0) await shop.mustRun("rollback shop");
      else
        expect((await shop.run("status")).stdout.replace(/\s+/g, " ")).toContain("previous version of web still runs");
      const run = await field(shop, "job/release", ".metadata.uid");
      for (const command of ["stop", "start", "restart", "stop web", "start web"])
        await shop.mustRun(`compose -p shop ${command}`);
      await cluster.sleep(10_000);
      expect(await shop.levelEnvByService()).toEqual({ web: "1" });
      expect(await field(shop, "job/release", ".metadata.uid")).toBe(run);
    },
  );

scenario("a scheduled command follows its Compose service, and its failure is reported", async (shop, cluster) => {
  const files = (volume: string) => {
    const text = composeFile(service("web", { volumes: [`${volume}:/data`] }))["compose.yaml"];
    return { "compose.yaml": `${text}\nvolumes: {${volume}: ${volume === "data" ? "{}" : "{name: shop_data}"}}` };
  };
  await prepare(cluster, files("data"));
  await shop.mustRun("deploy");
  const containers = await shop.containerIds();
  await schedule(shop, `web/tidy=* * * * * ${exitsWith(3)}`);
  expect(await shop.containerIds()).toEqual(containers);
  await cluster.sleep(70_000);
  expect((await shop.run("status")).stdout).toMatch(/web-tidy.*failed/i);
  await cluster.writeProjectFiles(projectDir, files("renamed"));
  await shop.mustRun("deploy");
  expect(await field(shop, "cronjob/web-tidy", "..claimName")).toBe("data");
  for (const [line, isSuspended] of [
    ["compose stop", "true"],
    ["compose start", "false"],
    ["compose stop web", "true"],
    ["compose up -d web", "false"],
  ] as const) {
    await shop.mustRun(line);
    expect(await field(shop, "cronjob/web-tidy", ".spec.suspend"), line).toBe(isSuspended);
  }
  const objects = () => field(shop, "cronjobs,networkpolicies", ".items[*].metadata.name");
  await schedule(shop, "web/tidy-");
  expect(await objects()).toBe("web-networks");
  await shop.mustRun("rollback shop");
  expect(await objects()).toBe("web-tidy web-networks web-schedules");
  await shop.mustRun("compose down");
  expect(await objects()).toBe("");
});

scenario("a scheduled command has the image and variables of the current release", async (shop, cluster) => {
  const runs: string[] = [];
  cluster.onStart(({ environment }) => void runs.push(`${environment.LEVEL} ${environment.WORD}`));
  const nextRun = async () => {
    runs.length = 0;
    await cluster.sleep(65_000);
    return runs.at(-1);
  };
  const web = { build: ".", restart: "always", environment: { WORD: "$WORD" } };
  const files = (level: number) => ({ ...dockerfile(level), ...composeFile({ web }) });
  await prepare(cluster, files(1));
  await shop.mustRun("deploy -e WORD=first");
  await schedule(shop, `web/tidy=* * * * * ${exitsWith(0)}`);
  await cluster.writeProjectFiles(projectDir, files(2));
  await shop.mustRun("deploy -e WORD=second");
  expect(await nextRun()).toBe("2 second");
  await shop.mustRun("rollback shop");
  expect(await nextRun()).toBe("1 first");
  await shop.mustRun("deploy --name shop --saved-files -e WORD=third");
  expect(await nextRun()).toBe("1 third");
});

scenario("a failed scheduled command sends an alert, which a good run resolves", async (shop, cluster) => {
  const reports = await Reports.subscribe(shop);
  await prepare(cluster);
  await schedule(shop, `tidy=*/3 * * * * ${exitsWith(3)}`);
  await cluster.sleep(10 * 60_000);
  expect(reports.alerts).toMatchObject([{ status: "firing", finding: expect.stringContaining("web-tidy") }]);
  await schedule(shop, `tidy=*/3 * * * * ${exitsWith(0)}`);
  await cluster.sleep(6 * 60_000);
  expect(reports.alerts.map(({ status }) => status)).toEqual(["firing", "resolved"]);
});

scenario("an invalid schedule changes nothing, and is not kept for the next deploy", async (shop, cluster) => {
  const withSchedule = (line: string) => composeFile(service("web", { "x-wherry-schedules": { tidy: line } }));
  await prepare(cluster, withSchedule("@daily tidy"));
  await shop.mustRun("deploy");
  const state = () => field(shop, "deployments,cronjobs,secrets", ".items[*].metadata.resourceVersion");
  const before = await state();
  for (const [value, cause] of [
    ["web/tidy=61 * * * * tidy", "invalid schedule"],
    ["web/tidy=0 0 31 2 * tidy", "would never run"],
    ["api/tidy=@daily tidy", "does not have"],
  ] as const)
    expect((await cluster.wherry(projectDir, ["deploy", "--schedule", value], 600_000)).stderr).toContain(cause);
  await cluster.writeProjectFiles(projectDir, withSchedule("often"));
  expect(await failureOf(shop, "deploy")).toContain("fewer than five fields");
  expect(await state()).toBe(before);
  await cluster.writeProjectFiles(projectDir, withSchedule("@daily tidy"));
  expect(await shop.mustRun("deploy")).toContain("up to date");
});

scenario("nothing that a Git source's settings add counts as drift", async (shop, cluster) => {
  await prepare(cluster);
  const repository = await cluster.push("shop", dockerfile());
  const flags = `--with postgres --volume media:/media --release-command ${exitsWith(0)} --host shop.test --no-probe`;
  await shop.mustRun(`source add ${repository} ${flags} --tls internal`);
  expect(await field(shop, "deployment/postgres", "..args")).toContain("archive_mode=on");
  const source = async () => JSON.parse(await shop.mustRun("source show shop -o json"));
  expect(await source()).toMatchObject({ state: "Synced", status: { drift: [] } });

  await shop.mustRun(`patch deployment/postgres -n shop --type=json -p ${settingArgs("postgres")}`);
  await cluster.sleep(120_000);
  expect((await source()).status.drift).toMatchObject([{ object: { name: "postgres" } }]);
});

scenario("a sync fails for a broken commit, although another service has drifted", async (shop, cluster) => {
  const push = (fields = {}) =>
    cluster.push("shop", composeFile(service("web", fields), service("worker", { command: undefined })));
  await shop.mustRun(`source add ${await push()}`);
  await shop.mustRun(`patch deployment/worker -n shop --type=json -p ${settingArgs("sim", "sleep", "86400000")}`);
  await cluster.sleep(120_000);
  expect(await shop.mustRun("source sync shop")).toContain("was set in the cluster");
  await push({ command: "sim exit 3" });
  expect(await failureOf(shop, "source sync shop")).toContain("exit code 3");
});

scenario("the volume that a deploy advises for a release command is accepted, with its data", async (shop, cluster) => {
  await prepare(cluster, { Dockerfile: `${dockerfile().Dockerfile}\nVOLUME /data` });
  expect(await shop.mustRun(`deploy --release-command ${exitsWith(0)}`)).toContain("add --volume /data");
  await (await cluster.containers("shop"))[0]?.write("/data/rows", "orders");
  await shop.mustRun("deploy --volume /data");
  expect(await (await cluster.containers("shop"))[0]?.read("/data/rows")).toBe("orders");
});
