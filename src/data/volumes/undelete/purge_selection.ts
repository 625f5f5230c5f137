/** Finds what `wherry volume purge` deletes. A deletion is listed before its volumes have reached the trash. */
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { VolumeCluster } from "../cluster.ts";
import { trashNodeOf } from "../trash/claim_plan.ts";
import { type Deletion, isMissingPrimaryData, listDeletions, type TrashContents } from "../trash/deletions.ts";
import { type UndeleteContext, waitWhile } from "./undelete_context.ts";

export interface PurgeSelection {
  readonly trash: TrashContents;
  readonly selected: readonly Deletion[];
  /** The IDs of the selected deletions with a volume that has not reached the trash within the time limit. */
  readonly pendingIds: readonly string[];
}

/** Waits for the selected deletions' volumes, except for those whose node is unreachable or was removed. */
export async function selectForPurge(
  context: UndeleteContext,
  select: (deletion: Deletion) => Deletion | undefined,
): Promise<PurgeSelection> {
  const first = await listDeletions(context, { withSizes: true });
  const selected = first.deletions.flatMap((each) => select(each) ?? []);
  let pending = selected.filter(isMissingPrimaryData);
  if (pending.length === 0) return { trash: first, selected, pendingIds: [] };
  await waitWhile(context, async () => {
    const leavingUids = (await context.client.listAll(persistentVolumeKind)).items
      .filter((volume) => volume.spec.persistentVolumeReclaimPolicy === "Delete")
      .filter((volume) => first.retentionMsByNode.has(trashNodeOf(volume) ?? ""))
      .map(({ spec }) => spec.claimRef?.uid);
    pending = pending.filter(({ recordSummary }) => recordSummary?.claims.some(({ uid }) => leavingUids.includes(uid)));
    const [deletion] = pending;
    return deletion && `a volume of ${deletion.kind}/${deletion.name} is still being deleted`;
  });
  const trash = await listDeletions(context, { withSizes: true });
  // Anything that was deleted during the wait was still in use when the user gave the command.
  const ids = new Set(selected.map(({ id }) => id));
  const selectedNow = trash.deletions.flatMap((each) => (ids.has(each.id) ? (select(each) ?? []) : []));
  return { trash, selected: selectedNow, pendingIds: pending.map(({ id }) => id) };
}

/** An app is listed before its removal has begun, so this waits for its volumes. Throws 409 if one does not arrive. */
export async function withArrivedVolumes(cluster: VolumeCluster, deletion: Deletion): Promise<Deletion> {
  if (deletion.kind !== "app" || !isMissingPrimaryData(deletion)) return deletion;
  const silent = { ...cluster, print: async () => undefined, warn: async () => undefined };
  const { selected, pendingIds } = await selectForPurge(silent, (each) => (each.id === deletion.id ? each : undefined));
  if (pendingIds.length === 0) return selected[0] ?? deletion;
  throw new StatusError(409, "Conflict", `Nothing was purged, because a volume of ${deletion.name} is still in use.`);
}

/** Returns the part of a removed app that is one claim. Purging it leaves the app's other volumes and its objects. */
export function claimOfApp(app: Deletion, name: string): Deletion | undefined {
  const claims = app.recordSummary?.claims.filter((claim) => claim.name === name) ?? [];
  if (app.recordSummary === undefined || claims.length === 0) return undefined;
  const entries = app.entries.filter(({ volume }) => volume.spec.claimRef?.name === name);
  return { ...app, kind: "pvc", name, entries, recordSummary: { ...app.recordSummary, claims } };
}
