/**
 * A group is the set of volumes and host paths (its "members") that the same pods use. A group is restored as a unit,
 * so that no pod starts on a mix of old and restored data. The steps are:
 * 1. Write each member's data to a staging location.
 * 2. Put a hold on every member. A hold is a lock that keeps new pods from mounting the member.
 * 3. Stop the pods.
 * 4. Commit: move the staged data into place.
 * 5. Release the holds.
 */

import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { Replayed } from "../../../wherry_api/storage/continuous_backup.ts";
import type { CommitResult } from "./operations.ts";
import { unsafePathReason } from "./replace_path.ts";

/** A volume or host path whose restored data is ready in its staging location, but has not been committed yet. */
export interface StagedMember {
  readonly bytes: number;
  readonly replayed?: Replayed | undefined;
  /** Puts a hold on the member. Returns true if the hold is new, and false if an interrupted restore had left one. */
  takeHold(): Promise<boolean>;
  /** Stops the pods that use the member. */
  stopPods(): Promise<void>;
  commit(): Promise<CommitResult>;
  discard(): Promise<void>;
  releaseHold(): Promise<void>;
}

export interface RestoredMember extends CommitResult, Pick<StagedMember, "bytes" | "replayed"> {}

/**
 * Restores the group. Each of `stageFunctions` stages one member. If a step fails before the first commit, no data has
 * changed, so the new holds are released. If a step fails later, the group may be partly restored. In that case,
 * `onLeftOnHold` is called, and the holds stay in place until another restore succeeds.
 */
export async function restoreGroup(
  stageFunctions: readonly (() => Promise<StagedMember>)[],
  onLeftOnHold?: () => Promise<void>,
): Promise<RestoredMember[]> {
  const staged: StagedMember[] = [];
  const newlyHeld: StagedMember[] = [];
  const restored: RestoredMember[] = [];
  let isCommitting = false;
  try {
    for (const stage of stageFunctions) staged.push(await stage());
    for (const member of staged) if (await member.takeHold()) newlyHeld.push(member);
    for (const member of staged) await member.stopPods();
    isCommitting = true;
    for (const member of staged)
      restored.push({ ...(await member.commit()), bytes: member.bytes, replayed: member.replayed });
  } catch (error) {
    for (const member of staged.slice(restored.length)) await member.discard().catch(() => undefined);
    // A node rejects an unsafe path, such as a symbolic link, before it changes any data. If the very first commit is
    // rejected in this way, no member has changed, so it is safe to release the holds.
    const wasRejectedWithoutChanges =
      restored.length === 0 && error instanceof StatusError && error.reason === unsafePathReason;
    if (isCommitting && !wasRejectedWithoutChanges) await onLeftOnHold?.();
    else for (const member of newlyHeld) await member.releaseHold().catch(() => undefined);
    throw error;
  }
  for (const member of staged) await member.releaseHold();
  return restored;
}
