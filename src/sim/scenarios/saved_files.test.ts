/** Tests that a node saves what an app's container wrote outside its volumes, however the container ends. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { png, sqlite } from "../../data/files/node/node.test_support.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { oneOffLabel } from "../../wherry_api/deploy/compose_label.ts";
import { forkOfLabel } from "../../wherry_api/storage/fork_label.ts";
import { filesNodeAnnotation } from "../../wherry_api/storage/kept_files.ts";
import { SimLayers } from "../devices/layers.ts";
import { loadLazyModules } from "../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import type { SimulatedNode } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";
import { boot, composeLabels, workload } from "./volume_recovery/cluster.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);
await loadLazyModules();

async function setUp(sim: Simulation, flags: string[] = []) {
  const cluster = await boot(sim, 1, { flags });
  const node = cluster.nodes[0] as SimulatedNode;
  const layers = new SimLayers(sim.clock);
  const restart = async (stop: () => void) => {
    stop();
    await cluster.start(node);
  };
  const enable = () => {
    node.layers = layers;
    return restart(() => node.kill());
  };
  const ids = (state?: string) =>
    [...node.docker.containers].flatMap(([id, one]) => ((state ?? one.state) === one.state ? id : []));
  /** Writes a picture in each running container, after its start. Returns their IDs. */
  const upload = async (count = 1) => {
    await cluster.until("the containers", () => ids("running").length === count);
    await sim.clock.advance(15_000);
    for (const id of ids("running")) layers.write(id, "/app/uploads/a", png + id);
    return ids("running");
  };
  const saved = async (): Promise<{ id: string; count: number }[]> =>
    JSON.parse((await cluster.tryWherry("volume list --trash -A -o json")).stdout).savedFiles ?? [];
  const expectSaved = async (id = "") => {
    await sim.clock.advance(60_000);
    expect(await saved()).toContainEqual(expect.objectContaining({ id: id.slice(0, 12), count: 1 }));
  };
  const deploy = () => cluster.apply(workload([], { labels: composeLabels }));
  layers.write("image", "/app/server.js", "code");
  return { ...cluster, node, layers, restart, enable, ids, upload, saved, expectSaved, deploy };
}

test("files are saved after an upgrade, a crash, a rollout and a power cut, and only once", () =>
  simulate(1, async (sim) => {
    const { node, wherry, tryWherry, enable, restart, deploy, upload, saved, expectSaved, ids, until } =
      await setUp(sim);
    await deploy();
    const [first = ""] = await upload();
    await enable();
    node.docker.kill(first);
    await expectSaved(first);
    const [second = ""] = await upload();
    await wherry("rollout restart deployment db");
    await expectSaved(second);
    await until("the removal", () => !ids().includes(second));
    const [third] = await upload();
    await restart(() => {
      node.cutPower();
      node.docker.restart();
    });
    await expectSaved(third);
    expect(await wherry("volume list --trash")).toContain("files/shop/db");
    expect(await wherry("undelete --list")).toContain("nothing to undelete");
    expect((await tryWherry("volume purge pvc db --yes")).code).toBe(1);
    await wherry(`volume purge --id ${first.slice(0, 12)} --yes`);
    expect(await saved()).toHaveLength(2);
    await wherry("volume purge namespace default --yes");
    await restart(() => node.kill());
    await sim.clock.advance(60_000);
    expect(await saved()).toEqual([]);
  }));

test("a slow save delays neither the deletion nor the next container, and a restart resumes it", () =>
  simulate(1, async (sim) => {
    const { node, layers, wherry, enable, restart, deploy, upload, expectSaved, ids, until } = await setUp(sim);
    await enable();
    await deploy();
    const [first = ""] = await upload();
    layers.gate = new Promise(() => {});
    await wherry("rollout restart deployment db");
    await until("the stop", () => ids("exited").length === 1);
    await upload();
    expect((await sim.clock.complete(node.client.list(podKind), 5000)).items).toHaveLength(1);
    expect(ids("exited")).toEqual([first]);
    layers.gate = Promise.resolve();
    await restart(() => node.cutPower());
    await expectSaved(first);
    await until("the removal", () => !ids().includes(first));
  }));

test("jobs, one-off commands, forks and plain workloads are left alone", () =>
  simulate(1, async (sim) => {
    const { wherry, apply, enable, upload, saved, ids, until } = await setUp(sim);
    await enable();
    const named = (name: string, labels: object, namespace = "default") => {
      const object = workload([], { labels: { ...labels, app: name } });
      return { ...object, metadata: { ...object.metadata, name, namespace } };
    };
    const { metadata, spec } = named("job", composeLabels);
    const template = { ...spec.template, spec: { ...spec.template.spec, restartPolicy: "Never" } };
    await apply(
      { apiVersion: "v1", kind: "Namespace", metadata: { name: "fork", labels: { [forkOfLabel]: "default" } } },
      { apiVersion: "batch/v1", kind: "Job", metadata, spec: { template } },
      named("plain", {}),
      named("run", { ...composeLabels, [oneOffLabel]: "db" }),
      named("forked", composeLabels, "fork"),
    );
    await upload(4);
    await wherry("delete deployments,jobs --all -A");
    await until("the removal", () => ids().length === 0);
    expect(await saved()).toEqual([]);
  }));

test.each(["0", "1h"])("saved files follow --trash-retention %s", (retention) =>
  simulate(1, async (sim) => {
    const { wherry, enable, deploy, upload, saved, ids, until } = await setUp(sim, ["--trash-retention", retention]);
    await enable();
    await deploy();
    await upload();
    await wherry("delete deployment db");
    await until("the removal", () => ids().length === 0);
    expect(await saved()).toHaveLength(retention === "0" ? 0 : 1);
    await sim.clock.advance(3_700_000);
    expect(await saved()).toEqual([]);
  }),
);

test("a stopped service's files outlast the retention, and come back at its start", () =>
  simulate(1, async (sim) => {
    const { node, layers, wherry, enable, deploy, upload, ids, until } = await setUp(sim, ["--trash-retention", "10m"]);
    node.docker.onPutFile = (id, path, text) => layers.write(id, path, text);
    await enable();
    await deploy();
    const [first] = await upload();
    await wherry("scale deployment db --replicas=0");
    await sim.clock.advance(1_500_000);
    await wherry("scale deployment db --replicas=1");
    await until("the start", () => ids("running").length === 1);
    expect(layers.filesOf(ids("running")[0] ?? "")).toEqual({ "/app/uploads/a": png + first });
  }));

test("a replaced pod goes to the node with its files, unless that is cordoned", () =>
  simulate(1, async (sim) => {
    const { wherry, apply, nodes } = await boot(sim, 3);
    const nodeOfNextPod = async () => {
      await wherry("delete pods --all");
      await sim.clock.advance(10_000);
      return wherry("get pods -o jsonpath={.items[*].spec.nodeName}");
    };
    await apply(workload([], { labels: composeLabels }));
    await sim.clock.advance(10_000);
    for (const { name } of nodes) {
      await wherry(`annotate replicasets --all --overwrite ${filesNodeAnnotation}=${name}`);
      expect(await nodeOfNextPod()).toBe(name);
    }
    await wherry(`cordon ${nodes[2]?.name}`);
    expect(nodes.slice(0, 2).map(({ name }) => name)).toContain(await nodeOfNextPod());
  }));

test("nothing is saved under disk pressure, and an event says so", () =>
  simulate(1, async (sim) => {
    const { node, layers, wherry, enable, deploy, upload, saved } = await setUp(sim);
    await enable();
    await deploy();
    const [id = ""] = await upload();
    layers.write(id, "/app/db", sqlite);
    node.diskStats.stats = { ...node.diskStats.stats, availableBytes: 2 ** 30 };
    node.docker.kill(id);
    await sim.clock.advance(30_000);
    expect(await wherry("get events -A")).toContain("FilesNotKept");
    expect(await saved()).toMatchObject([{ count: 0 }]);
  }));

test("the console lists and purges saved files, and refuses to undelete them", () =>
  simulate(1, async (sim) => {
    const { node, wherry, complete, enable, deploy, upload, saved, expectSaved } = await setUp(sim);
    await enable();
    await deploy();
    const [container = ""] = await upload();
    node.docker.kill(container);
    await expectSaved(container);
    const id = container.slice(0, 12);
    const { items } = JSON.parse(await wherry("get --raw /wherry/v1/data/trash"));
    expect(items).toMatchObject([{ id, kind: "files", name: "shop/db", fileCount: 1 }]);
    const post = (action: string) => {
      const headers = { authorization: `Bearer ${node.token}`, "content-type": "application/json" };
      const init = { method: "POST", headers, body: JSON.stringify({ id }) };
      const request = new Request(`https://${node.address}:6443/wherry/v1/data/trash/${action}`, init);
      return complete(node.http.fetch(6443, request, { address: node.address }));
    };
    expect(await (await post("undelete")).text()).toContain("wherry files shop");
    expect([(await post("purge")).ok, await saved()]).toEqual([true, []]);
  }));
