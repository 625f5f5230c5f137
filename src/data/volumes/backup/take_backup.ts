/** The steps of a backup, for the CLI, the schedule, the console and forks. */

import { sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { scheduleCommand } from "../../../wherry_api/storage/built_in_backups.ts";
import { BackupError } from "../../backup/backup_error.ts";
import type { Destination } from "../../backup/destination.ts";
import { builtInWriter, type ForkOwner, incompleteMarkName, type Owner } from "../../backup/names.ts";
import { type SavedBackup, saveBackup } from "../../backup/save.ts";
import { findPassword } from "../repository/password.ts";
import { writeSmallFile } from "../repository/repository.ts";
import { WalArchive } from "../wal/archive.ts";
import { readClusterTag } from "./cluster_tag.ts";
import { addBackupToHistory, checkDestination } from "./destination_history.ts";
import { prepareVolumeBackup, type VolumeBackupOptions } from "./prepare_backup.ts";
import { recordReach } from "./record_reach.ts";
import { overallResultOf, type VolumeBackupReport } from "./report.ts";
import { reserveBackupTime } from "./reserve_name.ts";

type VolumeOptionName = "target" | "settings" | "only" | "extraFor" | "nodeWaitMs" | "onProgress";

export interface TakeBackupOptions extends Omit<VolumeBackupOptions, VolumeOptionName> {
  /** Undefined to save only the cluster's objects. */
  readonly volumes: Pick<VolumeBackupOptions, VolumeOptionName> | undefined;
  /** Absent for a manual backup. */
  readonly owner?: Owner | ForkOwner;
  readonly acceptMissing?: boolean | undefined;
  /** Streams the archive, in the format of backup/archive.ts. */
  createArchive(hasVolumeData: boolean): AsyncIterable<Uint8Array> | Promise<AsyncIterable<Uint8Array>>;
  /** Runs a step that waits for no node, so that the caller can give it a time limit. */
  withTimeLimit?<T>(step: (destination: Destination) => Promise<T>): Promise<T>;
  onArchiveProgress?(): void;
  /** Called before the volume data is saved. */
  onArchiveSaved?(archive: SavedBackup): void | Promise<void>;
}

export interface TakenBackup {
  readonly name: string;
  /** Undefined if no volume data was asked for. */
  readonly report: VolumeBackupReport | undefined;
}

/**
 * Throws if the archive is not written, or if `signal` is aborted. Any failure with the volume data is in the report
 * instead, because it must not cost the backup of the cluster's objects.
 */
export async function takeBackup(options: TakeBackupOptions): Promise<TakenBackup> {
  const { client, clock, signal, encryption, volumes, builtIn } = options;
  if (builtIn?.obstacle !== undefined)
    throw new BackupError(
      `the built-in backups do not run, because ${builtIn.obstacle}. To set a destination, run: ${scheduleCommand}`,
    );
  // A manual backup among the built-in ones has their owner, so that it expires with them.
  const owner = options.owner ?? (builtIn && { cluster: await readClusterTag(client), writer: builtInWriter });
  const { withTimeLimit = (step) => step(options.destination) } = options;
  await withTimeLimit((destination) => checkDestination(client, destination, options));

  const preparation = volumes && prepareVolumeBackup({ ...options, ...volumes });
  const hasVolumeData = (await preparation?.catch(() => undefined))?.hasVolumeData ?? false;
  signal.throwIfAborted();

  const yieldToOthers = () => {
    signal.throwIfAborted();
    options.onArchiveProgress?.();
    return sleep(clock, 0);
  };
  const withAdvice = async (error: unknown) => {
    const isFull = error instanceof BackupError && error.isFull;
    const password = isFull ? await findPassword(client, options.destination.name) : undefined;
    return password === undefined ? error : new WalArchive(options.destination, password).withAdvice(error);
  };
  const reservedMs = options.owner === undefined ? await reserveBackupTime(client, clock) : undefined;
  const saved = await withTimeLimit(async (destination) => {
    const archive = await options.createArchive(hasVolumeData);
    return saveBackup({ archive, encryption, destination, nowMs: reservedMs ?? clock.now(), owner, yieldToOthers });
  }).catch(async (error: unknown) => Promise.reject(await withAdvice(error)));
  const { name, sha256 } = saved;
  const addToHistory = () => withTimeLimit((destination) => addBackupToHistory(client, destination, name));
  if (owner !== undefined && "writer" in owner) await addToHistory();
  await options.onArchiveSaved?.(saved);
  if (preparation === undefined) return { name, report: undefined };

  let report: VolumeBackupReport = { items: [], problems: [], warnings: [] };
  try {
    report = await (await preparation).save(name, sha256);
    // The repository may exist only now.
    if (hasVolumeData) await addToHistory();
  } catch (error) {
    signal.throwIfAborted();
    const problem = `the cluster's objects were saved, but not all volume data: ${describeError(await withAdvice(error))}`;
    report = { ...report, problems: [...report.problems, problem] };
  }
  if (overallResultOf(report) === "failed") {
    const mark = (destination: Destination) => writeSmallFile(destination, incompleteMarkName(name), Buffer.alloc(0));
    // The report already has the failure, which may be that the destination cannot be written.
    await withTimeLimit(mark).catch(() => undefined);
  }
  if (options.owner === undefined && volumes !== undefined) await recordReach(client, volumes.target.to, name, report);
  return { name, report };
}
