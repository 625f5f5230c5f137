/** The state that the jobs of one backup share on a node. */
import type { CommandBudget } from "./command_budget.ts";
import type { Transfer } from "./operations.ts";
import type { ResticRepository } from "./restic.ts";
import type { ResticSlot } from "./restic_queue.ts";
import type { SnapshotLabel } from "./tags.ts";

export interface NodeRun {
  readonly repository: ResticRepository;
  /** The directory or bucket with the archive, and the archive's name. */
  readonly to: string;
  readonly backup: string;
  readonly signal: AbortSignal;
  /** The snapshot to compare with, by `subjectOf`. */
  readonly parents: ReadonlyMap<string, string>;
  /** Snapshots that are to be forgotten when the backup has finished. */
  readonly superseded: string[];
  /** Failures that belong to no item. */
  readonly problems: string[];
  tagsOf(label: SnapshotLabel): string[];
  report(progress: Transfer): void;
}

/** The context of one group or dump. */
export interface JobRun extends NodeRun {
  readonly slot: ResticSlot;
  /** For pre and dump commands. */
  readonly budget: CommandBudget;
  /** Post commands release locks, so they must be able to run after the others have used up their time. */
  readonly postBudget: CommandBudget;
}

/**
 * Forgets snapshots whose tags overstate their consistency. This cannot wait, because the backup may be interrupted.
 */
export async function discard({ repository, superseded }: NodeRun, ids: readonly string[]): Promise<void> {
  await repository.forget(ids).catch(() => superseded.push(...ids));
}
