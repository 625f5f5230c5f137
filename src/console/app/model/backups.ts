/** Helpers for displaying the state of backups. The functions here are pure. */

import { wherryCommand } from "../../../health/diagnosis/command_text.ts";
import type { BackupsOverview, ScheduleSummary } from "../../../wherry_api/storage/data_api.ts";

/**
 * Returns the overall status colour of the backups. Until a scheduled backup has succeeded, `last` is undefined and the
 * colour is "info".
 */
export function backupsTone({ problems, warnings, last, backups }: BackupsOverview) {
  if (problems.length > 0) return "bad";
  if (last === undefined) return "info";
  if (backups.length === 0) return "bad";
  return warnings.length > 0 ? "warning" : "good";
}

/**
 * Returns the command that restores the cluster from the destination `to`. The command includes `keyFile` if the
 * backups are encrypted for age public keys (`recipients`).
 */
export function clusterRestoreCommand({ to, recipients }: ScheduleSummary, keyFile: string): string {
  return wherryCommand(["up", "--restore", to, ...(recipients === undefined ? [] : ["--restore-identity", keyFile])]);
}

/** Each key gets a file name of its own, so that its download does not replace an earlier key. */
export const keyFileNameFor = (baseName: string, recipient = ""): string =>
  baseName.replace(/\.txt$/, recipient === "" ? "$&" : `-${recipient.slice(-8)}$&`);

/** The time in the name of a backup, as RFC 3339. */
export function timeOfBackup(name: string): string | undefined {
  const [, year, month, day, hour, minute, second] = /^wherry-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z/.exec(name) ?? [];
  return year && `${year}-${month}-${day}T${hour}:${minute}:${second}Z`;
}
