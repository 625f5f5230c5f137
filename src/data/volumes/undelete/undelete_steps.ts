/** The changes that `wherry undelete` makes to one claim and its volume. Each is safe to repeat. */
import { describeError } from "../../../env/log.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { isAlreadyExists, StatusError } from "../../../kinds/meta/status_error.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { type HoldRequest, holdAnnotations, takeHold } from "../hold/hold.ts";
import { podsOfVolume } from "../hold/volume_pods.ts";
import { originFor } from "../trash/claim_plan.ts";
import {
  originAnnotation,
  originOf,
  type ReplacementInfo,
  recoveryAnnotation,
  replacedAnnotation,
} from "../trash/marks.ts";
import { recoverFromTrash, swapWithTrash } from "../trash/operations.ts";
import { type UndeleteContext, undefinedIfNotFound, waitOrThrow } from "./undelete_context.ts";
import type { PlannedClaim } from "./undelete_plan.ts";

const mergePatch = "application/merge-patch+json";

export const annotateVolume = ({ client }: UndeleteContext, name: string, annotations: Record<string, string | null>) =>
  client.patch(persistentVolumeKind, { name }, mergePatch, { metadata: { annotations } });

/**
 * Returns the name of the volume to bind the claim to. If no data was found for the claim, returns the name from the
 * claim's spec, although no volume with that name exists.
 */
export const volumeNameOf = ({ claim, plan }: PlannedClaim): string =>
  "volume" in plan ? plan.volume.metadata.name : (claim.spec.volumeName ?? "");

/**
 * Creates or reuses a PersistentVolume with the claim's old data, and reserves it for the claim's name. If `hold` is
 * given, the volume is annotated so that no pod can start on it.
 */
export async function restoreVolume(context: UndeleteContext, planned: PlannedClaim, hold: HoldRequest | undefined) {
  const { client, nodeRpc, clock } = context;
  const { claim, currentClaim, plan } = planned;
  if (plan.action !== "recover" && plan.action !== "rebind") return;
  const { name } = plan.volume.metadata;
  if (plan.action === "recover") {
    // Recover the replicas on other nodes before creating the volume. Once the volume exists, the standby node creates
    // a new replica in the same directory, which would block the recovery.
    for (const { nodeName, id, path } of plan.secondaryCopies)
      await nodeRpc.call(nodeName, recoverFromTrash, { id, path }).catch((error: unknown) => {
        const what = `the snapshots of claim ${claim.metadata.name} on node ${nodeName}`;
        return context.warn(`warning: ${what} are still in the trash: ${describeError(error)}`);
      });
    const annotations = {
      ...plan.volume.metadata.annotations,
      ...(plan.recovery && { [recoveryAnnotation]: JSON.stringify(plan.recovery) }),
      ...(hold && holdAnnotations(hold, clock.now())),
    };
    // Create the PersistentVolume first, and move the data out of the trash afterwards, so that the data is never left
    // without a PersistentVolume. No pod can start in between, because the volume's directory does not exist yet.
    const volume = { ...plan.volume, metadata: { ...plan.volume.metadata, annotations } };
    await client.create(persistentVolumeKind, volume).catch(async (error: unknown) => {
      // Ignore AlreadyExists if the existing volume was created for the same data. An earlier undelete may have been
      // killed while its create request was in flight. That request can still complete after the current undelete has
      // listed the volumes.
      const existingVolume = isAlreadyExists(error) ? await client.get(persistentVolumeKind, { name }) : undefined;
      if (existingVolume === undefined || originOf(existingVolume)?.keys[0] !== planned.key) throw error;
    });
  } else if (currentClaim === undefined || plan.volume.spec.claimRef?.uid !== currentClaim.metadata.uid) {
    const { namespace, name: claimName } = claim.metadata;
    const claimRef = { apiVersion: "v1", kind: "PersistentVolumeClaim", namespace, name: claimName, uid: null };
    const metadata = {
      resourceVersion: plan.volume.metadata.resourceVersion,
      annotations: { [replacedAnnotation]: null, [originAnnotation]: JSON.stringify(originFor(planned)) },
    };
    if (plan.volume.spec.claimRef === undefined || plan.volume.spec.claimRef.uid || !originOf(plan.volume))
      await client.patch(persistentVolumeKind, { name }, mergePatch, { metadata, spec: { claimRef } });
    if (hold !== undefined) await takeHold(context, name, hold);
  }
  if (plan.recovery === undefined) return;
  const { nodeName, id, path } = plan.recovery;
  try {
    await nodeRpc.call(nodeName, recoverFromTrash, { id, path });
  } catch (error) {
    if (error instanceof StatusError && error.code === 410) await client.delete(persistentVolumeKind, { name });
    const failure = `cannot take the data of claim ${claim.metadata.name} out of the trash of node ${nodeName}`;
    throw new Error(`${failure}: ${describeError(error)}. Run this command again to continue`);
  }
  await annotateVolume(context, name, { [recoveryAnnotation]: null });
}

/**
 * Replaces an existing volume's data with the data from the trash. The volume must have a hold (an annotation that
 * blocks new pods), and its pods must be stopped.
 */
export async function swapData(
  context: UndeleteContext,
  planned: PlannedClaim,
  replacementInfo: ReplacementInfo,
): Promise<void> {
  const { plan } = planned;
  if (plan.action !== "swap") return;
  const { name: volumeName } = plan.volume.metadata;
  if (plan.entry !== undefined)
    await context.nodeRpc.call(plan.entry.nodeName, swapWithTrash, {
      id: plan.entry.id,
      volumeName,
      ...replacementInfo,
    });
  await annotateVolume(context, volumeName, { [originAnnotation]: JSON.stringify(originFor(planned)) });
}

/**
 * Deletes the current claims, which have taken the place of the claims that are being undeleted. Then deletes the pods
 * that use the current claims. The data of the current claims moves to the trash.
 */
export async function removeCurrentClaims(
  context: UndeleteContext,
  conflicts: readonly PlannedClaim[],
  replacementInfoFor: (conflict: PlannedClaim) => ReplacementInfo,
): Promise<void> {
  const { client } = context;
  // First wait until the PV controller has seen each restored volume. A StatefulSet may re-create a claim as soon as it
  // is deleted below, and the controller must then bind the new claim to the restored volume. The callback returns the
  // reason to keep waiting, or undefined when the wait is over.
  for (const conflict of conflicts)
    await waitOrThrow(context, async () => {
      const { metadata, status } = await client.get(persistentVolumeKind, { name: volumeNameOf(conflict) });
      return status.phase === "Available" || status.phase === "Bound" ? undefined : `${metadata.name} is not available`;
    });
  // An unbound claim need not be deleted, because it binds to the restored volume.
  const boundConflicts = conflicts.flatMap(({ currentClaim, ...conflictFields }) =>
    currentClaim?.spec.volumeName ? [{ ...conflictFields, currentClaim }] : [],
  );
  for (const conflict of boundConflicts) {
    const { currentClaim, currentVolume } = conflict;
    if (currentVolume !== undefined)
      await annotateVolume(context, currentVolume.metadata.name, {
        [replacedAnnotation]: JSON.stringify(replacementInfoFor(conflict)),
      });
    const preconditions = { uid: currentClaim.metadata.uid };
    await undefinedIfNotFound(client.delete(persistentVolumeClaimKind, currentClaim.metadata, { preconditions }));
  }
  for (const { currentClaim, currentVolume } of boundConflicts) {
    const { name, uid } = currentClaim.metadata;
    await waitOrThrow(context, async () => {
      const pods = currentVolume === undefined ? [] : await podsOfVolume(client, currentVolume);
      const latest = await undefinedIfNotFound(client.get(persistentVolumeClaimKind, currentClaim.metadata));
      if (latest?.metadata.uid !== uid) return undefined;
      for (const { metadata } of pods)
        if (metadata.deletionTimestamp === undefined) await undefinedIfNotFound(client.delete(podKind, metadata));
      return `the pods that use the claim ${name} are still stopping`;
    });
    await context.print(
      `persistentvolumeclaims/${name} deleted; the data of its volume ${currentClaim.spec.volumeName} is kept`,
    );
  }
}

export async function awaitBinding(context: UndeleteContext, planned: PlannedClaim): Promise<void> {
  const { client } = context;
  const { metadata } = (planned.plan.action === "swap" && planned.currentClaim) || planned.claim;
  const volumeName = volumeNameOf(planned);
  await waitOrThrow(context, async () => {
    const claim = await client.get(persistentVolumeClaimKind, metadata);
    if (claim.spec.volumeName && claim.spec.volumeName !== volumeName)
      throw new Error(
        `the claim ${metadata.name} was created with another volume meanwhile. Its old data is in the volume ${volumeName}: run this command again with --replace`,
      );
    return claim.status.phase === "Bound" ? undefined : `the claim ${metadata.name} is not bound yet`;
  });
  await context.print(`persistentvolumeclaims/${metadata.name} is bound to its data in ${volumeName}`);
}

/** Waits until the node that serves a replicated volume (its holder) has made the volume usable. */
export async function waitUntilVolumeUsable(
  context: UndeleteContext,
  planned: PlannedClaim,
  respondingNodes: ReadonlyMap<string, unknown>,
) {
  const name = volumeNameOf(planned);
  const { namespace, name: claimName } = planned.claim.metadata;
  await waitOrThrow(context, async () => {
    const record = replicaRecordOf(await context.client.get(persistentVolumeKind, { name }));
    if (record === undefined) return undefined;
    if (!respondingNodes.has(record.holder)) {
      await context.warn(
        `warning: node ${record.holder} holds the claim ${claimName}, and does not respond. Start it, or run: wherry volume promote ${claimName} -n ${namespace}`,
      );
      return undefined;
    }
    const reason = record.reason === undefined ? "" : ` (${record.reason})`;
    return record.state === "Promoting" ? `node ${record.holder} is taking over volume ${name}${reason}` : undefined;
  });
}
