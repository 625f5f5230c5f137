/**
 * A restored cluster writes no backups to its original's destinations until the owner adopts them. The original may
 * still run, and its restores would choose the copy's backups as their own.
 */
import type { Client } from "../../../client/client.ts";
import { rfc3339 } from "../../../env/clock.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { type BackupSchedule, publicSettingsOf, scheduleObjectRef } from "../../backup/schedule.ts";
import { listDestinationRecords, updateDestinationRecord } from "../repository/destination_record.ts";
import { findBackupState, findScheduleToReplace, writeBackupState, writeSchedule } from "./schedule_objects.ts";

/** Pauses every destination that the cluster knows, and `source`, from which it was restored. Safe to repeat. */
export async function pauseDestinations(client: Client, source: string): Promise<void> {
  const schedule = await findScheduleToReplace(client);
  const known = (await listDestinationRecords(client)).map(({ to }) => to).reverse();
  for (const to of new Set([...known, source, schedule?.to ?? source]))
    await updateDestinationRecord(client, to, { isPaused: true });
  if (schedule === undefined) return;
  const state = (await findBackupState(client)) ?? { ...publicSettingsOf(schedule), due: schedule.configuredAt };
  await writeBackupState(client, { ...state, paused: "true", running: undefined, progress: undefined });
}

/** Lets the cluster write to the paused destinations, and returns them. A paused schedule backs up at once. */
export async function resumeDestinations(client: Client, nowMs: number): Promise<string[]> {
  const paused = (await listDestinationRecords(client)).flatMap(({ to, isPaused }) => (isPaused ? to : []));
  for (const to of paused.toReversed()) await updateDestinationRecord(client, to, { isPaused: undefined });
  if ((await findBackupState(client))?.paused === undefined) return paused;
  const data = { paused: null, restored: "true", due: rfc3339(nowMs), problem: null, tried: null };
  await client.patch(configMapKind, scheduleObjectRef, "application/merge-patch+json", { data });
  return paused;
}

/**
 * Lets the schedule prune `files`, or all earlier scheduled backups if there are none. The adoption names the store's
 * cluster ID, so it does not pass to a cluster that is restored from a later backup.
 */
export function adoptBackups(
  client: Client,
  schedule: BackupSchedule,
  {
    clusterId,
    files,
    nowMs,
  }: { readonly clusterId: string; readonly files: readonly string[]; readonly nowMs: number },
): Promise<void> {
  const previous = schedule.adopted?.clusterId === clusterId ? schedule.adopted : undefined;
  const until = files.length === 0 ? rfc3339(nowMs) : previous?.until;
  const adopted = { clusterId, until, files: [...new Set([...(previous?.files ?? []), ...files])] };
  return writeSchedule(client, { ...schedule, adopted });
}
