/**
 * Stores the backup status of each item (volume, host path, database dump or image). A volume's status is an annotation
 * on its PersistentVolume, and all other items share one ConfigMap. `wherry status`, `wherry doctor`, alerts and the
 * web console read these statuses.
 */

import type { Client } from "../../../client/client.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import {
  type ItemStatuses,
  itemStatusConfigMap,
  itemStatusKey,
  parseItemStatuses,
} from "../../../cluster/inventory/backup_status.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { mutableCopy } from "../../../kinds/kind.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import {
  backupStatusAnnotation,
  backupStatusOf,
  type VolumeBackupStatus,
} from "../../../wherry_api/storage/volume_backup.ts";
import type { ItemOutcome } from "./outcome.ts";

/** The name, time and destination of the backup that is being recorded. */
export type BackupAttempt = Omit<NonNullable<VolumeBackupStatus["lastGood"]>, "bytes" | "mountPoint">;

/** The maximum length of a stored error message, so that the shared ConfigMap stays within its size limit. */
const maxProblemChars = 600;

export async function readItemStatuses(client: Client): Promise<ItemStatuses> {
  return parseItemStatuses((await client.get(configMapKind, itemStatusConfigMap).catch(ignoreNotFound))?.data);
}

/**
 * Converts an item's outcome to the `lastAttempt.result` value of its status. Returns undefined if nothing should be
 * recorded, as for an item that --no-bind-mounts left out. `gap` is the reason why the item has no good snapshot.
 */
function lastAttemptResultOf({
  item,
  saved,
  gap,
}: ItemOutcome): VolumeBackupStatus["lastAttempt"]["result"] | undefined {
  if (gap === undefined) return "good";
  if (gap.cause === "failed") return saved === undefined ? "failed" : "inconsistent";
  // The backup plan included the item, but the node skipped it because it is a system directory, socket or device. Such
  // an item is recorded as excluded.
  const isSkippedByNode = gap.cause === "system" && item.coverage.action === "save";
  return isSkippedByNode || item.coverage.action === "excluded" ? "excluded" : undefined;
}

/** Returns the item's new status, or undefined if the status does not change. */
function nextStatus(previousStatus: VolumeBackupStatus | undefined, outcome: ItemOutcome, attempt: BackupAttempt) {
  const { saved, gap } = outcome;
  const result = lastAttemptResultOf(outcome);
  const problem = gap?.cause === "excluded" ? undefined : gap?.reason.slice(0, maxProblemChars);
  const isSame = previousStatus?.lastAttempt.result === result && previousStatus?.lastAttempt.problem === problem;
  if (result === undefined || (result === "excluded" && isSame)) return undefined;
  return {
    version: 1,
    lastGood:
      result === "good"
        ? { ...attempt, bytes: saved?.bytes ?? 0, mountPoint: saved?.mountPoint }
        : previousStatus?.lastGood,
    lastAttempt: { time: attempt.time, result, problem },
  } satisfies VolumeBackupStatus;
}

export async function recordOutcomes(
  client: Client,
  outcomes: readonly ItemOutcome[],
  attempt: BackupAttempt,
): Promise<void> {
  const outcomesToRecord = outcomes.filter((outcome) => lastAttemptResultOf(outcome) !== undefined);
  for (const outcome of outcomesToRecord) await recordOnVolume(client, outcome, attempt).catch(ignoreNotFound);
  const nonVolumeOutcomes = outcomesToRecord.filter(({ item }) => item.volume === undefined);
  if (nonVolumeOutcomes.length === 0) return;
  await updateItemStatuses(client, (statuses) => {
    const changed = nonVolumeOutcomes.flatMap((outcome) => {
      const { id, title } = outcome.item;
      const status = nextStatus(statuses[id], outcome, attempt);
      return status === undefined ? [] : [[id, { ...status, title }] as const];
    });
    return { ...statuses, ...Object.fromEntries(changed) };
  });
}

/** Removes the statuses of items that no longer exist. */
export async function dropItemStatuses(client: Client, ids: readonly string[]): Promise<void> {
  if (ids.length === 0) return;
  await updateItemStatuses(client, (statuses) =>
    Object.fromEntries(Object.entries(statuses).filter(([id]) => !ids.includes(id))),
  );
}

async function recordOnVolume(client: Client, outcome: ItemOutcome, attempt: BackupAttempt): Promise<void> {
  if (outcome.item.volume === undefined) return;
  const { name, uid } = outcome.item.volume.metadata;
  const current = await client.get(persistentVolumeKind, { name });
  const status = nextStatus(backupStatusOf(current), outcome, attempt);
  if (current.metadata.uid !== uid || status === undefined) return;
  const patch = { metadata: { annotations: { [backupStatusAnnotation]: JSON.stringify(status) } } };
  await client.patch(persistentVolumeKind, { name }, "application/merge-patch+json", patch);
}

export async function updateItemStatuses(
  client: Client,
  change: (statuses: ItemStatuses) => ItemStatuses,
): Promise<void> {
  await retryOnConflict(async () => {
    const configMap = await client.get(configMapKind, itemStatusConfigMap).catch(ignoreNotFound);
    const data = { [itemStatusKey]: JSON.stringify(change(parseItemStatuses(configMap?.data))) };
    if (configMap === undefined) await client.create(configMapKind, { metadata: itemStatusConfigMap, data });
    else await client.update(configMapKind, { ...mutableCopy(configMap), data });
  });
}
