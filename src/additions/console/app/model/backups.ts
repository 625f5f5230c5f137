/** The state of the backups at a glance. Pure. */
import { command } from "../../../diagnosis/command_text.ts";
import type { BackupsOverview, ScheduleSummary } from "../../../wherry_api/storage/data_api.ts";

/**
 * The colour of the backups' overall state. It is "info" until the schedule's first backup has finished, because that
 * backup's file may not have the volume data yet.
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
