/**
 * Stores a record for each backup destination (a directory or an S3 bucket) in a ConfigMap. A destination holds one
 * archive of API objects per backup, and a restic repository with the volume data.
 *
 * The record is kept even if the backup schedule is removed. This lets Wherry detect lost backups, and lets a
 * re-enabled schedule keep its retention policy.
 */

import { z } from "zod";
import type { Client } from "../../../client/client.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { mutableCopy } from "../../../kinds/kind.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import { tryParseJsonAs } from "../../../lib/json/try_parse.ts";
import { BackupError, OverridableError } from "../../backup/backup_error.ts";
import { whyPaused } from "../../backup/backup_problem.ts";
import type { Destination } from "../../backup/destination.ts";
import { backupOwnerOf, isExtraBackup, parseBackupName } from "../../backup/names.ts";
import {
  BackupSchedule,
  BackupState,
  isSameDestination,
  scheduleObjectRef,
  VolumeSettings,
} from "../../backup/schedule.ts";
import { clearLastGoodBackups, lastGoodBackups } from "./last_good.ts";
import { findPassword } from "./password.ts";
import { repositoryName } from "./repository.ts";

export const historyConfigMapRef = { namespace: "kube-system", name: "wherry-backup-destinations" };
const historyKey = "destinations.json";
/** The maximum number of records. A limit is needed, because a script may back up to a new directory each day. */
const maxRecords = 100;

/**
 * The state of the daily integrity check, which reads a different part of the repository each day. It holds the number
 * of the last part that was checked, and the error if the check failed.
 */
const IntegrityCheckState = BackupState.pick({ checkedPart: true, checkProblem: true });
type IntegrityCheckState = z.infer<typeof IntegrityCheckState>;

const DestinationRecord = z.object({
  /** The destination's path or URL. */
  to: z.string(),
  /**
   * The name of the last archive that a scheduled backup wrote. It is null if that archive is missing and the user has
   * passed --accept-missing. Archives of manual backups are not tracked, because users may move them.
   */
  archive: z.string().nullish(),
  /** The name of the restic repository. Set once the repository has been created. */
  repository: z.string().optional(),
  /**
   * True if the user has run `backup schedule --accept-missing` to confirm that backups were removed on purpose. The
   * CLI only sets this flag, because it may not have access to the destination. The server's next `checkDestination`
   * call forgets the missing backups and clears the flag.
   */
  acceptsMissing: z.boolean().optional(),
  /**
   * True if the destination belongs to the cluster that this one was restored from (adoption.ts). False if it had none
   * of that cluster's archives when this one began to use it.
   */
  isPaused: z.boolean().optional(),
  /** True for the directory of the built-in backups, which may be deleted at any time. */
  isBuiltIn: z.boolean().optional(),
  /** The retention policy of the last schedule that wrote to this destination. */
  retention: BackupSchedule.shape.retention,
  /** The volume settings of that schedule. */
  volumes: VolumeSettings.optional(),
  /** The state of the integrity check when the schedule was last changed. */
  check: IntegrityCheckState.optional(),
});
export type DestinationRecord = z.infer<typeof DestinationRecord>;

const findConfigMap = (client: Client, configMapRef: typeof historyConfigMapRef) =>
  client.get(configMapKind, configMapRef).catch(ignoreNotFound);

async function readHistory(client: Client) {
  const object = await findConfigMap(client, historyConfigMapRef);
  return { object, records: tryParseJsonAs(z.array(DestinationRecord), object?.data?.[historyKey]) ?? [] };
}

export const listDestinationRecords = async (client: Client): Promise<DestinationRecord[]> =>
  (await readHistory(client)).records;

export async function findDestinationRecord(client: Client, to: string): Promise<DestinationRecord | undefined> {
  return (await readHistory(client)).records.find((record) => isSameDestination(record.to, to));
}

/** Updates the record of the destination `to` with the fields in `change`. */
export async function updateDestinationRecord(
  client: Client,
  to: string,
  change: Omit<DestinationRecord, "to">,
): Promise<void> {
  await retryOnConflict(async () => {
    const { object, records } = await readHistory(client);
    const existingRecord = records.find((record) => isSameDestination(record.to, to));
    const record = { to, ...existingRecord, ...change };
    if (JSON.stringify(record) === JSON.stringify(existingRecord ?? { to })) return;
    const others = records.filter((other) => other !== existingRecord);
    const data = { [historyKey]: JSON.stringify([record, ...others].slice(0, maxRecords)) };
    if (object === undefined) await client.create(configMapKind, { metadata: historyConfigMapRef, data });
    else await client.update(configMapKind, { ...mutableCopy(object), data });
  });
}

/**
 * Returns the name of the last scheduled archive at the destination `to`. The name is normally in the destination's
 * record. Older Wherry releases stored it only in the schedule's ConfigMap, under the key `file`, so that key is the
 * fallback.
 */
export async function lastArchive(client: Client, to: string): Promise<string | undefined> {
  const archive = (await findDestinationRecord(client, to))?.archive;
  if (archive !== undefined) return archive ?? undefined;
  const state = (await findConfigMap(client, scheduleObjectRef))?.data;
  return isSameDestination(state?.to ?? "", to) ? state?.file : undefined;
}

/**
 * Returns the result of the last integrity check of the destination `to`. While the schedule writes to that
 * destination, the result is in the schedule's ConfigMap. When the schedule changes, the result is copied to the
 * destination's record, so that detected corruption is not forgotten.
 */
export async function lastIntegrityCheck(client: Client, to: string): Promise<IntegrityCheckState> {
  const state = (await findConfigMap(client, scheduleObjectRef))?.data;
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
  const password = await findPassword(client);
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
  const [found, expected] = [parseBackupName(name), parseBackupName(archive)];
  if (found === undefined || expected === undefined) return name === archive;
  return found.owner?.cluster === expected.owner?.cluster && found.created >= expected.created;
}

/**
 * Returns the repository's name if any volume's last good backup is at the destination `to`. This is a fallback for
 * older Wherry releases, which kept no destination record.
 */
async function repositoryFromBackupStatuses(client: Client, to: string): Promise<string | undefined> {
  const password = await findPassword(client);
  if (password === undefined || (await lastGoodBackups(client, to)).length === 0) return undefined;
  return repositoryName(password);
}
