/**
 * Finds the data of volumes that were moved or re-created after the backup. After a cluster restore, their
 * PersistentVolumes point to the wrong place.
 */
import { abortAfter } from "../../../../env/clock.ts";
import { nodeKind } from "../../../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../../../kinds/core/persistent_volume.ts";
import { isReplicated } from "../../../../kinds/storage/replicated.ts";
import { isNodeReady } from "../../../../wherry_api/node/node_ready.ts";
import { imageVolumeOf } from "../../../../wherry_api/storage/image_volumes.ts";
import { localPathLocation } from "../../../../wherry_api/storage/local_path.ts";
import type { VolumeCluster } from "../../cluster.ts";
import { locationOf } from "../../move/move_record.ts";
import { inspectDirectoryOperation } from "../../move/operations.ts";
import { lastSegment } from "../../move/relocate.ts";
import { parentOf } from "../../paths.ts";
import { listPoolVolumesOperation } from "../../replication/operations.ts";
import { listDeletions, type NodeTrashEntry } from "../../trash/deletions.ts";
import { findClaimDirectories, findServiceDirectories, inspectTarget } from "../operations.ts";
import type { Volume } from "../placement.ts";
import type { PendingVolume, Takeover } from "./cluster_plan.ts";

type Context = VolumeCluster & { readonly signal: AbortSignal };

/**
 * Searches the ready nodes for a newer version of this volume's data, and returns each match as "PATH on NODE". Only
 * orphaned data can match, which is data that belongs neither to an existing PersistentVolume nor to one of
 * `restoredVolumes`.
 *
 * A local directory matches by its name. For a replicated volume, all orphaned data in a node's storage pool matches,
 * because nodes do not record which PVC that data belonged to. A local volume that has become replicated since the
 * backup has its data in the pool, under the same name.
 */
export async function findNewerData(
  context: Context,
  volume: Volume,
  restoredVolumes: readonly Volume[],
): Promise<string[]> {
  const { client } = context;
  const found: { readonly path: string; readonly node: string }[] = [];
  for (const { metadata } of (await client.list(nodeKind)).items.filter(isNodeReady)) {
    const paths = await candidatesOn(context, metadata.name, volume);
    found.push(...paths.map((path) => ({ path, node: metadata.name })));
  }
  if (found.length === 0) return [];
  const { items } = await client.listAll(persistentVolumeKind);
  const knownVolumePaths = [...restoredVolumes, ...items].map(
    ({ metadata, spec }) => spec.local?.path ?? describePoolPath(metadata.name),
  );
  return found.filter((each) => !knownVolumePaths.includes(each.path)).map((each) => `${each.path} on ${each.node}`);
}

const poolPrefix = "the pool's volumes/";
const describePoolPath = (volumeName: string) => `${poolPrefix}${volumeName}/data`;
/** Whether a match of `findNewerData` is in a pool. */
export const isInPool = (match: string): boolean => match.startsWith(poolPrefix);

async function candidatesOn({ nodeRpc, signal }: Context, node: string, volume: Volume): Promise<string[]> {
  const { namespace, name: claim } = volume.spec.claimRef ?? {};
  if (!namespace || !claim) return [];
  const inPool: string[] = [];
  // A broken pool must not keep a local volume from being restored.
  const names = await nodeRpc
    .call(node, listPoolVolumesOperation, {}, { signal })
    .catch((error: unknown) => (isReplicated(volume) ? Promise.reject(error) : []));
  for (const name of names) {
    if (!isReplicated(volume) && name !== volume.metadata.name) continue;
    const { contains } = await nodeRpc.call(node, inspectTarget, { target: { volume: name } }, { signal });
    if (contains === "data") inPool.push(describePoolPath(name));
  }
  if (isReplicated(volume) || inPool.length > 0) return inPool;
  const imageVolume = imageVolumeOf(volume);
  if (imageVolume !== undefined && volume.spec.local !== undefined) {
    const { project, service } = imageVolume;
    const directory = parentOf(parentOf(volume.spec.local.path));
    return nodeRpc.call(node, findServiceDirectories, { directory, namespace, project, service }, { signal });
  }
  const path = localPathLocation(volume)?.path;
  if (path === undefined) return [];
  const request = { directory: parentOf(path), namespace, claim };
  const paths = await nodeRpc.call(node, findClaimDirectories, request, { signal });
  return paths.filter((each) => lastSegment(each) !== lastSegment(path));
}

const trashTimeoutMs = 5000;

/** Finds the PVC's data that was moved to the trash after the backup. Nodes that do not respond are skipped. */
export async function findTrashedData(
  context: Context,
  { volume, snapshot }: PendingVolume,
): Promise<NodeTrashEntry[]> {
  if (!volume.spec.claimRef?.name) return [];
  const backedUpAtMs = Date.parse(snapshot?.time ?? volume.metadata.creationTimestamp ?? "") || 0;
  const { signal, cancel } = abortAfter(context.clock, trashTimeoutMs);
  const { deletions } = await listDeletions(context, { signal }).finally(cancel);
  return deletions
    .flatMap(({ entries }) => entries)
    .filter((entry) => identityOf(entry.volume) === identityOf(volume))
    .filter(({ trashedAtMs, isEmpty }) => trashedAtMs > backedUpAtMs && !isEmpty);
}

/**
 * Returns a key for the volume's PVC that stays the same if the PVC is deleted and re-created. The key is normally the
 * namespace and name. A PVC for an image's VOLUME instruction gets a new name each time, so its key uses the project,
 * service and path instead of the name.
 */
function identityOf(volume: Volume): string {
  const { namespace, name } = volume.spec.claimRef ?? {};
  const imageVolume = name ? imageVolumeOf(volume) : undefined;
  return JSON.stringify(
    imageVolume ? [namespace, imageVolume.project, imageVolume.service, imageVolume.path] : [namespace, name],
  );
}

/**
 * Finds the node to which the volumes were moved after the backup. `targetNode` is the node that they are about to be
 * restored on. Returns undefined if any of their directories still exists there.
 *
 * If no ready node has the data, it may be on a node that is not ready and so cannot be searched. This function then
 * throws, so that the caller retries later, but only if there is a sign of a move:
 * - The restore runs on the volumes' original host, yet their directories are gone.
 * - The trash has an entry for one of the volumes, with the reason "moved".
 */
export async function findMovedData(
  context: Context & { readonly takeover: Takeover; resolveReadyNode(wanted: string): Promise<string> },
  group: readonly PendingVolume[],
  targetNode: string,
): Promise<string | undefined> {
  const { client, nodeRpc, signal } = context;
  const movable = group.filter(({ volume }) => locationOf(volume) !== undefined);
  const statesOn = (node: string) =>
    Promise.all(
      movable.map(async ({ volume, oldNode }) => {
        const path = node === oldNode ? volume.spec.local?.path : undefined;
        const request = { volumeName: volume.metadata.name, path };
        return (await nodeRpc.call(node, inspectDirectoryOperation, request, { signal })).state;
      }),
    );
  if (movable.length === 0 || (await statesOn(targetNode)).some((state) => state !== "missing")) return undefined;
  const unreadyNodes: string[] = [];
  for (const node of (await client.list(nodeKind)).items) {
    const { name } = node.metadata;
    if (name === targetNode) continue;
    if (!isNodeReady(node)) unreadyNodes.push(name);
    else if ((await statesOn(name)).includes("data")) return name;
  }
  if (unreadyNodes.length === 0) return undefined;
  const originallyOnTarget = movable.filter(({ oldNode }) => oldNode === targetNode);
  const wasLikelyMoved = async (pending: PendingVolume) =>
    context.takeover.isSameHost || (await findTrashedData(context, pending)).some(({ reason }) => reason === "moved");
  if (!(await Promise.all(originallyOnTarget.map(wasLikelyMoved))).includes(true)) return undefined;
  // `resolveReadyNode` throws while the node is not ready.
  for (const node of unreadyNodes)
    if ((await statesOn(await context.resolveReadyNode(node))).includes("data")) return node;
  return undefined;
}
