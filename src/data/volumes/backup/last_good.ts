/**
 * Each volume, host path, database dump and image has a backup status, whose `lastGood` field names its last successful
 * backup. This module reads that field, and clears it when the backup is gone, so that `wherry status` never shows a
 * backup that no longer exists.
 */

import type { Client } from "../../../client/client.ts";
import { itemStatusConfigMap, itemStatusKey, parseItemStatuses } from "../../../cluster/inventory/backup_status.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { mutableCopy } from "../../../kinds/kind.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import {
  backupStatusAnnotation,
  backupStatusOf,
  type VolumeBackupStatus,
} from "../../../wherry_api/storage/volume_backup.ts";
import { isSameDestination } from "../../backup/schedule.ts";

const lastGoodBackupIn = (destination: string, status: VolumeBackupStatus | undefined): string | undefined =>
  status?.lastGood !== undefined && isSameDestination(status.lastGood.to, destination)
    ? status.lastGood.backup
    : undefined;

/**
 * Returns the names of the backups in `destination` that are the last successful backup of a volume or another item.
 */
export async function lastGoodBackups(client: Client, destination: string): Promise<string[]> {
  const { items: volumes } = await client.listAll(persistentVolumeKind);
  const nonVolumeStatuses = parseItemStatuses(
    (await client.get(configMapKind, itemStatusConfigMap).catch(ignoreNotFound))?.data,
  );
  return [...volumes.map(backupStatusOf), ...Object.values(nonVolumeStatuses)].flatMap(
    (status) => lastGoodBackupIn(destination, status) ?? [],
  );
}

/** Clears each `lastGood` field that refers to `destination`, if `isGone` returns true for its backup. */
export async function clearLastGoodBackups(
  client: Client,
  destination: string,
  isGone: (backup: string) => boolean,
): Promise<void> {
  const isStale = (status: VolumeBackupStatus | undefined) => {
    const backup = lastGoodBackupIn(destination, status);
    return backup !== undefined && isGone(backup);
  };
  for (const volume of (await client.listAll(persistentVolumeKind)).items) {
    const status = backupStatusOf(volume);
    if (!isStale(status)) continue;
    const annotations = { [backupStatusAnnotation]: JSON.stringify({ ...status, lastGood: undefined }) };
    const { name } = volume.metadata;
    await client
      .patch(persistentVolumeKind, { name }, "application/merge-patch+json", { metadata: { annotations } })
      .catch(ignoreNotFound);
  }
  const configMap = await client.get(configMapKind, itemStatusConfigMap).catch(ignoreNotFound);
  const statuses = parseItemStatuses(configMap?.data);
  const staleStatuses = Object.values(statuses).filter(isStale);
  if (configMap === undefined || staleStatuses.length === 0) return;
  for (const status of staleStatuses) delete status.lastGood;
  const data = { ...configMap.data, [itemStatusKey]: JSON.stringify(statuses) };
  await client.update(configMapKind, { ...mutableCopy(configMap), data });
}
