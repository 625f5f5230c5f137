/**
 * A cluster restore can bring back a deleted claim with its old UID, so one UID can be deleted several times. These
 * pure functions tell such deletions apart.
 *
 * A deletion leaves a summary of its API objects, and trash entries on the nodes: one primary copy of the data and, for
 * a replicated volume, secondary copies.
 */

import type { DeletionSummary } from "./deletion_records.ts";
import { dataKeyOf, isSecondaryCopy, mayBeFromSameDeletion, releasedAtMsOf, sameDeletionWindowMs } from "./keep.ts";
import type { TrashEntry } from "./trash.ts";

const timeOf = (entry: TrashEntry) => releasedAtMsOf(entry) ?? entry.trashedAtMs;

/**
 * Gives each deletion of a claim a separate key. The latest deletion keeps the claim's UID as its key. An earlier
 * deletion is keyed by an entry ID, normally that of its primary copy. That key is set as `ownKey` on its entries.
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
    const isEarlier = (timeMs: number) => timeMs <= latestMs - sameDeletionWindowMs;
    // A deletion has only one primary copy, so all primary copies but the newest belong to earlier deletions.
    const earlierCopies = primaryCopies.filter(
      (each, index) => index > 0 || isEarlier(Math.max(timeOf(each), each.trashedAtMs)),
    );
    for (const copy of earlierCopies) ownKeys.set(copy, copy.id);
    for (const secondaryCopy of keyEntries.filter((each) => isSecondaryCopy(each) && isEarlier(timeOf(each))))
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
