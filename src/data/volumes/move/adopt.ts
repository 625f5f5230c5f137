/**
 * Implements `wherry volume adopt`, which points a local volume at a directory that already contains its data. This is
 * needed after a node was renamed or restored, for example.
 */

import { nodeOfVolume } from "../../../cluster/inventory/volume_items.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isReplicated } from "../../../kinds/storage/replicated.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { localPathLocation } from "../../../wherry_api/storage/local_path.ts";
import type { VolumeCluster } from "../cluster.ts";
import { unschedulableReasonsByNode } from "../groups/placement.ts";
import { checkStoppable, holdVolumeAndStopPods, releaseHold, volumeHeldError } from "../hold/hold.ts";
import { pinnedNodeOf, readGroup, rejectionError, requireNode, volumeArguments } from "./move_checks.ts";
import { locationOf } from "./move_record.ts";
import { inspectDirectoryOperation } from "./operations.ts";
import { findNode, lastSegment, relocate } from "./relocate.ts";

type Volume = Observed<PersistentVolume>;

export interface AdoptOptions {
  readonly nodeName: string;
  /**
   * The directory to adopt. By default, two places are checked: the volume's current path, and a directory with the
   * same base name under the node's storage directory.
   */
  readonly path?: string | undefined;
  readonly allowEmpty?: boolean | undefined;
  /** Also stops running Job pods and pods with restartPolicy Never. */
  readonly force?: boolean | undefined;
  readonly report: (line: string) => void;
}

/** Points the volume at the directory, and returns the directory's path. No data is copied, changed or deleted. */
export async function adoptDirectory(
  cluster: VolumeCluster,
  volumeName: string,
  options: AdoptOptions,
): Promise<string> {
  const { client } = cluster;
  const { nodeName, report } = options;
  const volume = await client.get(persistentVolumeKind, { name: volumeName });
  const oldNode = nodeOfVolume(volume);
  const oldPath = volume.spec.local?.path;
  if (oldPath === undefined || volume.spec.volumeMode === "Block")
    throw rejectionError(`volume "${volumeName}" is not a local directory, so it cannot adopt one`);
  const dockerVolume = imageVolumeOf(volume)?.dockerVolume;
  if (
    dockerVolume !== undefined &&
    options.path !== undefined &&
    !options.path.replace(/\/+$/, "").endsWith(`/${dockerVolume}/_data`)
  )
    throw rejectionError(
      `volume "${volumeName}" is the Docker volume ${dockerVolume}, so it can adopt only that volume's directory`,
    );
  // A hold is an annotation that keeps pods from using the volume during an operation.
  const hold = holdOf(volume);
  if (hold !== undefined && hold.operation !== "adopt") throw volumeHeldError(volumeName, hold);
  await requireNode(client, nodeName);
  const path = await chooseDirectory(cluster, volume, oldPath, options);
  if (hold === undefined && oldNode === nodeName && oldPath === path) return path;
  await checkPathIsFree(cluster, volumeName, nodeName, path);
  const oldNodeObject = oldNode === undefined ? undefined : await findNode(client, oldNode);
  if (oldNodeObject?.status.conditions?.some(({ type, status }) => type === "Ready" && status === "Unknown"))
    throw rejectionError(
      `the volume's node "${oldNode}" is unreachable, and may still run its pods. If that node is powered off or was renamed, run "wherry delete node ${oldNode}" first`,
    );

  await checkStoppable(client, volumeName, options.force);
  const warnings = hold === undefined ? await checkGroup(cluster, volume, nodeName, path) : [];
  const command = `wherry volume adopt ${volumeArguments(volume)}`;
  const flags = `--node ${nodeName} --path ${shellQuote(path)}${options.allowEmpty ? " --allow-empty" : ""}`;
  // The hold also stores the commands that finish or cancel an interrupted adoption.
  const holdRequest = {
    operation: "adopt",
    reason: `it is adopting ${path} on node ${nodeName}`,
    finish: `${command} ${flags}`,
    cancel: `${command} --cancel`,
    data: { nodeName, path },
  };
  await holdVolumeAndStopPods(cluster, volumeName, holdRequest, { ...options, nodeName: oldNodeObject?.metadata.name });
  await relocate(client, volumeName, { nodeName, path }, (current) => {
    const { operation, data } = holdOf(current) ?? {};
    return operation === "adopt" && data?.nodeName === nodeName && data.path === path;
  });
  // Stop the pods again. A replacement pod may have been scheduled to the old node in the meantime, and could never
  // start there.
  await holdVolumeAndStopPods(cluster, volumeName, holdRequest, { ...options, nodeName: undefined });
  await releaseHold(cluster, volumeName, "adopt");
  if (localPathLocation(volume) !== undefined && lastSegment(path) !== lastSegment(oldPath))
    report("the volume's reclaim policy is now Retain, because Wherry did not create this directory");
  if (oldNodeObject !== undefined && (oldNode !== nodeName || oldPath !== path))
    report(`nothing was deleted at the previous location, ${oldPath} on ${oldNode}`);
  for (const warning of warnings) report(`Warning: ${warning}`);
  return path;
}

/**
 * Returns warnings about the volume's "group", which consists of all volumes that the same pods use. Throws instead if
 * the adoption would split the group across nodes, and the user can avoid that by moving the group first.
 */
async function checkGroup(cluster: VolumeCluster, volume: Volume, nodeName: string, path: string): Promise<string[]> {
  const group = await readGroup(cluster.client, volume);
  const placementProblem = (await unschedulableReasonsByNode(cluster, group, [nodeName], { ignoreCordon: true })).get(
    nodeName,
  );
  const warnings = placementProblem === undefined ? [] : [placementProblem];
  for (const item of group.items.filter((each) => each.volume?.metadata.name !== volume.metadata.name)) {
    const pinnedNode = pinnedNodeOf(item) ?? nodeName;
    const messagePrefix = `the same pods also use ${item.title}`;
    if (pinnedNode === nodeName) {
      warnings.push(`${messagePrefix}. Check that its data is from the same instant as the adopted directory`);
      continue;
    }
    const isMovable = item.volume !== undefined && (locationOf(item.volume) !== undefined || isReplicated(item.volume));
    const canMove = isMovable && (await findNode(cluster.client, pinnedNode)) !== undefined;
    const verb = canMove ? "move" : "adopt";
    const command =
      item.volume && `wherry volume ${verb} ${volumeArguments(item.volume)} ${canMove ? "--to" : "--node"} ${nodeName}`;
    // The adoption would split the group across nodes, and `wherry volume move` cannot repair that, because it rejects
    // a split group. So ask the user to move the group first, if both of these conditions hold:
    // - This volume's data is still at its old location.
    // - The move would not write to the directory that is being adopted.
    const shouldMoveGroupFirst =
      canMove &&
      locationOf(volume)?.nodeName === pinnedNode &&
      lastSegment(path) !== lastSegment(volume.spec.local?.path ?? "");
    if (shouldMoveGroupFirst && (await hasDirectory(cluster, volume)))
      throw rejectionError(
        `${messagePrefix} on node "${pinnedNode}", so they could not start. First move all of them: ${command}`,
      );
    warnings.push(
      `${messagePrefix} on node ${pinnedNode}, and stay Pending${command ? ` until you run "${command}"` : ""}`,
    );
  }
  return warnings;
}

async function hasDirectory({ nodeRpc }: VolumeCluster, volume: Volume): Promise<boolean> {
  const { nodeName = "", path } = locationOf(volume) ?? {};
  const { state } = await nodeRpc.call(nodeName, inspectDirectoryOperation, { volumeName: volume.metadata.name, path });
  return state === "data" || state === "empty";
}

const shellQuote = (text: string) => (/^[\w./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

async function chooseDirectory(
  { nodeRpc }: VolumeCluster,
  volume: Volume,
  oldPath: string,
  { nodeName, path: requestedPath, allowEmpty }: AdoptOptions,
): Promise<string> {
  const path = requestedPath?.replace(/\/+$/, "");
  if (path !== undefined && (!/^(\/[^/]+)+$/.test(path) || /\/\.\.?(\/|$)/.test(path)))
    throw rejectionError(`the path "${requestedPath}" must be absolute, below /, and without "." or ".."`);
  // For an undefined path, the node inspects the volume's default location in its storage directory.
  const candidates = path !== undefined ? [path] : localPathLocation(volume) ? [oldPath, undefined] : [oldPath];
  const inspections = await Promise.all(
    candidates.map((each) =>
      nodeRpc.call(nodeName, inspectDirectoryOperation, { volumeName: volume.metadata.name, path: each }),
    ),
  );
  if (inspections.some(({ containsStorage }) => containsStorage))
    throw rejectionError(
      `${path ?? oldPath} contains all volumes of node "${nodeName}". Give the directory of this one volume`,
    );
  const pathsWith = (wanted: string) => [
    ...new Set(inspections.filter(({ state }) => state === wanted).map((inspection) => inspection.path)),
  ];
  const [pathWithData, secondWithData] = pathsWith("data");
  const [emptyPath] = pathsWith("empty");
  if (secondWithData !== undefined)
    throw rejectionError(`node "${nodeName}" has both ${pathWithData} and ${secondWithData}: choose one with --path`);
  if (pathWithData !== undefined) return pathWithData;
  if (emptyPath !== undefined && allowEmpty) return emptyPath;
  if (emptyPath !== undefined)
    throw rejectionError(
      `${emptyPath} on node "${nodeName}" is empty. Check that its disk is mounted, or add --allow-empty to start without data`,
    );
  const triedPaths = [...new Set(inspections.map((inspection) => inspection.path))].join(" or ");
  throw rejectionError(
    `node "${nodeName}" has no directory ${triedPaths}. Give the directory that has the data with --path`,
  );
}

/**
 * Throws if the path is in the volume trash, or overlaps the directory of another volume. Two volumes in one directory
 * would overwrite and delete each other's data.
 */
async function checkPathIsFree({ client }: VolumeCluster, volumeName: string, nodeName: string, path: string) {
  if (path.split("/").includes(".trash"))
    throw rejectionError(
      `${path} is in the trash, where it will expire. Use "wherry undelete", or move it elsewhere first`,
    );
  for (const other of (await client.listAll(persistentVolumeKind)).items) {
    const otherPath = other.spec.local?.path;
    if (other.metadata.name === volumeName || otherPath === undefined || nodeOfVolume(other) !== nodeName) continue;
    if (`${otherPath}/`.startsWith(`${path}/`) || path.startsWith(`${otherPath}/`))
      throw rejectionError(
        `${path} overlaps ${otherPath}, the directory of volume "${other.metadata.name}". Choose another`,
      );
  }
}
