/** The volume half of a scheduled backup. Its failures are recorded, and never fail the backup of the objects. */
import type { Destination } from "../../backup/destination.ts";
import type { Encryption } from "../../backup/encryption.ts";
import type { BackupSchedule, VolumeState } from "../../backup/schedule.ts";
import { describeError } from "../../env/log.ts";
import { maintainRepository } from "../../volumes/backup/maintenance.ts";
import { prepareVolumeBackup, type VolumeBackupOptions } from "../../volumes/backup/prepare_backup.ts";
import { summariseProblems, type VolumeBackupReport } from "../../volumes/backup/report.ts";

export interface ScheduledVolumesOptions extends Pick<VolumeBackupOptions, "client" | "caller" | "clock" | "random"> {
  readonly schedule: BackupSchedule;
  readonly destination: Destination;
  readonly encryption: Encryption;
  readonly before: VolumeState;
  readonly signal: AbortSignal;
}

/** After a power cut, the missed backup is due before the nodes have started. */
const nodeWaitMs = 120_000;

/** Call this before the archive is taken, then `save` when it is stored, then `maintain` after pruning. */
export async function prepareScheduledVolumes(options: ScheduledVolumesOptions) {
  const { schedule, before, signal } = options;
  const { to, s3, volumes } = schedule;
  const target = { to, s3, memoryLimitBytes: volumes ? volumes.memoryLimitBytes : undefined };
  const prepared = prepareVolumeBackup({ ...options, target, nodeWaitMs, settings: volumes || {} });
  const { hasVolumeData = false } = (await prepared.catch(() => undefined)) ?? {};
  let repository: VolumeBackupReport["repository"];
  let volumeProblem: string | undefined;
  return {
    hasVolumeData,
    async save(backup: string): Promise<void> {
      try {
        const report = await (await prepared).save(backup);
        repository = report.repository;
        volumeProblem = summariseProblems(report);
      } catch (error) {
        signal.throwIfAborted();
        volumeProblem = describeError(error);
      }
    },
    async maintain(isExpired: (backup: string) => boolean): Promise<VolumeState & { pruneProblem?: string }> {
      const { checked, checkedPart, checkProblem } = before;
      if (repository === undefined) return { volumeProblem, checked, checkedPart, checkProblem };
      return { volumeProblem, ...(await maintainRepository(options, { ...repository, before, isExpired }, signal)) };
    },
  };
}
