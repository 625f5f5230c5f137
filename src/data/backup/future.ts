/** Recognises the times that were stored while a clock was ahead. */
import { parseBackupName } from "./names.ts";

/** Hosts whose clocks differ by less than this still trust each other's times. */
const skewMs = 2 * 60_000;

export const isInFuture = (timeMs: number, nowMs: number): boolean => timeMs > nowMs + skewMs;

export const isFutureBackup = (name: string, nowMs: number): boolean =>
  isInFuture(Date.parse(parseBackupName(name)?.created ?? ""), nowMs);

/** Whether `name` is dated after the backup that was taken last. */
export const isAfterLatest = (name: string, latestBackup: string): boolean =>
  isFutureBackup(name, Date.parse(parseBackupName(latestBackup)?.created ?? ""));

/** Leaves out the backups that are dated in the future, unless there is no other. Other files stay. */
export function withoutFutureBackups(files: readonly string[], nowMs: number): string[] {
  const others = files.filter((name) => !isFutureBackup(name, nowMs));
  return others.some((name) => parseBackupName(name) && !parseBackupName(name)?.fork) ? others : [...files];
}
