/** Finds the volumes that were moved to another node after the backup, whose restored records name the old node. */
import { nodeKind } from "../../kinds/core/node.ts";
import { locationOf } from "../move/move_record.ts";
import { inspectDirectory } from "../move/operations.ts";
import type { VolumeCluster } from "../operations/cluster.ts";
import type { PendingVolume } from "./cluster_plan.ts";

/**
 * The node that has the data of a group whose directories are all missing on `home`. If the group's own node has
 * survived without them, they have probably moved, so this rejects while another node is not ready.
 */
export async function findMovedData(
  context: VolumeCluster & { readonly signal: AbortSignal; readyNode(wanted: string): Promise<string> },
  group: readonly PendingVolume[],
  home: string,
): Promise<string | undefined> {
  const { client, caller, signal } = context;
  const movable = group.filter(({ volume }) => locationOf(volume) !== undefined);
  const statesOn = (node: string) =>
    Promise.all(
      movable.map(async ({ volume, oldNode }) => {
        const path = node === oldNode ? volume.spec.local?.path : undefined;
        const request = { volumeName: volume.metadata.name, path };
        return (await caller.call(node, inspectDirectory, request, { signal })).state;
      }),
    );
  if (movable.length === 0 || (await statesOn(home)).some((state) => state !== "missing")) return undefined;
  const hasSurvived = movable.some(({ oldNode }) => oldNode === home);
  const absent: string[] = [];
  for (const { metadata, status } of (await client.list(nodeKind)).items) {
    if (metadata.name === home) continue;
    if (!status.conditions?.some(({ type, status }) => type === "Ready" && status === "True"))
      absent.push(metadata.name);
    else if ((await statesOn(metadata.name)).includes("data")) return metadata.name;
  }
  for (const node of hasSurvived ? absent : [])
    if ((await statesOn(await context.readyNode(node))).includes("data")) return node;
  return undefined;
}
