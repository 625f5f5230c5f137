/**
 * Finds the newest complete round on a node. Volumes that the same pods use are snapshotted together for replication,
 * and one such set of snapshots is a "round". Both failovers and status reports use this module to compute the age of a
 * node's copy.
 */
import type { CopyStatus } from "./operations.ts";
import { roundIdOf } from "./snapshot_names.ts";

export interface Round {
  /** One snapshot name per volume, in the same order as the `statuses` passed to `newestRound`. */
  readonly snapshots: readonly string[];
  /**
   * How far the round lags behind the live volumes: only writes from the last `ageMs` milliseconds can be missing. A
   * node that has restarted knows only when the snapshots were taken, so it may overestimate the lag.
   */
  readonly ageMs: number;
}

/** Returns the newest round for which a node has every volume's snapshot. `statuses` has one entry per volume. */
export function newestRound(statuses: readonly Pick<CopyStatus, "copies" | "ageMs">[]): Round | undefined {
  for (const { name } of statuses[0]?.copies.toReversed() ?? []) {
    const roundId = roundIdOf(name);
    if (roundId === undefined && statuses.length > 1) continue;
    const roundCopies = statuses.flatMap(({ copies, ageMs: newestAgeMs }) => {
      const copy = copies.findLast((each) =>
        roundId === undefined ? each.name === name : roundIdOf(each.name) === roundId,
      );
      // If the newest snapshot has no age of its own, the volume's age applies.
      const ageMs = copy?.ageMs ?? (copy === copies.at(-1) ? newestAgeMs : undefined);
      return copy === undefined || ageMs === undefined ? [] : [{ name: copy.name, ageMs }];
    });
    if (roundCopies.length === statuses.length)
      return {
        snapshots: roundCopies.map((copy) => copy.name),
        ageMs: Math.max(...roundCopies.map(({ ageMs }) => ageMs)),
      };
  }
  return undefined;
}
