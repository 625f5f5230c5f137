/** Decides which old backups a schedule may delete under its retention policy, and deletes them. */
import { describeError } from "../../env/log.ts";
import type { Destination } from "./destination.ts";
import { archiveOfCompanionFile, isWrittenBy, type Owner, parseBackupName } from "./names.ts";
import { policyOf, retainedBackups } from "./retention.ts";
import type { BackupSchedule } from "./schedule.ts";

export interface Retention {
  readonly schedule: Pick<BackupSchedule, "keep" | "retention" | "adopted" | "released">;
  /** The cluster and schedule hashes in the names of this schedule's backups. */
  readonly owner: Owner;
  /** The store's cluster ID, which every restore replaces. */
  readonly incarnation: string;
  /** The backup that was just verified. It is always kept, even if a wrong clock makes others look newer. */
  readonly latest: string;
  /**
   * Backups to keep even if the policy would delete them, because their volume data is still needed
   * (volumes/backup/retention.ts).
   */
  readonly needed?: readonly string[];
}

export interface PrunePlan {
  readonly remove: readonly string[];
  /**
   * The number of this cluster's backups that the schedule may not prune. They were written by an earlier schedule or
   * before a restore, and the user has not handed them to this schedule with `wherry backup adopt`.
   */
  readonly unadopted: number;
}

/** Whether the schedule may prune this backup: the schedule either wrote it or adopted it (`wherry backup adopt`). */
export function isManaged(name: string, { schedule, owner, incarnation }: Retention): boolean {
  // Use the list of adopted backups only in the incarnation that recorded it. A backup contains this list too, and it
  // must not apply to a cluster that is restored from that backup.
  const adopted = schedule.adopted?.incarnation === incarnation ? schedule.adopted : undefined;
  const backup = parseBackupName(name);
  if (backup === undefined) return false;
  if (isWrittenBy(name, owner) || adopted?.files.includes(name)) return true;
  return backup.owner?.cluster === owner.cluster && adopted?.until !== undefined && backup.created <= adopted.until;
}

export function planPrune(names: readonly string[], retention: Retention): PrunePlan {
  const { schedule, owner, latest, needed = [] } = retention;
  const others = names.filter((name) => name !== latest);
  const managed = others.filter((name) => isManaged(name, retention)).sort();
  const retained = retainedBackups([latest, ...managed.toReversed()], policyOf(schedule));
  const clusterBackups = others.filter((name) => parseBackupName(name)?.owner?.cluster === owner.cluster);
  return {
    remove: managed.filter((name) => !retained.has(name) && !needed.includes(name)),
    unadopted: clusterBackups.filter((name) => !managed.includes(name)).length,
  };
}

export interface PruneResult {
  readonly unadopted: number;
  /** Why something could not be deleted. The next run tries again. */
  readonly problem?: string;
}

/**
 * Deletes the backups that the policy does not retain, their key files and manifests, and this schedule's incomplete
 * files. Never throws: failures are reported in the result.
 */
export async function prune(destination: Destination, retention: Retention, signal: AbortSignal): Promise<PruneResult> {
  const problems: string[] = [];
  const recordProblem = (error: unknown) => void problems.push(describeError(error));
  const names = (await destination.list().catch(recordProblem))?.map(({ name }) => name) ?? [];
  const { remove, unadopted } = planPrune(names, retention);
  // Continue after a failure, so that one locked backup does not prevent the deletion of the other backups.
  const remaining = new Set(names);
  for (const name of remove)
    if (!signal.aborted) await destination.remove(name).then(() => remaining.delete(name), recordProblem);
  // Delete a key file or manifest only if its archive is gone. An archive that could not be deleted still needs them.
  for (const name of names) {
    const backup = archiveOfCompanionFile(name);
    if (backup !== undefined && !remaining.has(backup) && isManaged(backup, retention) && !signal.aborted)
      await destination.remove(name).catch(recordProblem);
  }
  const isOwn = (name: string) => isWrittenBy(archiveOfCompanionFile(name) ?? name, retention.owner);
  if (!signal.aborted) await destination.removeIncomplete?.(isOwn).catch(recordProblem);
  const [first] = problems;
  if (first === undefined) return { unadopted };
  return { unadopted, problem: problems.length === 1 ? first : `${first} (and ${problems.length - 1} more)` };
}
