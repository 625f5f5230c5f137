/** Helpers for displaying the state of backups. The functions here are pure. */
import { command } from "../../../diagnosis/command_text.ts";
import type { BackupsOverview, ScheduleSummary } from "../../../wherry_api/storage/data_api.ts";

/**
 * Returns the colour for the overall state of the backups. It is "info" until the first scheduled backup has finished,
 * because a backup in progress may not contain the volume data yet.
 */
export function backupsTone({ problems, warnings, last, backups }: BackupsOverview) {
  if (problems.length > 0) return "bad";
  if (last === undefined) return "info";
  if (backups.length === 0) return "bad";
  return warnings.length > 0 ? "warning" : "good";
}

export function clusterRestoreCommand({ to, recipients }: ScheduleSummary, keyFile: string): string {
  return command(["up", "--restore", to, ...(recipients === undefined ? [] : ["--restore-identity", keyFile])]);
}

/** The time in the name of a backup, as RFC 3339. */
export function timeOfBackup(name: string): string | undefined {
  const [, year, month, day, hour, minute, second] = /^wherry-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z/.exec(name) ?? [];
  return year && `${year}-${month}-${day}T${hour}:${minute}:${second}Z`;
}
