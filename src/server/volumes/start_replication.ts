/** Starts volume replication, which consists of a component on every node and a controller on the leader. */

import { EventRecorder } from "../../client/events.ts";
import type { Informer } from "../../client/informer.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import type { MountCheck } from "../../data/volumes/pool/pool_storage.ts";
import { runVolumeReplicaController } from "../../data/volumes/replication/controller.ts";
import { takeTimedSnapshot } from "../../data/volumes/replication/group_snapshot.ts";
import { expireKeptData } from "../../data/volumes/replication/kept_expiry.ts";
import type { NodeContext } from "../../data/volumes/replication/node_context.ts";
import { NodeReplicas } from "../../data/volumes/replication/node_replicas.ts";
import { VolumeShutdown } from "../../data/volumes/replication/shutdown.ts";
import { createRoundTimeSource } from "../../data/volumes/replication/snapshot_names.ts";
import { moveStatelessPods } from "../../data/volumes/replication/stateless_pods.ts";
import type { Trash } from "../../data/volumes/trash/trash.ts";
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import { KubeletRoot } from "../../node/kubelet_root.ts";
import { isLocalVolumeInUse } from "../../node/volumes/local_storage.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { Config } from "../config/config.ts";
import { runWhileLeader } from "../leadership.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { Datastore } from "../members/membership.ts";
import type { ServerEnv } from "../server_env.ts";
import type { VolumeContext } from "./volume_context.ts";

export function startReplication(
  { client, handlers, nodeRpc, clock, config, env, fence, runtime, pods, isDockerDown, lifecycle }: VolumeContext,
  { volumes, beforeMount: mountChecks }: { volumes: Informer<PersistentVolume>; beforeMount: MountCheck[] },
  trash: Trash,
): { shutdown: VolumeShutdown; msSinceHeld(volume: string): number } {
  const podsDir = new KubeletRoot(config.dataDir).podsDir;
  const log = env.log.with({ area: "replication" });
  const isFenced = (podUid: string) => fence.isFrozen(podUid);
  const snapshotDependencies = {
    pool: env.pool,
    runtime,
    freezer: env.freezer,
    files: env.podFiles,
    podsDir,
    isFenced,
  };
  const context: NodeContext = {
    nodeName: config.nodeName,
    client,
    nodeRpc,
    clock,
    pool: env.pool,
    trash,
    log,
    events: new EventRecorder({ client, clock, log, component: "volume-replication", host: config.nodeName }),
    takeGroupSnapshot: (specs) => takeTimedSnapshot(snapshotDependencies, clock, specs),
    uptime: () => ({ bootId: env.guard.bootId(), uptimeMs: env.guard.nowMs() }),
    // Provides a strictly increasing timestamp for each round of replication.
    nextRoundTimeMs: createRoundTimeSource(clock),
    isInUse: (name) => isLocalVolumeInUse(env.podFiles, podsDir, name),
    isMountedWithoutDocker: async (name) =>
      isDockerDown() ? runtime.isMountedByContainer(env.pool.dataPath(name).slice(env.pool.root.length)) : undefined,
    isInTrash: async (name) =>
      (await trash.list()).some(({ reason, volume }) => reason === "deleted" && volume.metadata.name === name),
  };
  const replicas = new NodeReplicas(context, volumes, handlers, lifecycle.stopSignal);
  mountChecks.push((volume) => replicas.checkSafeToMount(volume));
  // This node holds a lease on each of its replicated volumes that has automatic failover. If a lease expires, `fence`
  // freezes the volume's pods. Make `fence` ask `replicas` before it renews a lease, and before it enables ("arms")
  // automatic failover.
  fence.renewOnlyIf((volume) => replicas.mayRenewLease(volume));
  fence.armOnlyIf((name) => replicas.mayEnableFailover(name));
  lifecycle.trackTask("replication", replicas.run());
  lifecycle.trackTask(
    "expiry of kept data",
    expireKeptData(context, volumes, config.trashRetentionMs, lifecycle.stopSignal),
  );
  return {
    shutdown: new VolumeShutdown(context, { fence, replicas, runtime, volumes, pods }),
    msSinceHeld: (volume) => replicas.msSinceHeld(volume),
  };
}

export function startReplicaController(
  api: ApiServer,
  { store, cluster, servers }: Datastore,
  nodeRpc: NodeRpcClient,
  { nodeName: ownName }: Config,
  { clock, random, log }: ServerEnv,
  lifecycle: Lifecycle,
): void {
  const options = {
    nodeRpc,
    clock,
    random,
    log: log.with({ area: "replication" }),
    isServer: (nodeName: string) => nodeName === ownName || servers.urlOf(nodeName) !== undefined,
    // Returns the time to detect a node's failure: the timeout in node_lifecycle.ts plus a margin.
    // - 10 s for a server with a Raft connection
    // - 25 s for an agent
    // - 60 s for a server that is monitored only through its Lease
    failureDetectionMs(nodeName: string) {
      if (servers.isReachable(nodeName) !== undefined) return 10_000;
      return servers.urlOf(nodeName) === undefined ? 25_000 : 60_000;
    },
    toleratesServerFailure: () => toleratesServerFailure(cluster),
  };
  const runController = async (term: number, signal: AbortSignal) => {
    const asLeader = { ...options, client: api.leaderClient("system:kube-controller-manager", term) };
    await Promise.all([runVolumeReplicaController(asLeader, signal), moveStatelessPods(asLeader, signal)]);
  };
  lifecycle.trackTask("replica controller", runWhileLeader(store, lifecycle.stopSignal, runController));
}

/** That takes three voting members, or an external etcd, whose quorum does not depend on the servers. */
export const toleratesServerFailure = (cluster: Datastore["cluster"]): boolean =>
  cluster === undefined || cluster.members().filter(({ role }) => role !== "learner").length >= 3;
