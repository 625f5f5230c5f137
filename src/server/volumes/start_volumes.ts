/** Connects the parts of `volumes/` to a node. Each part has its own `start_*.ts` file in this directory. */

import type { VolumeService } from "../../api/volume_service.ts";
import { KubeletRoot } from "../../node/kubelet_root.ts";
import { nodeCaller } from "../../rpc/caller.ts";
import { NodeOperations } from "../../rpc/handlers.ts";
import type { NodeCaller } from "../../rpc/operation.ts";
import { serveNodeHealth } from "../../volumes/health/node_health.ts";
import { serveVolumeUse } from "../../volumes/hold/volume_use.ts";
import { serveVolumeSizes } from "../../volumes/listing/volume_sizes.ts";
import type { AgentHub } from "../agent_hub/agent_hub.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { Datastore } from "../members/membership.ts";
import type { Config } from "../process/config.ts";
import type { ServerEnv } from "../server_env.ts";
import { nodeRoute } from "./node_route.ts";
import { startBackup } from "./start_backup.ts";
import { startMoves } from "./start_moves.ts";
import { startPool } from "./start_pool.ts";
import { startReplication } from "./start_replication.ts";
import { startRestore } from "./start_restore.ts";
import { startTrash } from "./start_trash.ts";
import type { VolumeContext } from "./volume_context.ts";

export interface VolumeOperations {
  readonly handlers: NodeOperations;
  /** Serves the API's route. */
  readonly route: VolumeService;
  /** For this node's parts and for the leader's tasks. */
  readonly caller: NodeCaller;
}

/** Creates a server's operations layer. It exists before the API listens, and gets its handlers in `startVolumes`. */
export function openVolumeOperations(
  api: ApiServer,
  { servers }: Datastore,
  { tunnels, volumeCalls }: AgentHub,
  { nodeName, disable }: Config,
  { clock, httpClient }: ServerEnv,
  lifecycle: Lifecycle,
): VolumeOperations {
  const handlers = new NodeOperations(nodeName, clock, lifecycle.ending);
  if (disable.includes("kubelet")) handlers.disable("it runs with --disable kubelet");
  const route = nodeRoute({
    nodeName,
    own: handlers,
    httpClient,
    sendToAgent: (request) => volumeCalls.send(request),
    urlOf: (name) => servers.urlOf(name) ?? tunnels.forwardUrl(name),
    caPem: api.ca.certificatePem,
    token: () => api.core.authentication.servers.issue(nodeName),
  });
  return { handlers, route, caller: nodeCaller((request) => route({ ...request, access: "servers" }), clock) };
}

/** Starts the node's parts, before the kubelet. Returns what the kubelet and the provisioner need from them. */
export async function startVolumes(context: VolumeContext) {
  const { handlers, config, env } = context;
  serveVolumeUse(handlers, env.podFiles, new KubeletRoot(config.dataDir).pods);
  startBackup(context);
  const trash = startTrash(context);
  const pool = startPool(context, trash);
  startMoves(context, trash);
  serveNodeHealth(handlers, { clock: env.clock, pool: env.pool, restic: env.restic });
  serveVolumeSizes(handlers, env.diskStats, env.pool);
  startReplication(context, pool, trash);
  startRestore(context, trash);

  return { storagePlugins: [pool.plugin], shrinkPool: () => pool.maintenance.relieveDisk(), trash };
}
