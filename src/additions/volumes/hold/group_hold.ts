/** Holds and releases the volumes of a group together. Every function can be repeated after a crash. */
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

export interface HeldMember extends GroupMember {
  readonly request: HoldRequest;
}

/**
 * Holds all members, and then stops their pods. When this resolves, no container uses any of them until `releaseGroup`.
 * If a pod must not be stopped or a member has another hold, it rejects and leaves no new hold. After any other failure
 * all members are held. Resolves to the names of the volumes that were not held before.
 */
export async function holdGroup(
  cluster: VolumeCluster,
  members: readonly HeldMember[],
  options: GroupStopOptions,
): Promise<string[]> {
  for (const { volumeName } of members) await checkStoppable(cluster.client, volumeName, options.force);
  const taken = await takeGroupHold(cluster, members);
  await stopGroupPods(cluster, members, options);
  return taken;
}

/** Holds all members or none, and stops no pod. Resolves to the names of the volumes that were not held before. */
export async function takeGroupHold(api: Api, members: readonly Omit<HeldMember, "nodeName">[]): Promise<string[]> {
  const taken: Omit<HeldMember, "nodeName">[] = [];
  try {
    // Take the holds in a fixed order, so that of two concurrent commands, one gets all members.
    for (const member of members.toSorted((a, b) => (a.volumeName < b.volumeName ? -1 : 1))) {
      const wasHeld = holdOf(await api.client.get(persistentVolumeKind, { name: member.volumeName })) !== undefined;
      await takeHold(api, member.volumeName, member.request);
      if (!wasHeld) taken.push(member);
    }
  } catch (error) {
    for (const { volumeName, request } of taken)
      await releaseHold(api, volumeName, request.operation).catch(() => undefined);
    throw error;
  }
  return taken.map(({ volumeName }) => volumeName);
}

/**
 * Releases the holds of all members. Call it only when the operation has changed all of them, or none. A pod waits
 * until the last of its volumes is released.
 */
export async function releaseGroup(api: Api, volumeNames: readonly string[], operation: string): Promise<void> {
  for (const volumeName of volumeNames) await releaseHold(api, volumeName, operation);
}
