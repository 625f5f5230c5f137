/**
 * Runs one scheduled backup: checks the destination, writes and verifies the archive, saves the volumes, then prunes.
 */

import type { Client } from "../../../../client/client.ts";
import type { NodeRpcClient } from "../../../../cluster/rpc/operation.ts";
import { sleep } from "../../../../env/clock.ts";
import type { Env } from "../../../../env/env.ts";
import { namespaceKind } from "../../../../kinds/core/namespace.ts";
import { lowScryptWorkFactor } from "../../../backup/encryption.ts";
import { backupOwnerOf } from "../../../backup/names.ts";
import type { PruneResult } from "../../../backup/prune.ts";
import { saveBackup } from "../../../backup/save.ts";
import {
  type BackupSchedule,
  destinationAt,
  type KeptBackup,
  scheduleIdOf,
  type VolumeState,
} from "../../../backup/schedule.ts";
import { addBackupToHistory, checkDestination } from "../destination_history.ts";
import type { prepareScheduledVolumes, ScheduledVolumesOptions } from "./scheduled_volumes.ts";

export interface BackupDependencies extends Pick<Env, "clock" | "log" | "disk" | "httpClient"> {
  readonly client: Client;
  readonly nodeRpc: NodeRpcClient;
  /** Streams the archive, in the format of backup/archive.ts. */
  readonly streamArchive: (hasVolumeData: boolean) => AsyncIterable<Uint8Array>;
  /** The store's cluster ID: the same on every server, and new after a restore. */
  readonly storeClusterId: () => string;
  /** Prepares the backup of volume data, which is saved after the archive. */
  readonly prepareVolumes?: (
    options: Omit<ScheduledVolumesOptions, "client" | "nodeRpc" | "clock" | "random">,
  ) => ReturnType<typeof prepareScheduledVolumes>;
}

export interface BackupAttempt {
  readonly schedule: BackupSchedule;
  readonly signal: AbortSignal;
  /** The status of the volume backups after the schedule's previous run. */
  readonly previousState?: VolumeState | undefined;
  /** Call this whenever data was transferred, so that the attempt is not treated as stalled. Users see `text`. */
  readonly reportProgress: (text?: string) => void;
  /** The schedule as it is stored now, or undefined if it was changed or turned off. */
  readonly rereadSchedule: () => Promise<BackupSchedule | undefined>;
}

export interface BackupResult {
  readonly name: string;
  readonly pruned?: PruneResult;
  /** The backups that are kept beyond the retention policy. */
  readonly kept?: readonly KeptBackup[];
  readonly volumes?: VolumeState;
}

export async function runScheduledBackup(
  dependencies: BackupDependencies,
  attempt: BackupAttempt,
): Promise<BackupResult> {
  const { client, clock } = dependencies;
  const { schedule, signal } = attempt;
  const { to, encryption: encryptionKey, s3 } = schedule;
  const storeClusterId = dependencies.storeClusterId();
  const { metadata } = await client.get(namespaceKind, { name: "kube-system" });
  // The owner ID goes into the backup's file name, so that a schedule prunes only its own backups.
  const owner = backupOwnerOf(metadata.uid, storeClusterId, scheduleIdOf(schedule));
  const destination = destinationAt(to, s3, dependencies, signal);
  const encryption =
    "passphrase" in encryptionKey ? { ...encryptionKey, workFactor: lowScryptWorkFactor } : encryptionKey;
  // Reports progress every minute while `work` runs, so that the attempt is not treated as stalled. This is for work
  // done by other nodes or by restic, which can be silent for a long time. Such work cannot hang forever, because it
  // has its own timeouts.
  const withKeepAlive = async <T>(work: Promise<T>): Promise<T> => {
    const done = new AbortController();
    void (async () => {
      for (; !done.signal.aborted; await sleep(clock, 60_000, done.signal)) attempt.reportProgress();
    })();
    return work.finally(() => done.abort());
  };
  await checkDestination(client, destination);
  const volumeBackup =
    schedule.volumes && dependencies.prepareVolumes
      ? await dependencies.prepareVolumes({
          schedule,
          destination,
          encryption,
          signal,
          showProgress: attempt.reportProgress,
        })
      : undefined;
  const { name, sha256 } = await saveBackup({
    archive: dependencies.streamArchive(volumeBackup?.hasVolumeData ?? false),
    encryption,
    destination,
    nowMs: clock.now(),
    owner,
    yieldToOthers: () => {
      signal.throwIfAborted();
      attempt.reportProgress();
      return sleep(clock, 0);
    },
  });
  await addBackupToHistory(client, destination, name);
  const volumeProblem = volumeBackup && (await withKeepAlive(volumeBackup.save(name, sha256)));
  // Update the history again, now that the volume data is stored too.
  if (volumeBackup !== undefined) await addBackupToHistory(client, destination, name);
  // Read the schedule again before pruning, because --keep may have been raised during the upload.
  const currentSchedule = await attempt.rereadSchedule();
  if (currentSchedule === undefined) return { name };
  const { maintainDestination } = await import("../maintenance.ts");
  // The state of the last integrity check of the volume data. Passing it as `previousCheck` enables further checks,
  // which are needed only if volumes are backed up or the last check failed.
  const { checked, checkedPart, checkProblem } = attempt.previousState ?? {};
  const maintenanceOptions = {
    destination,
    // While volume backups are turned off, `pausedVolumes` holds their previous settings.
    target: { to, s3, memoryLimitBytes: (schedule.volumes || schedule.pausedVolumes)?.memoryLimitBytes },
    retention: { schedule: currentSchedule, owner, storeClusterId, latestBackup: name },
    previousCheck:
      volumeBackup !== undefined || checkProblem !== undefined ? { checked, checkedPart, checkProblem } : undefined,
  };
  const { check, pruned, kept } = await withKeepAlive(maintainDestination(dependencies, maintenanceOptions, signal));
  return { name, pruned, kept, volumes: { volumeProblem, ...check } };
}
