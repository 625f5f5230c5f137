/**
 * Decides whether a trash entry may expire, and how early it may be purged when the disk is low on space. It applies
 * the rules of `whyKeep` in inventory/gate.ts, and does no I/O. A replicated volume's holder is the node that served
 * it.
 */
import { type KeepReason, type PlannedDeletion, whyKeep } from "../../inventory/gate.ts";
import { backupStatusOf } from "../../wherry_api/storage/volume_backup.ts";
import { replacedOf } from "./marks.ts";
import { poolStorage, type TrashEntry } from "./trash.ts";

export interface EntryState {
  readonly isEmpty?: boolean | undefined;
  /** The state of the volume's holder. Set only for a copy on a node other than the holder (see `isSecondaryCopy`). */
  readonly holder?: HolderState | undefined;
}

/**
 * "has the data": the holder's trash has the volume. "responds": the holder is reachable, but its trash does not have
 * the volume. "lost": the holder is unreachable.
 */
type HolderState = "has the data" | "responds" | "lost";

/**
 * Whether the entry is a secondary copy of a deleted replicated volume: a standby copy or snapshots on a node other
 * than the holder.
 */
export const isSecondaryCopy = ({ reason, storage }: TrashEntry): boolean =>
  reason === "replaced" && storage === poolStorage;

/**
 * Returns a key that is shared by all entries of one volume's data: the deleted claim's UID, or else the entry's ID.
 * `ownKey` replaces the UID if the claim was deleted again later.
 */
export const dataKeyOf = (entry: TrashEntry & { readonly ownKey?: string }): string =>
  entry.ownKey ??
  (((entry.reason === "deleted" || isSecondaryCopy(entry)) && entry.volume.spec.claimRef?.uid) || entry.id);

/** The maximum difference between timestamps that belong to the same deletion. */
export const sameDeletionWindowMs = 60_000;

/**
 * When the volume lost its claim. The time comes from the PersistentVolume's status instead of a node's clock, so it is
 * the same in the trash entries of all nodes.
 */
export const releasedAtMsOf = ({ volume: { status } }: TrashEntry): number | undefined =>
  (status?.phase === "Released" && Date.parse(status.lastPhaseTransitionTime ?? "")) || undefined;

/** Whether the entries may come from the same deletion of a claim. Returns true if either time is unknown. */
export function mayShareDeletion(a: TrashEntry, b: TrashEntry): boolean {
  const [first, second] = [releasedAtMsOf(a), releasedAtMsOf(b)];
  return first === undefined || second === undefined || Math.abs(first - second) < sameDeletionWindowMs;
}

/** Returns the holder's state for a secondary copy. `holderTrash` is undefined if the holder is unreachable. */
export function holderStateOf(secondaryCopy: TrashEntry, holderTrash: readonly TrashEntry[] | undefined): HolderState {
  if (holderTrash === undefined) return "lost";
  const isPrimaryData = (each: TrashEntry) =>
    !isSecondaryCopy(each) && dataKeyOf(each) === dataKeyOf(secondaryCopy) && mayShareDeletion(each, secondaryCopy);
  return holderTrash.some(isPrimaryData) ? "has the data" : "responds";
}

/**
 * Returns what replaced the entry's data, and the ID of the operation that did so. An undelete replaces a volume by
 * deleting its claim, so in that case both are read from the volume's annotation.
 */
export function replacementInfoOf(entry: TrashEntry): Pick<TrashEntry, "replacement" | "group"> {
  return (entry.reason === "deleted" || isSecondaryCopy(entry) ? replacedOf(entry.volume) : undefined) ?? entry;
}

/**
 * Describes a purge of the entry as input for `whyKeep`. `isReleased` means that the user chose to delete the data, so
 * that even its last copy may be purged.
 */
function plannedDeletionOf(entry: TrashEntry, { isEmpty, holder }: EntryState): PlannedDeletion {
  const target = { timeMs: entry.trashedAtMs, isGood: true };
  const replacedBy = (timeMs: number, isDerivedFromTarget: boolean) => ({
    target,
    remainingCopies: [],
    replacement: { timeMs, isGood: true, isDerivedFromTarget },
  });
  // Nothing is lost if the directory is empty, or if it is the source of a move, whose copy was verified.
  if (isEmpty === true || entry.reason === "moved") return replacedBy(target.timeMs, true);
  const { replacement } = replacementInfoOf(entry);
  if (replacement !== undefined) return replacedBy(replacement.timeMs, false);
  // The data was replaced, but the entry does not say by what, for example after a restore by an older Wherry release.
  // Assume that the new data lacks some of it, so that the entry is kept.
  if (entry.pool?.hasKeptData || (entry.reason !== "deleted" && !isSecondaryCopy(entry)))
    return replacedBy(target.timeMs, false);
  if (!isSecondaryCopy(entry)) return { target, remainingCopies: [], isReleased: true };
  const hasNoSnapshots = entry.pool?.snapshot === undefined;
  return {
    target,
    remainingCopies: holder === "has the data" && hasNoSnapshots ? [target] : [],
    isReleased: holder !== "lost",
  };
}

/** Returns the reason why the entry is protected from expiry and from purging under disk pressure, if there is one. */
export function whyKeepEntry(entry: TrashEntry, entryState: EntryState): KeepReason | undefined {
  return whyKeep(plannedDeletionOf(entry, entryState));
}

/**
 * Ranks an entry for purging under disk pressure, lowest first: 0 if there is another good copy, 1 if there is an older
 * backup, and 2 if there is nothing else. Returns undefined if the entry must be kept.
 */
export function purgeRank(entry: TrashEntry, entryState: EntryState): number | undefined {
  const deletion = plannedDeletionOf(entry, entryState);
  if (whyKeep(deletion) !== undefined) return undefined;
  if (whyKeep({ ...deletion, isReleased: false }) === undefined) return 0;
  return backupStatusOf(entry.volume)?.lastGood === undefined ? 2 : 1;
}
