/** Starts the components of `volumes/` on a node. Each component has a `start_*.ts` file in this directory. */

import { serveNodeChecks } from "../../data/volumes/health/node_checks.ts";
import { serveNodeHealth } from "../../data/volumes/health/node_health.ts";
import { serveVolumeUse } from "../../data/volumes/hold/volume_use.ts";
import { serveVolumeSizes } from "../../data/volumes/listing/volume_sizes.ts";
import { KubeletRoot } from "../../node/kubelet_root.ts";
import { registerBackupHandlers } from "./start_backup.ts";
import { startMoves } from "./start_moves.ts";
import { startPool } from "./start_pool.ts";
import { startReplication } from "./start_replication.ts";
import { registerRestoreHandlers } from "./start_restore.ts";
import { startTrash } from "./start_trash.ts";
import { startWal } from "./start_wal.ts";
import type { VolumeContext } from "./volume_context.ts";

/**
 * Starts the node's volume components. Call this before starting the kubelet. Returns the objects that the kubelet and
 * the local-path provisioner need.
 */
export async function startVolumes(context: VolumeContext) {
  const { handlers, config, env } = context;
  serveVolumeUse(handlers, env.podFiles, new KubeletRoot(config.dataDir).podsDir);
  const wal = startWal(context);
  registerBackupHandlers(context, wal);
  const trash = startTrash(context);
  const pool = startPool(context, trash);
  startMoves(context, trash);
  serveNodeHealth(handlers, { clock: env.clock, pool: env.pool, restic: env.restic });
  serveNodeChecks(handlers, env);
  serveVolumeSizes(handlers, env.diskStats, env.pool);
  const replication = startReplication(context, pool, trash);
  registerRestoreHandlers(context, trash, wal);

  return {
    storagePlugins: [pool.plugin],
    shrinkPool: () => pool.maintenance.reclaimDiskSpace(),
    trash,
    ...replication,
  };
}
