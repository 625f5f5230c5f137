/** Tests that a pod's data and log are copied and promoted together, and only from a copy that is fit for it. */
import { expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { sleep } from "../../env/clock.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { type ReplicaRecord, replicaRecordOf, replicatedDriver } from "../../kinds/storage/replicated.ts";
import { storageClassKind } from "../../kinds/storage/storage_class.ts";
import { holdOf } from "../../kinds/storage/volume_hold.ts";
import { takeHold } from "../../volumes/hold/hold.ts";
import { runWherry } from "../command_line.ts";
import { readTree, writeTree } from "../devices/file_trees.ts";
import { fleet } from "../fleet.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import type { SimulatedNode } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);

const namespace = "default";
const merge = "application/merge-patch+json";
const automatic = { failoverAfter: "30s", maxLoss: "20s" };

/** The holder is the first node and the standby the second. The pod writes one counter to both volumes. */
async function database(sim: Simulation, nodes: SimulatedNode[], parameters: Record<string, string>) {
  const [holder, standby, third] = nodes as [SimulatedNode, SimulatedNode, SimulatedNode];
  const { clock } = sim;
  const { client } = third;
  const patchNode = ({ name }: SimulatedNode, spec: object) => client.patch(nodeKind, { name }, merge, { spec });
  const volumes = async () => (await client.list(persistentVolumeKind)).items;
  const records = async () => (await volumes()).flatMap((volume) => replicaRecordOf(volume) ?? []);
  const until = async (what: string, condition: () => unknown) => {
    for (const deadlineMs = clock.monotonicMs() + 120_000; !(await condition()); await sleep(clock, 200))
      if (clock.monotonicMs() > deadlineMs) throw new Error(`not ${what}: ${JSON.stringify(await records())}`);
  };
  const untilAll = (what: string, condition: (record: ReplicaRecord) => unknown) =>
    until(what, async () => (await records().catch(() => [])).filter(condition).length === 2);
  const writes = ({ engine, freezer }: SimulatedNode) =>
    [...engine.containers.values()].some(
      ({ id, state, config: { pod } }) =>
        pod.namespace === namespace && state === "running" && !engine.frozenPods.has(pod.uid) && !freezer.isPaused(id),
    );

  for (const node of [standby, third]) await patchNode(node, { unschedulable: true });
  const storageClass = { provisioner: replicatedDriver, volumeBindingMode: "WaitForFirstConsumer", parameters };
  await client.create(storageClassKind, { metadata: { name: "db" }, ...storageClass });
  const claims = ["data", "wal"];
  const spec = { storageClassName: "db", accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
  for (const name of claims) await client.create(persistentVolumeClaimKind, { metadata: { namespace, name }, spec });
  const labels = { app: "db" };
  const pod = {
    terminationGracePeriodSeconds: 1,
    containers: [
      { name: "db", image: "nginx:1", volumeMounts: claims.map((name) => ({ name, mountPath: `/${name}` })) },
    ],
    volumes: claims.map((name) => ({ name, persistentVolumeClaim: { claimName: name } })),
  };
  await client.create(deploymentKind, {
    metadata: { namespace, name: "db" },
    spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: pod } },
  });
  await until("running", () => writes(holder));
  await untilAll("given a standby", (record) => record.standby !== undefined);
  for (const node of [standby, third]) await patchNode(node, { unschedulable: false });
  const names = (await volumes()).map(({ metadata }) => metadata.name).sort();
  const counters = ({ pool }: SimulatedNode, snapshot?: string) =>
    names.map((name) => Number(pool.read(name, snapshot)?.counter ?? 0));
  const state = { isIdle: false };
  const write = async () => {
    for (; !sim.signal.aborted; await sleep(clock, 300, sim.signal))
      for (const node of nodes.filter(writes)) {
        const [first = 0, second] = counters(node);
        expect(second).toBe(first);
        if (!state.isIdle) for (const name of names) node.pool.write(name, "counter", `${first + 1}`, { sync: true });
      }
  };
  const untilProtected = () =>
    untilAll("protected", (record) => record.state === "Protected" && record.armed === "failoverAfter" in parameters);
  return {
    ...{ sim, holder, standby, third, names, state, counters, volumes, records, patchNode },
    ...{ until, untilAll, untilProtected, write },
    wait: (ms: number) => sleep(clock, ms),
    runsOn: (node: SimulatedNode) => until(`running on ${node.name}`, () => writes(node)),
    wherry: (...argv: string[]) => runWherry(sim, third, argv),
    kept: async ({ pool }: SimulatedNode) =>
      (await pool.snapshots(names[0] ?? "")).map(({ name }) => name).filter((name) => name.startsWith("kept-")),
  };
}

function run(
  parameters: Record<string, string>,
  story: (scene: Awaited<ReturnType<typeof database>>) => Promise<void>,
) {
  return simulate(1, async (sim) => {
    const nodes = await fleet(sim);
    const work = async () => {
      const scene = await database(sim, nodes, parameters);
      await Promise.race([scene.untilProtected().then(() => story(scene)), scene.write()]);
    };
    await sim.clock.complete(work(), 3_600_000, "the scenario");
  });
}

function powerOff(node: SimulatedNode): void {
  node.cutPower();
  node.engine.restart();
  node.guard.reboot();
}

/** Returns a function that puts the pool back as it is now. */
function saveDisk({ files, pool }: SimulatedNode): () => void {
  const tree = readTree(files, pool.root);
  return () => {
    void files.removeTree(pool.root);
    writeTree(files, pool.root, tree);
  };
}

test("a holder that fails in the middle of a round fails over to the last complete one, and ends a rollback", () =>
  run(
    automatic,
    async ({ holder, standby, third, names, counters, until, runsOn, wait, volumes, sim, wherry, kept }) => {
      // Writes go on between the snapshots unless the pod is frozen.
      const snapshot = holder.pool.snapshot.bind(holder.pool);
      spyOn(holder.pool, "snapshot").mockImplementation(async (volume, name) => {
        if (volume === names[1]) await wait(700);
        return snapshot(volume, name);
      });
      await wait(11_000);
      const send = holder.pool.send.bind(holder.pool);
      spyOn(holder.pool, "send").mockImplementation((volume, ...rest) => {
        if (volume === names[1]) powerOff(holder);
        return send(volume, ...rest);
      });
      await until("off", () => !holder.isRunning);
      const request = { operation: "rollback", reason: "it is being rolled back", finish: "wherry volume rollback" };
      await wait(5000);
      for (const name of names) await takeHold({ client: third.client, clock: sim.clock }, name, request);
      await runsOn(standby);
      expect(counters(standby)[0]).toBeGreaterThan(0);
      expect((await volumes()).map(holdOf)).toEqual([undefined, undefined]);
      expect((await wherry("get", "events")).stdout).toContain("RollbackCancelled");
      // The half of the later round that had arrived exists nowhere else that can be reached.
      await until("kept", async () => (await kept(standby)).length === 1);
    },
  ));

test("a move takes both volumes along, and a drain avoids a standby with a taint", () =>
  run({}, async ({ holder, standby, third, wherry, runsOn, patchNode, untilProtected, records, kept }) => {
    await patchNode(standby, { taints: [{ key: "reserved", effect: "NoSchedule" }] });
    expect((await wherry("volume", "move", "data", "--to", standby.name)).stderr).toContain("taint");
    expect(await wherry("drain", holder.name, "--ignore-daemonsets")).toMatchObject({ code: 0 });
    await runsOn(third);
    await patchNode(holder, { unschedulable: false });
    await untilProtected();
    const moved = await wherry("volume", "move", "data", "--to", holder.name);
    expect([moved.code, moved.stderr + moved.stdout]).toEqual([0, expect.stringContaining("wal")]);
    expect(await records()).toMatchObject([{ holder: holder.name }, { holder: holder.name }]);
    await runsOn(holder);
    for (const node of [holder, standby, third]) expect(await kept(node)).toEqual([]);
  }));

test("a holder with an older disk is a conflict, and the data that is not chosen is kept", () =>
  run({}, async ({ holder, standby, wait, untilAll, untilProtected, until, wherry, runsOn, counters, kept }) => {
    for (const chosen of [holder, standby]) {
      const putBack = saveDisk(holder);
      await wait(21_000);
      powerOff(holder);
      putBack();
      const [older = 0] = counters(holder);
      await holder.start();
      await untilAll("in conflict", ({ state }) => state === "Conflict");
      const promoted = await wherry("volume", "promote", "data", "--to", chosen.name, "--yes");
      expect([promoted.code, promoted.stdout]).toEqual([0, expect.stringContaining("wal")]);
      await runsOn(chosen);
      await untilProtected();
      if (chosen === standby) expect(counters(standby)[0]).toBeGreaterThan(older + 30);
      const other = chosen === holder ? standby : holder;
      await until("kept", async () => (await kept(other)).length > 0);
      await wait(11_000);
      const [first, second] = counters(other, (await kept(other)).at(-1));
      expect([first, (first ?? 0) > older + 30]).toEqual([second, other === standby]);
    }
  }));

test("a holder that was stopped arms only after a fresh copy, and an idle group fails over to a restarted standby", () =>
  run(automatic, async ({ holder, standby, wait, records, untilProtected, untilAll, state, runsOn }) => {
    await holder.stop();
    await wait(30_000);
    const receive = spyOn(standby.pool, "receive").mockRejectedValue(new Error("the network is slow"));
    await holder.start();
    for (let count = 0; count < 30; count++, await wait(400))
      expect((await records()).map(({ armed }) => armed)).toEqual([false, false]);
    receive.mockRestore();
    state.isIdle = true;
    await untilProtected();
    await untilAll("idle", ({ idleCopy }) => idleCopy);
    const snapshot = spyOn(holder.pool, "snapshot");
    await wait(40_000);
    expect(snapshot).not.toHaveBeenCalled();
    powerOff(holder);
    powerOff(standby);
    await standby.start();
    await runsOn(standby);
  }));

test("a standby that returns with an old disk is promoted only by hand, and a mixed one only with --allow-mixed", () =>
  run(automatic, async ({ holder, standby, names, wait, untilAll, wherry, records, patchNode }) => {
    const putBack = saveDisk(standby);
    await wait(50_000);
    powerOff(holder);
    powerOff(standby);
    putBack();
    await standby.start();
    await untilAll("behind", ({ state, reason }) => state === "Behind" && reason?.includes("maxLoss"));
    const promote = (...flags: string[]) => wherry("volume", "promote", "data", "--yes", ...flags);
    await patchNode(standby, { taints: [{ key: "reserved", effect: "NoSchedule" }] });
    expect((await promote()).stderr).toContain("taint");
    await patchNode(standby, { taints: null });
    const [name = ""] = names;
    for (const [at, copy] of (await standby.pool.snapshots(name)).entries())
      await standby.pool.renameSnapshot(name, copy.name, `copy-1-${at + 1}`);
    expect((await promote()).stderr).toMatch(/uses wal.*--allow-mixed/);
    expect(await promote("--allow-mixed")).toMatchObject({ code: 0 });
    expect(await records()).toMatchObject([{ holder: standby.name }, { holder: standby.name }]);
  }));

test("a full standby is replaced, and a former holder with a nested subvolume is reported", () =>
  run({ maxLoss: "20s" }, async ({ holder, standby, third, names, untilAll, until, wherry, runsOn, kept }) => {
    standby.pool.isFull = true;
    await untilAll("behind", ({ state, reason }) => state === "Behind" && reason?.includes("is full"));
    await untilAll("replaced", (record) => record.state === "Protected" && record.standby === third.name);
    await until("cleaned up", async () => (await standby.pool.volumes()).length === 0);
    standby.pool.isFull = false;
    const [name = ""] = names;
    holder.pool.nested.set(name, ["inner"]);
    powerOff(holder);
    await untilAll("dated", ({ copiedAt }) => copiedAt);
    expect(await wherry("volume", "promote", "data", "--yes")).toMatchObject({ code: 0 });
    expect((await wherry("volume", "promote", "wal", "--yes")).stdout).toContain("already promoted");
    await runsOn(third);
    await holder.start();
    await until("reported", async () => (await wherry("volume", "copies")).stderr.includes(holder.pool.dataPath(name)));
    holder.pool.nested.clear();
    await until("set aside", async () => (await kept(holder)).length === 1);
  }));
