/** What a schedule does after its backup: reads part of the repository back, then removes expired snapshots. */
import type { BackupState } from "../../backup/schedule.ts";
import { rfc3339 } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { VolumeCluster } from "../operations/cluster.ts";
import { backupNamesOperation, maintenanceOperation } from "./operations.ts";
import type { Repository } from "./repository.ts";

/** One part is read each day, so a daily schedule reads all data once a week. */
const checkParts = 7;
/** Less than a day, so that a daily backup that finishes early does not skip its check. */
const checkIntervalMs = 20 * 3_600_000;

export type CheckState = Pick<BackupState, "checked" | "checkedPart" | "checkProblem">;

export interface Maintenance {
  readonly access: Repository;
  readonly node: string;
  readonly before: CheckState;
  /** Whether the schedule owns the archive with this name, and the archive is gone. */
  isExpired(backup: string): boolean;
}

/** Never rejects. Nothing is deleted from a repository that has failed its check. */
export async function maintainRepository(
  { caller, clock }: VolumeCluster,
  { access: repository, node, before, isExpired }: Maintenance,
  signal: AbortSignal,
): Promise<CheckState & { readonly pruneProblem?: string }> {
  let state: CheckState = { checked: before.checked, checkedPart: before.checkedPart };
  const isDue =
    !(clock.now() - Date.parse(before.checked ?? "") < checkIntervalMs) || before.checkProblem !== undefined;
  if (isDue) {
    const check = { part: ((Number(before.checkedPart) || 0) % checkParts) + 1, parts: checkParts };
    try {
      await caller.call(node, maintenanceOperation, { repository, check, forget: [], prune: false }, { signal });
      state = { checked: rfc3339(clock.now()), checkedPart: String(check.part) };
    } catch (error) {
      return { ...state, checkProblem: describeError(error) };
    }
  }
  try {
    const forget = (await caller.call(node, backupNamesOperation, { repository }, { signal })).filter(isExpired);
    // Pruning rewrites data, so it runs only once a day, after the check.
    if (forget.length > 0 || isDue)
      await caller.call(node, maintenanceOperation, { repository, forget, prune: isDue }, { signal });
    return state;
  } catch (error) {
    return { ...state, pruneProblem: describeError(error) };
  }
}
