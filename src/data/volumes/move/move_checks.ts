/** The checks that run before `wherry volume move` or `wherry volume adopt` changes anything. */
import type { Client } from "../../../client/client.ts";
import { type Group, groupOfVolume, takeInventory } from "../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import { nodeOfVolume } from "../../../cluster/inventory/volume_items.ts";
import type { Node } from "../../../kinds/core/node.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isReplicated } from "../../../kinds/storage/replicated.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import type { VolumeCluster } from "../cluster.ts";
import { unschedulableReasonsByNode } from "../groups/placement.ts";
import { readInventoryInput } from "../groups/read_inventory.ts";
import { volumeSizesOperation } from "../listing/volume_sizes.ts";
import { parentOf } from "../paths.ts";
import { locationOf } from "./move_record.ts";
import { inspectDirectoryOperation } from "./operations.ts";
import { findNode } from "./relocate.ts";

type Volume = Observed<PersistentVolume>;

/**
 * The space that must stay free on the target node after the copy, because the cluster's datastore and other pods use
 * the same disk.
 */
const reserveBytes = 200e6;

export const rejectionError = (message: string): Error => new Error(message);

/** Formats the volume as command-line arguments: "data -n shop", or "pv/NAME" if it has no claim. */
export function volumeArguments({ metadata, spec: { claimRef }, status }: Volume): string {
  return status.phase === "Bound" && claimRef ? `${claimRef.name} -n ${claimRef.namespace}` : `pv/${metadata.name}`;
}

export async function requireNode(client: Client, name: string): Promise<Observed<Node>> {
  const node = await findNode(client, name);
  if (node === undefined) throw rejectionError(`there is no node "${name}"; "wherry get nodes" lists the nodes`);
  return node;
}

/**
 * Returns the volume's group: the volumes and host paths that the same pods use. It is empty for a volume that never
 * had a claim.
 */
export async function readGroup(client: Client, volume: Volume): Promise<Pick<Group, "items" | "workloads">> {
  const namespace = volume.spec.claimRef?.namespace;
  const items = namespace ? takeInventory(await readInventoryInput(client, namespace)) : [];
  return groupOfVolume(items, volume.metadata.name) ?? { items: [], workloads: [] };
}

/**
 * Returns the node on which the volume or host path is stored. Pods that use it must run on that node. Returns
 * undefined if every node can reach the storage.
 */
export const pinnedNodeOf = ({ volume, node }: Item): string | undefined =>
  volume === undefined ? node : nodeOfVolume(volume);

/**
 * Throws unless the scheduler would run the group's workloads on the node, and every volume of the group can move
 * there.
 */
export async function checkGroupFits(
  cluster: VolumeCluster,
  group: Pick<Group, "items" | "workloads">,
  nodeName: string,
) {
  const node = await requireNode(cluster.client, nodeName);
  for (const item of group.items) {
    const { volume, title } = item;
    const pinnedNode = pinnedNodeOf(item) ?? nodeName;
    if (pinnedNode === nodeName || (volume !== undefined && (locationOf(volume) || isReplicated(volume)))) continue;
    const advice =
      volume === undefined
        ? "Turn it into a named volume or a claim first"
        : `Copy its directory, and run "wherry volume adopt ${volumeArguments(volume)} --node ${nodeName}" first`;
    throw rejectionError(
      `the same pods also use ${title} on node "${pinnedNode}", which Wherry cannot move. ${advice}`,
    );
  }
  if (group.workloads.length === 0) return;
  if (node.spec.unschedulable)
    throw rejectionError(
      `node "${nodeName}" is cordoned, so no pod could start there: run "wherry uncordon ${nodeName}"`,
    );
  const reason = (await unschedulableReasonsByNode(cluster, group, [nodeName])).get(nodeName);
  if (reason !== undefined) throw rejectionError(`${reason}. Change that first, or choose another node`);
}

/** One directory that a move must copy from the node `from` to the target node. */
export interface Transfer {
  readonly volumeName: string;
  readonly from: string;
  readonly fromPath: string;
  readonly toPath: string;
  readonly usedBytes: number;
}

/**
 * Throws unless the source nodes have the data, the target node has space for all of it, and the target directories do
 * not exist yet.
 */
export async function checkDirectories(
  { nodeRpc }: VolumeCluster,
  volumes: readonly Volume[],
  to: string,
): Promise<Transfer[]> {
  const transfers: Transfer[] = [];
  /**
   * The bytes needed on each file system of the target node. The key is the volume's parent directory, or "docker" for
   * a Docker volume.
   */
  const neededBytes = new Map<string, number>();
  for (const volume of volumes) {
    const { name: volumeName } = volume.metadata;
    const { nodeName: from = "", path: fromPath = "" } = locationOf(volume) ?? {};
    const [sizes, target] = await Promise.all([
      nodeRpc.call(from, volumeSizesOperation, { volumes: [{ name: volumeName, path: fromPath }] }),
      nodeRpc.call(to, inspectDirectoryOperation, { volumeName }),
    ]);
    const usedBytes = sizes[volumeName];
    if (usedBytes === undefined)
      throw rejectionError(
        `the directory ${fromPath} is missing or unreadable on node "${from}". If the data is elsewhere, use "wherry volume adopt"`,
      );
    const isDockerVolume = imageVolumeOf(volume) !== undefined;
    if (target.state !== "missing" && !(isDockerVolume && target.state === "empty"))
      throw rejectionError(
        `${target.path} already exists on node "${to}". Rename it there, or use it as the volume's data with "wherry volume adopt"`,
      );
    const fileSystem = isDockerVolume ? "docker" : parentOf(target.path);
    const bytes = (neededBytes.get(fileSystem) ?? 0) + usedBytes;
    neededBytes.set(fileSystem, bytes);
    if (target.freeBytes < bytes + reserveBytes)
      throw rejectionError(
        `node "${to}" has ${formatBytes(target.freeBytes)} free for ${target.path}, but the move needs ` +
          `${formatBytes(bytes)} and a reserve of ${formatBytes(reserveBytes)}. Free some space there, or choose another node`,
      );
    transfers.push({ volumeName, from, fromPath, toPath: target.path, usedBytes });
  }
  return transfers;
}
