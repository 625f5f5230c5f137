/** Tests what a deploy and `status` say about data outside volumes. */
import { expect } from "bun:test";
import { dismissedPathsOf } from "../../../apps/check/outside_data/dismissed.ts";
import { png } from "../../../data/files/node/node.test_support.ts";
import { sleep } from "../../../env/clock.ts";
import { type FilesSummary, filesPath } from "../../../wherry_api/storage/app_files_api.ts";
import { SimLayers } from "../../devices/layers.ts";
import { Job } from "../access/people.test_support.ts";
import { image, projectDir, type Shop, scenario } from "../shop.test_support.ts";

const deploy = `deploy --image ${image} --name shop -e PROJECT=shop -e SERVICE=web`;
const uploads = { path: "/app/uploads", service: "web", isDatabase: false, isBesideCode: false, isRunning: true };
const notice = { paths: [uploads.path], text: "shop has data", advice: "To keep it, run:", command: "the command" };
const summary: FilesSummary = {
  apps: [
    {
      name: "shop",
      namespace: "shop",
      isDockerfileApp: true,
      hasOnlySavedFiles: true,
      data: [{ ...uploads, kinds: ["picture"], containers: 1, count: 2, bytes: 3000, isDismissed: false }],
      notices: [{ code: "DataOutsideVolumes", ...notice }],
    },
  ],
  unsupported: [],
  silentNodes: [],
  retentionMs: 7 * 86_400_000,
};

function answerSummaries({ cluster: { node } }: Shop, answer: () => Promise<Response>): void {
  const { fetch } = node.http;
  node.http.fetch = (port, request, peer) =>
    request.url.includes(`${filesPath}/summary`) ? answer() : fetch.call(node.http, port, request, peer);
}

scenario("whatever replaces a container names its data once, with a command that works", async (shop) => {
  await shop.cluster.writeProjectFiles(projectDir, { "README.md": "" });
  await shop.mustRun(deploy);
  answerSummaries(shop, async () => Response.json(summary));
  const status = await shop.run("status shop");
  expect(status).toMatchObject({ code: 0, stdout: expect.stringMatching(/healthy[^$]*Warning: +shop has data/) });
  expect((await shop.run("status")).stdout).toContain("wherry files shop --dismiss PATH");
  expect(JSON.parse((await shop.run("status shop -o json")).stdout).outsideData).toEqual(summary.apps);
  expect(await shop.mustRun(deploy)).not.toContain("/app/uploads");
  const allowed = `${deploy} -e LEVEL=1 --allow data:web:/app/uploads`;
  expect((await shop.run(`${deploy} -e LEVEL=1 --dry-run`)).stderr).toContain("--volume uploads:/app/uploads");
  for (const line of [allowed, "rollback shop"])
    expect((await shop.mustRun(line)).match(/saved for 7d/g), line).toHaveLength(1);
});

scenario("a removal names the data, and a removed app is not told to edit a Compose file", async (shop, cluster) => {
  const layers = new SimLayers(cluster.clock);
  layers.write("image", "/app/server.js", "code");
  cluster.node.layers = layers;
  await cluster.restartServer();
  const withVolume = `${deploy} --volume data:/data`;
  await shop.mustRun(withVolume);
  await cluster.sleep(15_000);
  for (const id of await shop.containerIds()) layers.write(id, "/app/uploads/a", png);
  expect(await shop.mustRun("status shop")).toContain("--volume uploads:/app/uploads");
  expect(await shop.mustRun("remove shop --yes")).toMatch(/1 picture.*--to shop-files/);
  await cluster.sleep(60_000);
  expect((await shop.run("status shop")).stdout).toContain("deploy the app with a volume there");
  expect(await shop.mustRun(withVolume)).toContain("--volume uploads:/app/uploads");
});

scenario("a deploy does not fail without a summary", async (shop) => {
  await shop.mustRun(deploy);
  const answers = [() => new Promise<Response>(() => undefined), async () => new Response("", { status: 404 })];
  for (const [level, answer] of answers.entries()) {
    answerSummaries(shop, answer);
    expect(await shop.mustRun(`${deploy} -e LEVEL=${level}`)).not.toContain("wherry files");
  }
});

scenario("the role deploy can dismiss a path, which restarts nothing and outlasts a rollback", async (shop) => {
  await shop.mustRun(deploy);
  const viewer = await Job.invite(shop, "viewer --app shop --role view");
  expect(await viewer.mustFail("files shop")).toContain("role deploy");
  await viewer.mustFail("files shop --dismiss /app/previews");
  const job = await Job.invite(shop, "github --app shop --role deploy");
  await job.mustRun("files shop");
  expect(await job.mustFail("files shop --earlier")).toContain("only an administrator");
  const containers = await shop.containerIds();
  await job.mustRun("files shop --dismiss /app/previews");
  expect(await shop.containerIds()).toEqual(containers);
  await shop.mustRun("env shop LEVEL=2");
  await shop.mustRun("rollback shop");
  const { stdout } = await shop.run("get configmap wherry-project.shop -n shop -o json");
  expect(dismissedPathsOf(JSON.parse(stdout))).toEqual(["/app/previews"]);
});

scenario("a Git source gets its own command, and its deploy names the data", async (shop, cluster) => {
  const layers = new SimLayers(cluster.clock);
  layers.write("image", "/app/server.js", "code");
  cluster.node.layers = layers;
  await cluster.restartServer();
  const Dockerfile = "FROM scratch\nENV PROJECT=shop SERVICE=web\nEXPOSE 3000";
  await shop.mustRun(`source add ${await cluster.push("shop", { Dockerfile })}`);
  await cluster.sleep(15_000);
  for (const id of await shop.containerIds()) layers.write(id, "/app/uploads/a", png);
  const command = "source set shop --volume uploads:/app/uploads";
  expect(await shop.mustRun("status shop")).toContain(command);
  expect(await shop.mustRun(command)).toContain("starts with the files");
});

/** Deploys an app, which then gets a picture. */
async function withUpload(shop: Shop): Promise<SimLayers> {
  const { cluster } = shop;
  const layers = new SimLayers(cluster.clock);
  layers.write("image", "/app/server.js", "code");
  cluster.node.layers = layers;
  await cluster.restartServer();
  await cluster.writeProjectFiles(projectDir, { "README.md": "" });
  await shop.mustRun(deploy);
  await cluster.sleep(15_000);
  for (const id of await shop.containerIds()) layers.write(id, "/app/uploads/a", png);
  return layers;
}

scenario("data that will not fit is named while it can be copied, and a volume takes it", async (shop, { node }) => {
  await withUpload(shop);
  expect(await shop.mustRun("status shop")).not.toContain("--to");
  node.diskStats.stats = { ...node.diskStats.stats, sizeBytes: 20_000 };
  const warning = /will not be saved, because an app's saved files are limited to .* \(1 file\)/g;
  expect(await shop.mustRun("files shop")).toMatch(warning);
  for (const line of ["status shop", `${deploy} --volume uploads:/app/uploads`]) {
    const output = await shop.mustRun(line);
    expect(output.match(warning), line).toHaveLength(1);
    expect(output).toContain("wherry files shop --to shop-files");
  }
});

scenario("a slow look is answered with the periodic one", async (shop, cluster) => {
  const layers = await withUpload(shop);
  await cluster.sleep(310_000);
  for (const id of await shop.containerIds()) layers.write(id, "/app/uploads/b", png);
  layers.gate = new Promise(() => {});
  expect(await shop.mustRun("status shop")).toContain("/app/uploads");
  expect((await shop.run(`${deploy} -e LEVEL=1`)).stderr).toContain("--allow data:web:/app/uploads");
});

scenario("a deploy waits for a look at new data", async (shop, cluster) => {
  const layers = await withUpload(shop);
  layers.gate = sleep(cluster.clock, 5000);
  expect((await shop.run(`${deploy} -e LEVEL=1`)).stderr).toContain("--allow data:web:/app/uploads");
});
