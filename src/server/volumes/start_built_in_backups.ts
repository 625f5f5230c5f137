/** Connects the built-in backups to a server. */

import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { BuiltInKeeper } from "../../data/volumes/backup/built_in/keeper.ts";
import type { WalController } from "../../data/volumes/wal/controller.ts";
import { untilAborted } from "../../lib/abort.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { Config } from "../config/config.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { Datastore } from "../members/membership.ts";
import type { ServerEnv } from "../server_env.ts";

export interface BuiltInBackups {
  readonly keeper: BuiltInKeeper;
  /** The controller of continuous backups, which the leader's task sets. */
  wal?: Pick<WalController, "beginBackup">;
}

/** Runs on every server, because the one that has the directory may no longer be the leader. */
export function startBuiltInBackups(
  { admin: client }: ApiServer,
  { cluster, servers }: Datastore,
  nodeRpc: NodeRpcClient,
  config: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
  /** Resolves when any restore of this cluster has finished, which may read these backups. */
  backupsUnblocked: Promise<void>,
): BuiltInBackups {
  const { clock, random, disk, diskStats, pool, restic, podFiles: files } = env;
  const { stopSignal } = lifecycle;
  const backups: BuiltInBackups = {
    keeper: new BuiltInKeeper({
      client,
      nodeRpc,
      clock,
      random,
      disk,
      diskStats,
      pool,
      restic,
      files,
      log: env.log.with({ area: "backup" }),
      nodeName: config.nodeName,
      dataDir: config.dataDir,
      thresholds: config.node.eviction.thresholds,
      isOn: config.hasBuiltInBackups,
      hasExternalEtcd: cluster === undefined,
      // With an external etcd they never run, so any server may say so.
      isSingleServer: () => cluster === undefined || servers.otherNames().length === 0,
      onLogs: (logs) => backups.wal?.beginBackup([])({ name: undefined, problem: undefined, logs, isBuiltIn: true }),
    }),
  };
  const run = async () => {
    await Promise.race([backupsUnblocked, untilAborted(stopSignal)]);
    if (!stopSignal.aborted) await backups.keeper.run(stopSignal);
  };
  lifecycle.trackTask("built-in backups", run());
  return backups;
}
