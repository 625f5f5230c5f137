/** Finds what `wherry volume purge` deletes. A deletion is listed before its volumes have reached the trash. */
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { type Deletion, isMissingPrimaryData, listDeletions, type TrashContents } from "./deletions.ts";
import { type UndeleteContext, waitWhile } from "./undelete_context.ts";

export interface PurgeSelection {
  readonly trash: TrashContents;
  readonly selected: readonly Deletion[];
  /** Why some of the selected data has not reached the trash within the time limit. */
  readonly pending?: string | undefined;
}

/** Waits for the selected deletions' volumes, unless a node is unreachable and may never move its own. */
export async function selectForPurge(
  context: UndeleteContext,
  isSelected: (deletion: Deletion) => boolean,
): Promise<PurgeSelection> {
  const list = async () => {
    const trash = await listDeletions(context, { withSizes: true });
    return { trash, selected: trash.deletions.filter(isSelected) };
  };
  const first = await list();
  const incomplete = first.selected.filter(isMissingPrimaryData);
  if (incomplete.length === 0 || first.trash.unreachableNodes.size > 0) return first;
  const claims = incomplete.flatMap(({ recordSummary }) => recordSummary?.claims ?? []);
  // A node moves the data to the trash before it deletes the PersistentVolume.
  const pending = await waitWhile(context, async () => {
    const { items } = await context.client.listAll(persistentVolumeKind);
    const leaving = items.filter(({ spec }) => spec.persistentVolumeReclaimPolicy === "Delete");
    const claim = claims.find(({ uid }) => leaving.some(({ spec }) => spec.claimRef?.uid === uid));
    return claim && `the volume of the claim ${claim.name} is still being deleted`;
  });
  return { ...(await list()), pending };
}
