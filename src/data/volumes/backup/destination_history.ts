/** Compares a backup destination with its record (../repository/destination_record.ts), to detect lost backups. */

import type { Client } from "../../../client/client.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import { BackupError, OverridableError } from "../../backup/backup_error.ts";
import { whyPaused } from "../../backup/backup_problem.ts";
import type { Destination } from "../../backup/destination.ts";
import { backupOwnerOf, isExtraBackup, parseBackupName } from "../../backup/names.ts";
import { isSameDestination, scheduleObjectRef } from "../../backup/schedule.ts";
import {
  findDestinationRecord,
  IntegrityCheckState,
  listDestinationRecords,
  updateDestinationRecord,
} from "../repository/destination_record.ts";
import { findPassword } from "../repository/password.ts";
import { repositoryName } from "../repository/repository.ts";
import { clearLastGoodBackups, lastGoodBackups } from "./last_good.ts";

const findScheduleState = async (client: Client) =>
  (await client.get(configMapKind, scheduleObjectRef).catch(ignoreNotFound))?.data;

/**
 * Returns the name of the last scheduled archive at the destination `to`. The name is normally in the destination's
 * record. Versions before 0.2.1 stored it only in the schedule's ConfigMap, under the key `file`, so that key is the
 * fallback.
 */
export async function lastArchive(client: Client, to: string): Promise<string | undefined> {
  const archive = (await findDestinationRecord(client, to))?.archive;
  if (archive !== undefined) return archive ?? undefined;
  const state = await findScheduleState(client);
  return isSameDestination(state?.to ?? "", to) ? state?.file : undefined;
}

/**
 * Returns the result of the last integrity check of the destination `to`. While the schedule writes to that
 * destination, the result is in the schedule's ConfigMap. When the schedule changes, the result is copied to the
 * destination's record, so that detected corruption is not forgotten.
 */
export async function lastIntegrityCheck(client: Client, to: string): Promise<IntegrityCheckState> {
  const state = await findScheduleState(client);
  if (isSameDestination(state?.to ?? "", to)) return IntegrityCheckState.parse(state);
  return (await findDestinationRecord(client, to))?.check ?? {};
}

export const hasRepository = (destination: Destination, name: string): Promise<boolean> =>
  destination.contains(`${name}/config`);

/**
 * Updates the destination's record after a backup. Call it after the archive named `backup` is stored, and again after
 * its volume data is stored.
 */
export async function addBackupToHistory(client: Client, destination: Destination, backup: string): Promise<void> {
  const password = await findPassword(client, destination.name);
  const repository = password === undefined ? undefined : repositoryName(password);
  await updateDestinationRecord(client, destination.name, {
    // Record the archive only if a schedule wrote it. Only the names of scheduled archives include an `owner`, which
    // identifies the cluster. An extra backup may be deleted before a later one exists.
    ...(parseBackupName(backup)?.owner === undefined || isExtraBackup(backup) ? {} : { archive: backup }),
    ...(repository !== undefined && (await hasRepository(destination, repository)) ? { repository } : {}),
  });
}

export interface CheckDestinationOptions {
  /** True if the user removed the backups on purpose. The cluster then stops expecting them. */
  readonly acceptMissing?: boolean | undefined;
}

/**
 * Throws BackupError if the destination is paused, or has lost the last scheduled archive or the repository. Call this
 * before a backup writes anything: if a disk is not mounted, writing to its empty mount point would fill the root disk.
 */
export async function checkDestination(
  client: Client,
  destination: Destination,
  { acceptMissing }: CheckDestinationOptions = {},
): Promise<void> {
  const to = destination.name;
  await checkNotOriginals(client, destination);
  const inspection = await inspectDestination(client, destination);
  const { names, archive, repository, lacksArchive, lacksRepository } = inspection;
  if (acceptMissing === true || inspection.isLossAccepted) {
    await clearLastGoodBackups(client, to, (backup) => lacksRepository || !names.includes(backup));
    return updateDestinationRecord(client, to, {
      archive: lacksArchive ? null : archive,
      repository: lacksRepository ? undefined : repository,
      acceptsMissing: undefined,
    });
  }
  const loss = describeLoss(to, inspection);
  if (loss === undefined) return;
  const message = `earlier backups have vanished from ${to}, so nothing was written there. ${loss}`;
  throw new OverridableError("acceptMissing", message);
}

/**
 * Until a restored cluster adopts its original's backups, throws for a destination that has them, under any name. A
 * paused destination is refused even if it is empty, because its disk may not be mounted.
 */
async function checkNotOriginals(client: Client, destination: Destination): Promise<void> {
  const to = destination.name;
  const records = await listDestinationRecords(client);
  const isPaused = records.find((record) => isSameDestination(record.to, to))?.isPaused;
  if (isPaused === false || !records.some((record) => record.isPaused)) return;
  if (isPaused || (await mayHaveOwnArchives(client, destination)))
    throw new BackupError(`nothing was written, because ${whyPaused(to)}. Otherwise, use another destination`);
  // From now on, its archives are this cluster's, and their names do not differ from the original's.
  await updateDestinationRecord(client, to, { isPaused: false });
}

/** A restored cluster has its original's UID. The name of a manual backup names no cluster, so it counts too. */
async function mayHaveOwnArchives(client: Client, destination: Destination): Promise<boolean> {
  const { uid } = (await client.get(namespaceKind, { name: "kube-system" })).metadata;
  const { cluster } = backupOwnerOf(uid, "", "");
  const archives = (await destination.list()).flatMap(({ name }) => parseBackupName(name) ?? []);
  return archives.some(({ owner }) => owner === undefined || owner.cluster === cluster);
}

/** Describes the backups that the destination has lost, if any. Unlike `checkDestination`, it changes nothing. */
export async function describeLostBackups(client: Client, destination: Destination): Promise<string | undefined> {
  const inspection = await inspectDestination(client, destination);
  const loss = inspection.isLossAccepted ? undefined : describeLoss(destination.name, inspection);
  return loss && `earlier backups have vanished from ${destination.name}. ${loss}`;
}

async function inspectDestination(client: Client, destination: Destination) {
  const to = destination.name;
  const record = await findDestinationRecord(client, to);
  const archive = await lastArchive(client, to);
  const repository = record?.repository ?? (await repositoryFromBackupStatuses(client, to));
  // List the files after reading the record, so that a backup that finishes in between is not reported as missing.
  const names = (await destination.list()).map(({ name }) => name);
  const lacksArchive = archive !== undefined && !names.some((name) => isSameOrLaterArchive(name, archive));
  const lacksRepository = repository !== undefined && !(await hasRepository(destination, repository));
  const isLossAccepted = record?.acceptsMissing === true || record?.isBuiltIn === true;
  return { names, archive, repository, lacksArchive, lacksRepository, isLossAccepted };
}

function describeLoss(to: string, inspection: Awaited<ReturnType<typeof inspectDestination>>): string | undefined {
  const { archive, repository, lacksArchive, lacksRepository } = inspection;
  const missing = [
    ...(lacksArchive ? [`the archive ${archive}`] : []),
    ...(lacksRepository ? [`the volume data ${repository}`] : []),
  ];
  if (missing.length === 0) return undefined;
  const remedy = to.startsWith("s3://") ? "Check the endpoint and the bucket" : "If its disk is not mounted, mount it";
  return `Missing: ${missing.join(" and ")}. ${remedy}. If you removed them on purpose, run "wherry backup schedule --accept-missing", or add --accept-missing to "wherry backup now"`;
}

/**
 * Whether `name` is `archive`, or a later archive of the same cluster. Later archives count because a restored cluster
 * has an outdated record: the retention policy may already have deleted the archive that the record names.
 */
function isSameOrLaterArchive(name: string, archive: string): boolean {
  const found = parseBackupName(name);
  const expected = parseBackupName(archive);
  if (found === undefined || expected === undefined) return name === archive;
  return found.owner?.cluster === expected.owner?.cluster && found.created >= expected.created;
}

/**
 * Returns the repository's name if any volume's last good backup is at the destination `to`. This is a fallback for
 * versions before 0.2.1, which kept no destination record.
 */
async function repositoryFromBackupStatuses(client: Client, to: string): Promise<string | undefined> {
  const password = await findPassword(client, to);
  if (password === undefined || (await lastGoodBackups(client, to)).length === 0) return undefined;
  return repositoryName(password);
}
