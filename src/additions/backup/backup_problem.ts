/** The result of the last backups, as recorded in the schedule's ConfigMap. */
export interface BackupView {
  /** RFC 3339: when the next backup is due. */
  readonly due: string;
  /** RFC 3339: a backup was in progress at this time. */
  readonly active?: string | undefined;
  readonly last?: string | undefined;
  readonly problem?: string | undefined;
  readonly to: string;
}

/** How late a backup may be before it is reported as missed. This allows for a leader change or a failed attempt. */
const graceMs = 30 * 60_000;

/** Describes a failed or missed backup. Returns undefined if there is no problem. */
export function backupProblem({ due, active = due, last, problem, to }: BackupView, nowMs: number): string | undefined {
  const since = last === undefined ? "no backup has succeeded yet" : `the last backup was at ${last}`;
  if (problem !== undefined) return `FAILED, ${since}: ${problem}`;
  if (nowMs > Math.max(Date.parse(due), Date.parse(active)) + graceMs)
    return `MISSED, ${since}: a backup to ${to} was due at ${due}`;
  return undefined;
}

/** Starts the error for a destination that has lost its backups. The console matches it to offer a recovery action. */
export const vanishedPhrase = "earlier backups have vanished from";
