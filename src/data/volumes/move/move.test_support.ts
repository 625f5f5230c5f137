/** A fixture for volume move tests: the real control plane in virtual time, and two nodes with in-memory disks. */
import { Client } from "../../../client/client.ts";
import { FakeNodes } from "../../../cluster/rpc/nodes.test_support.ts";
import { sleep } from "../../../env/clock.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { componentIdentity, inProcessTransport } from "../../../server/api/in_process_transport.ts";
import { startControlPlane } from "../../../sim/scenarios/control_plane.test_support.ts";
import type { Simulation } from "../../../sim/simulation.ts";
import { localPathClass, localPathVolume } from "../../../wherry_api/storage/local_path.ts";
import type { VolumeCluster } from "../cluster.ts";
import { volumeInUseOperation } from "../hold/volume_use.ts";
import { serveVolumeSizes } from "../listing/volume_sizes.ts";
import type { ByteStream, DirectoryCopier } from "./directory_copier.ts";
import { NodeMoves } from "./node_moves.ts";

/** A node's disk, on which each directory's contents are a single string. */
export class MemoryDisk {
  readonly directories = new Map<string, string>();
  readonly trash: string[] = [];
  freeBytes = 1e12;
}

function inMemoryCopier({ directories }: MemoryDisk): DirectoryCopier {
  async function* archive(path: string): ByteStream {
    for (const character of directories.get(path) ?? "") yield new TextEncoder().encode(character);
  }
  return {
    archive,
    recordBaseline: async (path) => ({
      patchLargeFiles: async () => undefined,
      listUnchanged: () => archive(""),
      archiveChanges: () => archive(path),
    }),
    summarize: async (path) => ({ entries: 1, digest: directories.get(path) ?? "missing" }),
    async extract(path, chunks) {
      for await (const chunk of chunks) directories.set(path, directories.get(path) + new TextDecoder().decode(chunk));
    },
    async prune(path, unchanged) {
      await Array.fromAsync(unchanged);
      directories.set(path, "");
    },
    sync: async () => {},
    async rename(from, to) {
      directories.set(to, directories.get(from) ?? "");
      directories.delete(from);
    },
  };
}

export const dbPod = { namespace: "default", name: "db" };

/**
 * Starts a cluster with a PVC "data" and a standalone pod "db" that mounts it. The volume is on node n1 and contains
 * the string "ledger".
 */
export async function startMoveFixture(sim: Simulation, restartPolicy = "Always") {
  const controlPlane = await startControlPlane(sim);
  const { client, clock } = controlPlane;
  const run = <T>(work: Promise<T>) => clock.complete(work, 600_000);
  const nodes = new FakeNodes(clock);
  const disks = { n1: new MemoryDisk(), n2: new MemoryDisk() };
  const stopN1 = await controlPlane.addNode("n1");
  await controlPlane.addNode("n2");

  const restartNode = (nodeName: "n1" | "n2") => {
    nodes.stop(nodeName);
    const disk = disks[nodeName];
    const { directories } = disk;
    const moves = new NodeMoves({
      nodeName,
      client,
      clock,
      log: sim.log,
      nodeRpc: nodes.nodeRpc,
      baseDirectory: `/${nodeName}`,
      files: { kindOf: async (path) => (directories.has(path) ? "directory" : undefined) },
      loadCopier: async () => inMemoryCopier(disk),
      directories: {
        create: async (path) => void directories.set(path, ""),
        remove: async (path) => void directories.delete(path),
        move: () => Promise.reject(new Error("a move does not use this")),
        removeEmpty: async () => false,
        setQuota: async () => false,
        freeBytes: async () => disk.freeBytes,
        list: async (path) =>
          directories.get(path)
            ? ["file"]
            : [...directories.keys()].flatMap((each) =>
                each.startsWith(`${path}/`) ? each.slice(path.length + 1) : [],
              ),
      },
      trash: {
        async put({ path }) {
          const data = directories.get(path);
          if (data !== undefined) disk.trash.push(data);
          return void directories.delete(path);
        },
      },
    });
    const handlers = nodes.node(nodeName);
    moves.serve(handlers);
    handlers.handle(volumeInUseOperation, async () => ({ isInUse: false }));
    const usedBytes = async () => new Map([...directories].map(([path, data]) => [path, data.length]));
    serveVolumeSizes(handlers, { usedBytes, sizeUpTo: async () => undefined }, undefined);
    return run(moves.removeStaleStaging());
  };
  await restartNode("n1");
  await restartNode("n2");

  const claim = await run(
    client.create(persistentVolumeClaimKind, {
      metadata: { namespace: "default", name: "data" },
      spec: {
        accessModes: ["ReadWriteOnce"],
        storageClassName: "local-path",
        resources: { requests: { storage: "1Gi" } },
      },
    }),
  );
  const newVolume: PersistentVolume = localPathVolume(claim, localPathClass, "n1", "/n1");
  const { metadata, spec } = await run(client.create(persistentVolumeKind, newVolume));
  const path = spec.local?.path ?? "";
  disks.n1.directories.set(path, "ledger");
  const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
  const containers = [{ name: "db", image: "db:1" }];
  await clock.advance(2000);
  await run(client.create(podKind, { metadata: dbPod, spec: { restartPolicy, containers, volumes } }));

  /** Waits until the pod runs, and returns its node. */
  const podNode = async () => {
    for (;;) {
      const { spec, status } = await client.get(podKind, dbPod);
      if (status.phase === "Running") return spec.nodeName;
      await sleep(clock, 200);
    }
  };
  await run(podNode());

  /**
   * Returns a cluster client that simulates a crash of the CLI. After the given number of write requests and RPCs, the
   * client hangs and the `died` promise resolves.
   */
  const crashingClient = (requestsBeforeCrash: number) => {
    const { promise: died, resolve } = Promise.withResolvers<"died">();
    let requestsLeft = requestsBeforeCrash;
    const countRequest = async <T>(work: Promise<T>): Promise<T> => {
      await work.catch(() => undefined);
      if (--requestsLeft > 0) return work;
      resolve("died");
      return new Promise(() => {});
    };
    const transport = inProcessTransport(controlPlane.core, componentIdentity("cli", "system:masters"), "cli");
    const cluster: VolumeCluster = {
      clock,
      client: new Client({
        watch: transport.watch,
        // Reads are not counted, because crashing after a read is the same as crashing before it.
        send: (call) =>
          call.verb === "get" || call.verb === "list" ? transport.send(call) : countRequest(transport.send(call)),
      }),
      nodeRpc: { ...nodes.adminRpc, call: (...call) => countRequest(nodes.adminRpc.call(...call)) },
    };
    return { cluster, died };
  };

  return {
    cluster: { client, clock, nodeRpc: nodes.adminRpc },
    volumeName: metadata.name,
    volume: () => run(client.get(persistentVolumeKind, metadata)),
    podNode: () => run(podNode()),
    client,
    clock,
    nodes,
    disks,
    path,
    run,
    restartNode,
    crashingClient,
    stopN1,
  };
}
