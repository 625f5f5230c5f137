/**
 * Computes which backups the documentation promises to keep. It is a test oracle, so it deliberately does not use
 * Wherry's own retention code.
 */
import type { RetentionFlags } from "./plan.ts";

export type Policy = Required<RetentionFlags>;
export const defaultPolicy: Policy = { keep: 7, daily: 7, weekly: 4, monthly: 0 };

const dayMs = 86_400_000;
const periodOf = {
  daily: (timeMs: number) => Math.floor(timeMs / dayMs),
  // Subtract four days so that weeks start on Monday. The Unix epoch was a Thursday.
  weekly: (timeMs: number) => Math.floor((timeMs - 4 * dayMs) / (7 * dayMs)),
  monthly: (timeMs: number) => new Date(timeMs).toISOString().slice(0, 7),
};

/**
 * Returns the backups to keep, each with the reason. `intactBackups` must all belong to the same volume or database
 * dump, and be sorted oldest first.
 */
export function backupsToKeep<T extends { readonly timeMs: number }>(
  intactBackups: readonly T[],
  policy: Policy,
): Map<T, "recent" | "periodic"> {
  const kept = new Map<T, "recent" | "periodic">();
  for (const unit of ["daily", "weekly", "monthly"] as const) {
    const lastOfPeriod = new Map(intactBackups.map((backup) => [periodOf[unit](backup.timeMs), backup]));
    for (const backup of [...lastOfPeriod.values()].reverse().slice(0, policy[unit])) kept.set(backup, "periodic");
  }
  for (const backup of intactBackups.slice(-policy.keep)) kept.set(backup, "recent");
  return kept;
}
