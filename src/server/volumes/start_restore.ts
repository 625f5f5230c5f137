/**
 * Registers a node's handlers for restoring volumes (see `volumes/restore/`). After a whole cluster is restored from a
 * backup, this module also completes that restore on the first server.
 */

import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { unknownConditions } from "../../control/nodes/node_lifecycle.ts";
import { readInventoryInput } from "../../data/volumes/groups/read_inventory.ts";
import { serveBindMountAdoption } from "../../data/volumes/move/adopt_bind_mounts.ts";
import { servePathKind } from "../../data/volumes/move/path_kind.ts";
import {
  type ClusterPlan,
  clusterPlanFile,
  encodeClusterPlan,
  readClusterPlan,
} from "../../data/volumes/restore/cluster/cluster_plan.ts";
import { completeClusterRestore } from "../../data/volumes/restore/cluster/cluster_restore.ts";
import { takeOverBackups } from "../../data/volumes/restore/cluster/restored_backup.ts";
import { applyTakeover, planTakeover, withRenames } from "../../data/volumes/restore/cluster/takeover.ts";
import type { Target } from "../../data/volumes/restore/operations.ts";
import { serveHostPathRestore } from "../../data/volumes/restore/paths/host_path_restorer.ts";
import { findPathUse } from "../../data/volumes/restore/paths/path_use.ts";
import { serveRestore } from "../../data/volumes/restore/serve.ts";
import type { Trash } from "../../data/volumes/trash/trash.ts";
import { sleep } from "../../env/clock.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { childAbortController } from "../../lib/abort.ts";
import { KubeletRoot } from "../../node/kubelet_root.ts";
import { findMissingMount } from "../../node/volumes/bind_mounts.ts";
import { isLocalVolumeInUse } from "../../node/volumes/local_storage.ts";
import { readPathHolds } from "../../node/volumes/path_holds.ts";
import { formatHexId } from "../../store/membership/members_file.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { Config } from "../config/config.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { Datastore } from "../members/membership.ts";
import { claimRelay, pauseRelay } from "../relay/record.ts";
import type { ServerEnv } from "../server_env.ts";
import { applyPracticeChoice } from "./practice.ts";
import type { NodeWal } from "./start_wal.ts";
import type { VolumeContext } from "./volume_context.ts";

export function registerRestoreHandlers(context: VolumeContext, trash: Trash, { replayLog }: NodeWal): void {
  const { client, handlers, config, env, runtime, clusterUid } = context;
  const { nodeName, dataDir, localStoragePath } = config;
  const log = env.log.with({ area: "restore" });
  const { restic, restoreFiles: files, clock, random, pool } = env;
  const host = { files: env.podFiles, kubeletRoot: new KubeletRoot(dataDir), nodeName };
  serveBindMountAdoption(handlers, host);
  servePathKind(handlers, env.podFiles);
  if (restic === undefined || files === undefined) return;
  const docker = env.dockerVolumes?.(clusterUid);
  const isInUse = async ({ volume, dockerVolume }: Target) => {
    const containers = dockerVolume === undefined ? undefined : await docker?.containersUsing(dockerVolume);
    if (containers?.some(({ state }) => state === "running" || state === "paused")) return true;
    return isLocalVolumeInUse(env.podFiles, new KubeletRoot(config.dataDir).podsDir, volume);
  };
  const protectedDirectories = async () => [
    dataDir,
    localStoragePath,
    (await runtime.version()).dataDir ?? "/var/lib/docker",
  ];
  serveRestore(handlers, {
    restic,
    files,
    clock,
    random,
    pool,
    trash,
    runtime,
    docker,
    isInUse,
    nodeName,
    log,
    protectedDirectories,
    replayLog,
    imageOrigins: context.imageOrigins,
    baseDirectory: localStoragePath,
    directories: env.storageDirectories,
  });
  serveHostPathRestore(handlers, {
    nodeName,
    restic,
    files,
    clock,
    random,
    trash,
    log,
    replayLog,
    protectedDirectories,
    findMissingMount: (path) => findMissingMount(host, path),
    findPodsUsingPath: (path) => findPathUse({ nodeName, client, runtime, files }, path),
    // A hold keeps pods from using a path while its data is being restored.
    isHeld: async (path) => (await readPathHolds(client, nodeName)).some((hold) => hold.path === path),
  });
}

/**
 * The longest time that a restore delays scheduled backups. A restore that waits for a node or for the user must not
 * keep the rest of the cluster from being backed up.
 */
const maxBackupDelayMs = 3_600_000;

/**
 * Continues a cluster restore, if `wherry restore` left a plan in the data directory. Every volume and host path that
 * still lacks its data gets a hold, which keeps pods from using it. The data is then restored in the background. Await
 * this function before starting the controllers and the kubelet.
 *
 * The returned `backupsUnblocked` resolves when the restore ends, or after `maxBackupDelayMs`. Without this delay, the
 * first backup after an adoption would start at once and find every volume on hold.
 */
export async function resumeClusterRestore(
  { admin: client, restoreClient }: Pick<ApiServer, "admin" | "restoreClient">,
  { cluster }: Pick<Datastore, "cluster">,
  nodeRpc: NodeRpcClient,
  { dataDir, nodeName, nodeIp }: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
): Promise<{ readonly backupsUnblocked: Promise<void> }> {
  const { disk, clock } = env;
  const path = `${dataDir}/${clusterPlanFile}`;
  if (!(await disk.exists(path))) return { backupsUnblocked: Promise.resolve() };
  const log = env.log.with({ area: "restore" });
  const save = (plan: ClusterPlan) => disk.writeFileAtomic(path, encodeClusterPlan(plan), { mode: 0o600 });
  const plan = await readClusterPlan(disk, path);
  // In the takeover step, this server replaces nodes that are recorded in the backup, and inherits their labels and
  // workloads.
  let { takeover } = plan;
  if (takeover === undefined) {
    const host = { nodeName, wasNode: (await env.podFiles.kindOf(new KubeletRoot(dataDir).path)) !== undefined };
    const [nodes, objects] = await Promise.all([client.list(nodeKind), readInventoryInput(client)]);
    takeover = await withRenames(client, plan, planTakeover(plan, host, nodes.items, objects));
    await save({ ...plan, takeover });
  }
  if (!takeover.isApplied) {
    const markUnreachable: Parameters<typeof applyTakeover>[0]["markUnreachable"] = (node) => {
      const copy = mutableCopy(node);
      copy.status.conditions = mutableCopy(unknownConditions(node, clock.now()));
      return restoreClient.updateStatus(nodeKind, copy);
    };
    await applyTakeover({ client: restoreClient, clock, log, markUnreachable }, plan, takeover);
    const clusterId = cluster === undefined ? "" : formatHexId(cluster.status().clusterId);
    await takeOverBackups(restoreClient, plan, { clusterId, nowMs: clock.now() });
    await pauseRelay(restoreClient);
    if (plan.replacesOriginal) await claimRelay(restoreClient, env.random);
    await applyPracticeChoice(restoreClient, plan, nodeIp);
    takeover = { ...takeover, pods: [], repins: [], renames: [], isApplied: true };
    await save({ ...plan, takeover });
  }
  const options = { client, restoreClient, nodeRpc, clock, log, save };
  const completion = completeClusterRestore(options, { ...plan, takeover }, takeover, lifecycle.stopSignal);
  lifecycle.trackTask(
    "restore",
    completion.then(async (unrestored) => {
      if (unrestored === undefined) return;
      await disk.remove(path);
      await disk.syncDirectory(dataDir);
      if (unrestored.length === 0) log.info("the restore has finished", { backup: plan.source });
      else
        log.error('the restore has finished WITHOUT the data of these items; "wherry why" shows what their pods need', {
          backup: plan.source,
          items: unrestored.join(", "),
        });
    }),
  );
  const restoreEnded = childAbortController(lifecycle.stopSignal);
  void completion.then(
    () => restoreEnded.abort(),
    () => restoreEnded.abort(),
  );
  return { backupsUnblocked: sleep(clock, maxBackupDelayMs, restoreEnded.signal) };
}
