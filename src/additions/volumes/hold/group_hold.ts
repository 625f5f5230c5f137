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
    // In a fixed order, so that one of two concurrent commands gets all members.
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
 * Call this only when all members are finished, or all are unchanged. A pod waits until its last volume is released.
 */
export async function releaseGroup(api: Api, volumeNames: readonly string[], operation: string): Promise<void> {
  for (const volumeName of volumeNames) await releaseHold(api, volumeName, operation);
}
