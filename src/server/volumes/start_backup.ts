/** Registers this node's RPC handlers for volume backups. Their code is loaded on the first request. */

import type { NodeBackup } from "../../data/volumes/backup/node_backup.ts";
import {
  forgetOperation,
  maintenanceOperation,
  preflightOperation,
  saveOperation,
} from "../../data/volumes/backup/operations.ts";
import { describeError } from "../../env/log.ts";
import { hostMemory } from "../../node/metrics/host_stats.ts";
import type { NodeWal } from "./start_wal.ts";
import type { VolumeContext } from "./volume_context.ts";

export function registerBackupHandlers(context: VolumeContext, { beginBase, withAdvice }: NodeWal): void {
  const { client, handlers, clock, config, env, runtime, imageOrigins, pods, lifecycle } = context;
  const { restic, disk, pool, podFiles: files, log } = env;
  // A backup freezes (pauses) pods. Thaw any pods that an interrupted backup left frozen.
  const freezerRecovery = env.freezer?.recover().catch((error: unknown) => {
    log.error("cannot thaw the pods of an interrupted backup: run docker unpause", { error: describeError(error) });
  });
  if (freezerRecovery !== undefined) lifecycle.trackTask("thawing after a backup", freezerRecovery);
  const freezer = env.freezer ?? { whileFrozen: () => Promise.reject(new Error("this node cannot freeze pods")) };
  const createNodeBackup = async () => {
    const { NodeBackup } = await import("../../data/volumes/backup/node_backup.ts");
    // Wait until the pod informer has synced. With an incomplete list of pods, a volume that is in use could look
    // unused.
    await Promise.all([pods.synced, freezerRecovery]);
    const { nodeName, dataDir } = config;
    return new NodeBackup({
      nodeName,
      dataDir,
      client,
      clock,
      disk,
      files,
      runtime,
      imageOrigins,
      restic,
      freezer,
      pool,
      beginBase,
      withAdvice,
      isMemoryShort: context.isMemoryShort,
      availableMemoryBytes: () => hostMemory(env.kernelFiles).MemAvailable ?? 0,
      pods: () => pods.list(),
    });
  };
  let nodeBackup: Promise<NodeBackup> | undefined;
  const loadNodeBackup = () => {
    nodeBackup ??= createNodeBackup();
    return nodeBackup;
  };
  const { thresholds } = config.node.eviction;
  const roomSources = { diskStats: env.diskStats, dataDir: config.dataDir, pool, thresholds, files, runtime, clock };
  const loadRoom = () => import("../../data/volumes/backup/built_in/room.ts");
  handlers.handle(preflightOperation, async ({ images, file, exactImages, room }) => ({
    ...(await (await loadNodeBackup()).preflight(images, file, exactImages)),
    ...(room && { room: await (await loadRoom()).measureItems(roomSources, room) }),
  }));
  handlers.handle(saveOperation, async (request, context) => {
    const save = async (signal: AbortSignal) => (await loadNodeBackup()).save(request, { ...context, signal });
    if (!request.watchesRoom) return save(context.signal);
    return (await loadRoom()).whileRoomLasts(roomSources, request.repository.to, context.signal, save);
  });
  handlers.handle(forgetOperation, async (request, { signal }) => (await loadNodeBackup()).forget(request, signal));
  handlers.handle(maintenanceOperation, async (request, { signal }) =>
    (await loadNodeBackup()).maintain(request, signal),
  );
}
