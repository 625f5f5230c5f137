/**
 * Tests restores of volume data on simulated nodes, both of a whole cluster onto a new host and into a running cluster.
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import { restoreCluster } from "../../cli/backup/restore_cluster.ts";
import { createRestoreContext } from "../../cli/backup/restore_context.ts";
import type { Cli } from "../../cli/cli.ts";
import { httpConnection } from "../../cli/client/http_connection.ts";
import { volumeProblemsOf } from "../../cli/status/volumes.ts";
import { readArchive } from "../../data/backup/archive.ts";
import type { ResticRepository, Snapshot } from "../../data/volumes/repository/restic.ts";
import { tagsOf } from "../../data/volumes/repository/tags.ts";
import type { RestoreSource } from "../../data/volumes/restore/context.ts";
import type { RestoreFiles } from "../../data/volumes/restore/files.ts";
import { planDataRestore } from "../../data/volumes/restore/plan_data.ts";
import { BackupDataReader } from "../../data/volumes/restore/restore_data.ts";
import { restoreNamespace } from "../../data/volumes/restore/restore_namespace.ts";
import { runPlan } from "../../data/volumes/restore/run_plan.ts";
import { sleep } from "../../env/clock.ts";
import { bodyChunks } from "../../env/http.ts";
import { statefulSetKind } from "../../kinds/apps/stateful_set.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { holdOf } from "../../kinds/storage/volume_hold.ts";
import { localPathClass, localPathVolume } from "../../wherry_api/storage/local_path.ts";
import { SimulatedPki } from "../devices/pki.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { SimulatedNode } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);

const namespace = "shop";
const dataDir = "/var/lib/wherry";
const archive = "wherry-20261123T120000Z.tar.gz.age";
const encode = (text: string) => new TextEncoder().encode(text);
const claimSpec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };

/**
 * Creates a host with a fake restic. To restore a snapshot, the fake writes a file named `first`, waits a second, and
 * writes a file named `last`. Both files contain the snapshot's ID.
 */
function createHost(sim: Simulation, name: string, snapshots: readonly Snapshot[], images: readonly string[] = []) {
  const { clock } = sim;
  const node = new SimulatedNode(sim, { name, images, address: name === "n1" ? "192.0.2.7" : "198.51.100.9" });
  const { files, client } = node;
  const state = { powerCutCount: 0, freeBytes: 1e10, failure: undefined as string | undefined };
  const readIds: string[] = [];
  const cutPower = () => {
    state.powerCutCount++;
    node.cutPower();
    node.docker.restart();
  };
  /** Takes `ms` of virtual time, and throws if the power was cut in the meantime. */
  const simulateWork = async (ms: number) => {
    const { powerCutCount } = state;
    await sleep(clock, ms);
    if (state.powerCutCount !== powerCutCount) throw new Error("power cut");
  };
  const repository: Partial<ResticRepository> = {
    snapshots: async () => [...snapshots],
    sizeBytes: async () => 1e6,
    async restore({ id, root }, target) {
      readIds.push(id);
      await files.writeFile(`${target}/${root}/first`, encode(id), 0o644);
      await simulateWork(1000);
      if (state.failure !== undefined) throw new Error(state.failure);
      await files.writeFile(`${target}/${root}/last`, encode(id), 0o644);
    },
    async *dump({ id }) {
      readIds.push(id);
      if (id === "bad") throw new Error("the snapshot is damaged");
      yield encode("shop:1");
    },
  };
  const restoreFiles: Partial<RestoreFiles> = {
    kindOf: async (path) => ((await files.kindOf(path)) === "directory" ? "directory" : undefined),
    list: (path) => files.list(path),
    resolve: async (path) => path,
    isMountPoint: async () => false,
    makeDirectory: (path) => files.makeDirectory(path, 0o700),
    remove: (path) => files.removeTree(path),
    rename: (from, to) => simulateWork(300).then(() => files.moveDirectory(from, to)),
    sync: () => simulateWork(300),
    freeBytes: async () => state.freeBytes,
  };
  const restic = { version: async () => "0.14.0", open: () => repository as ResticRepository };
  node.restoreOverrides = { restic, restoreFiles: restoreFiles as RestoreFiles };

  const complete = <T>(work: Promise<T>) => clock.complete(work, 300_000);
  const outputLines: string[] = [];
  const write = async (line: string) => void outputLines.push(line);
  const httpClient = { fetch: (url: string, init?: RequestInit) => node.http.fetch(6443, new Request(url, init)) };
  const token = async () => new TextDecoder().decode(await node.disk.readFile(`${dataDir}/pki/admin.token`)).trim();
  const session = async () => {
    const unused = undefined as never;
    const api = httpConnection({
      access: { server: "https://boat:6443", token: await token() } as never,
      httpClient,
      clock,
      webSocketClient: unused,
      httpRelay: unused,
      userAgent: "test",
      requestTimeoutMs: 0,
      warn() {},
    });
    return { api, namespace };
  };
  const env = {
    clock,
    random: sim.random.fork(),
    disk: node.disk,
    pki: new SimulatedPki(clock),
    environment: {},
    terminal: { writeError: write },
    restic,
    restoreFiles,
  };
  const cli = { env, session, print: write, warn: write } as unknown as Cli;

  /**
   * Returns one line per running container, with its pod's name and the contents of the file `last` in its volume.
   * Throws if that file is missing, because the container is then running on a partly restored volume.
   */
  const runningPodData = () =>
    [...node.docker.containers.values()]
      .filter((container) => container.state === "running")
      .map(({ config }) => {
        const text = files.text(`${config.mounts.find((each) => each.containerPath === "/data")?.hostPath}/last`);
        if (text === undefined) throw new Error(`${config.pod.name} runs without its data`);
        return `${config.pod.namespace}/${config.pod.name} ${text}`;
      })
      .sort();
  // Advances the clock by up to `ms`, and checks every 100 ms that no pod runs on incomplete data. Returns the final
  // pod data.
  const watchPodData = async (ms: number, until = (_running: string[]) => false) => {
    for (let waited = 0; waited < ms && !until(runningPodData()); waited += 100) await clock.advance(100);
    return runningPodData();
  };
  const backUp = async (): Promise<RestoreSource> => {
    const headers = { authorization: `Bearer ${await complete(token())}` };
    const { body } = await complete(httpClient.fetch("https://boat:6443/wherry/v1/backup", { headers }));
    const backup = await complete(readArchive(archive, bodyChunks(body)));
    return { path: `/backups/${archive}`, backup, repository: { to: "/backups", password: "secret" } };
  };
  const nodeReadiness = async () =>
    (await complete(client.list(nodeKind))).items.map(
      ({ metadata, status }) => `${metadata.name} ${status.conditions?.find(({ type }) => type === "Ready")?.status}`,
    );
  return { node, client, cli, cutPower, outputLines, state, complete, watchPodData, backUp, nodeReadiness, readIds };
}

/**
 * Starts a cluster with the StatefulSet `db`, which has one replica per node, and backs it up. Only n1 is fully
 * simulated, and runs `db-0`. The other nodes exist only as Node objects.
 */
async function startBackedUpShop(sim: Simulation, nodeNames: readonly string[]) {
  const snapshots: Snapshot[] = [];
  const host = createHost(sim, "n1", snapshots, ["shop:1"]);
  const { node, client, complete } = host;
  await complete(node.start());
  await complete(node.server.ready);
  await complete(client.create(namespaceKind, { metadata: { name: namespace } }));
  const paths: string[] = [];
  for (const [index, nodeName] of nodeNames.entries()) {
    const labels = { "kubernetes.io/hostname": nodeName, disk: "ssd" };
    const allocatable = { pods: "10", cpu: "1", memory: "1Gi" };
    const status = { conditions: [{ type: "Ready", status: "True" }], allocatable, capacity: allocatable };
    if (index > 0) await complete(client.create(nodeKind, { metadata: { name: nodeName, labels }, status }));
    const metadata = { namespace, name: `data-db-${index}` };
    const claim = await complete(client.create(persistentVolumeClaimKind, { metadata, spec: claimSpec }));
    const volume = localPathVolume(claim, localPathClass, nodeName, `${dataDir}/storage`);
    paths.push(volume.spec?.local?.path ?? "");
    await complete(client.create(persistentVolumeKind, volume));
    const label = { backup: archive, node: nodeName, volume: volume.metadata.name, consistency: "frozen" } as const;
    snapshots.push({ id: `a${index}`, time: "", root: "data", tags: tagsOf({ kind: "volume", ...label }) });
  }
  const image = { kind: "image", backup: archive, node: "n1", image: "shop:1", imageId: "1" } as const;
  snapshots.push({ id: "b", time: "", root: "image.tar", tags: tagsOf(image) });
  await node.files.makeDirectory(paths[0] ?? "", 0o777);
  await node.files.writeFile(`${paths[0]}/last`, encode("live"), 0o644);
  const labels = { app: "db" };
  const containers = [{ name: "db", image: "shop:1", volumeMounts: [{ name: "data", mountPath: "/data" }] }];
  await complete(
    client.create(statefulSetKind, {
      metadata: { namespace, name: "db" },
      spec: {
        replicas: nodeNames.length,
        podManagementPolicy: "Parallel",
        selector: { matchLabels: labels },
        template: { metadata: { labels }, spec: { containers } },
        volumeClaimTemplates: [{ metadata: { name: "data" }, spec: claimSpec }],
      },
    }),
  );
  expect(await host.watchPodData(5000)).toEqual(["shop/db-0 live"]);
  const pods = (await complete(client.list(podKind, { namespace }))).items;
  expect(pods.map(({ spec }) => spec.nodeName)).toEqual([...nodeNames]);
  return { ...host, snapshots, source: await host.backUp() };
}

const restoredPodData = ["shop/db-0 a0", "shop/db-1 a1", "shop/db-2 a2"];
const areAllRunning = (running: string[]) => running.length === restoredPodData.length;

test("the workloads of three nodes are restored on one new host within 30 s", async () => {
  await simulate(1, async (sim) => {
    const { node: old, snapshots, source } = await startBackedUpShop(sim, ["n1", "n2", "n3"]);
    old.cutPower();
    const name = "spare";
    const { node, client, cli, complete, watchPodData, nodeReadiness } = createHost(sim, name, snapshots);
    await complete(restoreCluster(cli, source, { dataDir }));
    await complete(node.start());
    expect(await watchPodData(30_000, areAllRunning)).toEqual(restoredPodData);
    expect(await nodeReadiness()).toEqual([`${name} True`]);
    expect((await complete(client.get(nodeKind, { name }))).metadata.labels?.disk).toBe("ssd");
    const claims = (await complete(client.list(persistentVolumeClaimKind))).items;
    expect(claims.map(({ status }) => status.phase)).toEqual(["Bound", "Bound", "Bound"]);
    expect(await complete(node.disk.exists(`${dataDir}/restore-plan.json`))).toBe(false);
  });
});

test("an image that does not load is left to its registry, and an unused one follows the volumes", async () => {
  await simulate(1, async (sim) => {
    const { node: old, snapshots, source } = await startBackedUpShop(sim, ["n1"]);
    old.cutPower();
    const label = { kind: "image", backup: archive, node: "n1", imageId: "0", digest: "shop@sha256:0" } as const;
    const bad = { id: "bad", time: "", root: "image.tar" };
    snapshots.unshift({ ...bad, tags: tagsOf({ ...label, image: "shop:0" }) });
    const { node, cli, complete, watchPodData, readIds, outputLines } = createHost(sim, "spare", snapshots);
    await complete(restoreCluster(cli, source, { dataDir }));
    await complete(node.start());
    expect(await watchPodData(90_000)).toEqual(["shop/db-0 a0"]);
    expect([...new Set(readIds)]).toEqual(["b", "a0", "bad"]);
    expect(await complete(node.disk.exists(`${dataDir}/restore-plan.json`))).toBe(false);

    snapshots.pop();
    snapshots[0] = { ...bad, tags: tagsOf({ ...label, image: "shop:1", exact: "shop:0" }) };
    const context = await complete(createRestoreContext(cli));
    const data = await complete(BackupDataReader.open(context, source, {}));
    expect(await complete(restoreNamespace(context, source.backup, namespace, undefined, { data }))).toBe(true);
    expect(outputLines.join()).toContain("warning: image shop:1 could not be restored");
  });
});

test.each(["spare", "n1"])("power cuts throughout a restore on %s never start a pod on partial data", async (name) => {
  await simulate(2, async (sim) => {
    const { node: old, snapshots, source } = await startBackedUpShop(sim, ["n1", "n2", "n3"]);
    old.cutPower();
    const { node, cli, cutPower, complete, watchPodData } = createHost(sim, name, snapshots);
    await complete(restoreCluster(cli, source, { dataDir }));
    for (const uptimeMs of [5, 10, 15, 20, 30, 700, 1700, 2500, 2800, 3100, 3400]) {
      node.start().catch(() => undefined);
      await sim.clock.advance(uptimeMs % 100);
      await watchPodData(uptimeMs - (uptimeMs % 100));
      cutPower();
    }
    await complete(node.start());
    expect(await watchPodData(120_000, areAllRunning)).toEqual(restoredPodData);
  });
});

test("a restore on one of the original hosts keeps that host's volume data, and waits for the other nodes", async () => {
  await simulate(1, async (sim) => {
    const { node, client, cli, source, complete, watchPodData, nodeReadiness } = await startBackedUpShop(sim, [
      "n1",
      "n2",
      "n3",
    ]);
    await complete(node.stop());
    for (const name of ["store", "pki", "cluster-uid"])
      await complete(node.disk.rename(`${dataDir}/${name}`, `${dataDir}/old-${name}`));
    await complete(restoreCluster(cli, source, { dataDir }));
    await complete(node.start());
    expect((await nodeReadiness()).slice(1)).toEqual(["n2 Unknown", "n3 Unknown"]);
    expect(await watchPodData(10_000)).toEqual(["shop/db-0 live"]);
    // Each volume of a missing node has a "hold", which keeps pods from using the volume. The hold's reason quotes the
    // command to run.
    const reasons = (await complete(client.list(persistentVolumeKind))).items.flatMap(
      (each) => holdOf(each)?.reason ?? [],
    );
    expect(reasons.sort().map((reason) => /"(.*)"/.exec(reason)?.[1])).toEqual([
      "wherry delete node n2",
      "wherry delete node n3",
    ]);
    await complete(client.delete(nodeKind, { name: "n2" }));
    expect(await watchPodData(30_000, ({ length }) => length === 2)).toEqual(["shop/db-0 live", "shop/db-1 a1"]);
  });
});

test("no pod starts if the disk is too small or the backup lacks volume data", async () => {
  await simulate(1, async (sim) => {
    const { node: old, snapshots, source } = await startBackedUpShop(sim, ["n1"]);
    old.cutPower();
    const { node, cli, outputLines, state, complete, watchPodData } = createHost(sim, "n1", snapshots, ["shop:1"]);
    state.freeBytes = 1e6;
    expect(await complete(restoreCluster(cli, source, { dataDir }).catch(String))).toContain("the volumes need 65 MB");
    expect(await complete(node.disk.exists(dataDir))).toBe(false);
    await complete(restoreCluster(cli, { ...source, repository: undefined }, { dataDir }));
    expect(outputLines.join("\n")).toContain("WARNING: NO DATA is restored for these volumes: shop/data-db-0 (on n1)");
    await complete(node.start());
    expect(await watchPodData(20_000)).toEqual([]);
  });
});

test("an in-place restore of a PVC survives a failure and a power cut", async () => {
  await simulate(1, async (sim) => {
    const { node, cli, cutPower, outputLines, state, source, complete, watchPodData } = await startBackedUpShop(sim, [
      "n1",
    ]);
    const { items: volumes } = await complete(node.client.list(persistentVolumeKind));
    const restore = async (inPlace: boolean) => {
      const context = await createRestoreContext(cli);
      const data = (await BackupDataReader.open(context, source, {})) ?? expect.unreachable();
      await runPlan(
        context,
        data,
        await planDataRestore(context, data, { namespace, claim: "data-db-0", inPlace }, undefined),
      );
    };
    expect(await complete(restore(false).catch(String))).toContain("Add --in-place");
    state.failure = "the repository is damaged";
    expect(await complete(restore(true).catch(String))).toContain("the repository is damaged");
    expect(await watchPodData(2000)).toEqual(["shop/db-0 live"]);

    state.failure = undefined;
    restore(true).catch(() => undefined);
    const path = volumes[0]?.spec.local?.path ?? "";
    await watchPodData(60_000, () => node.files.text(`${path}/last`) === undefined);
    cutPower();
    await complete(node.start());
    expect(await watchPodData(10_000)).toEqual([]);
    const [heldVolume] = (await complete(node.client.list(persistentVolumeKind))).items;
    // The hold's `finish` field is the command that completes the interrupted restore.
    expect(heldVolume && holdOf(heldVolume)?.finish).toBe(
      `wherry restore /backups/${archive} --namespace shop --volume data-db-0 --in-place`,
    );
    const volumesNow = heldVolume ? [heldVolume] : [];
    expect(
      volumeProblemsOf({ nowMs: sim.clock.now(), nodes: [], pods: [], volumes: volumesNow, claims: [] } as never),
    ).toContainEqual(
      expect.objectContaining({
        finding: expect.stringContaining("a restore of the volume shop/data-db-0 is unfinished"),
        command: expect.stringContaining("--volume data-db-0 --in-place"),
      }),
    );
    await complete(restore(true));
    expect(await watchPodData(30_000, ({ length }) => length > 0)).toEqual(["shop/db-0 a0"]);
    const trashed = [...node.files.files.keys()].filter((file) => /\/\.trash\/.*\/last$/.test(file));
    expect(trashed.map((file) => node.files.text(file))).toEqual(["live"]);
    expect(outputLines.at(-1)).toBe("volume data-db-0 restored with its data (1.0 MB) on node n1");
  });
});

test("a namespace is restored with its data, as a copy or after its deletion", async () => {
  await simulate(1, async (sim) => {
    const { client, cli, outputLines, source, complete, watchPodData } = await startBackedUpShop(sim, ["n1"]);
    const context = await complete(createRestoreContext(cli));
    const data = await complete(BackupDataReader.open(context, source, {}));
    const restore = (options: Parameters<typeof restoreNamespace>[4]) =>
      complete(
        restoreNamespace(context, source.backup, namespace, undefined, options).then((isOk) =>
          isOk ? "ok" : "incomplete",
        ),
      );
    expect([await restore({ data }), await restore({ data, newName: "copy" })]).toEqual(["ok", "ok"]);
    expect(await watchPodData(10_000)).toEqual(["copy/db-0 a0", "shop/db-0 live"]);

    await complete(client.delete(namespaceKind, { name: namespace }));
    await sim.clock.advance(60_000);
    expect(await restore({})).toBe("incomplete");
    expect(outputLines.at(-1)).toContain("NO DATA for it was restored");
    expect(await watchPodData(10_000)).toEqual(["copy/db-0 a0"]);
    expect(await restore({ data })).toBe("ok");
    expect(await watchPodData(10_000)).toEqual(["copy/db-0 a0", "shop/db-0 a0"]);
  });
});
