/**
 * Restores one bind mount or host path, as a step in restoring a workload's data. While its data is being replaced, the
 * path is locked with a "hold", which keeps pods from mounting it. See DESIGN.md.
 */

import { rfc3339 } from "../../../../env/clock.ts";
import type { Replayed } from "../../../../wherry_api/storage/continuous_backup.ts";
import type { VolumeCluster } from "../../cluster.ts";
import type { Replacement } from "../../trash/trash.ts";
import { requireReplayed } from "../../wal/replay/coordinator.ts";
import { type RestoreListener, restoreOperationName } from "../restore_volume.ts";
import {
  commitHostPath,
  discardHostPath,
  findHostPathUsers,
  inspectHostPath,
  type PathScope,
  type PathSource,
  type PathState,
  stageHostPath,
} from "./operations.ts";
import { type NodePath, releasePathHold, stopPathPods, stoppablePodsOf, updatePathHold } from "./path_hold.ts";

export type PathTarget = NodePath & PathScope & { readonly namespace: string };

export type PathRestoreRequest = PathTarget &
  PathSource & {
    /** The command that finishes this restore if it is interrupted. */
    readonly finishCommand: string;
    /** The path's ID in the inventory of backed-up data. */
    readonly itemId: string;
    /** An ID that links the trash entries of all data that this restore replaces. */
    readonly group?: string | undefined;
    /** Describes the data that replaces the path's contents. It is recorded in the trash entry. */
    readonly replacement?: Replacement | undefined;
    /**
     * True if the path had no data before this restore. If the restore is interrupted, it can then be repeated without
     * --in-place.
     */
    readonly isNew?: boolean | undefined;
    /** If true, running Job pods and pods with restartPolicy Never may be stopped too. */
    readonly force?: boolean | undefined;
  };

/** A path whose restored data is "staged": written to a temporary directory, but not yet moved into place. */
export interface StagedPath {
  readonly bytes: number;
  readonly replayed?: Replayed | undefined;
  /** Puts a hold on the path. Returns true if the hold is new, or false if an interrupted restore had left one. */
  takeHold(): Promise<boolean>;
  /** Stops the pods that use the path. */
  stopPods(): Promise<void>;
  /** Moves the staged data into place, and the replaced data to the trash. */
  commit(): Promise<{ readonly trashPath?: string | undefined }>;
  discard(): Promise<void>;
  releaseHold(): Promise<void>;
}

/**
 * Checks the path without changing anything. Throws if the node refuses the path, or if a pod that uses it must not be
 * stopped.
 */
export async function checkPathRestorable(cluster: VolumeCluster, target: PathTarget): Promise<PathState> {
  const { nodeName, path, excludes, keep } = target;
  const state = await cluster.nodeRpc.call(nodeName, inspectHostPath, { path, excludes, keep });
  await stoppablePodsOf(cluster, target);
  return state;
}

export async function stagePath(
  cluster: VolumeCluster,
  request: PathRestoreRequest,
  { signal, onProgress, report }: RestoreListener,
): Promise<StagedPath> {
  const { client, nodeRpc, clock } = cluster;
  const { nodeName, path, excludes, keep, finishCommand, itemId, namespace, group, replacement, force } = request;
  const isUndelete = "trashId" in request;
  const replay = isUndelete ? undefined : request.replay;
  const source = isUndelete
    ? { trashId: request.trashId }
    : { repository: request.repository, snapshot: request.snapshot, replay };
  const options = { ...(signal && { signal }), ...(onProgress && { onProgress }) };
  const staged = await nodeRpc.call(nodeName, stageHostPath, { path, excludes, keep, source }, options);
  const { stageId, bytes, replayed } = staged;
  const discard = async () => void (await nodeRpc.call(nodeName, discardHostPath, { path, stageId }));
  await requireReplayed(cluster, replay, staged, nodeName, discard);
  let podUids: readonly string[] | undefined;
  return {
    bytes,
    replayed,
    discard,
    async takeHold() {
      let isNewHold = false;
      const reason = `its data is being restored from ${isUndelete ? "the trash" : "a backup"}`;
      const data = { ...(request.isNew && { isNew: "true" }), ...(group && !isUndelete && { runId: group }) };
      const newHold = {
        version: 1,
        operation: restoreOperationName,
        path,
        reason,
        finish: finishCommand,
        data,
      } as const;
      // Take over any earlier restore's hold, because every restore replaces the entire path.
      await updatePathHold(client, request, (existingHold) => {
        isNewHold = existingHold === undefined;
        return { ...newHold, since: existingHold?.since ?? rfc3339(clock.now()), pods: existingHold?.pods };
      });
      // Record which pods use the path now, so that `stopPods` stops only these pods. Before `stopPods` runs, the
      // restore of another volume may delete one of these pods, and the pod's controller then creates a replacement.
      // The replacement does not need to be stopped, because the hold keeps it from starting.
      podUids = (await nodeRpc.call(nodeName, findHostPathUsers, { path }).catch(() => undefined))?.podUids;
      return isNewHold;
    },
    stopPods: () => stopPathPods(cluster, request, { signal, report, force, podUids }),
    async commit() {
      const commitRequest = { path, stageId, itemId, namespace, group, replacement };
      const [trashPath, ...laterTrashPaths] = (await nodeRpc.call(nodeName, commitHostPath, commitRequest)).trashPaths;
      for (const other of laterTrashPaths)
        report?.(`an earlier restore of ${path} was interrupted, so a part of the replaced data is in ${other}`);
      return { trashPath };
    },
    releaseHold: () => releasePathHold(cluster, request),
  };
}
