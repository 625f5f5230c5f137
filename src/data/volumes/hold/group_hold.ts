/**
 * Holds and releases a group of volumes together. A hold is an annotation on a PersistentVolume that prevents pods from
 * using it during an operation such as a move or a restore. Every function is safe to repeat after a crash.
 */
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import type { VolumeCluster } from "../cluster.ts";
import {
  checkStoppable,
  type GroupMember,
  type GroupStopOptions,
  type HoldRequest,
  releaseHold,
  stopGroupPods,
  takeHold,
} from "./hold.ts";

type Api = Pick<VolumeCluster, "client" | "clock">;

/** A volume in the group, with the hold to put on it. */
export interface MemberToHold extends GroupMember {
  readonly request: HoldRequest;
}

/**
 * Puts a hold on every volume in the group, and then stops their pods. Afterwards, no container uses any of the volumes
 * until `releaseGroup` is called. Returns the names of the newly held volumes.
 *
 * Throws without adding any hold if one of the pods is not allowed to be stopped, or if another operation holds one of
 * the volumes. If stopping the pods fails, all volumes stay held.
 */
export async function holdGroupAndStopPods(
  cluster: VolumeCluster,
  members: readonly MemberToHold[],
  options: GroupStopOptions,
): Promise<string[]> {
  for (const { volumeName } of members) await checkStoppable(cluster.client, volumeName, options.force);
  const newlyHeld = await takeGroupHold(cluster, members);
  await stopGroupPods(cluster, members, options);
  return newlyHeld;
}

/**
 * Puts a hold on all of the volumes or on none, without stopping any pod. Returns the names of the newly held volumes.
 */
export async function takeGroupHold(api: Api, members: readonly Omit<MemberToHold, "nodeName">[]): Promise<string[]> {
  const newlyHeld: Omit<MemberToHold, "nodeName">[] = [];
  try {
    // Take the holds in a fixed order, so that if two commands run concurrently, one of them gets all the holds.
    for (const member of members.toSorted((a, b) => (a.volumeName < b.volumeName ? -1 : 1))) {
      const wasHeld = holdOf(await api.client.get(persistentVolumeKind, { name: member.volumeName })) !== undefined;
      await takeHold(api, member.volumeName, member.request);
      if (!wasHeld) newlyHeld.push(member);
    }
  } catch (error) {
    for (const { volumeName, request } of newlyHeld)
      await releaseHold(api, volumeName, request.operation).catch(() => undefined);
    throw error;
  }
  return newlyHeld.map(({ volumeName }) => volumeName);
}

/**
 * Releases the hold on every volume in the group, which lets the pods start again. Do not call this if the operation is
 * half done, with some volumes changed and others not. The holds can safely be released one by one, because a pod waits
 * until all of its volumes are released.
 */
export async function releaseGroup(api: Api, volumeNames: readonly string[], operation: string): Promise<void> {
  for (const volumeName of volumeNames) await releaseHold(api, volumeName, operation);
}
