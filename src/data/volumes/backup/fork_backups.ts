/** Deletes the backups that were taken for forks and rehearsals. The retention policy does not count them. */

import { recordLabel, releasesKey } from "../../../apps/model/record/keys.ts";
import { parseReleases } from "../../../apps/model/releases/release.ts";
import type { Client } from "../../../client/client.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import type { Destination } from "../../backup/destination.ts";
import { archiveOfCompanionFile, parseBackupName } from "../../backup/names.ts";

/** Longer than any fork takes to restore. */
const keepMs = 24 * 3_600_000;

export interface ForkBackupRule {
  /** The cluster's tag in the names of its backups. */
  readonly cluster: string;
  readonly nowMs: number;
  /** The backups that are still needed. */
  readonly needed: readonly string[];
}

/** Lists the backups that `wherry rollback --with-data` may need. */
export async function backupsOfReleases(client: Client): Promise<string[]> {
  const { items } = await client.listAll(configMapKind, { labelSelector: recordLabel });
  return items.flatMap(({ data }) => parseReleases(data?.[releasesKey]).flatMap(({ backup }) => backup ?? []));
}

export function isExpiredForkBackup(backup: string, { cluster, nowMs, needed }: ForkBackupRule): boolean {
  const { fork, created = "" } = parseBackupName(backup) ?? {};
  return fork?.cluster === cluster && nowMs - Date.parse(created) > keepMs && !needed.includes(backup);
}

export async function removeExpiredForkBackups(destination: Destination, rule: ForkBackupRule): Promise<void> {
  const files = (await destination.list()).map(({ name }) => name);
  // An archive goes first, so that none is left without its key file.
  const archivesFirst = files.sort((a, b) => Number(b.endsWith(".age")) - Number(a.endsWith(".age")));
  for (const name of archivesFirst)
    if (isExpiredForkBackup(archiveOfCompanionFile(name) ?? name, rule)) await destination.remove(name);
}
