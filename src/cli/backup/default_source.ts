/** Finds the backups that a command uses if it names none, and says whether this host can read them itself. */

import type { BackupSchedule } from "../../data/backup/schedule.ts";
import { findBuiltInFallback } from "../../data/volumes/backup/built_in/fallback.ts";
import { findScheduleInUse } from "../../data/volumes/backup/schedule_objects.ts";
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

/** Returns the owner's schedule, unless there is none, or only the built-in backups have the data. */
export async function scheduleToRestoreFrom(cli: Cli, atMs: number | undefined): Promise<BackupSchedule> {
  const { api, namespace } = await cli.session();
  const client = clientOf(api);
  const schedule = await findScheduleInUse(client);
  if (schedule === undefined)
    throw new UsageError(
      "the cluster has no backup schedule and no built-in backups: name a backup file, a directory or a bucket",
    );
  const builtIn = await findBuiltInFallback(client, schedule, namespace, atMs);
  if (builtIn === undefined) return schedule;
  if (!(await needsServer(cli, builtIn))) return builtIn;
  const reason = atMs === undefined ? `have ${namespace} so far` : "go back that far";
  throw new UsageError(
    `only the built-in backups in ${builtIn.to} ${reason}: run this command as root on their server`,
  );
}
