/** Connects continuous backups on a node. Their code is loaded on the first request. */

import { roomOf, type VolumeLocation, volumeRoomOperation } from "../../data/volumes/listing/volume_room.ts";
import type { Repository } from "../../data/volumes/repository/repository.ts";
import { Mutex } from "../../data/volumes/repository/restic_queue.ts";
import type { NodeShipping } from "../../data/volumes/wal/node_shipping.ts";
import {
  walFlushOperation,
  walListOperation,
  walNewestOperation,
  walSyncOperation,
} from "../../data/volumes/wal/operations.ts";
import type { ReplayEffects, StagedBase } from "../../data/volumes/wal/replay/replay.ts";
import type { VolumeContext } from "./volume_context.ts";

export function startWal({ handlers, config, env, runtime, imageOrigins, isMemoryShort, lifecycle }: VolumeContext) {
  const room = (volume: VolumeLocation) => roomOf({ ...env, thresholds: config.node.eviction.thresholds }, volume);
  let shipping: NodeShipping | undefined;
  const loadShipping = async () => {
    const { NodeShipping } = await import("../../data/volumes/wal/node_shipping.ts");
    const log = env.log.with({ area: "backup" });
    shipping ??= new NodeShipping({ ...env, log, runtime, isMemoryShort, roomOf: room }, lifecycle.stopSignal);
    return shipping;
  };
  handlers.handle(volumeRoomOperation, async (volume) => ({ roomBytes: await room(volume) }));
  handlers.handle(walSyncOperation, async (request) => (await loadShipping()).sync(request));
  handlers.handle(walListOperation, async (request, { signal }) => (await loadShipping()).list(request, signal));
  handlers.handle(walFlushOperation, async ({ podUids }) => (await shipping?.flushPods(podUids)) ?? []);
  handlers.handle(walNewestOperation, async ({ to }) => shipping?.newest(to) ?? []);

  const replays = new Mutex();
  return {
    beginBase: (item: string, to: string) => shipping?.beginBase(item, to),
    async withAdvice(error: unknown, repository: Repository, signal: AbortSignal) {
      const { withArchive } = await import("../../data/volumes/wal/archive.ts");
      return withArchive(env, repository, signal, (archive) => archive.withAdvice(error)).catch(() => error);
    },
    async replayLog(base: StagedBase) {
      const { restic, restoreFiles: files } = env;
      const containers = await env.loadReplayContainers?.();
      if (!restic || !files || !containers) throw new Error("this node cannot replay a database's log");
      const { replayLog } = await import("../../data/volumes/wal/replay/replay.ts");
      const { findImage } = await import("../../data/volumes/wal/replay/find_image.ts");
      const find: ReplayEffects["findImage"] = (wal, repository, signal) =>
        findImage({ runtime, imageOrigins }, restic.open(repository, signal), wal, signal);
      return replays.run(base.signal, () => replayLog({ ...env, containers, files, findImage: find }, base));
    },
  };
}

export type NodeWal = ReturnType<typeof startWal>;
