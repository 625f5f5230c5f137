/**
 * Decides whether a trash entry may expire, and in which order entries are purged when the disk is low on space. It
 * applies the rules of `whyKeep` in inventory/gate.ts, and does no I/O.
 *
 * The "holder" is the primary node of a replicated volume.
 */

import { type KeepReason, type PlannedDeletion, whyKeep } from "../../../cluster/inventory/gate.ts";
import { backupStatusOf } from "../../../wherry_api/storage/volume_backup.ts";
import { replacedAnnotationOf } from "./marks.ts";
import { poolStorageName, type TrashEntry } from "./trash.ts";

export interface EntryState {
  readonly isEmpty?: boolean | undefined;
  /** The state of the volume's holder. Set only for a copy on a node other than the holder (see `isSecondaryCopy`). */
  readonly holder?: HolderState | undefined;
}

/** Whether the volume's data is in the holder's trash. */
type HolderState = "hasData" | "lacksData" | "unreachable";

/**
 * Whether the entry is a secondary copy of a deleted replicated volume. A secondary copy is the data (a standby replica
 * or snapshots) on any node other than the holder. Its stored reason is "replaced", even though the volume was deleted.
 */
export const isSecondaryCopy = ({ reason, storage }: TrashEntry): boolean =>
  reason === "replaced" && storage === poolStorageName;

/**
 * Returns a key that all trash entries from one deletion of a volume share. The key is the first of these that applies:
 * 1. `ownKey`, which repeated_deletions.ts sets to tell two deletions of the same claim apart.
 * 2. The UID of the deleted claim.
 * 3. The entry's own ID.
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
export function mayBeFromSameDeletion(a: TrashEntry, b: TrashEntry): boolean {
  const first = releasedAtMsOf(a);
  const second = releasedAtMsOf(b);
  return first === undefined || second === undefined || Math.abs(first - second) < sameDeletionWindowMs;
}

/** Returns the holder's state for a secondary copy. `holderTrash` is undefined if the holder is unreachable. */
export function holderStateOf(secondaryCopy: TrashEntry, holderTrash: readonly TrashEntry[] | undefined): HolderState {
  if (holderTrash === undefined) return "unreachable";
  const isPrimaryData = (each: TrashEntry) =>
    !isSecondaryCopy(each) &&
    dataKeyOf(each) === dataKeyOf(secondaryCopy) &&
    mayBeFromSameDeletion(each, secondaryCopy);
  return holderTrash.some(isPrimaryData) ? "hasData" : "lacksData";
}

/**
 * Returns a description of the data that replaced this entry's data (`replacement`), and the ID of the operation that
 * did so (`group`).
 *
 * Most operations store these fields in the trash entry. `wherry undelete` cannot, because it only deletes the claim
 * that is in its way, and the node creates the entry later. It stores the fields in an annotation on the volume
 * instead.
 */
export function replacementInfoOf(entry: TrashEntry): Pick<TrashEntry, "replacement" | "group"> {
  return (
    (entry.reason === "deleted" || isSecondaryCopy(entry) ? replacedAnnotationOf(entry.volume) : undefined) ?? entry
  );
}

/**
 * Builds the input from which `whyKeep` decides whether purging the entry is safe. In the result, `target` is the data
 * to be purged. `isDeletionRequested` means that the user chose to delete the data, so even its last copy may be
 * purged.
 */
function plannedDeletionOf(entry: TrashEntry, { isEmpty, holder }: EntryState): PlannedDeletion {
  const target = { timeMs: entry.trashedAtMs, isGood: true };
  // `isDerivedFromTarget` is true if the new data includes everything that the entry contains.
  const replacedBy = (timeMs: number, isDerivedFromTarget: boolean) => ({
    target,
    remainingCopies: [],
    replacement: { timeMs, isGood: true, isDerivedFromTarget },
  });
  // Purging loses nothing if the directory is empty, or if its data was moved elsewhere and verified there.
  if (isEmpty === true || entry.reason === "moved") return replacedBy(target.timeMs, true);
  const { replacement } = replacementInfoOf(entry);
  if (replacement !== undefined) return replacedBy(replacement.timeMs, false);
  // Keep data that was replaced by something unknown, because it may have writes that the new data lacks. There are two
  // cases:
  // - `hasKeptData`: the entry includes data that a failover, a rollback or a restore set aside.
  // - The entry was replaced without a record of the replacement, for example by a restore in a version before 0.2.1.
  if (entry.pool?.hasKeptData || (entry.reason !== "deleted" && !isSecondaryCopy(entry)))
    return replacedBy(target.timeMs, false);
  if (!isSecondaryCopy(entry)) return { target, remainingCopies: [], isDeletionRequested: true };
  // The entry is a secondary copy. It is redundant if the holder has the data and this copy has no snapshots. While the
  // holder is unreachable, this may be the only usable copy, so it is kept despite the user's deletion.
  const hasNoSnapshots = entry.pool?.snapshot === undefined;
  return {
    target,
    remainingCopies: holder === "hasData" && hasNoSnapshots ? [target] : [],
    isDeletionRequested: holder !== "unreachable",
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
  if (whyKeep({ ...deletion, isDeletionRequested: false }) === undefined) return 0;
  return backupStatusOf(entry.volume)?.lastGood === undefined ? 2 : 1;
}
