/**
 * Tests the `replicated` StorageClass on one simulated server: provisioning, mounting, snapshots and rollback. The pool
 * is the file system that stores these volumes.
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import { httpConnection } from "../../cli/client/http_connection.ts";
import { createNodeRpcClient } from "../../cluster/rpc/client.ts";
import { rollBack } from "../../data/volumes/pool/snapshot_rollback.ts";
import { createSnapshot, deleteSnapshot, listSnapshots } from "../../data/volumes/pool/snapshots.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { type PersistentVolumeClaim, persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { replicaRecordOf } from "../../kinds/storage/replicated.ts";
import { storageClassKind } from "../../kinds/storage/storage_class.ts";
import { holdOf } from "../../kinds/storage/volume_hold.ts";
import { nodeOperationPath } from "../../wherry_api/storage/node_operations.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { SimulatedNode } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);

const namespace = "default";
const dataClaim = { namespace, name: "data" };

async function boot(sim: Simulation) {
  const { clock } = sim;
  const node = new SimulatedNode(sim);
  const { client } = node;
  const complete = <T>(work: Promise<T>) => clock.complete(work, 300_000);
  await complete(node.start());
  await complete(node.server.ready);
  const token = new TextDecoder().decode(await complete(node.disk.readFile("/var/lib/wherry/pki/admin.token"))).trim();
  const unused = undefined as never;
  const api = httpConnection({
    access: { server: "https://boat:6443", token } as never,
    httpClient: { fetch: (url: string, init?: RequestInit) => node.http.fetch(6443, new Request(url, init)) },
    clock,
    webSocketClient: unused,
    httpRelay: unused,
    userAgent: "test",
    requestTimeoutMs: 0,
    warn() {},
  });
  const nodeRpc = createNodeRpcClient(
    ({ nodeName, operation, body, signal }) =>
      api.stream({ method: "POST", path: nodeOperationPath(nodeName, operation), body }, signal),
    clock,
  );
  const until = async (description: string, condition: () => Promise<boolean>) => {
    for (let tries = 0; !(await complete(condition().catch(() => false))); tries++) {
      if (tries > 300) throw new Error(`Timed out waiting for ${description}`);
      await clock.advance(500);
    }
  };
  const createPod = (name: string, claimName: string) => {
    const containers = [{ name: "app", image: "nginx:1", volumeMounts: [{ name: "data", mountPath: "/data" }] }];
    const volumes = [{ name: "data", persistentVolumeClaim: { claimName } }];
    return complete(client.create(podKind, { metadata: { namespace, name }, spec: { containers, volumes } }));
  };
  const phaseOf = async (name: string) => (await client.get(podKind, { namespace, name })).status.phase;
  const waitUntilRunning = (name: string) => until(`pod ${name}`, async () => (await phaseOf(name)) === "Running");
  /** Creates a claim, and a pod of the same name that mounts the claim. Returns the PersistentVolume's name. */
  const createClaimAndPod = async (name: string, overrides: PersistentVolumeClaim["spec"] = {}) => {
    const resources = { requests: { storage: "1Gi" } };
    const spec = { storageClassName: "replicated", accessModes: ["ReadWriteOnce" as const], resources, ...overrides };
    const { metadata } = await complete(
      client.create(persistentVolumeClaimKind, { metadata: { namespace, name }, spec }),
    );
    await createPod(name, name);
    return `pvc-${metadata.uid}`;
  };
  const waitForEvent = (text: string) =>
    until(text, async () => (await client.list(eventKind)).items.some(({ message }) => message?.includes(text)));
  return {
    node,
    client,
    cluster: { client, nodeRpc, clock },
    complete,
    until,
    createPod,
    phaseOf,
    waitUntilRunning,
    createClaimAndPod,
    waitForEvent,
  };
}

test("a replicated volume can be provisioned, expanded, rolled back and deleted", () =>
  simulate(1, async (sim) => {
    const { node, client, cluster, complete, until, waitUntilRunning, createClaimAndPod } = await boot(sim);
    const { pool } = node;
    expect((await complete(client.list(storageClassKind))).items.map(({ metadata }) => metadata.name)).toEqual([
      "local-path",
    ]);
    expect(await pool.isInitialized()).toBe(false);
    const volume = await createClaimAndPod("data");
    await waitUntilRunning("data");

    const patch = { spec: { resources: { requests: { storage: "2Gi" } } } };
    await complete(client.patch(persistentVolumeClaimKind, dataClaim, "application/merge-patch+json", patch));
    const capacity = async () => (await client.get(persistentVolumeClaimKind, dataClaim)).status.capacity?.storage;
    await until("the expansion", async () => (await capacity()) === "2Gi");

    pool.write(volume, "file", "one");
    await complete(createSnapshot(cluster, dataClaim, "good"));
    pool.write(volume, "file", "two");
    pool.isFull = true;
    await expect(complete(rollBack(cluster, dataClaim, "good")).catch(String)).resolves.toContain("is full");
    // The failed rollback must leave no hold, which is the lock that keeps pods from using a volume.
    expect(holdOf(await complete(client.get(persistentVolumeKind, { name: volume })))).toBeUndefined();
    pool.isFull = false;
    // `keptAs` names the snapshot that preserves the data from before the rollback.
    const { keptAs } = await complete(rollBack(cluster, dataClaim, "good"));
    await waitUntilRunning("data");
    expect([pool.read(volume), pool.read(volume, keptAs)]).toEqual([{ file: "one" }, { file: "two" }]);
    expect((await pool.usage(volume)).limitBytes).toBe(2 * 2 ** 30);
    await complete(deleteSnapshot(cluster, dataClaim, keptAs));
    expect((await complete(listSnapshots(cluster, dataClaim))).snapshots.map(({ name }) => name)).toEqual(["good"]);

    await complete(client.delete(podKind, dataClaim));
    await complete(client.delete(persistentVolumeClaimKind, dataClaim));
    await until("the deletion", async () => (await client.list(persistentVolumeKind)).items.length === 0);
    expect(await pool.volumes()).toEqual([]);
    const [entry] = await node.files.list(`${pool.root}/.trash`);
    expect(node.files.text(`${pool.root}/.trash/${entry}/data/file`)).toBe("one");
  }));

test("the volumes of a deleted workload are rolled back together or not at all", () =>
  simulate(4, async (sim) => {
    const { node, client, cluster, complete, until, createPod, waitUntilRunning, createClaimAndPod } = await boot(sim);
    const names = [await createClaimAndPod("data"), await createClaimAndPod("log")];
    const [volumeName = ""] = names;
    const write = (text: string) => names.map((name) => node.pool.write(name, "file", text));
    const read = () => names.map((name) => node.pool.read(name)?.file);
    // Volumes that one pod uses together form a group, and are snapshotted and rolled back together.
    const isGrouped = async () =>
      replicaRecordOf(await client.get(persistentVolumeKind, { name: volumeName }))?.group !== undefined;
    const deletePods = async (...pods: string[]) => {
      for (const name of pods) await complete(client.delete(podKind, { namespace, name }));
      await until("no pods", async () => (await client.list(podKind, { namespace })).items.length === 0);
    };
    const containers = [{ name: "app", image: "nginx:1" }];
    const volumes = ["data", "log"].map((name) => ({ name, persistentVolumeClaim: { claimName: name } }));
    await complete(client.create(podKind, { metadata: { namespace, name: "both" }, spec: { containers, volumes } }));
    for (const name of ["data", "log", "both"]) await waitUntilRunning(name);
    await until("the group", isGrouped);
    await deletePods("data", "log", "both");
    write("one");
    expect((await complete(createSnapshot(cluster, dataClaim, "good"))).otherClaims).toEqual(["log"]);
    write("two");
    await complete(rollBack(cluster, dataClaim, "good"));
    expect(read()).toEqual(["one", "one"]);

    // Dissolve the group by starting a pod that uses only one of the volumes.
    write("three");
    await createPod("repair", "data");
    await until("the end of the group", async () => !(await isGrouped()));
    await expect(complete(rollBack(cluster, dataClaim, "good")).catch(String)).resolves.toContain(
      'together with claim "log"',
    );
  }));

test("a provisioning failure is reported as an event with the cause", () =>
  simulate(2, async (sim) => {
    const { node, waitUntilRunning, createClaimAndPod, waitForEvent } = await boot(sim);
    node.pool.whyUnsupported = "install the package btrfs-progs";
    await createClaimAndPod("shared", { accessModes: ["ReadWriteMany"] });
    await createClaimAndPod("tiny", { resources: { requests: { storage: "1Ki" } } });
    await createClaimAndPod("block", { volumeMode: "Block" });
    await createClaimAndPod("data");
    for (const text of ["not ReadWriteMany", "at least 8Mi", "not Block", "btrfs-progs"]) await waitForEvent(text);
    node.pool.whyUnsupported = undefined;
    await waitUntilRunning("data");
    expect(await node.pool.volumes()).toHaveLength(1);
  }));

test("a pod waits instead of starting on an empty volume if its data is missing", () =>
  simulate(3, async (sim) => {
    const { node, complete, createPod, phaseOf, waitUntilRunning, createClaimAndPod, waitForEvent } = await boot(sim);
    const volume = await createClaimAndPod("data");
    await waitUntilRunning("data");
    node.pool.isMissing = true;
    await createPod("second", "data");
    await waitForEvent(`failed for volume "${volume}" : the pool at ${node.pool.root} is missing`);
    expect(await complete(phaseOf("second"))).toBe("Pending");
    node.pool.isMissing = false;
    await waitUntilRunning("second");

    await node.files.removeTree(node.pool.dataPath(volume));
    await createPod("third", "data");
    await waitForEvent("its data is missing from the pool");
    expect([await complete(phaseOf("third")), await node.pool.hasData(volume)]).toEqual(["Pending", false]);
  }));
