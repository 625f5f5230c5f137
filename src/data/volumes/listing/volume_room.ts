/** A volume's room: the free space above the node's eviction threshold, or below its quota if that is less. */
import { z } from "zod";
import type { Operation } from "../../../cluster/rpc/operation.ts";
import { absoluteAmount, type Threshold } from "../../../node/eviction/thresholds.ts";
import type { DiskStats } from "../../../node/metrics/disk_stats.ts";
import type { Pool } from "../pool/pool.ts";

/** An inventory item's PersistentVolume and its path. A replicated volume has no path. */
export const VolumeLocation = z.object({ name: z.string().optional(), path: z.string().startsWith("/").optional() });
export type VolumeLocation = z.infer<typeof VolumeLocation>;

export const volumeRoomOperation: Operation<VolumeLocation, { roomBytes?: number | undefined }> = {
  name: "volume-room",
  allowed: "admins",
  request: VolumeLocation,
  result: z.object({ roomBytes: z.number().optional() }),
};

export interface RoomSources {
  readonly diskStats: Pick<DiskStats, "fileSystem">;
  readonly pool: Pick<Pool, "usage" | "budget">;
  readonly thresholds: readonly Threshold[];
}

/** Undefined if the file system does not respond. */
export async function roomOf({ diskStats, pool, thresholds }: RoomSources, { name = "", path }: VolumeLocation) {
  if (path === undefined) {
    const { limitBytes, usedBytes } = await pool.usage(name);
    return Math.max(0, Math.min(limitBytes - usedBytes, (await pool.budget()).availableBytes));
  }
  const stats = await diskStats.fileSystem(path);
  if (stats === undefined) return undefined;
  const reserved = thresholds
    .filter(({ signal }) => signal === "nodefs.available" || signal === "imagefs.available")
    .map(({ minAvailable }) => absoluteAmount(minAvailable, stats.sizeBytes));
  return Math.max(0, stats.availableBytes - Math.max(0, ...reserved));
}
