/** Tests that a service keeps its files through restarts, and that no command discards them unasked. */
import { expect } from "bun:test";
import { sqlite } from "../../../data/files/node/node.test_support.ts";
import { holdsPath } from "../../../wherry_api/networking/holds.ts";
import { SimLayers } from "../../devices/layers.ts";
import { Job } from "../access/people.test_support.ts";
import { composeFile, image, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

const deploy = `deploy --image ${image} --name shop -e PROJECT=shop -e SERVICE=web`;
const written = { "/data/flows.json": "[{}]", "/app/shop.db": sqlite, "/app/state.json": "{}" };
const allow = "--allow data:web:/app/shop.db --allow data:web:/data";

/** Deploys an app, which then writes `files`. */
async function setUp(shop: Shop, files: Readonly<Record<string, string>> = written, flags = "") {
  const { cluster } = shop;
  const layers = new SimLayers(cluster.clock);
  layers.write("image", "/app/server.js", "code");
  cluster.node.layers = layers;
  cluster.node.docker.onPutFile = (id, path, text) => layers.write(id, path, text);
  await cluster.restartServer();
  await cluster.writeProjectFiles(projectDir, { "README.md": "" });
  await shop.mustRun(deploy + flags);
  await cluster.sleep(15_000);
  const running = () =>
    [...cluster.node.docker.containers].flatMap(([id, { state }]) => (state === "running" ? id : []));
  const write = (some: Readonly<Record<string, string>>) => {
    for (const id of running()) for (const [path, text] of Object.entries(some)) layers.write(id, path, text);
  };
  write(files);
  const currentFiles = () => running().map((id) => layers.filesOf(id));
  const crash = async () => {
    for (const id of running()) cluster.node.docker.kill(id);
    await cluster.sleep(60_000);
  };
  const findings = () => shop.mustRun("get --raw /wherry/v1/history?namespace=shop&incidents=true");
  return { layers, running, write, currentFiles, crash, findings };
}

scenario("changed files come back after crashes, a reboot, a restart, and a stop", async (shop, cluster) => {
  const { write, currentFiles, crash, running, findings } = await setUp(shop);
  const reboot = async () => {
    cluster.node.docker.restart();
    await cluster.restartServer();
    await cluster.sleep(120_000);
  };
  const run = (line: string) => () => shop.mustRun(line).then(() => cluster.sleep(20_000));
  const stopAndStart = () => run("stop shop")().then(run("start shop"));
  const commands = ["restart shop", "restart shop --timeout 1", "delete pods --all -n shop"].map(run);
  const expected: Record<string, string> = { ...written };
  for (const [count, restart] of [crash, crash, crash, reboot, stopAndStart, ...commands].entries()) {
    const before = running();
    await restart();
    expect(running()).not.toEqual(before);
    expect(currentFiles(), `restart ${count}`).toEqual([expected]);
    write({ [`/data/${count}`]: "more" });
    expected[`/data/${count}`] = "more";
  }
  expect(await shop.mustRun("status shop")).not.toContain(", saved");
  expect(await findings()).not.toContain("SavedDataExpires");
});

scenario("what the start wrote comes back with the data, and raises no question", async (shop, cluster) => {
  const { write, currentFiles, crash } = await setUp(shop, {}, " --volume other:/other");
  const fromStart = { "/app/.initialized": "", "/etc/shop/key": "secret" };
  await shop.mustRun("restart shop");
  write({ ...fromStart, "/linked/other": "", "/etc/resolv.conf": "" });
  await cluster.sleep(20_000);
  write({ "/data/a": "a" });
  for (let count = 0; count < 2; count++) {
    await crash();
    expect(currentFiles()).toEqual([{ ...fromStart, "/data/a": "a" }]);
  }
  expect(await shop.mustRun("env shop LEVEL=2 --allow data:web:/data")).not.toContain(".initialized");
});

scenario("data stays data if each start renames its files", async (shop, cluster) => {
  const { layers, currentFiles, crash, findings } = await setUp(shop, { "/data/1": "order" });
  cluster.node.docker.onPutFile = (id, path, text) => layers.write(id, `${path}1`, text);
  await crash();
  await crash();
  await shop.mustRun("restart shop");
  await cluster.sleep(20_000);
  expect(currentFiles()).toEqual([{ "/data/1111": "order" }]);
  expect((await shop.run("env shop LEVEL=2")).stderr).toContain("--allow data:web:/data");
  await shop.mustRun("restart shop --fresh");
  await cluster.sleep(400_000);
  expect(await findings()).toContain("no longer has data that it wrote outside its volumes: /data");
});

for (const [name, flags] of [
  ["a worker", ""],
  ["a service that updates start-first", " --port 80 --host shop.example.com"],
  ["a service with a volume", " --volume other:/other"],
] as const)
  scenario(`a restart gives ${name} what it wrote as it stopped`, async (shop, cluster) => {
    const { layers, currentFiles, running } = await setUp(shop, {}, flags);
    const [old = ""] = running();
    const process = cluster.node.docker.containers.get(old)?.process;
    const stopSlowly = async () => {
      await cluster.sleep(3000);
      layers.write(old, "/data/state", "last");
      cluster.node.docker.kill(old, 0);
    };
    if (process) process.terminate = () => void stopSlowly();
    await shop.mustRun("restart shop");
    await cluster.sleep(20_000);
    expect(running()).not.toContain(old);
    expect(currentFiles()).toEqual([{ "/data/state": "last" }]);
  });

scenario("the question about a directory counts the database in it", async (shop) => {
  await setUp(shop, { "/data/n.db": sqlite, "/data/uploads/a": "a" });
  expect((await shop.run("env shop LEVEL=2")).stderr).toContain("has written /data (2 files with a database, 4.1 kB)");
  expect((await withVolume(shop, "uploads:/data/uploads")).stderr).toContain("--allow data:web:/data");
});

scenario("a slow starter without changed files serves through its restart", async (shop, cluster) => {
  const { docker } = cluster.node;
  const web = service("web", { expose: [80], command: "sim sleep 40000 listen 0.0.0.0:80 200" });
  await cluster.writeProjectFiles(projectDir, composeFile(web));
  await shop.mustRun("deploy --host shop.example.com --update-order web=start-first --wait");
  const running = () => [...docker.containers].flatMap(([id, { state }]) => (state === "running" ? id : []));
  const [old = ""] = running();
  const overlaps: boolean[] = [];
  docker.onStart = () => void overlaps.push(running().includes(old));
  await shop.mustRun("restart shop");
  expect(overlaps.at(-1)).toBe(true);
});

scenario("the question before a removal names the data outside volumes", async (shop) => {
  await setUp(shop);
  expect((await shop.run("remove shop --volumes -o json")).stdout).toContain("/data");
});

scenario("a restart that stops first holds the service's requests", async (shop, { node }) => {
  await setUp(shop, written, " --port 80 --host shop.example.com");
  const holds: unknown[] = [];
  const { fetch } = node.http;
  node.http.fetch = async (port, request, peer) => {
    if (request.url.endsWith(holdsPath)) holds.push(await request.clone().json());
    return fetch.call(node.http, port, request, peer);
  };
  await shop.mustRun("restart shop");
  expect(holds).toMatchObject([{ services: expect.arrayContaining(["web"]), keepsTemplate: true }]);
});

scenario("restart --fresh starts from the image, and an alert names the saved data", async (shop, cluster) => {
  const { currentFiles, findings } = await setUp(shop);
  await shop.mustRun("restart shop --fresh");
  await cluster.sleep(400_000);
  expect(currentFiles()).toEqual([{}]);
  expect(await shop.mustRun("status shop")).toMatch(/saved from a stopped container until \d{4}-/);
  expect(await findings()).toContain("no longer has data that it wrote outside its volumes: /app/shop.db, /data");
});

scenario("why names --fresh in a crash loop", async (shop, cluster) => {
  const { running } = await setUp(shop);
  for (let count = 0; count < 60; count++) {
    for (const id of running()) cluster.node.docker.kill(id);
    await cluster.sleep(1000);
  }
  expect((await shop.run("why shop")).stdout).toContain("wherry restart shop/web --fresh");
});

scenario("a deploy asks before it discards data, once, and a rollback never does", async (shop, cluster) => {
  const { currentFiles, write } = await setUp(shop);
  const { code, stderr } = await shop.run("env shop LEVEL=2");
  expect([code, currentFiles()]).toEqual([1, [written]]);
  expect(stderr).toContain("--volume data:/data");
  expect(stderr).toContain(allow);
  expect(await shop.mustRun(`env shop LEVEL=2 ${allow}`)).toContain("changed files beside its code: /app/state.json.");
  await cluster.sleep(15_000);
  expect(currentFiles()).toEqual([{}]);
  write(written);
  await shop.mustRun("env shop LEVEL=3");
  await cluster.sleep(15_000);
  write({ "/notes/a": "a" });
  expect((await shop.run("env shop LEVEL=4")).stderr).toContain("--allow data:web:/notes");
  await shop.mustRun("rollback shop");
});

scenario("compose down and a stopped service's data raise the same question", async (shop) => {
  const { findings } = await setUp(shop);
  expect((await shop.run("compose -p shop down")).stderr).toContain(allow);
  await shop.mustRun("stop shop");
  await shop.cluster.sleep(120_000);
  expect(await findings()).not.toContain("SavedDataExpires");
  expect((await shop.run(`${deploy} -e LEVEL=2`)).stderr).toContain(allow);
});

scenario("files beside the code, in caches and from the start raise no question", async (shop) => {
  await setUp(shop, { "/app/compiled.json": "{}", "/app/.next/server/app/a.html": "page", "/tmp/a": "a" });
  await shop.mustRun("env shop LEVEL=2");
});

scenario("a stop or a restart asks if the data would not come back", async (shop, { node }) => {
  await setUp(shop, { "/data/a": "a" }, " --scale web=2");
  expect((await shop.run("restart shop")).stderr).toMatch(/several replicas[^$]*--allow data:web:\/data/);
  node.diskStats.stats = { ...node.diskStats.stats, sizeBytes: 20_000 };
  expect((await shop.run("stop shop")).stderr).toContain("lost permanently");
  await shop.mustRun("stop shop --allow data:web:/data");
});

scenario("a later app of the same name gets no files", async (shop, cluster) => {
  const { currentFiles } = await setUp(shop);
  await shop.mustRun("remove shop --yes");
  await shop.mustRun(deploy);
  await cluster.sleep(15_000);
  expect(currentFiles()).toEqual([{}]);
});

const flows = { "/data/flows.json": "[{}]" };

scenario("an added volume starts with the data, whatever its size", async (shop, cluster) => {
  const { currentFiles, findings } = await setUp(shop, flows);
  cluster.node.diskStats.stats = { ...cluster.node.diskStats.stats, sizeBytes: 20_000 };
  const [, command = ""] = /To keep it, run: wherry (.*)/.exec((await shop.run("env shop LEVEL=2")).stderr) ?? [];
  const output = await shop.mustRun(command);
  expect(output).toContain("its new volume at /data starts with the files");
  expect(output).not.toContain("--restore");
  expect(currentFiles()).toEqual([flows]);
  await cluster.sleep(400_000);
  expect(await findings()).not.toContain("SavedDataExpires");
});

const withVolume = (shop: Shop, volume: string, ...flags: string[]) =>
  shop.cluster.wherry(projectDir, [...deploy.split(" "), "--volume", volume, ...flags], 600_000);

for (const [flag, failing, working] of [
  ["--release-command", '["sim","exit","1"]', '["sim","exit","0"]'],
  ["--start-command", "sim exit 1", "sim"],
] as const)
  scenario(`if ${flag} fails, the old version has its files, and the next one gets them again`, async (shop) => {
    const { layers, currentFiles, write } = await setUp(shop, flows);
    const failed = await withVolume(shop, "data:/data", flag, failing);
    expect([failed.code, failed.stderr]).toEqual([1, expect.stringContaining("goes to the trash")]);
    await shop.cluster.sleep(30_000);
    expect(await shop.mustRun("volume list --trash -n shop")).toContain("pvc");
    expect(currentFiles()).toEqual([flows]);
    const newer = { "/data/flows.json": "newer" };
    write(newer);
    const { code, stderr } = await withVolume(shop, "data:/data", flag, working);
    expect([code, stderr]).toEqual([0, expect.stringContaining("starts with the files")]);
    // The simulator puts a volume's files into the layer of the first container that mounts it.
    const mounting = [...shop.cluster.node.docker.containers].filter(([, { config }]) =>
      config.mounts.some(({ containerPath }) => containerPath === "/data"),
    );
    expect(mounting.map(([id]) => layers.filesOf(id))).toContainEqual(newer);
  });

const crashesAfterStep = ["--release-command", '["sim","exit","0"]', "--start-command", "sim exit 1"];

scenario("a release whose command has run only on the filled copy is rolled back", async (shop, cluster) => {
  const { currentFiles } = await setUp(shop, flows);
  expect((await withVolume(shop, "data:/data", ...crashesAfterStep)).stderr).toContain("Rolled back");
  await cluster.sleep(30_000);
  expect(currentFiles()).toEqual([flows]);
  const { code, stdout, stderr } = await withVolume(shop, "data:/data", "--start-command", "sim");
  expect([code, stderr]).toEqual([0, expect.stringContaining("starts with the files")]);
  expect(stdout + stderr).not.toContain("--with-data");
});

for (const flags of [" --volume other:/other", " -e DATABASE_URL=postgres://db.example.com/shop"])
  scenario(`with${flags}, the command may have migrated other data, so only the owner rolls back`, async (shop) => {
    const { currentFiles } = await setUp(shop, flows, flags);
    expect((await withVolume(shop, "data:/data", ...crashesAfterStep)).stderr).toContain("not rolled back");
    await shop.mustRun("rollback shop");
    expect(currentFiles()).toEqual([flows]);
  });

scenario(
  "the old container stays while the new version is not ready, and goes after that",
  async (shop, cluster) => {
    const { running } = await setUp(shop, flows);
    const [old = ""] = running();
    await withVolume(shop, "data:/data", "--start-command", "sim exit 1", "--no-rollback");
    await cluster.sleep(3_700_000);
    expect(cluster.node.docker.containers.has(old)).toBe(true);
    await withVolume(shop, "data:/data", "--start-command", "sim");
    await cluster.sleep(3_700_000);
    expect(cluster.node.docker.containers.has(old)).toBe(false);
  },
  9_000_000,
);

const consoleSummary = "get --raw /wherry/v1/files/summary?namespace=shop&app=shop&includesEarlier=true";

scenario("the console still offers dismissed data once it has a volume", async (shop, cluster) => {
  await setUp(shop, flows);
  expect(await shop.mustRun(consoleSummary)).not.toContain("hasSavedData");
  await shop.mustRun("env shop LEVEL=2 --allow data:web:/data");
  await shop.mustRun(`${deploy} --volume data:/data`);
  await cluster.sleep(30_000);
  expect(JSON.parse(await shop.mustRun(consoleSummary))).toMatchObject({ apps: [], hasSavedData: true });
});

scenario("after undelete app, a command, an alert and the console lead to the saved data", async (shop, cluster) => {
  const { findings } = await setUp(shop, flows, " --volume other:/other");
  await shop.mustRun("remove shop --volumes --yes");
  await cluster.sleep(30_000);
  const [, command = ""] =
    /\/data.* To get a copy, run: wherry (.*)/.exec(await shop.mustRun("undelete app shop")) ?? [];
  expect(await shop.mustRun(command)).toContain("1 file");
  await cluster.sleep(400_000);
  expect(await findings()).toContain("outside its volumes. An administrator can get the data from before its removal");
  expect(await shop.mustRun(consoleSummary)).toContain("hasEarlierData");
  const job = await Job.invite(shop, "github --app shop --role deploy");
  expect(await job.mustRun(consoleSummary)).not.toContain("hasEarlierData");
});

for (const [choice, volume, flags, expected] of [
  ["the current files", "other:/data", [], flows],
  ["the volume's files", "data:/data", ["--allow", "data:web:/data"], {}],
] as const)
  scenario(`after a failed release has served, the next deploy asks, and can take ${choice}`, async (shop) => {
    const { currentFiles } = await setUp(shop, flows);
    await withVolume(shop, "data:/data", "--start-command", "sim sleep 20000 exit 1");
    await shop.cluster.sleep(180_000);
    expect(await shop.releaseOutcomes()).toEqual(["3 deployed", "2 failed", "1 deployed"]);
    const { code, stderr } = await withVolume(shop, "data:/data", "--start-command", "sim");
    expect([code, currentFiles()]).toEqual([1, [flows]]);
    expect(stderr).toMatch(/give the volume another name[^$]*the volume's files[^$]*--allow data:web:\/data/);
    expect(await withVolume(shop, volume, "--start-command", "sim", ...flags)).toMatchObject({ code: 0 });
    expect(currentFiles()).toEqual([expected]);
    expect(await shop.mustRun("volume list --trash -n shop")).not.toContain("pvc");
  });

scenario("the role deploy can restart with the files, and fill a volume", async (shop) => {
  const { currentFiles } = await setUp(shop, flows);
  const job = await Job.invite(shop, "github --app shop --role deploy");
  await job.checkOut({ "README.md": "" });
  await job.mustRun("restart shop");
  await job.mustRun("deploy --name shop --saved-files --volume data:/data");
  expect(currentFiles()).toEqual([flows]);
});

scenario("a copy that lacks data fails, and its name says so", async (shop, cluster) => {
  await setUp(shop, { ...flows, "/data/large": "a".repeat(9000) });
  cluster.node.diskStats.stats = { ...cluster.node.diskStats.stats, sizeBytes: 60_000 };
  await shop.mustRun("files shop --to running");
  await shop.mustRun("stop shop --allow data:web:/data");
  await cluster.sleep(5000);
  expect(await shop.run("files shop --to saved")).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/incomplete.*1 file/),
  });
});

scenario("a built app is asked only if its new image differs", async (shop, cluster) => {
  const { running, write, currentFiles } = await setUp(shop, {});
  const Dockerfile = "FROM scratch\nCOPY page /\nENV PROJECT=shop SERVICE=web";
  await cluster.writeProjectFiles(projectDir, { Dockerfile, page: "one" });
  await shop.mustRun("remove shop --yes");
  await shop.mustRun("deploy . --name shop --port 80 --host shop.example.com");
  await cluster.sleep(15_000);
  write(flows);
  const before = running();
  await shop.mustRun("deploy . --name shop --host +www.example.com");
  await cluster.writeProjectFiles(projectDir, { Dockerfile, page: "two" });
  expect((await shop.run("deploy --name shop")).stderr).toContain("--allow data:web:/data");
  expect([running(), currentFiles()]).toEqual([before, [flows]]);
});

scenario("a deploy asks before it removes a replica with data, and not before it adds one", async (shop) => {
  const { running } = await setUp(shop, flows, " --scale web=2");
  await shop.mustRun(`${deploy} --scale web=3`);
  expect((await shop.run(`${deploy} --scale web=2`)).stderr).toMatch(/removed replica[^$]*--allow data:web:\/data/);
  expect(running()).toHaveLength(3);
  await shop.mustRun(`${deploy} --scale web=2 --allow data:web:/data`);
});

scenario("the advice for several replicas ends with their data to be restored into a volume", async (shop, cluster) => {
  await setUp(shop, flows, " --scale web=2");
  const [, command = ""] = /To keep it, run: wherry (.*)/.exec((await shop.run("restart shop")).stderr) ?? [];
  expect((await shop.run(command)).stderr).toMatch(/go ahead anyway, and .* run: wherry files shop --restore/);
  await shop.mustRun(`${command} --allow data:web:/data`);
  await cluster.sleep(60_000);
  // The simulated node cannot write to a volume, so the restore gets only as far as choosing the file.
  expect((await shop.run("files shop --restore --dry-run")).stderr).toContain("/data/flows.json");
});

scenario("a host directory with files is never said to be filled", async (shop, { node }) => {
  await setUp(shop, flows);
  await node.disk.makeDirectory("/srv/store");
  await node.disk.writeFileAtomic("/srv/store/flows.json", Buffer.from("outdated"));
  const onNode = { host: "node", project: "shop" } as const;
  await shop.cluster.writeProjectFiles(onNode, composeFile(service("web", { volumes: ["/srv/store:/data"] })));
  const run = () => shop.cluster.wherry(onNode, ["compose", "up", "-d"], 600_000);
  const refused = await run();
  expect(refused.code).toBe(1);
  expect(refused.stderr).toMatch(/\/srv\/store on .* Wherry may have filled it.* move the directory's files/);
  await shop.mustRun("files shop --dismiss /data");
  const { code, stderr } = await run();
  expect([code, stderr]).toEqual([0, expect.stringContaining("that it has there, if /srv/store is empty")]);
  expect(stderr).toMatch(/starts with the files in it, and not with those .* wherry files shop --restore/);
});

scenario("after Ctrl-C during a fill, status advises the same volume, and the deploy works", async (shop, cluster) => {
  await setUp(shop, flows);
  cluster.interruptAt = "stopping web";
  const run = () => withVolume(shop, "data:/data", "--release-command", '["sim","exit","0"]');
  await run();
  cluster.interruptAt = undefined;
  await cluster.sleep(10_000);
  expect((await shop.run("status shop")).stdout).toContain("--volume data:/data");
  await cluster.sleep(120_000);
  expect(await run()).toMatchObject({ code: 0, stderr: expect.stringContaining("starts with the files") });
});

scenario("after a failed fill and then Ctrl-C, the next deploy fills the volume", async (shop, cluster) => {
  await setUp(shop, flows);
  await withVolume(shop, "data:/data", "--start-command", "sim exit 1");
  await cluster.sleep(120_000);
  const run = () => withVolume(shop, "data:/data", "--start-command", "sim");
  cluster.interruptAt = "stopping web";
  await run();
  cluster.interruptAt = undefined;
  await cluster.sleep(120_000);
  expect(await run()).toMatchObject({ code: 0, stderr: expect.stringContaining("starts with the files") });
});
