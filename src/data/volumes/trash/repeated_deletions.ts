/**
 * A cluster restore can bring back a deleted PVC with its old UID, so the same UID can be deleted several times. The
 * pure functions in this file tell those deletions apart.
 *
 * Each deletion leaves two things behind:
 * - A summary, which lists the deleted API objects.
 * - Trash entries on the nodes: one primary copy of the data, plus secondary copies if the volume was replicated.
 */

import type { DeletionSummary } from "./deletion_records.ts";
import { dataKeyOf, isSecondaryCopy, mayBeFromSameDeletion, releasedAtMsOf, sameDeletionWindowMs } from "./keep.ts";
import type { TrashEntry } from "./trash.ts";

const timeOf = (entry: TrashEntry) => releasedAtMsOf(entry) ?? entry.trashedAtMs;

/**
 * Trash entries are normally grouped by their PVC's UID, which would merge repeated deletions. This function leaves the
 * latest deletion under the UID, and gives the entries of each earlier deletion a different grouping key, `ownKey`.
 * That key is the ID of the deletion's primary copy. A secondary copy whose primary copy is not found gets its own ID
 * as the key.
 */
export function separateDeletions<Entry extends TrashEntry>(
  entries: readonly Entry[],
  summaries: readonly DeletionSummary[],
): (Entry & { readonly ownKey?: string })[] {
  // Use only the summaries that the leader wrote. A summary with a `nodeName` was written by an undelete, and its time
  // comes from that node's clock, which may be wrong.
  const summaryTimesMs = new Map(
    summaries
      .filter(({ nodeName }) => nodeName === undefined)
      .flatMap(({ claims, deletedAtMs }) => claims.map(({ uid }) => [uid, deletedAtMs] as const)),
  );
  const ownKeys = new Map<Entry, string>();
  for (const [key, keyEntries] of Map.groupBy(entries, dataKeyOf)) {
    const primaryCopies = keyEntries.filter((each) => !isSecondaryCopy(each)).sort((a, b) => timeOf(b) - timeOf(a));
    // Include the summary's time, because the latest deletion's entry may be missing or on an unreachable node.
    const latestMs = Math.max(summaryTimesMs.get(key) ?? 0, ...primaryCopies.map((each) => releasedAtMsOf(each) ?? 0));
    const isBeforeLatestDeletion = (timeMs: number) => timeMs <= latestMs - sameDeletionWindowMs;
    // A deletion has only one primary copy, so all primary copies but the newest belong to earlier deletions.
    const earlierCopies = primaryCopies.filter(
      (each, index) => index > 0 || isBeforeLatestDeletion(Math.max(timeOf(each), each.trashedAtMs)),
    );
    for (const copy of earlierCopies) ownKeys.set(copy, copy.id);
    for (const secondaryCopy of keyEntries.filter(
      (each) => isSecondaryCopy(each) && isBeforeLatestDeletion(timeOf(each)),
    ))
      ownKeys.set(
        secondaryCopy,
        (earlierCopies.find((each) => mayBeFromSameDeletion(each, secondaryCopy)) ?? secondaryCopy).id,
      );
  }
  return entries.map((entry) => {
    const ownKey = ownKeys.get(entry);
    return ownKey === undefined ? entry : { ...entry, ownKey };
  });
}
