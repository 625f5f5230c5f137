/** Adds the state of the backups to a list of volumes, so that a user who may not list backups sees a loss too. */

import type { Client } from "../../../client/client.ts";
import { parseBackupName } from "../../../data/backup/names.ts";
import { findBackupState, findBuiltInSchedule } from "../../../data/volumes/backup/schedule_objects.ts";
import type { DataList, VolumeSummary } from "../../../wherry_api/storage/data_api.ts";
import type { Destinations } from "./destinations.ts";

/** It names neither the destination nor the error, which only administrators may see. */
const missingWarning =
  "The backups cannot be found, so this data may not be recoverable. An administrator can see why under Backups.";

/** The leader does not watch the built-in backups' directory. It is local, so it is cheap to list. */
async function areBuiltInBackupsGone(client: Client, destinations: Destinations): Promise<boolean> {
  const schedule = await findBuiltInSchedule(client);
  if (schedule === undefined) return false;
  const files = await destinations.runWithTimeout(schedule, (one) => one.list()).catch(() => []);
  return !files.some(({ name }) => parseBackupName(name) !== undefined);
}

/** `client` has the server's rights. */
export async function withBackupVerdict(
  client: Client,
  destinations: Destinations,
  list: DataList<VolumeSummary>,
): Promise<DataList<VolumeSummary>> {
  const isSaved = (one: VolumeSummary) => one.lastGoodBackup !== undefined && one.lastBackupResult !== "excluded";
  if (!list.items.some(isSaved)) return list;
  const state = await findBackupState(client);
  const isMissing = state
    ? (state.destinationProblem ?? state.vanished) !== undefined
    : await areBuiltInBackupsGone(client, destinations);
  // A backup that cannot reach its destination records nothing on the volumes.
  if (!isMissing && state?.problem === undefined) return list;
  const verdict = isMissing ? { isBackupMissing: true } : { lastBackupResult: "failed" };
  return {
    ...list,
    items: list.items.map((one) => (isSaved(one) ? { ...one, ...verdict } : one)),
    warnings: isMissing ? [...list.warnings, missingWarning] : list.warnings,
  };
}
