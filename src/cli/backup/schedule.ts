import { type BackupSchedule, BackupState, readSchedule, scheduleKey, scheduleObject } from "../../backup/schedule.ts";
import { type ApiConnection, resourcePath } from "../../client/rest/api_connection.ts";
import { findObject } from "../../client/rest/object.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { isRecord } from "../../lib/record.ts";

const pathOf = (kind: typeof secretKind | typeof configMapKind) =>
  resourcePath(kind, scheduleObject.namespace, scheduleObject.name);

export const schedulePath = pathOf(secretKind);
export const statePath = pathOf(configMapKind);

const texts = (data: unknown) =>
  isRecord(data) ? Object.fromEntries(Object.entries(data).map(([name, value]) => [name, String(value)])) : {};

/** Returns undefined if no backups are scheduled. */
export async function findSchedule(api: ApiConnection) {
  const found = await findObject(api, schedulePath);
  return found && readSchedule(texts(found.data));
}

/** The results of scheduled backups. Undefined if there is no schedule. */
export async function findBackupState(api: ApiConnection): Promise<BackupState | undefined> {
  const found = await findObject(api, statePath);
  return found && BackupState.safeParse(texts(found.data)).data;
}

export function writeSchedule(api: ApiConnection, schedule: BackupSchedule): Promise<void> {
  return put(api, secretKind, { stringData: { [scheduleKey]: JSON.stringify(schedule) } });
}

export function writeBackupState(api: ApiConnection, state: BackupState): Promise<void> {
  return put(api, configMapKind, { data: state });
}

/** Replaces the object in one write, so that an interruption cannot leave the cluster without a schedule. */
async function put(
  api: ApiConnection,
  kind: typeof secretKind | typeof configMapKind,
  content: Readonly<Record<string, unknown>>,
): Promise<void> {
  const body = { apiVersion: kind.apiVersion, kind: kind.kind, metadata: scheduleObject, ...content };
  if ((await findObject(api, pathOf(kind))) !== undefined) await api.json({ method: "PUT", path: pathOf(kind), body });
  else await api.json({ method: "POST", path: resourcePath(kind, scheduleObject.namespace), body });
}
