/**
 * Tests `wherry undelete` on simulated servers. It brings deleted namespaces and volumes back from the trash, where
 * Wherry keeps them for a limited time.
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import { httpConnection } from "../../cli/client/http_connection.ts";
import { createNodeRpcClient } from "../../cluster/rpc/client.ts";
import { listDeletions, purgeDeletion } from "../../data/volumes/trash/deletions.ts";
import { NodeTrash } from "../../data/volumes/trash/node_trash.ts";
import { type UndeleteRequest, undelete } from "../../data/volumes/undelete/undelete.ts";
import { describeError } from "../../env/log.ts";
import { type StatefulSet, statefulSetKind } from "../../kinds/apps/stateful_set.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { resourceQuotaKind } from "../../kinds/core/resource_quota.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { storageClassKind } from "../../kinds/storage/storage_class.ts";
import { nodeOperationPath } from "../../wherry_api/storage/node_operations.ts";
import { startFirstServer } from "../fleet.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { SharedNetwork, SimulatedNode } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);

const namespace = "shop";
const shop = { kind: "namespace", namespace, name: namespace } as const;
const firstClaim = { kind: "pvc", namespace, name: "data-db-0" } as const;
const labels = { app: "db" };
const password = { password: btoa("correct horse") };

const statefulSet = (replicas: number, storageClassName = "local-path"): StatefulSet => ({
  metadata: { namespace, name: "db" },
  spec: {
    replicas,
    selector: { matchLabels: labels },
    template: {
      metadata: { labels },
      spec: {
        affinity: {
          podAntiAffinity: {
            requiredDuringSchedulingIgnoredDuringExecution: [
              { topologyKey: "kubernetes.io/hostname", labelSelector: { matchLabels: labels } },
            ],
          },
        },
        containers: [{ name: "db", image: "nginx:1", volumeMounts: [{ name: "data", mountPath: "/data" }] }],
      },
    },
    volumeClaimTemplates: [
      {
        metadata: { name: "data" },
        spec: { storageClassName, accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } },
      },
    ],
  },
});

/** Starts `serverCount` servers, and returns helpers that install, delete and undelete the test namespace. */
async function startCluster(sim: Simulation, serverCount = 1, flags: readonly string[] = []) {
  const { clock } = sim;
  const runToCompletion = <T>(work: Promise<T>) => clock.complete(work, 300_000);
  const start = async (each: SimulatedNode) => {
    await runToCompletion(each.start());
    await runToCompletion(each.server.ready);
  };
  const sharedNetwork = new SharedNetwork(sim);
  const { first: node, flags: joinFlags } = await startFirstServer(sim, sharedNetwork, { flags });
  const { client } = node;
  const token = new TextDecoder()
    .decode(await runToCompletion(node.disk.readFile("/var/lib/wherry/pki/admin.token")))
    .trim();
  const unused = undefined as never;
  const api = httpConnection({
    access: { server: "https://n1:6443", token } as never,
    httpClient: { fetch: (url: string, init?: RequestInit) => node.http.fetch(6443, new Request(url, init)) },
    clock,
    webSocketClient: unused,
    httpRelay: unused,
    userAgent: "test",
    requestTimeoutMs: 0,
    warn() {},
  });
  for (let number = 2; number <= serverCount; number++) {
    await start(
      new SimulatedNode(sim, { name: `n${number}`, address: `192.0.2.${number}`, sharedNetwork, flags: joinFlags }),
    );
  }
  const { nodes } = sharedNetwork;
  const nodeRpc = createNodeRpcClient(
    ({ nodeName, operation, body, signal }) =>
      api.stream({ method: "POST", path: nodeOperationPath(nodeName, operation), body }, signal),
    clock,
  );
  const output: string[] = [];
  const print = async (line: string) => void output.push(line);
  const context = { client, nodeRpc, clock, print, warn: print };
  const until = async (description: string, condition: () => Promise<boolean>) => {
    for (let tries = 0; !(await runToCompletion(condition().catch(() => false))); tries++) {
      if (tries > 600) throw new Error(`Timed out waiting for ${description}`);
      await clock.advance(200);
    }
  };
  /**
   * Waits until the pod with this ordinal runs. Returns the text of the test file in its volume, and a function that
   * writes that file.
   */
  const waitForPodFile = async (ordinal: number) => {
    const name = { namespace, name: `db-${ordinal}` };
    await until(`the pod ${name.name}`, async () => (await client.get(podKind, name)).status.phase === "Running");
    const { metadata, spec } = await runToCompletion(client.get(podKind, name));
    const { docker, files } = nodes.find((each) => each.name === spec.nodeName) ?? node;
    const container = [...docker.containers.values()].find(({ config }) => config.pod.uid === metadata.uid);
    const path = `${container?.config.mounts.find(({ containerPath }) => containerPath === "/data")?.hostPath}/file`;
    return { text: files.text(path), write: (text: string) => files.writeFile(path, Buffer.from(text), 0o644) };
  };
  const deletions = async () => (await runToCompletion(listDeletions(context))).deletions;
  return {
    node,
    nodes,
    client,
    clock,
    api,
    context,
    output,
    runToCompletion,
    start,
    until,
    waitForPodFile,
    deletions,
    async install(text: string, set = statefulSet(serverCount)) {
      await runToCompletion(client.create(namespaceKind, { metadata: { name: namespace, labels } }));
      await runToCompletion(client.create(statefulSetKind, set));
      for (let ordinal = 0; ordinal < serverCount; ordinal++)
        await (await waitForPodFile(ordinal)).write(`${text} ${ordinal}`);
    },
    async deleteNamespace() {
      await runToCompletion(client.delete(namespaceKind, shop));
      await until("the deletion", () => client.get(namespaceKind, shop).then(() => false, isNotFound));
      await clock.advance(3000);
    },
    /** Returns true if everything was undeleted, false if only a part was, or the error message if it failed. */
    undelete: (request: UndeleteRequest) => runToCompletion(undelete(context, request).catch(describeError)),
  };
}

test("a namespace comes back with its objects and data after a key rotation and a power cut", () =>
  simulate(1, async (sim) => {
    const { node, client, api, runToCompletion, start, install, waitForPodFile, deleteNamespace, undelete, deletions } =
      await startCluster(sim);
    await install("orders");
    const owner = await runToCompletion(
      client.create(configMapKind, { metadata: { namespace, name: "owner" }, data: labels }),
    );
    const reference = { apiVersion: "v1", kind: "ConfigMap", name: "owner", controller: true };
    const ownerReferences = [{ ...reference, uid: owner.metadata.uid }];
    await runToCompletion(
      client.create(secretKind, { metadata: { namespace, name: "db", ownerReferences }, data: password }),
    );
    await deleteNamespace();
    expect(await deletions()).toMatchObject([{ ...shop, entries: [{ nodeName: "n1" }] }]);
    await runToCompletion(api.json({ method: "POST", path: "/wherry/v1/encryption-keys" }));
    node.cutPower();
    await start(node);

    expect(await undelete(shop)).toBe(true);
    expect((await waitForPodFile(0)).text).toBe("orders 0");
    const { uid } = (await runToCompletion(client.get(configMapKind, { namespace, name: "owner" }))).metadata;
    expect(await runToCompletion(client.get(secretKind, { namespace, name: "db" }))).toMatchObject({
      metadata: { ownerReferences: [{ ...reference, uid }] },
      data: password,
    });
    expect(await deletions()).toEqual([]);
    expect(await undelete(shop)).toContain("is not in the trash");

    // A volume that was undeleted can be deleted and undeleted again.
    await deleteNamespace();
    expect(await undelete(shop)).toBe(true);
    expect((await waitForPodFile(0)).text).toBe("orders 0");
  }));

test("objects deleted right after their namespace (as `kubectl delete -f` does) are undeleted too", () =>
  simulate(1, async (sim) => {
    const { client, runToCompletion, install, waitForPodFile, undelete } = await startCluster(sim);
    await install("orders");
    await runToCompletion(
      Promise.all([client.delete(namespaceKind, shop), client.delete(statefulSetKind, { namespace, name: "db" })]),
    );
    expect(await undelete(shop)).toBe(true);
    expect((await waitForPodFile(0)).text).toBe("orders 0");
  }));

test("an undelete overwrites a re-created claim only with --replace, and repeating it swaps the data back", () =>
  simulate(1, async (sim) => {
    const { client, clock, runToCompletion, install, waitForPodFile, undelete } = await startCluster(sim);
    await install("old");
    await runToCompletion(client.delete(persistentVolumeClaimKind, firstClaim));
    await runToCompletion(client.delete(podKind, { namespace, name: "db-0" }));
    await clock.advance(40_000);
    const newFile = await waitForPodFile(0);
    expect(newFile.text).toBeUndefined();
    await newFile.write("new");
    expect(await undelete(firstClaim)).toContain("add --replace");
    expect((await runToCompletion(client.list(persistentVolumeKind))).items).toHaveLength(1);
    for (const text of ["old 0", "new"]) {
      expect(await undelete({ ...firstClaim, replace: true })).toBe(true);
      expect((await waitForPodFile(0)).text).toBe(text);
    }
  }));

test("an undelete needs --id to choose among deletions, and fails for a purged volume", () =>
  simulate(1, async (sim) => {
    const { client, clock, context, runToCompletion, install, waitForPodFile, deleteNamespace, undelete, deletions } =
      await startCluster(sim);
    for (const text of ["first", "second"]) {
      await install(text);
      await deleteNamespace();
    }
    const [second, first] = await deletions();
    if (first === undefined || second === undefined) throw new Error("two deletions were expected");
    expect(await undelete(shop)).toContain(`--id ${first.id}`);
    // Purge only the volume data, and leave the namespace's saved objects.
    await runToCompletion(purgeDeletion(context, { ...second, recordSummary: undefined }));
    expect(await undelete({ ...shop, id: second.id })).toContain("it expired, was purged");
    expect(await runToCompletion(client.get(namespaceKind, shop).catch(isNotFound))).toBe(true);

    expect(await undelete({ ...shop, id: second.id, partial: true })).toBe(false);
    await clock.advance(20_000);
    expect((await runToCompletion(client.get(podKind, { namespace, name: "db-0" }))).status.phase).toBe("Pending");
    expect((await runToCompletion(client.list(persistentVolumeKind))).items).toEqual([]);

    expect(await undelete({ ...shop, id: first.id, replace: true })).toBe(true);
    expect((await waitForPodFile(0)).text).toBe("first 0");
    await runToCompletion(purgeDeletion(context, second));
    expect((await runToCompletion(client.list(secretKind, { labelSelector: "wherry.io/deletion" }))).items).toEqual([]);
  }));

test("an undelete that is interrupted at any write is finished by repeating it", () =>
  simulate(1, async (sim) => {
    const {
      client,
      context,
      runToCompletion,
      install,
      waitForPodFile,
      deleteNamespace,
      undelete: retryUndelete,
    } = await startCluster(sim);
    await install("orders");
    for (let allowedWrites = 0, isDone = false; !isDone; allowedWrites++) {
      await deleteNamespace();
      let writes = 0;
      const withInterruption = <T extends object>(target: T) =>
        new Proxy(target, {
          get:
            (_, method: string) =>
            (...args: unknown[]) =>
              /^(create|patch|delete|call)/.test(method) &&
              !JSON.stringify(args).includes("trash-list") &&
              ++writes > allowedWrites
                ? Promise.reject(new Error("interrupted"))
                : Reflect.apply(Reflect.get(target, method) as () => unknown, target, args),
        });
      const faultyContext = {
        ...context,
        client: withInterruption(client),
        nodeRpc: withInterruption(context.nodeRpc),
      };
      isDone = await runToCompletion(undelete(faultyContext, shop).catch(() => false));
      if (!isDone) expect(await retryUndelete(shop)).toBe(true);
      expect((await waitForPodFile(0)).text).toBe("orders 0");
    }
  }));

test("a claim can be undeleted even if the namespace's objects could not be saved", () =>
  simulate(1, async (sim) => {
    const { client, clock, runToCompletion, install, waitForPodFile, deleteNamespace, undelete, deletions } =
      await startCluster(sim);
    const quota = { metadata: { namespace: "kube-system", name: "none" }, spec: { hard: { secrets: "0" } } };
    await runToCompletion(client.create(resourceQuotaKind, quota));
    await install("orders");
    const startMs = clock.monotonicMs();
    await deleteNamespace();
    expect(clock.monotonicMs() - startMs).toBeLessThan(10_000);
    expect(await deletions()).toMatchObject([{ ...firstClaim, recordSummary: undefined }]);
    expect(await undelete(firstClaim)).toContain("the namespace shop does not exist");
    await runToCompletion(client.create(namespaceKind, { metadata: { name: namespace } }));
    expect(await undelete(firstClaim)).toBe(true);
    await runToCompletion(client.create(statefulSetKind, statefulSet(1)));
    expect((await waitForPodFile(0)).text).toBe("orders 0");
  }));

test("an undelete brings back the data that a backup restore overwrote", () =>
  simulate(1, async (sim) => {
    const { node, client, runToCompletion, install, waitForPodFile, undelete } = await startCluster(sim);
    await install("replaced");
    const [volume] = (await runToCompletion(client.list(persistentVolumeKind))).items;
    if (volume === undefined) throw new Error("a volume was expected");
    const trash = new NodeTrash({
      clock: sim.clock,
      random: sim.random,
      log: sim.log,
      disk: node.disk,
      diskStats: node.diskStats,
      directories: node.storageDirectories,
      dataDir: node.config.dataDir,
      baseDirectory: node.config.localStoragePath,
      retentionMs: 1,
      thresholds: [],
    });
    await runToCompletion(trash.put({ path: volume.spec.local?.path ?? "", reason: "restored", volume }));
    await (await waitForPodFile(0)).write("restored");
    for (const text of ["replaced 0", "restored"]) {
      expect(await undelete({ ...firstClaim, replace: true })).toBe(true);
      expect((await waitForPodFile(0)).text).toBe(text);
    }
  }));

test("an undeleted claim is bound to its old volume if the reclaim policy is Retain", () =>
  simulate(1, async (sim) => {
    const { client, runToCompletion, install, waitForPodFile, deleteNamespace, undelete } = await startCluster(sim);
    const retain = { metadata: { name: "retain" }, provisioner: "rancher.io/local-path", reclaimPolicy: "Retain" };
    await runToCompletion(client.create(storageClassKind, retain));
    await install("orders", statefulSet(1, "retain"));
    await deleteNamespace();
    expect(await undelete(shop)).toBe(true);
    expect((await waitForPodFile(0)).text).toBe("orders 0");
  }));

test("volumes on three nodes can be undeleted after a leader change and a node outage", () =>
  simulate(1, async (sim) => {
    const { node, nodes, client, clock, runToCompletion, start, install, waitForPodFile, undelete } =
      await startCluster(sim, 3);
    await install("orders");
    await runToCompletion(client.delete(namespaceKind, shop));
    await clock.advance(50);
    node.cutPower();
    await clock.advance(10_000);
    await start(node);
    await clock.advance(40_000);
    const [, , third] = nodes;
    if (third === undefined) throw new Error("three nodes were expected");
    third.cutPower();
    await clock.advance(10_000);
    expect(await undelete(shop)).toContain("its data is on node n3, which is unreachable");
    expect(await undelete({ ...shop, partial: true })).toBe(false);
    await start(third);
    expect(await undelete(shop)).toBe(true);
    for (const ordinal of [0, 1, 2]) expect((await waitForPodFile(ordinal)).text).toBe(`orders ${ordinal}`);
  }));

test("under disk pressure the trash is emptied before a pod is evicted", () =>
  simulate(1, async (sim) => {
    const { node, client, clock, runToCompletion, install, deleteNamespace, deletions } = await startCluster(sim);
    await install("old");
    await deleteNamespace();
    await install("new");
    const pod = { namespace, name: "db-0" };
    const { uid } = (await runToCompletion(client.get(podKind, pod))).metadata;
    const { stats } = node.diskStats;
    node.diskStats.usedBytes = async (paths) =>
      new Map(paths.map((path) => [path, path.includes("/.trash/") ? 2 ** 30 : 0]));
    node.diskStats.fileSystem = async () =>
      (await node.files.list("/var/lib/wherry/storage/.trash")).length > 0 ? { ...stats, availableBytes: 0 } : stats;
    await clock.advance(30_000);
    expect(await deletions()).toMatchObject([{ entries: [] }]);
    expect(await runToCompletion(client.get(podKind, pod))).toMatchObject({
      metadata: { uid },
      status: { phase: "Running" },
    });
  }));

test("an undelete lists the objects that were too large to save, and saved objects expire", () =>
  simulate(1, async (sim) => {
    const { client, clock, runToCompletion, deleteNamespace, undelete, deletions } = await startCluster(sim, 1, [
      "--trash-retention=10m",
    ]);
    await runToCompletion(client.create(namespaceKind, { metadata: { name: namespace } }));
    const noise = Buffer.from(sim.random.bytes(60_000)).toString("base64");
    for (let index = 0; index < 9; index++) {
      const data = { text: noise.repeat(12) + "x".repeat(index) };
      await runToCompletion(client.create(configMapKind, { metadata: { namespace, name: `big-${index}` }, data }));
    }
    await deleteNamespace();
    expect((await deletions())[0]?.recordSummary?.parts).toBeGreaterThan(1);
    expect(await undelete(shop)).toContain("not kept: configmaps/big-8 (");
    await clock.advance(21 * 60_000);
    expect((await runToCompletion(client.list(secretKind, { labelSelector: "wherry.io/deletion" }))).items).toEqual([]);
  }));

test("an undeleted claim cannot use volumeName to take a retained volume from an earlier namespace of the same name", () =>
  simulate(1, async (sim) => {
    const { client, clock, runToCompletion, install, deleteNamespace, deletions, undelete } = await startCluster(sim);
    await install("orders");
    const { spec } = await runToCompletion(client.get(persistentVolumeClaimKind, firstClaim));
    const volume = { name: spec.volumeName ?? "" };
    const retain = { spec: { persistentVolumeReclaimPolicy: "Retain" } };
    const before = await runToCompletion(
      client.patch(persistentVolumeKind, volume, "application/merge-patch+json", retain),
    );
    await deleteNamespace();
    await runToCompletion(client.create(namespaceKind, { metadata: { name: namespace } }));
    const metadata = { namespace, name: firstClaim.name };
    const { accessModes = [], storageClassName = "" } = spec;
    const resources = { requests: { storage: "1Gi" } };
    const specNamingVolume = { accessModes: [...accessModes], storageClassName, resources, volumeName: volume.name };
    await runToCompletion(client.create(persistentVolumeClaimKind, { metadata, spec: specNamingVolume }));
    await clock.advance(3000);
    await deleteNamespace();
    const [latest] = (await deletions()).toSorted((a, b) => b.deletedAtMs - a.deletedAtMs);
    await undelete({ ...shop, id: latest?.id, partial: true });
    await clock.advance(20_000);
    expect((await runToCompletion(client.get(persistentVolumeKind, volume))).spec.claimRef).toEqual(
      before.spec.claimRef,
    );
  }));
