/** Reads and writes the backup schedule and its results, for the CLI, the console and the leader. */
import { BackupError } from "../../backup/backup_error.ts";
import {
  type BackupSchedule,
  BackupState,
  readSchedule,
  scheduleIdOf,
  scheduleKey,
  scheduleObject,
  stateOfSchedule,
} from "../../backup/schedule.ts";
import type { Client } from "../../client/client.ts";
import { type Clock, rfc3339 } from "../../env/clock.ts";
import { type Random, uuid } from "../../env/random.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import type { Kind, KubeObject } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";

function absent(error: unknown): undefined {
  if (!isNotFound(error)) throw error;
  return undefined;
}

/** Returns undefined if no backups are scheduled. Rejects with BackupError if the schedule cannot be read. */
export async function findSchedule(client: Client): Promise<BackupSchedule | undefined> {
  const secret = await client.get(secretKind, scheduleObject).catch(absent);
  return secret && readSchedule(secret.data);
}

/** The schedule that a new one replaces. An unreadable schedule counts as none. */
export function findReplacedSchedule(client: Client): Promise<BackupSchedule | undefined> {
  return findSchedule(client).catch((error: unknown) => {
    if (!(error instanceof BackupError)) throw error;
    return undefined;
  });
}

/** The results of scheduled backups. Undefined if there is no schedule. */
export async function findBackupState(client: Client): Promise<BackupState | undefined> {
  const found = await client.get(configMapKind, scheduleObject).catch(absent);
  return found && BackupState.safeParse(found.data).data;
}

export function writeSchedule(client: Client, schedule: BackupSchedule): Promise<void> {
  return put(client, secretKind, { metadata: scheduleObject, stringData: { [scheduleKey]: JSON.stringify(schedule) } });
}

export type ScheduleSettings = Omit<BackupSchedule, "version" | "id" | "adopted" | "set">;

/** Replaces `before`, whose backups the new schedule goes on pruning. The leader then starts a backup at once. */
export async function setSchedule(
  { client, clock, random }: { readonly client: Client; readonly clock: Clock; readonly random: Random },
  before: BackupSchedule | undefined,
  settings: ScheduleSettings,
): Promise<void> {
  const set = rfc3339(clock.now());
  const schedule: BackupSchedule = {
    ...settings,
    version: 1,
    id: before === undefined ? uuid(random) : scheduleIdOf(before),
    adopted: before?.to === settings.to ? before.adopted : undefined,
    set,
  };
  await put(client, configMapKind, { metadata: scheduleObject, data: { ...stateOfSchedule(schedule), due: set } });
  await writeSchedule(client, schedule);
}

/** Existing backups are not deleted. */
export async function removeSchedule(client: Client): Promise<void> {
  await client.delete(secretKind, scheduleObject).catch(absent);
  await client.delete(configMapKind, scheduleObject).catch(absent);
}

/** Replaces the object in one write, so that an interruption cannot leave the cluster without a schedule. */
async function put<T extends KubeObject>(client: Client, kind: Kind<T>, object: NoInfer<T>): Promise<void> {
  if ((await client.get(kind, scheduleObject).catch(absent)) !== undefined) await client.update(kind, object);
  else await client.create(kind, object);
}
