/** Tests `wherry deploy --pull` and `--auto-update`. */

import { expect, spyOn, test } from "bun:test";
import { deployPath } from "../../../apps/deploy/protocol/protocol.ts";
import { parseReleases } from "../../../apps/model/releases/release.ts";
import { sleep } from "../../../env/clock.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { updatesOf } from "../../../wherry_api/deploy/updates.ts";
import { runWherry } from "../../command_line.ts";
import { SimPodFiles } from "../../devices/host.ts";
import { startThreeServers } from "../../fleet.ts";
import { loadLazyModules } from "../../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import { simulate } from "../../simulation.ts";
import { composeFile, image, projectDir, type Shop, savedRequest, scenario, service } from "../shop.test_support.ts";

const webImage = "registry.example.com/web:1";
const services = {
  ...service("db", { volumes: ["data:/data"], command: "sim print opening-the-data listen 0.0.0.0:5432 200" }),
  ...service("web", { image: webImage, depends_on: ["db"] }),
};
const files = { "compose.yaml": JSON.stringify({ name: "shop", services, volumes: { data: {} } }) };

function publish({ cluster: { node } }: Shop, versions: { readonly db?: number; readonly web?: number }): void {
  node.docker.addRegistryImage(webImage);
  if (versions.db) node.docker.movedTags.set(image, `sha256:${`${versions.db}d`.repeat(32)}`);
  if (versions.web) node.docker.movedTags.set(webImage, `sha256:${`${versions.web}e`.repeat(32)}`);
}

const versionOf = ({ cluster }: Shop, id: string) => cluster.node.docker.containers.get(id)?.config.imageId?.[7];

/** What runs, in production and in any fork. */
async function running(shop: Shop): Promise<string> {
  const containers = await shop.cluster.containers("shop");
  return containers
    .map(({ id, environment }) => `${environment.SERVICE} ${versionOf(shop, id)}`)
    .sort()
    .join(", ");
}

async function install(shop: Shop): Promise<void> {
  publish(shop, { db: 1, web: 1 });
  await shop.cluster.writeProjectFiles(projectDir, files);
  await shop.mustRun("backup schedule @yearly --to /mnt/backups");
  await shop.mustRun("deploy --auto-update @daily");
  await shop.cluster.writeProjectFiles(projectDir, { "notes.txt": "" });
}

const clientOf = ({ cluster }: Shop) => cluster.node.server.client;
const entryOf = async (shop: Shop) => updatesOf(await clientOf(shop).get(namespaceKind, { name: "shop" }))[0];

async function newestRelease(shop: Shop) {
  const { data } = await clientOf(shop).get(configMapKind, { namespace: "shop", name: "wherry-project.shop" });
  return parseReleases(data?.["releases.json"])[0];
}

async function until({ cluster }: Shop, condition: () => Promise<unknown>, stepMs = 2000): Promise<void> {
  for (const endMs = cluster.nowMs() + 900_000; !(await condition()); await cluster.sleep(stepMs))
    if (cluster.nowMs() > endMs) throw new Error(`timed out: ${condition}`);
}

/** Lets the next day's check run, and returns the status after it. */
async function nextCheck(shop: Shop, meanwhile?: () => Promise<void>): Promise<string> {
  const before = (await entryOf(shop))?.dueAfter;
  shop.cluster.clock.jumpWallClock(86_400_000);
  await meanwhile?.();
  await until(shop, async () => (await entryOf(shop))?.dueAfter !== before);
  return (await shop.run("status")).stdout;
}

/** Makes that version of the service crash, in the namespaces that match. */
function crash(shop: Shop, name: string, version: number, namespaces = /shop/): void {
  const { cluster } = shop;
  const { docker } = cluster.node;
  cluster.onStart(({ id, environment }) => {
    const isThere = namespaces.test(docker.containers.get(id)?.config.pod.namespace ?? "");
    if (isThere && environment.SERVICE === name && versionOf(shop, id) === `${version}`)
      void cluster.sleep(200).then(() => docker.kill(id, 1));
  });
}

const backupsOf = async ({ cluster }: Shop) => [...(await cluster.node.hostDisk.list("/mnt/backups"))];

scenario("a bad image is tried once, and the other services are still updated", async (shop) => {
  await install(shop);
  const containers = await shop.containerIds();
  expect(await nextCheck(shop)).toMatch(/Updates: +shop \("@daily"\): checked \w+ ago, never updated\n/);
  expect((await backupsOf(shop)).join()).not.toContain("rehearsal");
  publish(shop, { db: 2 });
  crash(shop, "db", 2);
  const failure = /failed its rehearsal, so production was not changed.*opening-the-data/;
  expect(await nextCheck(shop)).toMatch(failure);
  expect([await shop.containerIds(), await shop.releaseOutcomes()]).toEqual([containers, ["1 deployed"]]);
  publish(shop, { web: 2 });
  expect(await nextCheck(shop)).toMatch(failure);
  expect(await running(shop)).toBe("db 1, web 2");
  expect(await newestRelease(shop)).toMatchObject({ via: "auto-update", user: "system:wherry:auto-update:shop" });
  await shop.mustRun("rollback shop");
  expect(await nextCheck(shop)).toMatch(failure);
  expect(await running(shop)).toBe("db 1, web 1");
  expect(await shop.mustRun("get rolebindings -n shop")).not.toContain("auto-update");
});

scenario(
  "another major version of PostgreSQL is held back, and the other services are updated (slow)",
  async (shop) => {
    const { docker } = shop.cluster.node;
    const publishPostgres = (digit: number, major: number) => {
      const id = `sha256:${`${digit}c`.repeat(32)}`;
      docker.movedTags.set("postgres:latest", id);
      docker.postgresImages.set(id, { major, distribution: "trixie" });
    };
    docker.addRegistryImage("postgres:latest");
    publishPostgres(1, 16);
    publish(shop, { web: 1 });
    const db = service("db", { image: "postgres:latest", volumes: ["data:/var/lib/postgresql/data"] });
    const text = JSON.stringify({ name: "shop", services: { ...services, ...db }, volumes: { data: {} } });
    await shop.cluster.writeProjectFiles(projectDir, { "compose.yaml": text });
    await shop.mustRun("backup schedule @yearly --to /mnt/backups");
    await shop.mustRun("deploy --auto-update @daily");
    expect(await shop.mustRun("get pods -n shop -o yaml")).toContain("wherry.io/PostgresImages");
    publishPostgres(2, 17);
    expect(await nextCheck(shop)).toContain("postgres:latest is now PostgreSQL 17");
    publish(shop, { web: 2 });
    expect(await nextCheck(shop)).toContain("use postgres:16-trixie");
    expect(await running(shop)).toBe("db 1, web 2");
    expect((await shop.run("deploy --pull")).stderr).toContain("--allow data:db:version");
  },
);

scenario(
  "the flags of a failed rehearsal wait for the corrected deploy, and no update uses them (slow)",
  async (shop) => {
    await install(shop);
    const broken = { ...services, ...service("web", { image: webImage, command: "sim exit 1" }) };
    const text = JSON.stringify({ name: "shop", services: broken, volumes: { data: {} } });
    await shop.cluster.writeProjectFiles(projectDir, { "compose.yaml": text });
    expect((await shop.run("deploy --rehearse -e BUCKET=invoices")).stderr).toContain(
      "the rehearsal of shop has failed",
    );
    publish(shop, { web: 2 });
    await nextCheck(shop);
    expect([await running(shop), (await savedRequest(shop.cluster)).variables]).toEqual(["db 1, web 2", {}]);
    await shop.cluster.writeProjectFiles(projectDir, files);
    expect(await shop.mustRun("deploy")).toContain("whose rehearsal failed: the variable BUCKET");
    expect((await savedRequest(shop.cluster)).variables).toEqual({ BUCKET: "invoices" });
  },
);

scenario("an app is updated although its first deploy ended before its images were recorded", async (shop) => {
  publish(shop, { web: 1 });
  const web = service("web", { image: webImage, command: "sim listen 0.0.0.0:80 200", expose: [80] });
  await shop.cluster.writeProjectFiles(projectDir, composeFile(web));
  await shop.mustRun("deploy --host shop.test --auto-update @daily");
  const ref = { namespace: "shop", name: "wherry-project.shop" };
  const record = await clientOf(shop).get(configMapKind, ref);
  const releases = JSON.parse(record.data?.["releases.json"] ?? "", (key, value) =>
    key === "exact" ? undefined : value,
  );
  const data = { "releases.json": JSON.stringify(releases) };
  await clientOf(shop).patch(configMapKind, ref, "application/merge-patch+json", { data });
  expect(await nextCheck(shop)).toContain("never updated\n");
  publish(shop, { web: 2 });
  expect(await nextCheck(shop)).toMatch(/updated \w+ ago\n/);
  expect(await running(shop)).toBe("web 2");
});

scenario(
  "a rejected image is rehearsed again by a deploy, and after a change of the egress (slow)",
  async (shop, cluster) => {
    await install(shop);
    publish(shop, { db: 2 });
    crash(shop, "db", 2);
    expect(await nextCheck(shop)).toContain("--allow-egress HOST");
    await shop.mustRun("deploy --name shop --allow-egress example.com");
    expect(await entryOf(shop)).not.toContainAnyKeys(["tried", "failure"]);
    expect((await shop.run("deploy --name shop --pull")).stderr).toContain("the rehearsal of shop has failed");
    await cluster.writeProjectFiles(projectDir, files);
    cluster.node.docker.addImage(image, { id: `sha256:${"3d".repeat(32)}` });
    crash(shop, "db", 3);
    expect((await shop.run("deploy")).stderr).toContain("the rehearsal of shop has failed");
    expect(await running(shop)).toBe("db 1, web 1");
  },
);

scenario("a check names a pushed image, and leaves a plain pod its tag (slow)", async (shop, { node: { docker } }) => {
  await install(shop);
  await shop.mustRun(`run plain -n default --image ${webImage}`);
  docker.addImage(image, { id: `sha256:${"3d".repeat(32)}` });
  await shop.mustRun("deploy --name shop --skip-rehearsal");
  const tagged = docker.image(webImage)?.id;
  publish(shop, { web: 2 });
  crash(shop, "web", 2, /rehearsal/);
  const status = await nextCheck(shop);
  expect(status).toContain(`not pulled from a registry, and therefore not updated: ${image}\n`);
  expect(status).toContain("failed its rehearsal");
  const output = await shop.run("deploy --name shop --pull --skip-rehearsal");
  expect(output.stderr).toContain(`no registry was asked for a newer ${image}`);
  await shop.mustRun("deploy --name shop --saved-files");
  expect([await running(shop), docker.image(webImage)?.id]).toEqual(["db 3, web 2", tagged]);
  expect((await shop.run("status")).stdout).not.toContain("failed");
});

scenario("a service is not updated if the backup lacks its data", async (shop) => {
  await install(shop);
  await shop.mustRun("annotate pvc --all -n shop wherry.io/backup=false");
  publish(shop, { web: 2 });
  await nextCheck(shop);
  publish(shop, { db: 2 });
  expect(await nextCheck(shop)).toMatch(/was skipped: .*the backup lacks the volume/);
  expect(await running(shop)).toBe("db 1, web 2");
  expect(await shop.mustRun("deploy --name shop --pull --allow data:no-undo")).not.toContain("--with-data");
  expect((await shop.run("deploy --name shop --auto-update @hourly")).stderr).toContain(
    "leave out the volume shop/data",
  );
  await shop.mustRun("deploy --name shop --auto-update @daily --allow data:no-undo");
  publish(shop, { db: 3 });
  await nextCheck(shop);
  expect(await running(shop)).toBe("db 3, web 2");
});

scenario(
  "a schedule that can never update anything is refused, and an existing one stays (slow)",
  async (shop, cluster) => {
    await shop.mustRun("backup schedule @yearly --to /mnt/backups");
    const onNode = { ...projectDir, host: "node" } as const;
    const deploy = async (flags: string, expected: number) => {
      const { code, stderr } = await cluster.wherry(onNode, `deploy${flags}`.split(" "), 600_000);
      expect(code, stderr).toBe(expected);
      return stderr;
    };
    const media = (mount: string) => ({ volumes: [mount], labels: { "wherry.io/backup-skip-mounts": "/media" } });
    const write = (fields: object) =>
      cluster.writeProjectFiles(onNode, { ...composeFile(service("web", fields)), Dockerfile: `FROM ${image}` });
    for (const [fields, cause] of [
      [{ image: undefined, build: "." }, "is built"],
      [{ image: `${webImage}@sha256:${"1e".repeat(32)}` }, "is named by its digest"],
      [{ pull_policy: "never" }, "pull_policy: never"],
      [media("/mnt/media:/media"), "leave out the bind mount /mnt/media"],
    ] as const) {
      await write(fields);
      expect(await deploy(" --auto-update @daily", 1)).toMatch(RegExp(`nothing was changed.*${cause}`));
    }
    expect(await shop.containerIds()).toEqual([]);
    await deploy("", 0);
    expect(await deploy(" --name shop --saved-files --auto-update @daily", 1)).toContain("data:no-undo");
    const request = { ...(await savedRequest(cluster)), autoUpdate: "@daily" };
    expect(JSON.stringify(await cluster.post(`${deployPath}/preview`, request))).toContain("data:no-undo");
    cluster.node.docker.addRegistryImage(`${webImage}.2.3`);
    await write({ ...media("/mnt/media:/media:ro"), image: `${webImage}.2.3` });
    const fixed = `fixed to one version, so newer ones are not found: ${webImage}.2.3`;
    expect(await deploy(" --auto-update @daily", 0)).toContain(fixed);
    expect((await shop.run("status")).stdout).toContain(fixed);
    await write({ ...media("/mnt/media:/media"), image: `${webImage}.2.3` });
    await deploy(" --auto-update @daily", 0);
  },
);

/** Writes the files with another tag of web, whose image has that number as its version. */
async function editTag({ cluster }: Shop, version: number, fields: object = {}): Promise<void> {
  const tag = webImage.replace(/1$/, `${version}`);
  cluster.node.docker.addRegistryImage(tag);
  cluster.node.docker.movedTags.set(tag, `sha256:${`${version}e`.repeat(32)}`);
  const web = service("web", { image: tag, depends_on: ["db"], ...fields });
  const text = JSON.stringify({ name: "shop", services: { ...services, ...web }, volumes: { data: {} } });
  await cluster.writeProjectFiles(projectDir, { "compose.yaml": text });
}

scenario("an edited tag is rehearsed, but neither another change nor a rollback is (slow)", async (shop) => {
  await install(shop);
  await editTag(shop, 2);
  crash(shop, "web", 2);
  const containers = await shop.containerIds();
  expect((await shop.run("deploy")).stderr).toContain("the rehearsal of shop has failed");
  expect(await shop.containerIds()).toEqual(containers);
  await editTag(shop, 3);
  expect(await shop.mustRun("deploy")).toMatch(/The rehearsal has passed.*--with-data/);
  await editTag(shop, 3, { hostname: "other" });
  expect(await shop.mustRun("deploy")).not.toMatch(/rehears/i);
  const { docker } = shop.cluster.node;
  const pull = spyOn(docker, "pull").mockImplementation(() => {
    throw new Error("manifest unknown");
  });
  expect(docker.removeImage(`sha256:${"1e".repeat(32)}`)).toBe(true);
  expect((await shop.run("rollback shop 1 --with-data")).stderr).toContain("manifest unknown");
  expect(await running(shop)).toBe("db 1, web 3");
  pull.mockRestore();
  publish(shop, { web: 1 });
  expect(await shop.mustRun("rollback shop 1")).not.toMatch(/Rehearsing/);
  expect(await running(shop)).toBe("db 1, web 1");
});

scenario("an edited tag that cannot be rehearsed is deployed, with the reason (slow)", async (shop) => {
  await install(shop);
  const deploy = async (version: number, flags = "") => {
    await editTag(shop, version);
    const output = await shop.mustRun(`deploy${flags}`);
    expect(await running(shop)).toBe(`db 1, web ${version}`);
    return output;
  };
  await shop.mustRun("create rolebinding editor -n shop --clusterrole edit --user editor");
  expect(await deploy(2, " -n shop --as editor")).toContain("untried, because only administrators");
  crash(shop, "web", 2, /rehearsal/);
  expect(await deploy(3)).toMatch(/untried, because .* its running version fails in a copy too/);
  await editTag(shop, 5);
  crash(shop, "web", 5, /^shop$/);
  await shop.run("deploy --skip-rehearsal --no-auto-rollback");
  expect(await deploy(6)).not.toContain("Rehearsing");
  await shop.mustRun("backup schedule --off");
  expect(await deploy(4)).toMatch(/untried, because .* no backup destination/);
});

scenario("an edited tag is not deployed untried because the server has restarted", async (shop, cluster) => {
  await install(shop);
  await editTag(shop, 2);
  const deploying = shop.run("deploy");
  while (!(await shop.mustRun("get namespaces")).includes("rehearsal")) await cluster.sleep(100);
  await cluster.restartServer();
  const { code, stderr } = await deploying;
  expect(stderr).not.toContain("untried");
  expect([code, await running(shop)]).toEqual([1, "db 1, web 1"]);
});

scenario("a rehearsal runs the app's data check, and admits what the copy could reach", async (shop, cluster) => {
  await install(shop);
  const checkedIn: string[] = [];
  cluster.node.docker.programs.set("check", ({ pod, imageId }) => {
    checkedIn.push(pod.namespace);
    return ["sim", "print", "no-orders", "exit", imageId?.[7] === "1" ? "0" : "7"];
  });
  const listens = { command: "sim listen 0.0.0.0:80 200", expose: [80] };
  const checked = { ...listens, labels: { "wherry.io/drill-command": '["check"]' } };
  await editTag(shop, 1, checked);
  await shop.mustRun("deploy --host web:80=shop.test --allow-egress example.com");
  publish(shop, { web: 2 });
  const status = await nextCheck(shop);
  await editTag(shop, 3, checked);
  for (const text of [status, (await shop.run("deploy")).stderr]) {
    expect(text).toMatch(/the check command of web failed with exit code 7[\s\S]*no-orders/);
    expect(text).toMatch(/could reach example.com, and may have changed data there[\s\S]*never for a database/);
    expect(text).not.toMatch(/was not changed|nothing was changed/);
  }
  expect(await running(shop)).toBe("db 1, web 1");
  expect(checkedIn).toEqual(Array(4).fill(expect.stringContaining("-rehearsal-")));

  // A check that fails for the running version too says nothing about the new one.
  cluster.node.docker.programs.set("check", () => ["sim", "exit", "7"]);
  publish(shop, { web: 4 });
  expect(await nextCheck(shop)).toMatch(/was skipped.*running version fails in a copy too/);
  expect(await shop.mustRun("deploy --rehearse")).toMatch(/not judged.*exit code 7.*rehearsal has passed/s);
});

scenario("an update that fails in production never rolls data back, and gives the command", async (shop) => {
  await install(shop);
  publish(shop, { db: 2 });
  crash(shop, "db", 2, /^shop$/);
  expect(await nextCheck(shop)).toMatch(
    /Problem:.*was not rolled back.*\n +wherry rollback shop --with-data --undo \S+Z\n/,
  );
  expect(await nextCheck(shop)).not.toContain("was skipped");
  await shop.mustRun("rollback shop --with-data -n shop");
  expect(await nextCheck(shop)).not.toContain("was not rolled back");
  expect(await running(shop)).toBe("db 1, web 1");
});

scenario("an update undoes no manual change, and a registry raises an alert only if it stays down", async (shop) => {
  await install(shop);
  publish(shop, { web: 2 });
  await shop.mustRun("compose -p shop stop web");
  expect(await nextCheck(shop)).toContain("was skipped: it would undo a stop or a manual change of Deployment web");
  expect(await running(shop)).toBe("db 1");
  await shop.mustRun("compose -p shop start");
  await shop.mustRun("backup schedule --off");
  expect(await nextCheck(shop)).toMatch(/was skipped: .*no backup destination/);
  shop.cluster.node.docker.pull = () => {
    throw new Error("toomanyrequests");
  };
  expect(await nextCheck(shop)).not.toMatch(/could not be checked|was skipped/);
  expect(await nextCheck(shop)).toMatch(/Warning: +shop could not be checked .*toomanyrequests/);
  expect([await running(shop), await shop.releaseOutcomes()]).toEqual(["db 1, web 1", ["1 deployed"]]);
});

scenario("--pull needs no directory, and only an administrator sets a valid schedule", async (shop, cluster) => {
  await install(shop);
  expect(await shop.mustRun("deploy --name shop --pull")).toContain("shop is up to date");
  await shop.mustRun("create rolebinding editor -n shop --clusterrole edit --user editor");
  const asEditor = "deploy --name shop -n shop --as editor";
  publish(shop, { db: 2 });
  expect((await shop.run(`${asEditor} --pull`)).stderr).toContain("only administrators can rehearse");
  await shop.mustRun(`${asEditor} --pull --skip-rehearsal`);
  expect(await running(shop)).toBe("db 2, web 1");
  publish(shop, { web: 2 });
  await cluster.post(`${deployPath}/apply`, { ...(await savedRequest(cluster)), pull: true });
  await until(shop, async () => (await running(shop)) === "db 2, web 2");
  const refusal = async (line: string) => (await shop.run(line)).stderr;
  for (const flag of ["--no-auto-update", "--auto-update @hourly", "--allow-egress example.com"])
    expect(await refusal(`${asEditor} ${flag}`)).toContain("only administrators");
  await shop.mustRun("create clusterrole labeller --verb get,patch --resource namespaces");
  await shop.mustRun("create clusterrolebinding labeller --clusterrole labeller --user editor");
  expect(await refusal("annotate ns shop wherry.io/updates=[] --overwrite --as editor")).toContain("administrator");
  for (const schedule of ["nightly", "", "0\t0\t31\t2\t*"])
    expect(await refusal(`deploy --name shop --auto-update=${schedule}`)).toContain("is not a valid schedule");
  await shop.mustRun("deploy --name shop --no-auto-update");
  await shop.mustRun("backup schedule --off");
  expect(await refusal("deploy --name shop --auto-update @daily")).toContain("no backup destination");
  expect(await entryOf(shop)).toBeUndefined();
});

scenario(
  "an app from Git is updated without a build, and --pull refreshes its base images (slow)",
  async (shop, cluster) => {
    publish(shop, { db: 1, web: 1 });
    const built = { ...service("web", { image: webImage }), worker: { build: ".", restart: "always" } };
    const texts = { "compose.yaml": JSON.stringify({ name: "shop", services: built }), Dockerfile: `FROM ${image}` };
    const url = await cluster.push("shop", texts);
    const added = await shop.mustRun(`source add ${url} --auto-update @daily --allow data:no-undo`);
    expect(added).toMatch(/even if that cannot be undone.*cannot update worker/);
    publish(shop, { web: 2 });
    expect(await nextCheck(shop)).toMatch(/updated \w+ ago; built, and therefore not updated: worker/);
    expect([await running(shop), cluster.buildCount()]).toEqual(["web 2", 1]);
    expect(await shop.gitSource("shop")).toMatchObject({ state: "Synced" });
    publish(shop, { web: 3 });
    await cluster.writeProjectFiles(projectDir, { "notes.txt": "" });
    await shop.mustRun("deploy --name shop --pull");
    await until(shop, async () => (await running(shop)) === "web 3");
    expect(JSON.stringify(cluster.node.builder.builds.slice(1))).toContain('"pull":true');
  },
);

scenario("a schedule survives a failed first build, as the other flags do", async (shop, cluster) => {
  const built = composeFile({ ...service("web"), worker: { build: ".", restart: "always" } });
  await cluster.writeProjectFiles(projectDir, { ...built, Dockerfile: `FROM ${image}\nRUN exit 1` });
  expect((await shop.run("deploy --auto-update @daily")).stderr).toContain("cannot build");
  await cluster.writeProjectFiles(projectDir, { ...built, Dockerfile: `FROM ${image}` });
  await shop.mustRun("deploy");
  expect(await entryOf(shop)).toMatchObject({ schedule: "@daily" });
});

const hasFork = async (shop: Shop) => JSON.stringify(await clientOf(shop).list(namespaceKind)).includes("-rehearsal-");
const steps = {
  backup: hasFork,
  rehearsal: async (shop: Shop) => (await running(shop)).includes("db 2"),
  apply: async (shop: Shop) => (await newestRelease(shop))?.number === 2,
  trial: async (shop: Shop) => (await running(shop)) === "db 2, web 2" && (await newestRelease(shop))?.isSaved,
};

for (const [first, second] of [
  ["backup", "apply"],
  ["rehearsal", "trial"],
] as const)
  scenario(`a restart in the ${first} and a reboot in the ${second} leave one version`, async (shop, cluster) => {
    await install(shop);
    publish(shop, { db: 2, web: 2 });
    const status = await nextCheck(shop, async () => {
      await until(shop, () => steps[first](shop), 100);
      await cluster.restartServer();
      await until(shop, () => steps[second](shop), 100);
      cluster.node.cutPower();
      cluster.node.docker.restart();
      await cluster.start();
    });
    expect(status).toMatch(/updated \w+ ago\n/);
    expect([await running(shop), await hasFork(shop)]).toEqual(["db 2, web 2", false]);
    expect(await newestRelease(shop)).toMatchObject({ outcome: "deployed", backupOf: 1 });
  });

scenario("a restarted server rolls back an update that fails its trial", async (shop, cluster) => {
  await install(shop);
  publish(shop, { web: 2 });
  crash(shop, "web", 2, /^shop$/);
  const status = await nextCheck(shop, async () => {
    await until(shop, async () => (await newestRelease(shop))?.via === "auto-update");
    await cluster.restartServer();
    await until(shop, async () => (await newestRelease(shop))?.isAutomatic, 50);
    await cluster.restartServer();
  });
  expect(status).toContain("and the previous images run again");
  expect(await running(shop)).toBe("db 1, web 1");
});

test(
  "another server finishes the update of a leader that dies in the rehearsal",
  async () => {
    await loadLazyModules();
    await simulate(1, async (sim) => {
      const nodes = await startThreeServers(sim);
      const [leader, second] = nodes;
      if (!leader || !second) throw new Error("expected three nodes");
      const directory = { path: "/shop", files: new SimPodFiles() };
      const wherry = async (line: string) => (await runWherry(sim, second, line.split(" "), { directory })).stdout;
      const newImage = `sha256:${"2".repeat(64)}`;
      const containers = () =>
        nodes
          .flatMap(({ docker }) => [...docker.containers.values()])
          .flatMap(({ state, config }) => (state === "running" ? `${config.pod.namespace} ${config.imageId}` : []));
      const run = async () => {
        await directory.files.writeFile(
          "/shop/compose.yaml",
          Buffer.from(JSON.stringify({ services: service("web") })),
          0o644,
        );
        for (const { docker } of nodes) docker.addRegistryImage(image);
        await wherry("cordon n1");
        await wherry("deploy --auto-update @daily");
        for (const { docker } of nodes) docker.movedTags.set(image, newImage);
        await wherry("deploy --name shop --saved-files --auto-update *\t*\t*\t*\t*");
        while (!containers().join().includes(newImage)) await sleep(sim.clock, 500);
        leader.kill();
        while (!(await wherry("get namespace shop -o json")).includes("updatedAt")) await sleep(sim.clock, 20_000);
        expect(containers()).toEqual([`shop ${newImage}`]);
        expect(await wherry("get namespaces")).not.toContain("rehearsal");
      };
      await sim.clock.complete(run(), 900_000);
    });
  },
  simulationTimeoutMs,
);

for (const exitCode of [0, 1])
  scenario(`an update after a rollback runs no withdrawn release command (exit code ${exitCode})`, async (shop) => {
    const started: string[] = [];
    const deploy = async (name: string, code: number, flags: string) => {
      const labels = { "wherry.io/release-command": "true" };
      const migrate = service("migrate", { restart: "no", command: `sim exit ${code}`, labels, environment: { name } });
      const web = { ...services.web, depends_on: { migrate: { condition: "service_completed_successfully" } } };
      await shop.cluster.writeProjectFiles(projectDir, composeFile(migrate, { web }));
      await shop.run(`deploy ${flags}`);
    };
    publish(shop, { db: 1, web: 1 });
    await shop.mustRun("backup schedule @yearly --to /mnt/backups");
    await deploy("kept", 0, "--auto-update @daily --wait");
    await deploy("withdrawn", exitCode, "--no-auto-rollback");
    await shop.mustRun("rollback shop 1");
    await shop.cluster.sleep(100_000);
    shop.cluster.onStart(({ environment }) => void started.push(environment.name ?? ""));
    publish(shop, { web: 2 });
    expect(await nextCheck(shop)).not.toContain("was skipped");
    expect(await running(shop)).toBe("web 2");
    expect(started).not.toContain("withdrawn");
  });
