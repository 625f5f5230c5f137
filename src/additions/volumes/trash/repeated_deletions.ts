/** Separates the deletions of a claim that a cluster restore brought back with its UID. Pure. */
import { dataKeyOf, isSecondaryCopy, mayShareDeletion, releasedAtMsOf, sameDeletionMs } from "./keep.ts";
import type { KeptSummary } from "./kept_objects.ts";
import type { TrashEntry } from "./trash.ts";

const timeOf = (entry: TrashEntry) => releasedAtMsOf(entry) ?? entry.trashedAtMs;

/**
 * Leaves a claim's UID as the key of its latest deletion only. The entries of each earlier deletion get an entry's ID
 * as their `ownKey`.
 */
export function separateDeletions<Entry extends TrashEntry>(
  entries: readonly Entry[],
  summaries: readonly KeptSummary[],
): (Entry & { readonly ownKey?: string })[] {
  // A record that an undelete wrote has a node's name, and a time from that node's clock.
  const recordedMs = new Map(
    summaries
      .filter(({ nodeName }) => nodeName === undefined)
      .flatMap(({ claims, deletedAtMs }) => claims.map(({ uid }) => [uid, deletedAtMs] as const)),
  );
  const ownKeys = new Map<Entry, string>();
  for (const [key, all] of Map.groupBy(entries, dataKeyOf)) {
    const copies = all.filter((each) => !isSecondaryCopy(each)).sort((a, b) => timeOf(b) - timeOf(a));
    // The record also counts, because the latest deletion's entry may be missing or on an unreachable node.
    const latestMs = Math.max(recordedMs.get(key) ?? 0, ...copies.map((each) => releasedAtMsOf(each) ?? 0));
    const isEarlier = (timeMs: number) => timeMs <= latestMs - sameDeletionMs;
    // A deletion has only one authoritative copy.
    const earlier = copies.filter((each, index) => index > 0 || isEarlier(Math.max(timeOf(each), each.trashedAtMs)));
    for (const copy of earlier) ownKeys.set(copy, copy.id);
    for (const part of all.filter((each) => isSecondaryCopy(each) && isEarlier(timeOf(each))))
      ownKeys.set(part, (earlier.find((each) => mayShareDeletion(each, part)) ?? part).id);
  }
  return entries.map((entry) => {
    const ownKey = ownKeys.get(entry);
    return ownKey === undefined ? entry : { ...entry, ownKey };
  });
}
