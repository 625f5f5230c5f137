/** Tests which earlier container a new one gets its files from. */
import { expect } from "bun:test";
import { SimLayers } from "../../devices/layers.ts";
import { image, projectDir, type Shop, scenario } from "../shop.test_support.ts";

const deploy = `deploy --image ${image} --name shop -e PROJECT=shop -e SERVICE=web`;
const path = "/data/month";

async function setUp(shop: Shop) {
  const { cluster } = shop;
  const layers = new SimLayers(cluster.clock);
  layers.write("image", "/app/server.js", "code");
  cluster.node.layers = layers;
  cluster.node.docker.onPutFile = (id, file, text) => layers.write(id, file, text);
  await cluster.restartServer();
  await cluster.writeProjectFiles(projectDir, { "README.md": "" });
  const run = async (line: string) => {
    await shop.mustRun(line);
    await cluster.sleep(20_000);
  };
  await run(deploy);
  /** The oldest first. */
  const running = () =>
    [...cluster.node.docker.containers].flatMap(([id, { state }]) => (state === "running" ? id : []));
  const write = (text: string, ids = running()) => {
    for (const id of ids) layers.write(id, path, text);
  };
  const read = () => running().map((id) => layers.filesOf(id)[path]);
  return { run, running, write, read };
}

for (const commands of [["restart shop"], ["stop shop", "start shop"], [`${deploy} --volume data:/data`]])
  scenario(`the replica that is left keeps its own files through ${commands[0]}`, async (shop) => {
    const { run, running, write, read } = await setUp(shop);
    const first = running();
    await run("scale deployment web -n shop --replicas 2");
    write("removed");
    write("left", first);
    await run("scale deployment web -n shop --replicas 1");
    expect(running()).toEqual(first);
    for (const command of commands) await run(command);
    expect(running()).not.toEqual(first);
    expect(read()).toEqual(["left"]);
  });

for (const changes of [["A-"], ["A=2", "A-"]])
  scenario(`an earlier version does not get its outdated files after env ${changes.join(", ")}`, async (shop) => {
    const { run, write, read } = await setUp(shop);
    write("jan");
    await run("env shop A=1 --allow data:web:/data");
    write("feb");
    for (const change of changes) await run(`env shop ${change}`);
    expect(read()).toEqual([undefined]);
  });

scenario("a deploy that starts a stopped version gives it its files", async (shop) => {
  const { run, write, read } = await setUp(shop);
  write("jan");
  await run("stop shop");
  await run(deploy);
  expect(read()).toEqual(["jan"]);
});

scenario("an earlier version gets its files if the later one has written none", async (shop) => {
  const { run, write, read } = await setUp(shop);
  write("jan");
  await run("env shop A=1 --allow data:web:/data");
  await run("env shop A-");
  expect(read()).toEqual(["jan"]);
});

scenario("a rollback gets its version's files, although the release that it undoes has written data", async (shop) => {
  const { run, write, read } = await setUp(shop);
  write("jan");
  await run("env shop A=1 --allow data:web:/data");
  write("broken");
  await run("rollback shop");
  expect(read()).toEqual(["jan"]);
});
