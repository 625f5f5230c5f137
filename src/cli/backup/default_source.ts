/** Finds the backups that a command uses if it names none, and says whether this host can read them itself. */

import { type BackupSchedule, reachOf } from "../../data/backup/schedule.ts";
import {
  findBackupState,
  findBuiltInSchedule,
  findBuiltInState,
  findSchedule,
} from "../../data/volumes/backup/schedule_objects.ts";
import type { BackupListing } from "../../wherry_api/storage/backup_listing.ts";
import { dataPath } from "../../wherry_api/storage/data_api.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { isBucket } from "./destination.ts";
import { clientOf } from "./schedule.ts";

/** Whether the backups are in a directory that only a server can read. */
export async function needsServer({ env }: Cli, { to }: BackupSchedule): Promise<boolean> {
  if (isBucket(to)) return false;
  // A laptop may have an unrelated directory at the same path.
  return (
    env.isClient === true ||
    env.disk.list(to).then(
      () => false,
      () => true,
    )
  );
}

export async function listOnServer(cli: Cli): Promise<BackupListing> {
  const { api } = await cli.session();
  // Safe cast: the server has built the response from that type.
  return (await api.json({ method: "GET", path: `${dataPath}/backups` })) as BackupListing;
}

/** Returns the owner's schedule, unless there is none, or only the built-in backups reach back to `atMs`. */
export async function scheduleToRestoreFrom(cli: Cli, atMs: number | undefined): Promise<BackupSchedule> {
  const { api, namespace } = await cli.session();
  const client = clientOf(api);
  const own = await findSchedule(client);
  const builtIn = await findBuiltInSchedule(client);
  const schedule = own ?? builtIn;
  if (schedule === undefined)
    throw new UsageError(
      "the cluster has no backup schedule and no built-in backups: name a backup file, a directory or a bucket",
    );
  if (own === undefined || builtIn === undefined || atMs === undefined) return schedule;
  const [ownSince = "", builtInSince = ""] = [await findBackupState(client), await findBuiltInState(client)].map(
    (state) => reachOf(state)[namespace],
  );
  if (Date.parse(ownSince) <= atMs || !(Date.parse(builtInSince) <= atMs)) return own;
  if (!(await needsServer(cli, builtIn))) return builtIn;
  throw new UsageError(
    `only the built-in backups in ${builtIn.to} go back that far: run this command as root on their server`,
  );
}
