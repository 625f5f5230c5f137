/** Reads and writes the backup schedule and its results, for the CLI, the console and the leader. */

import type { Client } from "../../../client/client.ts";
import { type Clock, rfc3339 } from "../../../env/clock.ts";
import { type Random, uuid } from "../../../env/random.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import type { Kind, KubeObject } from "../../../kinds/kind.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import { builtInObjectRef } from "../../../wherry_api/storage/built_in_backups.ts";
import { BackupError } from "../../backup/backup_error.ts";
import { policyOf } from "../../backup/retention.ts";
import {
  BackupSchedule,
  BackupState,
  isSameDestination,
  objectRefOf,
  publicSettingsOf,
  readSchedule,
  scheduleIdOf,
  scheduleKey,
  scheduleObjectRef,
  serializeSchedule,
} from "../../backup/schedule.ts";
import { applyChange, type ScheduleChange, type ScheduleSettings } from "../../backup/schedule_change.ts";
import { findDestinationRecord, updateDestinationRecord } from "../repository/destination_record.ts";
import { lastArchive, lastIntegrityCheck } from "./destination_history.ts";

/**
 * Returns the schedule, or undefined if no backups are scheduled. Throws BackupError if the schedule cannot be parsed.
 */
export async function findSchedule(client: Client): Promise<BackupSchedule | undefined> {
  const secret = await client.get(secretKind, scheduleObjectRef).catch(ignoreNotFound);
  return secret && readSchedule(secret.data);
}

/** Returns the schedule of the built-in backups, which exists while they run and while any are left. */
export async function findBuiltInSchedule(client: Client): Promise<BackupSchedule | undefined> {
  const secret = await client.get(secretKind, builtInObjectRef).catch(ignoreNotFound);
  return secret && readSchedule(secret.data);
}

/** Returns the schedule whose destination the cluster uses: the owner's, or else the built-in one. */
export const findScheduleInUse = async (client: Client): Promise<BackupSchedule | undefined> =>
  (await findSchedule(client)) ?? findBuiltInSchedule(client);

/**
 * Returns the current schedule, for a caller that is about to replace it. An unparsable schedule is treated as missing.
 */
export function findScheduleToReplace(client: Client): Promise<BackupSchedule | undefined> {
  return findSchedule(client).catch((error: unknown) => {
    if (!(error instanceof BackupError)) throw error;
    return undefined;
  });
}

/** The results of scheduled backups. Undefined if there is no schedule. */
export async function findBackupState(client: Client, ref = scheduleObjectRef): Promise<BackupState | undefined> {
  const found = await client.get(configMapKind, ref).catch(ignoreNotFound);
  return found && BackupState.safeParse(found.data).data;
}

export const findBuiltInState = (client: Client) => findBackupState(client, builtInObjectRef);

export function writeBackupState(client: Client, state: BackupState, ref = scheduleObjectRef): Promise<void> {
  const data: Record<string, string> = {};
  for (const [name, value] of Object.entries(state)) if (value !== undefined) data[name] = value;
  return createOrReplace(client, configMapKind, ref, { metadata: ref, data });
}

export function writeSchedule(client: Client, schedule: BackupSchedule): Promise<void> {
  const ref = objectRefOf(schedule);
  return createOrReplace(client, secretKind, ref, {
    metadata: ref,
    stringData: { [scheduleKey]: serializeSchedule(schedule) },
  });
}

/** Returns the settings that would result from `change`, without storing them. */
export async function plannedSettings(
  client: Client,
  oldSchedule: BackupSchedule | undefined,
  change: ScheduleChange,
): Promise<ScheduleSettings> {
  const record = change.to === undefined ? undefined : await findDestinationRecord(client, change.to);
  if (record?.isBuiltIn)
    throw new BackupError(
      `${record.to} has the built-in backups and their key, and is lost with this server. Choose another disk, a share or a bucket`,
    );
  return applyChange(oldSchedule, change, record);
}

export interface ScheduleActions {
  /** The names of backups that may now be deleted, even if they contain the last copy of some data. */
  readonly release?: readonly string[] | undefined;
  /** Confirms that backups missing from the destination were removed on purpose. */
  readonly acceptMissing?: boolean | undefined;
  /** Whether the request names no setting but the drills. It then starts no backup, even if it changes nothing. */
  readonly namesOnlyDrill?: boolean | undefined;
}

/**
 * The maximum length of `schedule.released`, the list of backups whose deletion the user has approved. Old entries are
 * safe to drop, because each scheduled backup run deletes the backups on the list.
 */
const maxReleased = 1000;
const maxChangeTimes = 100;

/**
 * Stores a schedule in place of `oldSchedule`. The leader then starts a backup at once. The new schedule inherits the
 * old schedule's ID, so that it continues to prune the old schedule's backups. A change of only the drills keeps the
 * schedule's state, and starts no backup.
 */
export async function setSchedule(
  { client, clock, random }: { readonly client: Client; readonly clock: Clock; readonly random: Random },
  oldSchedule: BackupSchedule | undefined,
  settings: ScheduleSettings,
  { release = [], acceptMissing, namesOnlyDrill }: ScheduleActions = {},
): Promise<BackupSchedule> {
  const configuredAt = rfc3339(clock.now());
  const { drill, drillEgress } = settings;
  const setsDrill = (namesOnlyDrill || drill !== oldSchedule?.drill) && release.length === 0 && !acceptMissing;
  if (oldSchedule !== undefined && setsDrill && hasSameBackupSettings(oldSchedule, settings)) {
    const changed = { ...oldSchedule, drill, drillEgress, drillSetAt: configuredAt };
    await writeSchedule(client, changed);
    await client
      .patch(configMapKind, scheduleObjectRef, "application/merge-patch+json", { data: { drill: drill ?? null } })
      .catch(ignoreNotFound);
    return changed;
  }
  const sameDestinationSchedule =
    oldSchedule !== undefined && isSameDestination(oldSchedule.to, settings.to) ? oldSchedule : undefined;
  const released = [...new Set([...(sameDestinationSchedule?.released ?? []), ...release])].slice(-maxReleased);
  const schedule: BackupSchedule = {
    ...settings,
    version: 1,
    id: oldSchedule === undefined ? uuid(random) : scheduleIdOf(oldSchedule),
    // Backups that other schedules wrote. The user has allowed this schedule to prune them (`wherry backup adopt`).
    adopted: sameDestinationSchedule?.adopted,
    released: released.length === 0 ? undefined : released,
    changedAt:
      sameDestinationSchedule && [...(sameDestinationSchedule.changedAt ?? []), configuredAt].slice(-maxChangeTimes),
    configuredAt,
  };
  if (oldSchedule !== undefined) await saveToHistory(client, oldSchedule);
  if (acceptMissing === true) await updateDestinationRecord(client, settings.to, { acceptsMissing: true });
  // `kept` lists the backups that outlive the retention policy, and `due` is the time of the next backup.
  const { kept, onDataDisk, reach } = (sameDestinationSchedule && (await findBackupState(client))) ?? {};
  const check = await lastIntegrityCheck(client, settings.to);
  const paused = (await findDestinationRecord(client, settings.to))?.isPaused ? "true" : undefined;
  const state = { ...publicSettingsOf(schedule), ...check, kept, onDataDisk, reach, due: configuredAt };
  await writeBackupState(client, { ...state, paused });
  await writeSchedule(client, schedule);
  return schedule;
}

function hasSameBackupSettings(schedule: BackupSchedule, settings: ScheduleSettings): boolean {
  // The schema puts the keys in one order.
  const textOf = (one: ScheduleSettings) =>
    JSON.stringify(
      BackupSchedule.safeParse({ ...one, version: 1, configuredAt: "", drill: undefined, drillEgress: undefined }).data,
    );
  return textOf(settings) === textOf(applyChange(schedule, {}));
}

/** Turns off scheduled backups. Existing backups are not deleted. */
export async function removeSchedule(client: Client): Promise<void> {
  const oldSchedule = await findScheduleToReplace(client);
  if (oldSchedule !== undefined) await saveToHistory(client, oldSchedule);
  await client.delete(secretKind, scheduleObjectRef).catch(ignoreNotFound);
  await client.delete(configMapKind, scheduleObjectRef).catch(ignoreNotFound);
}

/** Copies the schedule's settings and state into the destination's record, which outlives the schedule. */
async function saveToHistory(client: Client, schedule: BackupSchedule): Promise<void> {
  // `to` is the backup destination. The settings for volume backups are in `volumes`, or in `pausedVolumes` while
  // volume backups are turned off.
  const { to, volumes, pausedVolumes, encryption } = schedule;
  const archive = await lastArchive(client, to);
  const settings = {
    retention: policyOf(schedule),
    recipients: "recipients" in encryption ? encryption.recipients : undefined,
    volumes: volumes || pausedVolumes,
    check: await lastIntegrityCheck(client, to),
  };
  await updateDestinationRecord(client, to, archive === undefined ? settings : { ...settings, archive });
}

/** Replaces the object in one write, so that an interruption cannot leave the cluster without a schedule. */
async function createOrReplace<T extends KubeObject>(
  client: Client,
  kind: Kind<T>,
  ref: typeof scheduleObjectRef,
  object: NoInfer<T>,
): Promise<void> {
  if ((await client.get(kind, ref).catch(ignoreNotFound)) !== undefined) await client.update(kind, object);
  else await client.create(kind, object);
}
