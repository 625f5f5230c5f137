/**
 * Restores the data of one group after a cluster's store was restored from a backup. A "group" is the volumes and host
 * paths that the same pods use, and each of them is a "member". Every member has a "hold" (a marker that keeps pods
 * from using it) until its data is in place. See "A cluster" in DESIGN.md.
 *
 * A node's "successor" is the node that takes its place after the restore, which may be the same node.
 */

import { rfc3339 } from "../../../../env/clock.ts";
import type { Log } from "../../../../env/log.ts";
import { nodeKind } from "../../../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../../../kinds/core/persistent_volume.ts";
import { StatusError } from "../../../../kinds/meta/status_error.ts";
import { isReplicated, replicaRecordOf, replicaRecordPatch } from "../../../../kinds/storage/replicated.ts";
import { clusterRestoreReason, holdOf, type VolumeHold } from "../../../../kinds/storage/volume_hold.ts";
import { formatBytes } from "../../../../lib/byte_size.ts";
import { replayedText } from "../../../../wherry_api/storage/continuous_backup.ts";
import { imageVolumeOf } from "../../../../wherry_api/storage/image_volumes.ts";
import type { VolumeCluster } from "../../cluster.ts";
import { readInventoryInput } from "../../groups/read_inventory.ts";
import { releaseHold, stopGroupPods, takeHold, updateHold } from "../../hold/hold.ts";
import { inspectDirectoryOperation } from "../../move/operations.ts";
import type { Repository } from "../../repository/repository.ts";
import type { Snapshot } from "../../repository/restic.ts";
import { locateTrash, markRestoredInTrash } from "../../trash/operations.ts";
import type { Replay } from "../../wal/operations.ts";
import { recordDamage } from "../../wal/state_object.ts";
import { noNodeFitsMessage } from "../group_node.ts";
import { mappedNode } from "../node_map.ts";
import { inspectTarget, type RestoreProgress } from "../operations.ts";
import { findHostPathUsers, inspectHostPath } from "../paths/operations.ts";
import { pathHoldOf, releaseCommand, releasePathHold, updatePathHold } from "../paths/path_hold.ts";
import { stagePath } from "../paths/restore_path.ts";
import { nodeOfVolume, restoreTargetOf, type Volume } from "../placement.ts";
import { describeProgress } from "../progress.ts";
import { applyRepin, planRepins } from "../repin.ts";
import { restoreGroup, type StagedMember } from "../restore_group.ts";
import {
  changeVolume,
  createOrUpdateVolume,
  getIfExists,
  nextEpoch,
  type RestoreListener,
  restoreOperationName,
  stageVolume,
  withDirectoryOnNode,
} from "../restore_volume.ts";
import { titleOf } from "./cluster_choice.ts";
import { findPlacementProblem } from "./cluster_node.ts";
import { type ClusterPlan, type PendingPath, type PendingVolume, successorOf, type Takeover } from "./cluster_plan.ts";
import { findMovedData, findNewerData, findTrashedData, isInPool } from "./moved_data.ts";
import {
  clusterHoldData,
  holdPath,
  mountsPath,
  needsHold,
  restorePathCommand,
  restoreVolumeCommand,
} from "./takeover.ts";

export interface PendingGroup {
  readonly volumes: readonly PendingVolume[];
  /** The host paths, deepest first, so that a path is never filled from the snapshot of a parent directory. */
  readonly paths: readonly PendingPath[];
}

export interface GroupContext extends VolumeCluster {
  readonly log: Log;
  readonly plan: Pick<ClusterPlan, "source" | "at" | "repository" | "nodeMap" | "isPractice">;
  /** Which nodes of the backup this server replaces. */
  readonly takeover: Takeover;
  readonly signal: AbortSignal;
  /** Returns `wanted`, or the node that replaces it. Throws if that node is not ready. */
  resolveReadyNode(wanted: string): Promise<string>;
  /**
   * Records on disk that the item is about to be committed on `node`. Committing moves the downloaded data into place.
   * After a crash, this record shows that the data on that node came from the backup.
   */
  recordCommitStart(item: string, node: string): Promise<void>;
  /** Returns the node that `recordCommitStart` recorded for the item. */
  commitNodeOf(item: string): string | undefined;
  hasCommitStarted(item: string): boolean;
}

/**
 * Thrown for a problem that only a user can resolve. The step is retried, so it continues once the problem is fixed.
 */
export class NeedsDecisionError extends Error {}

/** Thrown if the step has to wait for a node to become ready or for a pod to stop. */
export class NotReadyError extends Error {}

/**
 * A volume or host path that still has to be restored. Its fields and methods refer to the node that was chosen for its
 * group.
 */
interface Member {
  readonly pending: PendingVolume | PendingPath;
  /** The volume as it will be on the group's node. Absent for a path. */
  readonly volume?: Volume;
  /**
   * True if the node already has data for the member. An empty directory normally does not count. The exception is a
   * member that has no backup and is still on its original host: its empty directory is kept as it is.
   */
  readonly hasData: boolean;
  /** Updates the API objects to describe the data that the node already has. The member keeps its hold. */
  adopt(): Promise<void>;
  stage(
    source: { repository: Repository; snapshot: Snapshot; replay: Replay | undefined },
    listener: RestoreListener,
  ): Promise<StagedMember>;
  /**
   * Handles a member for which neither the node nor the backup has data. If only the hold keeps its pods from starting
   * with an empty directory, the hold stays, and its reason is updated to explain the problem. Otherwise the hold is
   * released.
   */
  leaveWithoutData(): Promise<void>;
  releaseHold(): Promise<void>;
  /** The command that a user can run to release the member's hold. */
  readonly releaseCommand: string;
}

const logProgressEveryMs = 10_000;

/**
 * Whether the hold still belongs to the cluster restore. It no longer does once a user's restore command has taken it
 * over. Such a command either sets `data.runId` or replaces `data` entirely.
 */
const isClusterRestoreHold = (hold: VolumeHold | undefined): boolean =>
  hold?.data?.scope === clusterHoldData.scope && hold.data.runId === undefined;

const keyOf = (pending: PendingVolume | PendingPath) =>
  "volume" in pending ? pending.volume.metadata.name : pending.id;

export function groupsIn({ volumes, paths }: ClusterPlan): PendingGroup[] {
  const deepestFirst = paths.toSorted((a, b) => b.path.length - a.path.length);
  return [...new Set([...deepestFirst, ...volumes].map(({ group }) => group))].map((id) => ({
    volumes: volumes.filter(({ group }) => group === id),
    paths: deepestFirst.filter(({ group }) => group === id),
  }));
}

/**
 * Returns the node that the group was on at backup time. Host paths and local volumes take precedence over replicated
 * volumes, which can be on any node.
 */
function oldNodeOf({ volumes, paths }: PendingGroup): string {
  return [...paths, ...volumes.filter(({ volume }) => !isReplicated(volume)), ...volumes][0]?.oldNode ?? "";
}

/** Restores the group. Returns the display names of the members that are left without data. */
export async function restorePendingGroup(context: GroupContext, group: PendingGroup): Promise<string[]> {
  const { plan, takeover, log } = context;
  const successor = successorOf(takeover, oldNodeOf(group));
  const volumes = await pendingVolumes(context, group, successor);
  const paths = await pendingPaths(context, group, successor);
  if (volumes.length === 0 && paths.length === 0) return [];
  const defaultNode = await context.resolveReadyNode(successor);
  if (!(await takeOverPaths(context, group, paths, { successor, nodeName: defaultNode })))
    return [...group.volumes, ...group.paths].map(titleOf);
  // Make the node search for its trash directories, because a reinstalled node no longer knows them. Those that a
  // practice cluster would find are the original's.
  for (const { pending } of plan.isPractice ? [] : volumes)
    await context.nodeRpc.call(defaultNode, locateTrash, { volume: pending.volume }, { signal: context.signal });
  const mayHaveMoved = group.paths.length === 0 && !group.volumes.some((each) => context.hasCommitStarted(keyOf(each)));
  const movedTo = mayHaveMoved
    ? await findMovedData(
        context,
        volumes.map(({ pending }) => pending),
        defaultNode,
      )
    : undefined;
  const membersOn = async (node: string) => {
    const found: Member[] = [];
    for (const pending of paths) found.push(await pathMember(context, pending, node));
    for (const { pending, current } of volumes) found.push(await volumeMember(context, pending, current, node));
    return found;
  };
  const usesExistingData = ({ hasData, pending }: Member) => hasData && !context.hasCommitStarted(keyOf(pending));
  const decidedNode = movedTo ?? (await nodeOfInterruptedRestore(context, group));
  const initialMembers = await membersOn(decidedNode ?? defaultNode);
  const mayChooseNode =
    decidedNode === undefined &&
    !initialMembers.some(usesExistingData) &&
    initialMembers.some(({ pending }) => pending.snapshot);
  const nodeName =
    decidedNode ?? (mayChooseNode ? await chooseNode(context, group, initialMembers, defaultNode) : defaultNode);
  const members = nodeName === (decidedNode ?? defaultNode) ? initialMembers : await membersOn(nodeName);

  const kept = members.filter(usesExistingData);
  const toRestore = members.filter((member) => !usesExistingData(member) && member.pending.snapshot !== undefined);
  // Check for newer data even if the host appears to be new. It may be a reinstalled host: uninstalling Wherry removes
  // the host's identity, but keeps its volume data.
  await checkNewerData(context, members, nodeName);
  for (const member of kept) await member.adopt();
  checkNoMixOfCurrentAndBackupData(kept, toRestore, nodeName);
  if (nodeName !== defaultNode) {
    // Delete the pods from the backup, because they are assigned to a node that no longer has the data.
    const held = volumes.map(({ current }) => ({ volumeName: current.metadata.name, nodeName: undefined }));
    await stopGroupPods(context, held, { force: true, signal: context.signal });
  }
  if (kept.length > 0) await checkNoOrphanedPods(context, nodeName);
  for (const member of members) if (!kept.includes(member)) await protectTrashedData(context, member.pending);
  if (toRestore.length > 0) await restoreMembers(context, toRestore, nodeName);
  for (const member of members) {
    const item = titleOf(member.pending);
    if (kept.includes(member)) {
      await member.releaseHold();
      log.warn("the node already has this data, which is kept instead of the backup's", { item, node: nodeName });
    } else if (!toRestore.includes(member)) {
      await member.leaveWithoutData();
      if (member.pending.isInFork) continue;
      log.error("the backup has NO DATA for this item; its pods wait rather than start empty", {
        item,
        backup: plan.source,
      });
    }
  }
  return members
    .filter((each) => !kept.includes(each) && !toRestore.includes(each) && !each.pending.isInFork)
    .map(({ pending }) => titleOf(pending));
}

/** Returns the node on which an interrupted attempt started restoring the group, unless that node was deleted. */
async function nodeOfInterruptedRestore(
  context: GroupContext,
  { volumes, paths }: PendingGroup,
): Promise<string | undefined> {
  const name = paths.length > 0 ? undefined : volumes.map((each) => context.commitNodeOf(keyOf(each))).find(Boolean);
  return name && (await getIfExists(context.client, nodeKind, { name })) ? context.resolveReadyNode(name) : undefined;
}

/**
 * Chooses the node to restore to: `defaultNode`, or another node if the workloads cannot run there. If the user
 * selected `defaultNode` with --map-node, throws instead of choosing another node.
 */
async function chooseNode(context: GroupContext, group: PendingGroup, members: readonly Member[], defaultNode: string) {
  const { plan, log } = context;
  const pending = members.map((member) => member.pending);
  const placementProblem = await findPlacementProblem(context, pending, defaultNode);
  if (placementProblem === undefined) return defaultNode;
  const { reason, awaitedNode, alternativeNode } = placementProblem;
  if (awaitedNode !== undefined)
    throw new NotReadyError(`${reason}, and node ${awaitedNode} may be about to become ready`);
  const items = pending.map(titleOf).join(", ");
  // Host paths cannot move to another node. Neither can a volume without a backup, because its data may still be found
  // on its original node.
  const isPinnedToDefaultNode = group.paths.length > 0 || pending.some(({ snapshot }) => snapshot === undefined);
  if (alternativeNode === undefined || isPinnedToDefaultNode) {
    const problem = `${reason}. ${alternativeNode === undefined ? noNodeFitsMessage : "The data belongs to that node, so fix that"}`;
    log.warn("restoring data onto a node where its pods cannot run at present", { items, problem });
    return defaultNode;
  }
  const oldNode = oldNodeOf(group);
  if (oldNode !== defaultNode && mappedNode(plan.nodeMap, oldNode) === defaultNode) {
    const command = restoreVolumeCommand(plan, members[0]?.volume);
    throw new NeedsDecisionError(
      `${reason}. Fix that, or use a node that fits: ${command} --map-node ${oldNode}=${alternativeNode}`,
    );
  }
  log.info("restoring data onto another node, where its pods can run", { items, node: alternativeNode, reason });
  return alternativeNode;
}

/**
 * Throws if a node has newer data from a PVC that was re-created after the backup. This prevents pods from starting on
 * the backup's older data.
 */
async function checkNewerData(context: GroupContext, members: readonly Member[], nodeName: string) {
  const problems: string[] = [];
  const restoredVolumes = members.flatMap(({ volume }) => volume ?? []);
  for (const { pending, hasData, volume } of members) {
    if (volume === undefined || context.hasCommitStarted(keyOf(pending))) continue;
    const found = await findNewerData(context, volume, restoredVolumes);
    if (found.length === 0) continue;
    // Wherry or Docker manages the directory of a replicated volume or of a Dockerfile's VOLUME path. The user cannot
    // rename such a directory, and so needs different advice.
    const hasManagedDirectory = found.some(isInPool) || imageVolumeOf(volume) !== undefined;
    const item = titleOf(pending);
    const directories = found.join(", ");
    if (hasData || (hasManagedDirectory && pending.snapshot === undefined))
      context.log.warn("another directory of this claim may be newer, and is not used", { item, directories });
    else if (hasManagedDirectory)
      problems.push(
        `${item} may have been re-created or converted after the backup, with newer data in ${directories}. To use the backup, run: ${restoreVolumeCommand(context.plan, volume)}. To use that data, scale the workload to zero, run the same command, and replace the volume's files with it`,
      );
    else
      problems.push(
        `the claim of ${item} may have been re-created after the backup, with newer data in ${directories}. To use that data, move the directory to ${volume.spec.local?.path} on node ${nodeName}. To use the backup, add ".old" to the directory's name`,
      );
  }
  if (problems.length > 0) throw new NeedsDecisionError(problems.join(". "));
}

/**
 * Checks whether the trash has newer data for the member than the backup does. If so, logs a warning. If that data
 * belongs to a deleted PVC, also prevents its trash entry from expiring. Newer data in the trash does not block the
 * restore, because the user chose to delete, replace or move it.
 */
async function protectTrashedData(context: GroupContext, pending: Member["pending"]): Promise<void> {
  const { nodeRpc, log, signal } = context;
  const entries = "volume" in pending ? await findTrashedData(context, pending) : [];
  if (entries.length === 0) return;
  for (const { nodeName, reason, volume } of entries) {
    const claimUid = volume.spec.claimRef?.uid;
    if (reason === "deleted" && claimUid) await nodeRpc.call(nodeName, markRestoredInTrash, { claimUid }, { signal });
  }
  log.warn(`the trash has later data of this claim than the backup; see "wherry undelete --list"`, {
    item: titleOf(pending),
    directories: entries.map(({ path, nodeName, reason }) => `${path} on ${nodeName} (${reason})`).join(", "),
  });
}

/** Whether the item has no backup and is still on its original node and host. */
const isOnOriginalHostWithoutBackup = (
  { snapshot, oldNode }: Member["pending"],
  { isSameHost }: Takeover,
  nodeName: string,
) => snapshot === undefined && isSameHost && nodeName === oldNode;

/**
 * Throws if the node still runs an orphaned pod: a pod that was created after the backup and is therefore missing from
 * the restored API. Such a pod keeps writing to its volumes until the kubelet stops it.
 */
async function checkNoOrphanedPods({ nodeRpc, signal }: GroupContext, nodeName: string): Promise<void> {
  // The path is arbitrary, because the RPC reports orphaned pods for any path.
  const pathUsers = await nodeRpc.call(nodeName, findHostPathUsers, { path: "/dev/null" }, { signal });
  if (pathUsers.orphaned !== undefined)
    throw new NotReadyError(
      `pod ${pathUsers.orphaned}, which is newer than the backup, has not yet stopped on node ${nodeName}`,
    );
}

/**
 * Moves the host paths of a deleted node to this server, and puts holds on them here. Returns the paths of the groups
 * that could not be moved.
 */
export async function takeOverPathsOfDeletedNode(
  context: GroupContext,
  groups: readonly PendingGroup[],
  deletedNode: string,
) {
  const { takeover } = context;
  const blockedPaths: PendingPath[] = [];
  for (const group of groups.filter((each) => successorOf(takeover, oldNodeOf(each)) === deletedNode)) {
    const paths = await pendingPaths(context, group, deletedNode);
    if (!(await takeOverPaths(context, group, paths, { successor: deletedNode, nodeName: takeover.nodeName })))
      blockedPaths.push(...group.paths.map((each) => ({ ...each, oldNode: deletedNode })));
  }
  return blockedPaths;
}

/** Writes the problem into the group's holds, so that `wherry why` and the pods' events show it. */
export async function recordProblemInHolds(context: GroupContext, group: PendingGroup, problem: string): Promise<void> {
  const { client, takeover } = context;
  const reason = `${clusterRestoreReason}: ${problem}`;
  const withReason = <Hold extends VolumeHold>(held: Hold | undefined) =>
    held && isClusterRestoreHold(held) ? { ...held, reason } : held;
  for (const { path, oldNode } of group.paths.filter(({ id }) => !takeover.collisions.includes(id)))
    for (const nodeName of new Set([successorOf(takeover, oldNode), takeover.nodeName]))
      await updatePathHold(client, { nodeName, path }, (held) =>
        held?.data?.from === oldNode ? withReason(held) : held,
      );
  for (const { volume } of group.volumes) await updateHold(client, volume.metadata.name, withReason);
}

/**
 * Returns the group's volumes that still need to be restored. Omits volumes that have no hold from the cluster restore,
 * such as those that the user has since deleted, restored or adopted.
 */
async function pendingVolumes({ client, takeover }: GroupContext, group: PendingGroup, successor: string) {
  const found: { readonly pending: PendingVolume; readonly current: Volume }[] = [];
  for (const pending of group.volumes) {
    const current = await getIfExists(client, persistentVolumeKind, { name: pending.volume.metadata.name });
    if (current === undefined) continue;
    const hold = holdOf(current);
    // One kind of volume is included even without a hold: a volume that got none because it has no backup, and whose
    // node was replaced. The new node may be the same host under a new name, and may still have the volume's directory.
    const mayBeOnRenamedHost =
      !needsHold(pending, takeover) &&
      !isReplicated(current) &&
      successor !== pending.oldNode &&
      nodeOfVolume(current) === pending.oldNode;
    if (hold === undefined ? mayBeOnRenamedHost : isClusterRestoreHold(hold)) found.push({ pending, current });
  }
  return found;
}

/** The group's paths that the user has not yet restored or released. A path that two projects share is listed once. */
async function pendingPaths({ client, takeover }: GroupContext, { paths }: PendingGroup, nodeName: string) {
  const found = new Map<string, PendingPath>();
  for (const pending of paths) {
    const { id, path } = pending;
    if (takeover.collisions.includes(id) || isClusterRestoreHold(await pathHoldOf(client, { nodeName, path })))
      found.set(path, pending);
  }
  return [...found.values()];
}

/**
 * Moves the group's host paths to this server if their original node was deleted: puts holds on the paths here, and
 * pins their workloads to this server.
 *
 * Returns false if one of the paths is already used here for another node's data. The group's volumes then keep their
 * holds.
 */
async function takeOverPaths(
  context: GroupContext,
  group: PendingGroup,
  paths: readonly PendingPath[],
  { successor, nodeName }: { readonly successor: string; readonly nodeName: string },
): Promise<boolean> {
  const { client, nodeRpc, plan, takeover, log, signal } = context;
  const isMoved = nodeName !== successor;
  for (const pending of paths) {
    const { id, path, oldNode } = pending;
    const hold = await pathHoldOf(client, { nodeName, path });
    const isUsedForOtherData = async () =>
      hold === undefined
        ? (await nodeRpc.call(nodeName, inspectHostPath, { path }, { signal })).contains === "data"
        : hold.data?.from !== oldNode;
    if (!takeover.collisions.includes(id) && !(isMoved && (await isUsedForOtherData()))) continue;
    const command = `${restorePathCommand(plan, pending)} --map-node ${oldNode}=NODE`;
    const problem = `${path} on node ${nodeName} is in use for other data than that of node ${oldNode}. Add a node, and run: ${command}`;
    log.error("a workload is NOT RESTORED, because two nodes had the same path", { item: pending.title, problem });
    await recordProblemInHolds(context, { ...group, paths: [] }, problem);
    return false;
  }
  if (!isMoved) return true;
  for (const pending of paths) {
    await holdPath(context, plan, pending, nodeName);
    const objects = await readInventoryInput(client, pending.namespace);
    const repins = planRepins(objects, (spec) => (mountsPath(spec, pending) ? { [successor]: nodeName } : {}));
    for (const repin of repins) await applyRepin(client, repin);
  }
  return true;
}

/**
 * Throws if some members would keep their current data while others get older data from the backup. A member whose
 * snapshot is empty does not count as getting older data, because its directory may simply have stayed empty.
 */
function checkNoMixOfCurrentAndBackupData(
  kept: readonly Member[],
  toRestore: readonly Member[],
  nodeName: string,
): void {
  const present = kept.filter(({ pending }) => pending.snapshot !== undefined);
  const absent = toRestore.filter(({ pending }) => pending.bytes !== 0);
  if (present.length === 0 || absent.length === 0) return;
  const names = (members: readonly Member[]) => members.map(({ pending }) => titleOf(pending)).join(", ");
  const commands = present.map((member) => member.releaseCommand).join("; ");
  throw new NeedsDecisionError(
    `node ${nodeName} already has data for ${names(present)}, but none for ${names(absent)}, and one workload uses them together. Move the existing data away to restore all of them from the backup. To keep it and restore only the rest, run: ${commands}`,
  );
}

async function restoreMembers(context: GroupContext, members: readonly Member[], node: string) {
  const { clock, log, plan, signal } = context;
  const { repository } = plan;
  const stages = members.flatMap(({ pending, stage }) => {
    const { snapshot, warnings } = pending;
    if (snapshot === undefined || repository === undefined) return [];
    const item = titleOf(pending);
    let lastLogAtMs = clock.monotonicMs();
    const onProgress = (progress: RestoreProgress) => {
      if (clock.monotonicMs() - lastLogAtMs < logProgressEveryMs) return;
      lastLogAtMs = clock.monotonicMs();
      log.info("restoring data", { item, progress: describeProgress(progress) });
    };
    return async (): Promise<StagedMember> => {
      for (const warning of warnings) log.warn("restoring data with a caveat", { item, warning });
      // A new server does not wait for a damaged segment, because the app would stay down.
      const replay = pending.replay && { ...pending.replay, stopsAtDamage: true };
      const staged = await stage({ repository, snapshot, replay }, { signal, onProgress });
      const { replayed } = staged;
      if (replayed !== undefined) log.info("replayed a database's log", { item, result: replayedText(replayed) });
      if (replay !== undefined && replayed?.problem) {
        log.warn("a database's later writes are NOT RESTORED", { item, problem: replayed.problem });
        const message = `was restored without its later writes: ${replayed.problem}`;
        await recordDamage(context.client, replay.wal.database, { message, since: rfc3339(clock.now()) });
      }
      return {
        ...staged,
        async commit() {
          await context.recordCommitStart(keyOf(pending), node);
          const committed = await staged.commit();
          log.info("restored data", { item, node, size: formatBytes(staged.bytes), replaced: committed.trashPath });
          return committed;
        },
      };
    };
  });
  await restoreGroup(stages);
}

async function pathMember(context: GroupContext, pending: PendingPath, nodeName: string): Promise<Member> {
  const { client, nodeRpc, plan, takeover, signal } = context;
  const { id: itemId, namespace, path, excludes, keep, oldNode } = pending;
  const target = { nodeName, path };
  const scope = { path, excludes, keep: [...keep, ...(plan.repository ? [plan.repository.to] : [])] };
  const isOriginalWithoutBackup = isOnOriginalHostWithoutBackup(pending, takeover, nodeName);
  const { contains, exists } = await nodeRpc
    .call(nodeName, inspectHostPath, scope, { signal })
    .catch((error: unknown) => {
      // Ignore a rejected path (403) if nothing would be written to the path anyway.
      if (!(isOriginalWithoutBackup && error instanceof StatusError && error.code === 403)) throw error;
      return { contains: "nothing", exists: true };
    });
  const release = async () => {
    await releasePathHold(context, target);
    // Also release the hold on the deleted node that this node replaces.
    await releasePathHold(context, { nodeName: successorOf(takeover, oldNode), path });
  };
  return {
    pending,
    hasData: contains === "data" || (isOriginalWithoutBackup && exists),
    adopt: async () => undefined,
    async stage(source, listener) {
      const finishCommand = restorePathCommand(plan, pending);
      const request = { ...target, ...scope, ...source, namespace, itemId, finishCommand, force: true };
      const staged = await stagePath(context, request, listener);
      return {
        ...staged,
        takeHold: () => requireClusterRestoreHold(pathHoldOf(client, target), pending),
        releaseHold: release,
      };
    },
    leaveWithoutData: () =>
      updatePathHold(client, target, (held) => {
        const reason =
          "the cluster was restored from a backup that has no data for it, and its service would start empty. Copy the data there first";
        return held && { ...held, reason, finish: releaseCommand(target), cancel: undefined };
      }),
    releaseHold: release,
    releaseCommand: releaseCommand(target),
  };
}

async function volumeMember(context: GroupContext, pending: PendingVolume, current: Volume, nodeName: string) {
  const { client, nodeRpc, takeover, signal } = context;
  const { name } = current.metadata;
  const isDockerfileVolume = imageVolumeOf(pending.volume) !== undefined;
  const isOriginalWithoutBackup = isOnOriginalHostWithoutBackup(pending, takeover, nodeName);
  const keepsLocation = isOriginalWithoutBackup || (nodeName === pending.oldNode && !isDockerfileVolume);
  const volume = keepsLocation ? pending.volume : await withDirectoryOnNode(context, pending.volume, nodeName);
  // A replicated volume's epoch counts how often the volume has changed nodes. `poolEpoch` is the epoch of the copy in
  // this node's pool (its storage for replicated volumes).
  const { contains, epoch: poolEpoch } = await nodeRpc.call(
    nodeName,
    inspectTarget,
    { target: restoreTargetOf(volume) },
    { signal },
  );
  const record = replicaRecordOf(current);
  const hold = holdOf(current);
  const path = volume.spec.local?.path;
  const isEmptyOriginal =
    isOriginalWithoutBackup &&
    path !== undefined &&
    (await nodeRpc.call(nodeName, inspectDirectoryOperation, { volumeName: name, path }, { signal })).state === "empty";
  const member: Member = {
    pending,
    volume,
    // If `hold.data.pool` names this node, a version before 0.2.1 started a restore here. The data on the node may then
    // be incomplete, so it does not count.
    hasData: isEmptyOriginal || (contains !== "nothing" && hold?.data?.pool !== nodeName),
    async adopt() {
      const request = {
        operation: restoreOperationName,
        reason: "its directory is being adopted",
        finish: "wherry up",
      };
      await takeHold(context, name, { ...request, data: hold?.data ?? clusterHoldData });
      if (record === undefined) await createOrUpdateVolume(context, volume);
      else if (contains === "copies" || record.holder !== nodeName) await markConflict(context, name, nodeName);
    },
    async stage(source, listener) {
      const epoch = isReplicated(volume) ? nextEpoch(current, poolEpoch) : undefined;
      const request = { ...source, volume, nodeName, epoch, finishCommand: hold?.finish ?? "wherry up" };
      const staged = await stageVolume(context, request, listener);
      return {
        ...staged,
        takeHold: () => requireClusterRestoreHold(client.get(persistentVolumeKind, { name }).then(holdOf), pending),
      };
    },
    async leaveWithoutData() {
      // Release the hold, because it would prevent the user from adopting a directory or promoting a copy.
      if (!isDockerfileVolume) return hold && member.releaseHold();
      const { namespace, name: claim } = volume.spec.claimRef ?? {};
      const reason = "the backup has no data for it, and its service would start empty";
      const finishCommand = `wherry delete pvc ${claim} --namespace ${namespace}`;
      await updateHold(client, name, (held) => held && { ...held, reason, finish: finishCommand });
    },
    releaseHold: () => releaseHold(context, name, restoreOperationName),
    releaseCommand: `wherry annotate pv ${name} wherry.io/hold-`,
  };
  return member;
}

/**
 * Implements `StagedMember.takeHold` for a member that already has the cluster restore's hold. Returns false, which
 * means that no new hold was created.
 *
 * Throws if a user's command took over the hold during the download, which can take hours. Pods may have written newer
 * data since then, and the restore must not overwrite it.
 */
async function requireClusterRestoreHold(
  hold: Promise<VolumeHold | undefined>,
  pending: PendingVolume | PendingPath,
): Promise<false> {
  if (isClusterRestoreHold(await hold)) return false;
  throw new NeedsDecisionError(`${titleOf(pending)} was released or restored by another command`);
}

/**
 * Sets a replicated volume's state to Conflict, because only a user can choose between the node's copy and the backup.
 */
async function markConflict({ client, clock }: VolumeCluster, name: string, nodeName: string): Promise<void> {
  const reason = `the cluster was restored from a backup, and the pool of node ${nodeName} has another copy`;
  await changeVolume(client, name, (latest) => {
    const record = replicaRecordOf(latest);
    return record === undefined || record.state === "Conflict"
      ? {}
      : replicaRecordPatch(latest, { ...record, state: "Conflict", reason }, clock.now());
  });
}
