/** Measures the room of the built-in backups, and stops one that would fill its disk. DESIGN.md has the limits. */

import { type Clock, sleep } from "../../../../env/clock.ts";
import type { ContainerRuntime } from "../../../../node/container/runtime.ts";
import type { PodFiles } from "../../../../node/host.ts";
import type { DiskStats } from "../../../../node/metrics/disk_stats.ts";
import { BackupError } from "../../../backup/backup_error.ts";
import { type RoomSources, roomOf } from "../../listing/volume_room.ts";
import type { RoomRequest, RoomResult } from "../operations.ts";

export interface Room {
  /** A quarter of the file system. */
  readonly quotaBytes: number;
  /** The free space above the kubelet's eviction threshold. */
  readonly roomBytes: number;
  readonly marginBytes: number;
}

/** The room at which each step begins, in margins. */
export const marginsAt = { resume: 2, stopWriting: 1.5, deleteOld: 1, deleteAll: 0.5 } as const;

export const isBelow = ({ roomBytes, marginBytes }: Room, margins: number): boolean =>
  roomBytes < margins * marginBytes;

const maxMarginBytes = 2 * 2 ** 30;
const watchIntervalMs = 500;

/** Undefined if the path is missing, or if its file system does not respond. */
export async function readRoom(sources: RoomSources, path: string): Promise<Room | undefined> {
  const stats = await sources.diskStats.fileSystem(path);
  if (stats === undefined) return undefined;
  const roomBytes = (await roomOf({ ...sources, diskStats: { fileSystem: async () => stats } }, { path })) ?? 0;
  return { quotaBytes: stats.sizeBytes / 4, roomBytes, marginBytes: Math.min(stats.sizeBytes / 20, maxMarginBytes) };
}

export interface MeasureSources extends RoomSources {
  readonly dataDir: string;
  readonly diskStats: DiskStats;
  readonly files: Pick<PodFiles, "fileSystemsOf">;
  readonly runtime: Pick<ContainerRuntime, "imageStatus">;
}

export async function measureItems(sources: MeasureSources, { to, items }: RoomRequest): Promise<RoomResult> {
  const { dataDir, diskStats, files, pool, runtime } = sources;
  const room = await readRoom(sources, to);
  if (room === undefined) throw new BackupError(`the disk of ${to} cannot be measured`);
  const fileSystemOf = async (path: string) => (await files.fileSystemsOf(path)).containing;
  const ownFileSystems = [await fileSystemOf(dataDir), await fileSystemOf(to)];
  const sizeOf = async ({ path, volume, imageId, excludes }: RoomRequest["items"][number]) => {
    if (path !== undefined) return diskStats.sizeUpTo(path, room.quotaBytes, excludes);
    if (volume !== undefined) return (await pool.usage(volume)).usedBytes;
    return (await runtime.imageStatus(imageId ?? ""))?.sizeBytes;
  };
  const sizes: Record<string, number> = {};
  const elsewhere: string[] = [];
  for (const item of items) {
    const bindMount = item.volume === undefined ? item.path : undefined;
    // The backup itself reports a path that cannot be read.
    const fileSystem = bindMount && (await fileSystemOf(bindMount).catch(() => undefined));
    if (fileSystem && !ownFileSystems.includes(fileSystem)) elsewhere.push(item.id);
    else sizes[item.id] = (await sizeOf(item).catch(() => undefined)) ?? 0;
  }
  const writableBytes = Math.max(0, room.roomBytes - marginsAt.stopWriting * room.marginBytes);
  return { quotaBytes: room.quotaBytes, writableBytes, sizes, elsewhere };
}

/** Runs `save` with a signal that is aborted, and then throws, if the disk of `to` runs short. */
export async function whileRoomLasts<T>(
  sources: RoomSources & { readonly clock: Clock },
  to: string,
  signal: AbortSignal,
  save: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const short = new AbortController();
  const ended = new AbortController();
  const watch = async () => {
    for (; !ended.signal.aborted; await sleep(sources.clock, watchIntervalMs, ended.signal)) {
      const room = await readRoom(sources, to).catch(() => undefined);
      if (room !== undefined && isBelow(room, marginsAt.stopWriting))
        return short.abort(new BackupError(`the backup was stopped, because the disk of ${to} is nearly full`));
    }
  };
  void watch();
  try {
    return await save(AbortSignal.any([signal, short.signal]));
  } catch (error) {
    short.signal.throwIfAborted();
    throw error;
  } finally {
    ended.abort();
  }
}
