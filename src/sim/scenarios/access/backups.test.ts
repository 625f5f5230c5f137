// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are Compose variables
/** Tests that the role `deploy` cannot change what is backed up, by any route. */
import { expect } from "bun:test";
import { deployPath } from "../../../apps/deploy/protocol/protocol.ts";
import type { SimCluster } from "../../workloads/deploys/sim_cluster.ts";
import { type Shop, scenario, service } from "../shop.test_support.ts";
import { Job } from "./people.test_support.ts";

const dump = "wherry.io/backup-dump-command";
const exclude = "wherry.io/backup-exclude";
const advice = "ask the app's owner";

const files = (level: number, web: object = {}, ...others: object[]) => {
  const environment = { PROJECT: "shop", SERVICE: "web", LEVEL: `${level}` };
  const services = Object.assign(service("web", { environment, volumes: ["files:/files"], ...web }), ...others);
  return { "compose.yaml": JSON.stringify({ name: "shop", services, volumes: { files: {}, pg: {} } }) };
};
const dockerfile = (level: number) => ({
  Dockerfile: `FROM base\nENV PROJECT=shop SERVICE=web LEVEL=${level}\nEXPOSE 80`,
});
const database = (name: string, fields: object = {}) => ({
  [name]: { image: "postgres:15", restart: "always", volumes: ["pg:/var/lib/postgresql/data"], ...fields },
});
const field = (shop: Shop, object: string, path: string) => shop.mustRun(`get ${object} -n shop -o jsonpath={${path}}`);
const versions = (shop: Shop) => field(shop, "deployments,secrets,configmaps,pvc", "..resourceVersion");

/** Only a deploy on the server mounts its directories. */
async function deployOnServer(cluster: SimCluster, project: Record<string, string>, flags = "") {
  const checkout = { host: "node", project: "shop" } as const;
  await cluster.writeProjectFiles(checkout, project);
  const { code, stdout, stderr } = await cluster.wherry(checkout, `deploy --wait ${flags}`.trim().split(" "), 600_000);
  expect(code, stderr).toBe(0);
  return stdout + stderr;
}

async function start(shop: Shop, cluster: SimCluster, first: Record<string, string>, flags = "") {
  cluster.node.docker.addRegistryImage("postgres:15");
  cluster.node.docker.programs.set("pg_isready", () => ["sim", "exit", "0"]);
  await deployOnServer(cluster, first, flags);
  const job = await Job.invite(shop, "agent --app shop --role deploy --force");
  await job.checkOut(first);
  return job;
}

scenario("`deploy` cannot turn continuous backups off, and an admin can", async (shop, cluster) => {
  const job = await start(shop, cluster, dockerfile(1), "--with postgres:15");
  await job.checkOut(dockerfile(2));
  const before = await versions(shop);
  const off = Buffer.from('{"variables":{},"directories":[],"continuousBackup":"off"}').toString("base64");
  const args = '"path":"/spec/template/spec/containers/0/args';
  for (const line of [
    "deploy --no-continuous-backup",
    "annotate deployment postgres wherry.io/continuous-backup-",
    "label deployment postgres compose.wherry.io/project-",
    `patch deployment postgres --type json -p [{"op":"remove",${args}"}]`,
    `patch deployment postgres --type json -p [{"op":"add",${args}/-","value":"--archive-mode=off"}]`,
    `patch secret wherry-settings-shop -p {"data":{"settings.json":"${off}"}}`,
  ])
    expect(await job.mustFail(line)).toContain("turn off the continuous backups of postgres. Keep the present");
  const texts = Object.entries(dockerfile(2)).map(([path, text]) => ({ path, text }));
  const body = {
    files: texts,
    namespace: "shop",
    name: "shop",
    databases: { postgres: "15" },
    continuousBackup: "off",
  };
  expect((await job.send({ method: "POST", path: `${deployPath}/apply`, body })).text).toContain(advice);
  expect(await versions(shop)).toBe(before);

  await job.mustRun("deploy");
  await job.mustRun("remove shop --yes");
  expect(await job.mustFail("deploy --with postgres:15 --no-continuous-backup")).toContain(advice);
  await job.mustRun("deploy --with postgres:15");
  const admin = await Job.invite(shop, "ada --role admin");
  await admin.checkOut(dockerfile(2));
  await admin.mustRun("deploy --name shop --no-continuous-backup");
  await job.mustRun("remove shop --yes");
  await job.mustRun("deploy --with postgres:15");
  expect(await field(shop, "deployment/postgres", "..args")).not.toContain("archive_mode");
});

scenario(
  "a database keeps its continuous backups under another name, but a new one needs none",
  async (shop, cluster) => {
    const job = await start(shop, cluster, files(1, {}, database("db")), "--continuous-backup");
    await job.checkOut(files(1, {}, database("pg")));
    await job.mustRun("remove shop --yes");
    expect(await job.mustFail("deploy --no-continuous-backup")).toContain("continuous backups of pg");
    await job.mustRun("delete pvc pg");
    await job.checkOut(files(1, {}, database("db")));
    await job.mustRun("deploy --no-continuous-backup");
  },
);

scenario("`deploy` sets exclusions only on a new volume", async (shop, cluster) => {
  const job = await start(shop, cluster, files(1));
  await shop.mustRun(`annotate pvc files -n shop ${exclude}=/cache,*.log`);
  for (const change of ["wherry.io/backup=false", "wherry.io/backup=no", `${exclude}=/cache,*.log,/uploads`])
    expect(await job.mustFail(`annotate --overwrite pvc files ${change}`)).toContain("the volume files out of backups");
  expect(await job.mustFail(`annotate --overwrite pvc files ${exclude}=/cache`)).toContain('is "/cache,*.log"');
  await job.mustRun(`annotate --overwrite pvc files ${exclude}=*.log,/cache`);
  const claim = {
    apiVersion: "v1",
    kind: "PersistentVolumeClaim",
    metadata: { name: "scratch", annotations: { "wherry.io/backup": "false" } },
    spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } },
  };
  const created = await job.send({
    method: "POST",
    path: "/api/v1/namespaces/shop/persistentvolumeclaims",
    body: claim,
  });
  expect(created.status).toBe(201);
});

scenario("`deploy` cannot exclude a directory of the server, even after unmounting it", async (shop, cluster) => {
  const mounting = (labels: object) => files(1, { volumes: ["files:/files", "./media:/media"], labels });
  const job = await start(shop, cluster, mounting({ [exclude]: "*.tmp" }));
  const skipping = mounting({ "wherry.io/backup-skip-mounts": "/media" });
  for (const refused of [skipping, mounting({ [exclude]: "*.tmp,*.jpg" })]) {
    await job.checkOut(refused);
    expect(await job.mustFail("deploy")).toContain("/srv/shop/media out of backups");
  }
  const pod = await field(shop, "pods", ".items[0].metadata.name");
  expect(await job.mustFail(`annotate --overwrite pod ${pod} ${exclude}=*.jpg`)).toContain(advice);
  await job.mustRun("remove shop --yes");
  expect(await job.mustFail("deploy")).toContain(advice);
  await job.checkOut(mounting({ [exclude]: "*.tmp" }));
  await job.mustRun("deploy");
  const { template } = JSON.parse(await job.mustRun("get deployment web -o json")).spec;
  const path = "/spec/template/spec/containers/0/volumeMounts";
  await job.mustRun(`patch deployment web --type json -p [{"op":"remove","path":"${path}"}]`);
  await cluster.sleep(60_000);
  template.metadata.annotations[exclude] = "*.jpg";
  const request = { path: "/apis/apps/v1/namespaces/shop/deployments/web", body: { spec: { template } } };
  expect((await job.send({ method: "PATCH", ...request })).text).toContain(advice);
});

scenario("the rollbacks of `deploy` keep the present backup settings, and say so", async (shop, cluster) => {
  const volumes = ["files:/files", "./media:/media"];
  const job = await start(shop, cluster, files(1, { volumes, labels: { [exclude]: "*.jpg" } }));
  const labels = { [dump]: "dump" };
  await deployOnServer(cluster, files(2, { volumes, labels }));
  const annotations = () => field(shop, "deployment/web", ".spec.template.metadata.annotations");
  await job.checkOut(files(3, { volumes }));
  expect(await job.mustFail("deploy")).toContain(`change or remove ${dump} of web`);
  expect(await job.mustRun("rollback shop")).toContain("web keeps its present backup settings");
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
  const expectKept = async () => {
    const { [dump]: command, [exclude]: patterns } = JSON.parse(await annotations());
    expect([command, patterns]).toEqual(["dump", undefined]);
  };
  await expectKept();

  await job.mustRun("env shop A=1");
  expect(await deployOnServer(cluster, {}, "--name shop --saved-files")).toContain(
    "web keeps its present backup settings",
  );
  await job.mustRun("remove shop --yes");
  await job.mustRun("deploy --name shop --saved-files");
  await expectKept();

  await job.mustRun("remove shop --yes");
  await job.mustRun("rollback shop 1");
  await expectKept();

  // An edit of the saved files, as in the console, is meant as it is written.
  const text = files(1, { volumes, labels: { [dump]: "edited" } })["compose.yaml"];
  const app = { name: "shop", namespace: "shop" };
  const body = { ...app, saved: app, files: [{ path: "compose.yaml", text }] };
  expect((await job.send({ method: "POST", path: `${deployPath}/apply`, body })).text).toContain(advice);

  await shop.mustRun("rollback shop 1");
  expect(await annotations()).toContain(exclude);
  expect(await deployOnServer(cluster, {}, "--name shop --saved-files")).not.toContain("keeps its present");
});

scenario("`deploy` cannot make a change that would keep the owner's files from passing", async (shop, cluster) => {
  const mounting = (labels: object, mode = "") =>
    files(1, { volumes: ["files:/files", `./media:/media${mode}`], labels });
  const labels = { [exclude]: "*.tmp" };
  const job = await start(shop, cluster, mounting(labels));
  for (const [refused, text] of [
    [mounting({}), `back up more of /srv/shop/media (now ${exclude} is "*.tmp")`],
    [mounting({ ...labels, "wherry.io/backup-pre-command": "snyc" }), "add wherry.io/backup-pre-command to web"],
  ] as const) {
    await job.checkOut(refused);
    expect(await job.mustFail("deploy")).toContain(text);
  }
  await job.checkOut(mounting(labels));
  await job.mustRun("deploy");
});

scenario("a directory that `deploy` makes read-only stays in the backups", async (shop, cluster) => {
  const request = "wherry.io/backup-mounts";
  const mounting = (mode: string, labels = {}) => files(1, { volumes: [`./media:/media${mode}`], labels });
  await cluster.writeProjectFiles({ host: "node", project: "shop" }, { "media/photo": "x".repeat(2 ** 21) });
  await deployOnServer(cluster, mounting(":ro"));
  const job = await start(shop, cluster, mounting(""));
  await job.checkOut(mounting(":ro"));
  expect(await job.mustFail("deploy")).toContain(`if ${request} names it`);
  expect(await job.mustRun("rollback shop")).not.toContain("is not rolled back");
  expect(await field(shop, "deployment/web", ".spec.template.metadata.annotations")).toContain(request);
  await job.checkOut(mounting(":ro", { [request]: "/media" }));
  await job.mustRun("deploy");
});

scenario(
  "a renamed service keeps its dump command, and one that shares its volume needs none",
  async (shop, cluster) => {
    const labels = { [dump]: "dump" };
    const job = await start(shop, cluster, files(1, {}, database("old")));
    await deployOnServer(cluster, files(1, {}, database("db", { labels })), "--remove-orphans");
    const before = await versions(shop);
    await job.checkOut(files(1, {}, database("pg")));
    for (const line of ["deploy --remove-orphans", "rollback shop --remove-orphans"])
      expect(await job.mustFail(line)).toContain(`${dump} of db (to see it, run: wherry get deployment db -o yaml)`);
    expect(await versions(shop)).toBe(before);
    const worker = service("worker", { command: "sim serve 81", volumes: ["pg:/pg"] });
    await job.checkOut(files(1, {}, database("pg", { labels }), worker));
    await job.mustRun("deploy --remove-orphans --dry-run");
  },
);

scenario("`deploy` removes the last database, and its continuous backups return with it", async (shop, cluster) => {
  const job = await start(shop, cluster, dockerfile(1), "--with postgres:15 --continuous-backup");
  expect((await job.mustFail("deploy --no-continuous-backup")).split(advice)).toHaveLength(2);
  await job.mustRun("deploy --with postgres- --allow data:postgres --remove-orphans");
  expect(await job.mustFail("deploy --no-continuous-backup")).toContain(advice);
  await job.mustRun("deploy");
  await job.mustRun("deploy --with postgres:15");
  expect(await field(shop, "deployment/postgres", "..args")).toContain("archive_mode=on");
});

scenario("a rollback by `deploy` leaves a database whose earlier version cannot archive", async (shop, cluster) => {
  const minimal = database("db", { command: "postgres -c wal_level=minimal" });
  const job = await start(shop, cluster, files(1, {}, minimal));
  // The simulated database cannot be asked for its settings, so it must not be running.
  await shop.mustRun("remove shop/db --yes");
  await deployOnServer(cluster, files(2, {}, database("db")), "--continuous-backup");
  expect(await job.mustRun("rollback shop")).toContain("db is not rolled back");
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
  expect(await field(shop, "deployment/db", "..args")).toContain("archive_mode=on");
});

scenario("`deploy` cannot change what is backed up through a Git source's settings", async (shop, cluster) => {
  cluster.node.docker.addRegistryImage("postgres:15");
  const url = await cluster.push(
    "shop",
    files(1, { labels: { [dump]: "dump ${TABLES:-all}", a: "${A:-}" } }, database("db")),
  );
  await shop.mustRun(`source add ${url} --continuous-backup`);
  const job = await Job.invite(shop, "agent --app shop --role deploy");
  const body = { keepUser: true, continuousBackup: "off" };
  const { status, text } = await job.send({ method: "PATCH", path: "/wherry/v1/sources/shop", body });
  expect([status, text]).toEqual([403, expect.stringContaining("continuous backups of db")]);
  expect(await job.mustFail("env shop TABLES=none")).toContain(advice);
  await job.mustRun("env shop A=1");
});
