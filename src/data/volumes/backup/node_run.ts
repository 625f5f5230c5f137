/**
 * The state that all jobs of one backup share on a node. A job saves a set of volumes, a database dump or an image with
 * restic.
 */

import type { ResticRepository, Snapshot } from "../repository/restic.ts";
import type { ResticSlot } from "../repository/restic_queue.ts";
import type { CommandBudget } from "./command_budget.ts";
import type { EarlyRestics } from "./early_restics.ts";
import type { TransferReport } from "./operations.ts";

export interface NodeBackupContext {
  readonly repository: ResticRepository;
  readonly earlyRestics: EarlyRestics;
  /** The backup's destination: a directory or an S3 bucket. */
  readonly to: string;
  /** The name of the backup's archive file. */
  readonly backup: string;
  readonly signal: AbortSignal;
  /** The restic parent snapshot for each volume, dump or image, keyed by `itemKeyOf` (../repository/tags.ts). */
  readonly parentSnapshots: ReadonlyMap<string, Snapshot>;
  /** The IDs of the snapshots to remove with `restic forget` after the backup has finished. */
  readonly snapshotIdsToForget: string[];
  /** Failures that do not belong to a specific volume, dump or image. */
  readonly problems: string[];
  /** Converts a snapshot's metadata (`label`) to restic tags. */
  report(progress: TransferReport): void;
  /** Throws an error of restic again, with advice if the destination is full. */
  rethrow(error: unknown): Promise<never>;
}

/** The context of one job. */
export interface JobContext extends NodeBackupContext {
  /** The job's slot in the queue that limits the number of concurrent restic processes on the node. */
  readonly resticSlot: ResticSlot;
  /** The time budget for the pods' pre-backup and dump commands. */
  readonly budget: CommandBudget;
  /**
   * A separate time budget for post-backup commands. These commands release database locks, so they must run even if
   * `budget` is used up.
   */
  readonly postCommandBudget: CommandBudget;
}

/**
 * Removes bad snapshots that a restore would treat as valid ones, such as an incomplete database dump. This does not
 * wait for the backup's final cleanup, because the backup may be interrupted before then. If the removal fails, the
 * final cleanup tries again.
 */
export async function discardSnapshots(
  { repository, earlyRestics, snapshotIdsToForget }: NodeBackupContext,
  ids: readonly string[],
): Promise<void> {
  // `restic forget` needs the only lock on the repository.
  await earlyRestics.stop();
  await repository.forget(ids).catch(() => snapshotIdsToForget.push(...ids));
}
