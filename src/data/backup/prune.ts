/** Decides which old backups a schedule may delete under its retention policy, and deletes them. */
import { describeError } from "../../env/log.ts";
import type { Destination } from "./destination.ts";
import { isAfterLatest } from "./future.ts";
import { archiveOfCompanionFile, isWrittenBy, type Owner, parseBackupName } from "./names.ts";
import { retainedBySchedule } from "./retention.ts";
import type { BackupSchedule } from "./schedule.ts";

export interface PruneOptions {
  readonly schedule: Pick<BackupSchedule, "keep" | "retention" | "changedAt" | "adopted" | "released">;
  /**
   * Identifies this cluster and this schedule by two hashes, which appear in the name of each backup that the schedule
   * writes.
   */
  readonly owner: Owner;
  /** The store's cluster ID, which changes with every restore. */
  readonly storeClusterId: string;
  /** The backup that was just verified. It is always kept, even if a wrong clock makes others look newer. */
  readonly latestBackup: string;
  /**
   * Backups to keep even if the policy would delete them, because their volume data is still needed
   * (volumes/backup/retention.ts).
   */
  readonly neededBackups?: readonly string[];
}

export interface PrunePlan {
  readonly backupsToRemove: readonly string[];
  /**
   * The number of this cluster's backups that the schedule must not prune, because they were written by an earlier
   * schedule or before a restore. The user can assign them to this schedule with `wherry backup adopt`.
   */
  readonly unadoptedCount: number;
}

/** Whether the schedule may prune this backup: the schedule either wrote it or adopted it (`wherry backup adopt`). */
export function isManagedBySchedule(name: string, { schedule, owner, storeClusterId }: PruneOptions): boolean {
  // Ignore the list of adopted backups if it was written before the cluster was restored, which the store's cluster ID
  // shows. A restored cluster inherits that list, but must not prune the backups in it.
  const adopted = schedule.adopted?.clusterId === storeClusterId ? schedule.adopted : undefined;
  const backup = parseBackupName(name);
  if (backup === undefined) return false;
  if (isWrittenBy(name, owner) || adopted?.files.includes(name)) return true;
  return backup.owner?.cluster === owner.cluster && adopted?.until !== undefined && backup.created <= adopted.until;
}

export function planPrune(names: readonly string[], options: PruneOptions): PrunePlan {
  const { schedule, owner, latestBackup, neededBackups = [] } = options;
  const others = names.filter((name) => name !== latestBackup);
  const managed = others.filter((name) => isManagedBySchedule(name, options)).sort();
  // The age of a backup from the future is unknown, so it neither expires nor takes another's place.
  const dated = managed.filter((name) => !isAfterLatest(name, latestBackup));
  const retained = retainedBySchedule([latestBackup, ...dated.toReversed()], schedule);
  for (const name of managed) if (!dated.includes(name) && !schedule.released?.includes(name)) retained.add(name);
  const clusterBackups = others.filter((name) => parseBackupName(name)?.owner?.cluster === owner.cluster);
  return {
    backupsToRemove: managed.filter((name) => !retained.has(name) && !neededBackups.includes(name)),
    unadoptedCount: clusterBackups.filter((name) => !managed.includes(name)).length,
  };
}

export interface PruneResult {
  readonly unadoptedCount: number;
  /** Why something could not be deleted. The next run tries again. */
  readonly problem?: string;
}

/**
 * Deletes expired backups together with their key files and manifests. Also deletes the partial files that this
 * schedule left behind. Never throws: failures are reported in the result.
 */
export async function prune(
  destination: Destination,
  options: PruneOptions,
  signal: AbortSignal,
): Promise<PruneResult> {
  const problems: string[] = [];
  const recordProblem = (error: unknown) => void problems.push(describeError(error));
  const names = (await destination.list().catch(recordProblem))?.map(({ name }) => name) ?? [];
  const { backupsToRemove, unadoptedCount } = planPrune(names, options);
  // Continue after a failure, so that one locked backup does not prevent the deletion of the other backups.
  const remaining = new Set(names);
  for (const name of backupsToRemove)
    if (!signal.aborted) await destination.remove(name).then(() => remaining.delete(name), recordProblem);
  // Delete a key file or manifest only if its archive is gone. An archive that could not be deleted still needs them.
  for (const name of names) {
    const backup = archiveOfCompanionFile(name);
    if (backup !== undefined && !remaining.has(backup) && isManagedBySchedule(backup, options) && !signal.aborted)
      await destination.remove(name).catch(recordProblem);
  }
  const isFromThisSchedule = (name: string) => isWrittenBy(archiveOfCompanionFile(name) ?? name, options.owner);
  if (!signal.aborted) await destination.removeIncomplete?.(isFromThisSchedule).catch(recordProblem);
  const [first] = problems;
  if (first === undefined) return { unadoptedCount };
  return { unadoptedCount, problem: problems.length === 1 ? first : `${first} (and ${problems.length - 1} more)` };
}
