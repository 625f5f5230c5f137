import { EventRecorder } from "../../client/events.ts";
import { Informers } from "../../client/informers.ts";
import { markFormatInUse } from "../../client/stored_formats.ts";
import { PoolMaintenance } from "../../data/volumes/pool/maintenance.ts";
import { type MountCheck, poolStoragePlugin } from "../../data/volumes/pool/pool_storage.ts";
import { runProvisioner } from "../../data/volumes/pool/provisioner.ts";
import { serveSnapshots } from "../../data/volumes/pool/snapshot_operations.ts";
import { poolStorageName, type Trash } from "../../data/volumes/trash/trash.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { replicatedDriver } from "../../kinds/storage/replicated.ts";
import { KubeletRoot } from "../../node/kubelet_root.ts";
import { isLocalVolumeInUse } from "../../node/volumes/local_storage.ts";
import type { VolumeContext } from "./volume_context.ts";

/**
 * Starts this node's support for the `replicated` StorageClass. Its volumes are stored in the pool, a btrfs file
 * system. The returned `beforeMount` list holds the checks that run before a volume is mounted. Other components may
 * add to the list.
 */
export function startPool({ client, nodeRpc, handlers, config, env, runtime, lifecycle }: VolumeContext, trash: Trash) {
  const { clock, random, pool, podFiles: files } = env;
  const { nodeName } = config;
  const log = env.log.with({ area: "pool" });
  const podsDir = new KubeletRoot(config.dataDir).podsDir;
  const informers = new Informers({ client, clock, random, log });
  const options = {
    client,
    nodeRpc,
    clock,
    random,
    log,
    pool,
    trash,
    nodeName,
    claims: informers.of(persistentVolumeClaimKind),
    volumes: informers.of(persistentVolumeKind),
    events: new EventRecorder({ client, clock, log, component: `${replicatedDriver}_${nodeName}` }),
    // `markFormatInUse` throws if any node is too old for replicated volumes. An agent skips this check, because it has
    // no permission to read the servers' versions. That is safe, because every release that supports agents also
    // supports replicated volumes.
    checkClusterVersion: config.agent ? undefined : () => markFormatInUse(client, "replicated-volumes"),
    isInUse: (volumeName: string) => isLocalVolumeInUse(files, podsDir, volumeName),
  };
  pool.setEvictionLimits({
    thresholds: config.node.eviction.thresholds,
    dockerRootDir: createDockerRootDirLookup(runtime, clock),
  });
  trash.registerStorage(poolStorageName, {
    remove: (path) => pool.removeTrashed(path),
    contentsPathOf: (path) => `${path}/data`,
    // `pool.volumes()` is called only for its side effect: it mounts the pool, if the pool exists.
    openRoot: () => pool.volumes().then(() => pool.root),
  });
  serveSnapshots(handlers, { ...options, runtime, freezer: env.freezer, files, podsDir });
  if (!config.disable.includes("local-storage"))
    lifecycle.trackTask("replicated volume provisioner", runProvisioner(options, lifecycle.stopSignal));
  const maintenance = new PoolMaintenance(options);
  lifecycle.trackTask("pool maintenance", maintenance.run(lifecycle.stopSignal));
  informers.start(lifecycle.stopSignal);
  lifecycle.trackTask("pool informers", informers.stopped());
  const beforeMount: MountCheck[] = [];
  const plugin = poolStoragePlugin({ client, pool, files, nodeName, podsDir, beforeMount });
  return { plugin, beforeMount, volumes: options.volumes, maintenance };
}

/**
 * Returns a function that looks up and caches Docker's root directory. The function waits at most one second for
 * Docker. The pool calls it before growing its file system, and a hung Docker daemon must not keep the pool from
 * growing.
 */
function createDockerRootDirLookup(runtime: VolumeContext["runtime"], clock: Clock): () => Promise<string | undefined> {
  let cachedRootDir: string | undefined;
  let isPending = false;
  return async () => {
    if (cachedRootDir !== undefined || isPending) return cachedRootDir;
    isPending = true;
    const request = runtime.version().catch(() => undefined);
    const cacheUpdate = request.then((version) => {
      cachedRootDir = version?.dataDir;
      isPending = false;
    });
    await Promise.race([cacheUpdate, sleep(clock, 1000)]);
    return cachedRootDir;
  };
}
