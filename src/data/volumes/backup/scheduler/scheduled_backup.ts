/** Takes one scheduled backup, and then checks and prunes the destination. */

import type { Client } from "../../../../client/client.ts";
import type { NodeRpcClient } from "../../../../cluster/rpc/operation.ts";
import { sleep } from "../../../../env/clock.ts";
import type { Env } from "../../../../env/env.ts";
import { namespaceKind } from "../../../../kinds/core/namespace.ts";
import { withLowWorkFactor } from "../../../backup/encryption.ts";
import { backupOwnerOf, builtInWriter } from "../../../backup/names.ts";
import type { PruneResult } from "../../../backup/prune.ts";
import {
  type BackupSchedule,
  destinationAt,
  type KeptBackup,
  type Reach,
  scheduleIdOf,
  type VolumeState,
} from "../../../backup/schedule.ts";
import type { DatabaseLog } from "../../wal/retention.ts";
import type { BackupProgress } from "../volume_backup.ts";

export interface BackupDependencies extends Pick<Env, "clock" | "log" | "disk" | "httpClient" | "random"> {
  readonly client: Client;
  readonly nodeRpc: NodeRpcClient;
  /** Streams the archive, in the format of backup/archive.ts. */
  readonly createArchive: (hasVolumeData: boolean) => AsyncIterable<Uint8Array>;
  /** The store's cluster ID: the same on every server, and new after a restore. */
  readonly storeClusterId: () => string;
  /** Whether a destination shares a file system with this server's data. */
  readonly isOnDataDisk?: (to: string) => Promise<boolean>;
}

export interface BackupAttempt {
  readonly schedule: BackupSchedule;
  readonly signal: AbortSignal;
  /** For an extra backup: the namespaces whose databases have asked for it. */
  readonly extraFor?: readonly string[] | undefined;
  /** The status of the volume backups after the schedule's previous run. */
  readonly previousState?: VolumeState | undefined;
  /** Call this whenever data was transferred, so that the attempt is not treated as stalled. Users see `text`. */
  readonly reportProgress: (text?: string) => void;
  /** The schedule as it is stored now, or undefined if it was changed or turned off. */
  readonly rereadSchedule: () => Promise<BackupSchedule | undefined>;
}

export interface BackupResult {
  readonly name: string;
  readonly isOnDataDisk?: boolean | undefined;
  readonly pruned?: PruneResult;
  /** The backups that are kept beyond the retention policy. */
  readonly kept?: readonly KeptBackup[];
  readonly volumes?: VolumeState;
  readonly reach?: Reach | undefined;
  readonly logs?: readonly DatabaseLog[] | undefined;
}

/** After a power failure, a missed backup starts at once, possibly before the nodes are running. */
const nodeWaitMs = 120_000;
const builtInFreezeMs = 2000;

export async function runScheduledBackup(
  dependencies: BackupDependencies,
  attempt: BackupAttempt,
): Promise<BackupResult> {
  const { client, clock } = dependencies;
  const { schedule, signal, reportProgress, extraFor } = attempt;
  const { to, s3, volumes, builtIn } = schedule;
  // A server without a schedule never needs this code.
  const { takeBackup } = await import("../take_backup.ts");
  const { describeProgress, summariseProblems } = await import("../report.ts");
  const storeClusterId = dependencies.storeClusterId();
  const { metadata } = await client.get(namespaceKind, { name: "kube-system" });
  // The owner ID goes into the backup's file name, so that a schedule prunes only its own backups.
  const owner = {
    ...backupOwnerOf(metadata.uid, storeClusterId, scheduleIdOf(schedule)),
    ...(builtIn && { writer: builtInWriter }),
  };
  const settings = volumes && { ...volumes, ...(builtIn && { maxFreezeMs: builtInFreezeMs }) };
  const destination = destinationAt(to, s3, dependencies, signal);
  // While volume backups are turned off, `pausedVolumes` holds their previous settings.
  const target = { to, s3, memoryLimitBytes: (volumes || schedule.pausedVolumes)?.memoryLimitBytes };
  // Nodes and restic can be silent for a long time, and have their own timeouts. Their work must not count as a stall.
  const keepAliveUntil = async (done: AbortSignal) => {
    for (; !done.aborted; await sleep(clock, 60_000, done)) reportProgress();
  };
  const onProgress = (progress: BackupProgress) => "finished" in progress || reportProgress(describeProgress(progress));
  // After a failover, a database has no base until its extra backup ends, so that must not wait for the lost node.
  const timing = extraFor ? { extraFor } : { nodeWaitMs };
  const saving = new AbortController();
  const { name, report } = await takeBackup({
    ...dependencies,
    destination,
    owner: { ...owner, isExtra: extraFor !== undefined },
    signal,
    encryption: withLowWorkFactor(schedule.encryption),
    builtIn,
    volumes: settings ? { target, settings, onProgress, ...timing } : undefined,
    onArchiveProgress: reportProgress,
    onArchiveSaved: () => void keepAliveUntil(saving.signal),
  }).finally(() => saving.abort());
  // Read the schedule again before pruning, because --keep may have been raised during the upload.
  const currentSchedule = await attempt.rereadSchedule();
  if (currentSchedule === undefined) return { name };
  const isOnDataDisk = await dependencies.isOnDataDisk?.(to).catch(() => undefined);
  const { maintainDestination } = await import("../maintenance.ts");
  // The state of the last integrity check of the volume data. Passing it as `previousCheck` enables further checks,
  // which are needed only if volumes are backed up or the last check failed.
  const { checked, checkedPart, checkProblem } = attempt.previousState ?? {};
  const maintenanceOptions = {
    destination,
    target,
    isBuiltIn: builtIn !== undefined,
    retention: { schedule: currentSchedule, owner, storeClusterId, latestBackup: name },
    previousCheck:
      report !== undefined || checkProblem !== undefined ? { checked, checkedPart, checkProblem } : undefined,
  };
  const maintaining = new AbortController();
  void keepAliveUntil(maintaining.signal);
  const maintenance = maintainDestination(dependencies, maintenanceOptions, signal);
  const { check, pruned, kept, logs, reach } = await maintenance.finally(() => maintaining.abort());
  const volumeState = { volumeProblem: report && summariseProblems(report), ...check };
  return { name, isOnDataDisk, pruned, kept, logs, reach, volumes: volumeState };
}
