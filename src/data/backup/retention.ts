/** A schedule's retention policy: keep the newest backups, plus one backup for each recent day, week and month. */
import { isExtraBackup, parseBackupName } from "./names.ts";
import type { BackupSchedule } from "./schedule.ts";

export type RetentionPolicy = NonNullable<BackupSchedule["retention"]>;
type RetentionFields = Pick<BackupSchedule, "keep" | "retention">;

export const policyOf = ({ keep, retention }: RetentionFields): RetentionPolicy =>
  retention ?? { last: keep, daily: 0, weekly: 0, monthly: 0 };

/**
 * Converts a policy to the schedule's `keep` and `retention` fields. If the policy retains daily, weekly or monthly
 * backups, `keep` is set very high. This protects those backups from a leader on a version before 0.2.0, which ignores
 * `retention` and deletes all but the newest `keep` backups.
 */
export function retentionFields(policy: RetentionPolicy): RetentionFields {
  return policy.daily + policy.weekly + policy.monthly === 0 ? { keep: policy.last } : { keep: 1e6, retention: policy };
}

const dayMs = 86_400_000;
/**
 * Maps a backup's time to its day, week or month, in UTC. Weeks start on Monday. The offset of 3 days is needed because
 * 1 January 1970 was a Thursday.
 */
const periodKeyOf = {
  daily: (created: string) => created.slice(0, 10),
  weekly: (created: string) => String(Math.floor((Date.parse(created) / dayMs + 3) / 7)),
  monthly: (created: string) => created.slice(0, 7),
} as const;

/**
 * Returns the backups that the policy retains. Days, weeks and months without a backup are not counted, so old backups
 * do not expire while new backups are failing. Extra backups are neither counted nor retained.
 */
export function retainedBackups(namesNewestFirst: readonly string[], policy: RetentionPolicy): Set<string> {
  const newestFirst = namesNewestFirst.filter((name) => !isExtraBackup(name));
  const retained = new Set(newestFirst.slice(0, policy.last));
  for (const unit of ["daily", "weekly", "monthly"] as const) {
    const byPeriod = Map.groupBy(newestFirst, (name) => periodKeyOf[unit](parseBackupName(name)?.created ?? ""));
    for (const [newest = ""] of [...byPeriod.values()].slice(0, policy[unit])) retained.add(newest);
  }
  return retained;
}

/** A backup that starts this soon after a change of the schedule counts as caused by that change. */
const changeWindowMs = 15 * 60_000;

/**
 * Like `retainedBackups`, but a backup that a change of settings has started takes the place of no earlier day: a day
 * keeps its last backup for as long as it would have without the changes.
 */
export function retainedBySchedule(
  namesNewestFirst: readonly string[],
  schedule: RetentionFields & Pick<BackupSchedule, "changedAt">,
): Set<string> {
  const policy = policyOf(schedule);
  const createdOf = (name: string) => parseBackupName(name)?.created ?? "";
  const dayOf = (name: string) => periodKeyOf.daily(createdOf(name));
  const followsChange = (name: string) =>
    schedule.changedAt?.some((time) => {
      const delayMs = Date.parse(createdOf(name)) - Date.parse(time);
      return delayMs >= 0 && delayMs < changeWindowMs;
    });
  const retained = retainedBackups(namesNewestFirst, policy);
  const coveredDays = new Set([...retained].map(dayOf));
  const planned = namesNewestFirst.filter((name) => !isExtraBackup(name) && !followsChange(name));
  for (const name of planned.slice(0, policy.last)) {
    if (!coveredDays.has(dayOf(name))) retained.add(name);
    coveredDays.add(dayOf(name));
  }
  return retained;
}

/** Describes the policy, for example "the 7 newest" or "the 2 newest, 7 daily and 6 monthly backups". */
export function describeRetention(schedule: RetentionFields): string {
  const policy = policyOf(schedule);
  const units = (["daily", "weekly", "monthly"] as const).filter((unit) => policy[unit] > 0);
  const parts = [`the ${policy.last} newest`, ...units.map((unit) => `${policy[unit]} ${unit}`)];
  return units.length === 0 ? parts.join("") : `${parts.slice(0, -1).join(", ")} and ${parts.at(-1)} backups`;
}
