/** Decides when the built-in backups stand in for those of the owner's schedule, which has replaced them. */
import type { Client } from "../../../../client/client.ts";
import { parseBackupName } from "../../../backup/names.ts";
import { type BackupSchedule, isRunningBackup, reachOf } from "../../../backup/schedule.ts";
import { type DestinationRecord, listDestinationRecords } from "../../repository/destination_record.ts";
import { lastGoodBackups } from "../last_good.ts";
import { findBackupState, findBuiltInSchedule, findBuiltInState } from "../schedule_objects.ts";

/**
 * Returns the built-in schedule if only its backups have the namespace at `atMs`. Without a time, that holds until
 * the schedule `own` has finished a backup. The recorded states decide, so an unmounted disk never leads to older data.
 */
export async function findBuiltInFallback(
  client: Client,
  own: BackupSchedule,
  namespace: string,
  atMs: number | undefined,
): Promise<BackupSchedule | undefined> {
  const builtIn = own.builtIn ? undefined : await findBuiltInSchedule(client);
  if (builtIn === undefined) return undefined;
  const states = [await findBackupState(client), await findBuiltInState(client)];
  const [ownReaches, builtInReaches] = states.map(
    (state) => Date.parse(reachOf(state)[namespace] ?? "") <= (atMs ?? Number.POSITIVE_INFINITY),
  );
  if (ownReaches || !builtInReaches) return undefined;
  if (atMs !== undefined) return builtIn;
  // A change of the schedule clears its `last`, so the items' statuses must agree that nothing is newer.
  const [ownState, builtInState] = states;
  const ownBackups = await lastGoodBackups(client, own.to);
  if (ownState?.last !== undefined || ownBackups.some((name) => !isRunningBackup(name, ownState))) return undefined;
  if ((await lastGoodBackups(client, builtIn.to)).length > 0) return builtIn;
  if (ownBackups.length === 0) return undefined;
  // The running backup has replaced the statuses, so only the destinations' records show an earlier schedule.
  const isNewer = ({ isBuiltIn, archive }: DestinationRecord) =>
    !isBuiltIn &&
    !isRunningBackup(archive ?? "", ownState) &&
    (parseBackupName(archive ?? "")?.created ?? "") > (builtInState?.last ?? "");
  return (await listDestinationRecords(client)).some(isNewer) ? undefined : builtIn;
}
