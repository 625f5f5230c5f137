/** The check that runs before Wherry deletes or overwrites any copy of a workload's data. */

export interface DataCopy {
  /** The point in time of the copy's data, in milliseconds since 1970. */
  readonly timeMs: number;
  /** Whether the copy is complete and consistent. */
  readonly isGood: boolean;
}

/** A planned deletion or overwrite of one copy, the target. */
export interface PlannedDeletion {
  readonly target: DataCopy;
  /** The other copies of the same data that are known to exist afterwards. */
  readonly remainingCopies: readonly DataCopy[];
  /**
   * The data that replaces the target. `isDerivedFromTarget` is true only if this data is known to be a later version
   * of the target.
   */
  readonly replacement?: (DataCopy & { readonly isDerivedFromTarget: boolean }) | undefined;
  /**
   * True if a user explicitly requested the deletion of this data, by deleting its PersistentVolumeClaim or purging it.
   */
  readonly isDeletionRequested?: boolean | undefined;
}

export type KeepReason = "last-good-copy" | "newer-than-replacement" | "not-an-ancestor";

/** Why the target must be kept, or undefined if it may be destroyed. */
export function whyKeep({
  target,
  remainingCopies,
  replacement,
  isDeletionRequested,
}: PlannedDeletion): KeepReason | undefined {
  if (isDeletionRequested === true) return undefined;
  if (replacement !== undefined && !replacement.isDerivedFromTarget)
    return target.timeMs > replacement.timeMs ? "newer-than-replacement" : "not-an-ancestor";
  // Here, any replacement is a later version of the target, so a good replacement makes the target redundant.
  // Timestamps are not compared, because the nodes' clocks may differ.
  if (replacement?.isGood === true) return undefined;
  // A good target is superseded only by a good copy that is at least as new. A damaged target is superseded by any good
  // copy, or by a damaged copy that is at least as new.
  const supersedesTarget = ({ isGood, timeMs }: DataCopy) =>
    target.isGood ? isGood && timeMs >= target.timeMs : isGood || timeMs >= target.timeMs;
  return remainingCopies.some(supersedesTarget) ? undefined : "last-good-copy";
}

/** Returns text that completes the sentence "It is kept because ...". */
export function describeKeepReason(reason: KeepReason): string {
  if (reason === "last-good-copy") return "it is the last good copy";
  if (reason === "newer-than-replacement") return "it is newer than the data that replaced it";
  return "it has changes that the data that replaced it lacks";
}
