/** Reads a replicated volume's group and its obstacles, for the commands that move it. */
import type { Client } from "../../../client/client.ts";
import { takeInventory } from "../../../cluster/inventory/inventory.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { VolumeCluster } from "../cluster.ts";
import { fetchImagesOn, imagesOf } from "../groups/images.ts";
import { type PlacementOptions, unschedulableReasonsByNode } from "../groups/placement.ts";
import { readInventoryInput } from "../groups/read_inventory.ts";
import { type GroupMember, type ReplicaGroup, replicaGroupOf, toGroupMember } from "./groups.ts";
import { groupAsItWouldStart, type Obstacle, obstacleOn, obstacleText } from "./obstacles.ts";

export async function readReplicaGroup(client: Client, volume: Observed<PersistentVolume>): Promise<ReplicaGroup> {
  const inventory = takeInventory(await readInventoryInput(client, volume.spec.claimRef?.namespace));
  const group = replicaGroupOf(inventory, volume.metadata.name);
  const member = toGroupMember(volume);
  // A volume in the Released phase is not in the inventory, so it forms a group by itself.
  return group.members.length > 0 || member === undefined ? group : { ...group, members: [member] };
}

export interface StartCheckOptions extends PlacementOptions {
  /** Accepts that data which is not replicated stays behind, and goes on to check the images. */
  readonly mayLeaveData?: boolean | undefined;
  readonly onProgress?: ((message: string) => void) | undefined;
  /** How long to wait for images (default: 15 minutes). */
  readonly imageTimeoutMs?: number | undefined;
}

export interface StartCheck {
  readonly obstacle: Obstacle | undefined;
  /** Why the workloads would not start: an obstacle that was not accepted, or an image that the node cannot get. */
  readonly problem: string | undefined;
}

const quietWaitMs = 4000;
const longestImageWaitMs = 15 * 60_000;

/** Checks whether the workloads of the member's group would start on the node, which fetches their images for that. */
export async function checkStartOn(
  cluster: VolumeCluster,
  { name, volume, record }: GroupMember,
  nodeName: string,
  options: StartCheckOptions,
): Promise<StartCheck> {
  const { client, nodeRpc } = cluster;
  const group = groupAsItWouldStart(await readInventoryInput(client, volume.spec.claimRef?.namespace), name);
  const reasons = await unschedulableReasonsByNode(cluster, group, [nodeName], options);
  const obstacle = obstacleOn(group, await client.get(nodeKind, { name: nodeName }), reasons.get(nodeName));
  if (obstacle !== undefined && !(options.mayLeaveData && obstacle.dataLeftBehind))
    return { obstacle, problem: obstacleText(obstacle) };
  const request = { images: imagesOf(group.workloads), from: record.holder };
  let images = await fetchImagesOn(nodeRpc, nodeName, { ...request, waitMs: quietWaitMs, skipsBackOff: true });
  if (images.isFetching) {
    options.onProgress?.(`Fetching the images on ${nodeName}`);
    const waitMs = Math.min(options.imageTimeoutMs ?? longestImageWaitMs, longestImageWaitMs);
    images = await fetchImagesOn(nodeRpc, nodeName, { ...request, waitMs });
  }
  const slowFetch = images.isFetching ? `node ${nodeName} is still fetching the images. Try again later` : undefined;
  return { obstacle, problem: images.problem ?? slowFetch };
}
