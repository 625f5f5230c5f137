/** Retention: which backups a schedule may delete, and deleting them. */
import { describeError } from "../env/log.ts";
import type { Destination } from "./destination.ts";
import { isWrittenBy, type Owner, parseBackupName } from "./names.ts";
import type { BackupSchedule } from "./schedule.ts";

export interface Retention {
  readonly schedule: Pick<BackupSchedule, "keep" | "adopted">;
  readonly owner: Owner;
  readonly incarnation: string;
  /** The backup that was just verified. It is always kept, even if a wrong clock makes others look newer. */
  readonly latest: string;
}

export interface PrunePlan {
  readonly remove: readonly string[];
  /** How many scheduled backups of this cluster are left alone because an earlier schedule or incarnation wrote them. */
  readonly unadopted: number;
}

export function planPrune(names: readonly string[], { schedule, owner, incarnation, latest }: Retention): PrunePlan {
  // An adoption travels inside backups. It must not apply to a cluster that was restored from one.
  const adopted = schedule.adopted?.incarnation === incarnation ? schedule.adopted : undefined;
  const managed: string[] = [];
  let unadopted = 0;
  for (const name of names) {
    const backup = parseBackupName(name);
    if (backup === undefined || name === latest) continue;
    const isOfCluster = backup.owner?.cluster === owner.cluster;
    const isAdopted =
      adopted?.files.includes(name) || (isOfCluster && adopted?.until !== undefined && backup.created <= adopted.until);
    if (isWrittenBy(name, owner) || isAdopted) managed.push(name);
    else if (isOfCluster) unadopted++;
  }
  const newestFirst = managed.sort().reverse();
  return { remove: newestFirst.slice(schedule.keep - 1).reverse(), unadopted };
}

export interface PruneResult {
  readonly unadopted: number;
  /** Why something could not be deleted. The next run tries again. */
  readonly problem?: string;
}

/** Deletes the backups beyond `keep`, and the schedule's own incomplete files. Never rejects. */
export async function prune(destination: Destination, retention: Retention, signal: AbortSignal): Promise<PruneResult> {
  const problems: string[] = [];
  const note = (error: unknown) => void problems.push(describeError(error));
  const names = (await destination.list().catch(note))?.map(({ name }) => name) ?? [];
  const { remove, unadopted } = planPrune(names, retention);
  // One locked file must not keep the others from being deleted.
  for (const name of remove) if (!signal.aborted) await destination.remove(name).catch(note);
  if (!signal.aborted) await destination.removeIncomplete?.((name) => isWrittenBy(name, retention.owner)).catch(note);
  const [first] = problems;
  if (first === undefined) return { unadopted };
  return { unadopted, problem: problems.length === 1 ? first : `${first} (and ${problems.length - 1} more)` };
}
