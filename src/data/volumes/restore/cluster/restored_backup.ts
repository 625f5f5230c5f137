/**
 * After a cluster is restored from a backup, records that backup as the cluster's last successful one. The restored
 * objects do not show this yet, because they were saved before the backup had finished. Also decides
 * whether the cluster continues the original's backups.
 */

import type { Client } from "../../../../client/client.ts";
import { configMapKind } from "../../../../kinds/core/config_map.ts";
import { persistentVolumeKind } from "../../../../kinds/core/persistent_volume.ts";
import {
  backupStatusAnnotation,
  backupStatusOf,
  type VolumeBackupStatus,
} from "../../../../wherry_api/storage/volume_backup.ts";
import { parseBackupName } from "../../../backup/names.ts";
import { scheduleObjectRef } from "../../../backup/schedule.ts";
import { adoptBackups, pauseDestinations, resumeDestinations } from "../../backup/adoption.ts";
import { updateItemStatuses } from "../../backup/record_status.ts";
import { findBackupState, findScheduleToReplace } from "../../backup/schedule_objects.ts";
import { lastSegment } from "../../move/relocate.ts";
import { getIfExists } from "../restore_volume.ts";
import type { ClusterPlan, PendingPath, PendingVolume } from "./cluster_plan.ts";

const mergePatch = "application/merge-patch+json";

/** Records the backup's result in the cluster. It is safe to repeat after a crash. */
export async function recordRestoredBackup(client: Client, plan: ClusterPlan): Promise<void> {
  for (const pending of plan.volumes) {
    const { name } = pending.volume.metadata;
    const volume = await getIfExists(client, persistentVolumeKind, { name });
    const status = volume && updatedBackupStatus(plan, pending, backupStatusOf(volume));
    if (status === undefined) continue;
    const annotations = { [backupStatusAnnotation]: JSON.stringify(status) };
    await client.patch(persistentVolumeKind, { name }, mergePatch, { metadata: { annotations } });
  }
  if (plan.paths.length > 0)
    await updateItemStatuses(client, (statuses) => {
      const changed = plan.paths.flatMap((pending) => {
        const status = updatedBackupStatus(plan, pending, statuses[pending.id]);
        return status === undefined ? [] : [[pending.id, { ...status, title: pending.title }] as const];
      });
      return { ...statuses, ...Object.fromEntries(changed) };
    });
  await recordInSchedule(client, plan);
}

/**
 * Returns a status that records the restored backup as the last good backup of a volume or host path. Returns undefined
 * to keep the current status.
 *
 * The current status is always kept if the restore has `warnings`, because a warning means one of two things:
 * - The restored data is inconsistent, so it is not a good backup.
 * - The restored data comes from an older backup, which the current status already records.
 */
function updatedBackupStatus(
  { repository }: ClusterPlan,
  { backup, time, bytes = 0, warnings }: PendingVolume | PendingPath,
  currentStatus: VolumeBackupStatus | undefined,
): VolumeBackupStatus | undefined {
  if (repository === undefined || backup === undefined || time === undefined || warnings.length > 0) return undefined;
  if (currentStatus !== undefined && Date.parse(currentStatus.lastAttempt.time) > Date.parse(time)) return undefined;
  return { version: 1, lastGood: { time, to: repository.to, backup, bytes }, lastAttempt: { time, result: "good" } };
}

async function recordInSchedule(client: Client, { source, repository }: ClusterPlan): Promise<void> {
  const file = lastSegment(source);
  const name = parseBackupName(file);
  const state = await findBackupState(client);
  // Record nothing in these cases:
  // - The backup was not scheduled. Only a scheduled backup's file name has an `owner` part.
  // - The schedule includes volumes, but the plan has no restic repository, so the volumes may not have been saved.
  if (name?.owner === undefined || state === undefined || (state.volumes === "on" && repository === undefined)) return;
  // The keys in the schedule's ConfigMap:
  // - `last`, `file`: the time and file name of the last successful backup.
  // - `problem`, `tried`: the error and time of a failed attempt. Setting them to null removes them.
  const data = { last: name.created, file, problem: null, tried: null };
  await client.patch(configMapKind, scheduleObjectRef, mergePatch, { data });
}

/** Pauses the backups, or adopts them if this cluster replaces the original. Safe to repeat. */
export async function takeOverBackups(
  client: Client,
  { source, replacesOriginal }: ClusterPlan,
  { clusterId, nowMs }: { readonly clusterId: string; readonly nowMs: number },
): Promise<void> {
  await pauseDestinations(client, source.slice(0, source.lastIndexOf("/")) || "/");
  if (!replacesOriginal) return;
  const schedule = await findScheduleToReplace(client);
  if (schedule !== undefined) await adoptBackups(client, schedule, { clusterId, files: [], nowMs });
  await resumeDestinations(client, nowMs);
}
