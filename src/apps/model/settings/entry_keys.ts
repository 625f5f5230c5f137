/** Compares the keys of settings. "mail-worker" and "mail_worker" are one service, as are postgres and pgvector. */
import { isRecord } from "../../../lib/record.ts";
import { objectName } from "../../compose/project/names.ts";
import { serviceOfDatabase } from "../../compose/source_code/databases.ts";
import type { settingTable } from "./table.ts";

type SettingName = keyof typeof settingTable;

const serviceInKey: Partial<Record<SettingName, RegExp>> = {
  scale: /^[a-z\d].*/i,
  updateOrder: /^[a-z\d].*/i,
  memory: /^[a-z\d].*/i,
  cpus: /^[a-z\d].*/i,
  schedules: /^[a-z\d][^/]*(?=\/)/i,
};

/** Whether the entries of a setting have the key, however they spell a service in it. */
export function hasEntry(setting: SettingName, entries: unknown, key: string): boolean {
  const service = serviceInKey[setting];
  const normalised = (text: string) =>
    setting === "databases" ? serviceOfDatabase(text) : service ? text.replace(service, objectName) : text;
  return isRecord(entries) && Object.keys(entries).map(normalised).includes(normalised(key));
}
