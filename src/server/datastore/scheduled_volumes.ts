/** Saves the volume data of a scheduled backup. A failure is recorded, but never fails the backup of the objects. */
import type { Destination } from "../../additions/backup/destination.ts";
import type { Encryption } from "../../additions/backup/encryption.ts";
import type { BackupSchedule } from "../../additions/backup/schedule.ts";
import { prepareVolumeBackup, type VolumeBackupOptions } from "../../additions/volumes/backup/prepare_backup.ts";
import { summariseProblems } from "../../additions/volumes/backup/report.ts";
import { describeError } from "../../env/log.ts";

export interface ScheduledVolumesOptions extends Pick<VolumeBackupOptions, "client" | "caller" | "clock" | "random"> {
  readonly schedule: BackupSchedule;
  readonly destination: Destination;
  readonly encryption: Encryption;
  readonly signal: AbortSignal;
}

/** How long to wait for the nodes. After a power cut, the missed backup is due before they have started. */
const nodeWaitMs = 120_000;

/** Call this before the archive is taken, then `save` when it is stored. */
export async function prepareScheduledVolumes(options: ScheduledVolumesOptions) {
  const { schedule, signal } = options;
  const { to, s3, volumes } = schedule;
  const target = { to, s3, memoryLimitBytes: volumes ? volumes.memoryLimitBytes : undefined };
  const prepared = prepareVolumeBackup({ ...options, target, nodeWaitMs, settings: volumes || {} });
  const { hasVolumeData = false } = (await prepared.catch(() => undefined)) ?? {};
  return {
    hasVolumeData,
    /** Resolves with the first problem, if there is one. */
    async save(backup: string): Promise<string | undefined> {
      try {
        return summariseProblems(await (await prepared).save(backup));
      } catch (error) {
        signal.throwIfAborted();
        return describeError(error);
      }
    },
  };
}
