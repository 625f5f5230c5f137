/** The outcome of recent scheduled backups, as recorded in the backup schedule's ConfigMap. */
export interface BackupStatusSummary {
  /** When the next backup is due, in RFC 3339 format. */
  readonly due: string;
  /** The last time that a running backup reported progress, in RFC 3339 format. */
  readonly active?: string | undefined;
  /** When the last successful backup was taken. */
  readonly last?: string | undefined;
  /** The error of the last attempt, if it failed. */
  readonly problem?: string | undefined;
  /** Why the destination cannot be listed, or has lost backups. */
  readonly destinationProblem?: string | undefined;
  readonly paused?: "true" | undefined;
  /** The destination: a directory or an s3:// URL. */
  readonly to: string;
}

/**
 * How late a backup may be before it is reported as missed. The grace period leaves time for a leader change or a
 * retry.
 */
const graceMs = 30 * 60_000;

export const whyPaused = (to: string): string =>
  `this cluster was restored, and ${to} has the original's backups. If this cluster replaces the original, run: wherry backup adopt`;

/**
 * Describes a failed, missed, paused or lost backup. Returns undefined if there is no problem. `wherry status`,
 * `doctor`, alerts and the console all use it.
 */
export function backupProblem(
  { due, active: lastProgressAt = due, last, problem, destinationProblem, paused, to }: BackupStatusSummary,
  nowMs: number,
): string | undefined {
  const lastBackupText = last === undefined ? "no backup has succeeded yet" : `the last backup was at ${last}`;
  if (paused !== undefined) return `PAUSED, ${lastBackupText}: ${whyPaused(to)}`;
  if (problem !== undefined) return `FAILED, ${lastBackupText}: ${problem}`;
  if (destinationProblem !== undefined) return `destination has a problem: ${destinationProblem}`;
  if (nowMs > Math.max(Date.parse(due), Date.parse(lastProgressAt)) + graceMs)
    return `MISSED, ${lastBackupText}: a backup to ${to} was due at ${due}`;
  return undefined;
}
