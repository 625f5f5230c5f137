/**
 * Helpers for CLI commands that move a replicated volume. If a pod uses several volumes, they form a group and move
 * together.
 */
import type { Client } from "../../../client/client.ts";
import type { Clock } from "../../../env/clock.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { takeInventory } from "../../inventory/inventory.ts";
import { unschedulableReasonsByNode } from "../groups/placement.ts";
import { readInventoryInput } from "../groups/read_inventory.ts";
import { type ReplicaGroup, replicaGroupOf, toGroupMember, whyPinnedElsewhere } from "./groups.ts";

export async function readReplicaGroup(client: Client, volume: Observed<PersistentVolume>): Promise<ReplicaGroup> {
  const inventory = takeInventory(await readInventoryInput(client, volume.spec.claimRef?.namespace));
  const group = replicaGroupOf(inventory, volume.metadata.name);
  const member = toGroupMember(volume);
  // A volume in the Released phase is not in the inventory, so it forms a group by itself.
  return group.members.length > 0 || member === undefined ? group : { ...group, members: [member] };
}

/** Returns why the group's workloads could not run on the node, or undefined if they could. */
export async function whyCannotRunOn(
  cluster: { readonly client: Client; readonly clock: Clock },
  group: ReplicaGroup,
  node: string,
): Promise<string | undefined> {
  return (
    whyPinnedElsewhere(group, node) ??
    (await unschedulableReasonsByNode(cluster, group, [node], { ignoreCordon: true })).get(node)
  );
}
