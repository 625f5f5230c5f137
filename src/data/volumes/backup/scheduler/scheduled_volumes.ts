/**
 * Saves the volume data of a scheduled backup. A failure is recorded, but never fails the backup of the Kubernetes
 * objects.
 */

import { describeError } from "../../../../env/log.ts";
import type { Destination } from "../../../backup/destination.ts";
import type { Encryption } from "../../../backup/encryption.ts";
import type { BackupSchedule } from "../../../backup/schedule.ts";
import { prepareVolumeBackup, type VolumeBackupOptions } from "../prepare_backup.ts";
import { describeProgress, summariseProblems } from "../report.ts";

export interface ScheduledVolumesOptions extends Pick<VolumeBackupOptions, "client" | "nodeRpc" | "clock" | "random"> {
  readonly schedule: BackupSchedule;
  readonly destination: Destination;
  readonly encryption: Encryption;
  readonly signal: AbortSignal;
  readonly showProgress: (text: string) => void;
}

/**
 * How long to wait for the nodes to start. After a power failure, a missed backup starts at once, possibly before the
 * nodes are running.
 */
const nodeWaitMs = 120_000;

/**
 * Prepares the backup of volume data. Call this before the Kubernetes objects are archived, and call `save` on the
 * result after the archive is stored.
 */
export async function prepareScheduledVolumes(options: ScheduledVolumesOptions) {
  const { schedule, signal } = options;
  const { to, s3, volumes } = schedule;
  const target = { to, s3, memoryLimitBytes: volumes ? volumes.memoryLimitBytes : undefined };
  const prepared = prepareVolumeBackup({
    ...options,
    target,
    nodeWaitMs,
    settings: volumes || {},
    onProgress: (progress) => "finished" in progress || options.showProgress(describeProgress(progress)),
  });
  const { hasVolumeData = false } = (await prepared.catch(() => undefined)) ?? {};
  return {
    hasVolumeData,
    /** Saves the volume data. Returns a description of the first problem, or undefined on success. */
    async save(backupName: string, sha256: string): Promise<string | undefined> {
      try {
        return summariseProblems(await (await prepared).save(backupName, sha256));
      } catch (error) {
        signal.throwIfAborted();
        return describeError(error);
      }
    },
  };
}
