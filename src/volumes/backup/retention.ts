/** Which snapshots may be forgotten when their archives are gone. */
import type { Snapshot } from "./restic.ts";
import { isConsistent, labelSnapshots, subjectOf } from "./tags.ts";

/**
 * The IDs of the snapshots of the archives named `expired`. Each volume keeps its newest consistent snapshot, or its
 * newest snapshot if none is consistent, also after the volume was deleted. `snapshots` is sorted oldest first.
 */
export function expiredSnapshots(snapshots: readonly Snapshot[], expired: readonly string[]): string[] {
  const bySubject = Map.groupBy(labelSnapshots(snapshots), ({ label }) => subjectOf(label));
  return [...bySubject.values()].flatMap((series) => {
    const lastGood = series.findLast(isConsistent) ?? series.at(-1);
    return series
      .filter(({ label }) => expired.includes(label.backup))
      .filter((snapshot) => snapshot !== lastGood || snapshot.label.kind !== "volume")
      .map(({ id }) => id);
  });
}
