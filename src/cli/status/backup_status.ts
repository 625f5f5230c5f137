/** The backup status of a volume or other backed-up data, as shown by `wherry status`. */
import type { BackupResult, ItemProtection } from "../../health/diagnosis/storage/volume_protection.ts";
import { formatTime } from "../../kinds/meta/timestamp.ts";
import { humanDuration } from "../../lib/duration.ts";

/** The backup status, as printed by `-o json`. */
export interface BackupStatus {
  readonly result: BackupResult;
  /** The time of the last successful backup, in RFC 3339 format. */
  readonly lastGood?: string | undefined;
  readonly ageSeconds?: number | undefined;
}

export function backupStatus(row: Pick<ItemProtection, "backup" | "lastGoodMs">, nowMs: number): BackupStatus {
  const { backup: result, lastGoodMs } = row;
  if (lastGoodMs === undefined) return { result };
  return { result, lastGood: formatTime(lastGoodMs), ageSeconds: Math.max(0, Math.round((nowMs - lastGoodMs) / 1000)) };
}

/** Counts the items by backup status, such as "48 backed up (the oldest 3h ago), 2 excluded from backups". */
export function backupSummary(backups: readonly BackupStatus[]): string {
  const isBackedUp = ({ result, ageSeconds }: BackupStatus) =>
    (result === "good" || result === "none") && ageSeconds !== undefined;
  const ages = backups.filter(isBackedUp).map(({ ageSeconds = 0 }) => ageSeconds);
  const others = Map.groupBy(
    backups.filter((backup) => !isBackedUp(backup)),
    backupText,
  );
  return [
    ...(ages.length === 0
      ? []
      : [`${ages.length} backed up (the oldest ${humanDuration(Math.max(...ages) * 1000)} ago)`]),
    ...[...others].map(([text, { length }]) => `${length} ${text}`),
  ].join(", ");
}

export function backupText({ result, ageSeconds }: BackupStatus): string {
  if (result === "excluded") return "excluded from backups";
  if (result === "unsupported") return "not backed up (not a local volume)";
  if (result === "not-requested") return "not backed up by the schedule";
  const age = ageSeconds === undefined ? undefined : `${humanDuration(ageSeconds * 1000)} ago`;
  if (result === "good" || result === "none") return age === undefined ? "never backed up" : `backed up ${age}`;
  return `backup ${result.toUpperCase()} (last good: ${age ?? "never"})`;
}
