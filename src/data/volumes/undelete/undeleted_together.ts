/**
 * When `wherry undelete` restores a PVC, it also restores the other PVCs that the same pods used. A script may then try
 * to undelete each of those other PVCs, although they are already restored. This file makes those commands succeed
 * without changing anything.
 */
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { hasWorkloads } from "../trash/deletions.ts";
import { originAnnotation, originOf } from "../trash/marks.ts";
import { type UndeleteContext, type UndeleteRequest, undefinedIfNotFound } from "./undelete_context.ts";
import type { PlannedClaim } from "./undelete_plan.ts";
import { annotateVolume, volumeNameOf } from "./undelete_steps.ts";

/** Annotates the volumes that were undeleted together with the requested PVC. Call this after the undelete succeeds. */
export async function markUndeletedTogether(
  context: UndeleteContext,
  claims: readonly PlannedClaim[],
  { kind, name }: UndeleteRequest,
): Promise<void> {
  if (hasWorkloads(kind)) return;
  for (const each of claims.filter(({ claim }) => claim.metadata.name !== name)) {
    const origin = originOf(await context.client.get(persistentVolumeKind, { name: volumeNameOf(each) }));
    if (origin === undefined) continue;
    // The stored key `along` means "undeleted along with". `name` is the PVC that the user requested, and `id`
    // identifies the deletion from which this volume was restored.
    const markedOrigin = { ...origin, along: { name, id: each.deletion.id } };
    await annotateVolume(context, volumeNameOf(each), { [originAnnotation]: JSON.stringify(markedOrigin) });
  }
}

/** Returns whether the requested PVC was already undeleted together with another PVC, and if so prints a message. */
export async function reportIfUndeletedTogether(context: UndeleteContext, request: UndeleteRequest): Promise<boolean> {
  const { client } = context;
  const { kind, namespace, name, id } = request;
  if (kind !== "pvc") return false;
  const claim = await undefinedIfNotFound(client.get(persistentVolumeClaimKind, { namespace, name }));
  if (claim?.status.phase !== "Bound") return false;
  const volume = await undefinedIfNotFound(client.get(persistentVolumeKind, { name: claim.spec.volumeName ?? "" }));
  const undeletedWith = volume !== undefined && holdOf(volume) === undefined ? originOf(volume)?.along : undefined;
  if (undeletedWith === undefined || (id ?? undeletedWith.id) !== undeletedWith.id) return false;
  await context.print(`persistentvolumeclaims/${name} was already undeleted together with ${undeletedWith.name}`);
  return true;
}
