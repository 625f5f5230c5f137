/** Decides when the built-in backups stand in for those of the owner's schedule, which has replaced them. */
import type { Client } from "../../../../client/client.ts";
import { type BackupSchedule, reachOf } from "../../../backup/schedule.ts";
import { lastGoodBackups } from "../last_good.ts";
import { findBackupState, findBuiltInSchedule, findBuiltInState } from "../schedule_objects.ts";

/**
 * Returns the built-in schedule if only its backups have the namespace at `atMs`. Without a time, that holds until
 * the schedule `own` has saved anything. The recorded states decide, so an unmounted disk never leads to older data.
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
  const hasLastGood = async ({ to }: BackupSchedule) => (await lastGoodBackups(client, to)).length > 0;
  const hasOwnBackup = states[0]?.last !== undefined || (await hasLastGood(own));
  return !hasOwnBackup && (await hasLastGood(builtIn)) ? builtIn : undefined;
}
