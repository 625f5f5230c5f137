/** Finds the backups that a command uses if it names none, and says whether this host can read them itself. */

import { parseBackupName } from "../../data/backup/names.ts";
import { type BackupSchedule, isSameDestination } from "../../data/backup/schedule.ts";
import { findBuiltInFallback } from "../../data/volumes/backup/built_in/fallback.ts";
import { findBuiltInSchedule, findScheduleInUse } from "../../data/volumes/backup/schedule_objects.ts";
import type { BackupListing, ListedBackup } from "../../wherry_api/storage/backup_listing.ts";
import { dataPath } from "../../wherry_api/storage/data_api.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { baseName, directoryOf } from "../path.ts";
import { isBucket, resolveLocation } from "./destination.ts";
import { clientOf } from "./schedule.ts";

/** Whether the backups are in a directory that only a server can read. */
export async function needsServer({ env }: Cli, { to }: Pick<BackupSchedule, "to">): Promise<boolean> {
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

/** Returns the backups of one destination, because the listing has the built-in ones beside those of a schedule. */
export const listedIn = ({ backups }: BackupListing, isBuiltIn: boolean): ListedBackup[] =>
  backups.filter((one) => (one.isBuiltIn ?? false) === isBuiltIn);

/** Returns the owner's schedule, unless there is none, or only the built-in backups have the data. */
export async function scheduleToRestoreFrom(cli: Cli, atMs: number | undefined): Promise<BackupSchedule> {
  const { api, namespace } = await cli.session();
  const client = clientOf(api);
  const schedule = await findScheduleInUse(client);
  if (schedule === undefined)
    throw new UsageError(
      "the cluster has no backup schedule and no built-in backups: name a backup file, a directory or a bucket",
    );
  return (await findBuiltInFallback(client, schedule, namespace, atMs)) ?? schedule;
}

/**
 * Finds a backup that is named as `wherry backup list` prints it, or by its path on the server. Returns undefined if
 * this host has such a file, or the cluster has no such backup.
 */
export async function findListedBackup(cli: Cli, source: string) {
  const name = baseName(source);
  if (parseBackupName(name) === undefined || isBucket(source)) return undefined;
  if (await cli.env.disk.exists(resolveLocation(cli, source)).catch(() => false)) return undefined;
  const listing = await listOnServer(cli).catch(() => undefined);
  const listed = listing?.backups.find((one) => one.name === name);
  if (listed === undefined) return undefined;
  const client = clientOf((await cli.session()).api);
  const schedule = await (listed.isBuiltIn ? findBuiltInSchedule(client) : findScheduleInUse(client));
  if (schedule === undefined || (source !== name && !isSameDestination(directoryOf(source), schedule.to)))
    return undefined;
  return { schedule, name };
}
