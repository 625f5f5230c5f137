/** Moves a local-path volume to another node. The steps and their failures are in DESIGN.md. */

import { describeError } from "../../env/log.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { localPathLocation } from "../../kinds/storage/local_path.ts";
import { isReplicated } from "../../kinds/storage/replicated.ts";
import { holdOf } from "../../kinds/storage/volume_hold.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import { checkStoppable, heldError, releaseHold, stopPods, takeHold, updateHold } from "../hold/hold.ts";
import type { VolumeCluster } from "../operations/cluster.ts";
import { cancelSwitchover, switchOver as switchHolder } from "../replication/switchover.ts";
import { checkDirectories, checkPodsFit, refusal, volumeArguments } from "./move_checks.ts";
import { type MoveRecord, moveRecordOf } from "./move_record.ts";
import { copyLive, copyRest, discardCopy } from "./operations.ts";
import { relocate } from "./relocate.ts";

export interface MoveOptions {
  /** See `StopOptions.force`. */
  readonly force?: boolean | undefined;
  readonly report: (line: string) => void;
  /** Called during the first pass. */
  readonly onProgress?: ((bytes: number, totalBytes: number) => void) | undefined;
}

/** Resolves to false if the volume was already on that node. If a move to it was interrupted, this finishes it. */
export async function moveVolume(
  cluster: VolumeCluster,
  volumeName: string,
  to: string,
  options: MoveOptions,
): Promise<boolean> {
  const { client, caller, clock } = cluster;
  const { report, force } = options;
  const volume = await client.get(persistentVolumeKind, { name: volumeName });
  if (isReplicated(volume)) return switchHolder(cluster, volumeName, to, { force, onProgress: report });
  const source = localPathLocation(volume);
  if (source === undefined)
    throw refusal(
      `volume "${volumeName}" is neither a local-path nor a replicated volume. If it is a local volume that you created, copy its directory yourself and run "wherry volume adopt"`,
    );
  const [hold, interrupted] = [holdOf(volume), moveRecordOf(volume)];
  if (hold !== undefined && (interrupted?.to !== to || interrupted.cancelled)) throw heldError(volumeName, hold);
  const attempt = { volumeName, id: `${volume.metadata.resourceVersion}-${clock.now()}` };
  if (interrupted !== undefined) {
    report(`continuing the interrupted move from ${interrupted.from} to ${to}`);
    if (source.nodeName !== to) await switchOver(cluster, attempt, interrupted, options);
    await finish(cluster, volumeName, interrupted, options);
    return true;
  }
  if (source.nodeName === to) return false;
  if (volume.metadata.deletionTimestamp !== undefined) throw refusal(`volume "${volumeName}" is being deleted`);

  const warnings = await checkPodsFit(client, volume, to);
  await checkStoppable(client, volumeName, force);
  const { toPath, usedBytes } = await checkDirectories(cluster, volumeName, source, to);
  for (const warning of warnings) report(`Warning: ${warning}`);
  report(`copying ${formatBytes(usedBytes)} from ${source.nodeName} to ${to} while the pods run`);
  await caller.call(to, copyLive, attempt, { onProgress: ({ bytes }) => options.onProgress?.(bytes, usedBytes) });

  const move = { from: source.nodeName, fromPath: source.path, to, toPath };
  const command = `wherry volume move ${volumeArguments(volume)}`;
  const held = await takeHold(cluster, volumeName, {
    operation: "move",
    reason: `it is moving from node ${move.from} to node ${to}`,
    finish: `${command} --to ${to}`,
    cancel: `${command} --cancel`,
    data: move,
  });
  const now = localPathLocation(held);
  if (now?.nodeName !== source.nodeName || now.path !== source.path) {
    await releaseHold(cluster, volumeName, "move");
    throw refusal(`another command relocated volume "${volumeName}" during the copy; run this command again`);
  }
  await switchOver(cluster, attempt, move, options);
  await finish(cluster, volumeName, move, options);
  return true;
}

/** Runs while the volume is held. After a failure, it lets the pods start again on the source. */
async function switchOver(
  cluster: VolumeCluster,
  attempt: { readonly volumeName: string; readonly id: string },
  move: MoveRecord,
  options: MoveOptions,
): Promise<void> {
  const { client, caller } = cluster;
  const { volumeName } = attempt;
  try {
    await stopPods(cluster, volumeName, { ...options, nodeName: move.from });
    const { bytes } = await caller.call(move.to, copyRest, attempt);
    options.report(`copied the remaining ${formatBytes(bytes)} and verified the copy`);
    await relocate(client, volumeName, { nodeName: move.to, path: move.toPath }, (volume) => {
      const current = moveRecordOf(volume);
      return current?.to === move.to && !current.cancelled;
    });
  } catch (error) {
    const outcome = await cancelMove(cluster, volumeName, options).then(
      () => `The move was cancelled, and the volume stays on node "${move.from}"`,
      () => "The volume may still be held: run this command again to finish the move, or use --cancel",
    );
    throw new Error(`cannot move volume "${volumeName}": ${describeError(error)}. ${outcome}`);
  }
}

async function finish(cluster: VolumeCluster, volumeName: string, move: MoveRecord, options: MoveOptions) {
  // A pod that was assigned to the source during the hold could never start there.
  await stopPods(cluster, volumeName, { ...options, nodeName: undefined });
  await discard(cluster, volumeName, move.from, move.fromPath, options);
  await releaseHold(cluster, volumeName, "move");
}

/** Resolves to false if no move holds the volume. Rejects if the volume has already switched to the target. */
export async function cancelMove(cluster: VolumeCluster, volumeName: string, options: MoveOptions): Promise<boolean> {
  const { client } = cluster;
  if (await cancelSwitchover(cluster, volumeName)) return true;
  const held = await updateHold(client, volumeName, (hold, volume) => {
    if (hold === undefined) return undefined;
    const move = moveRecordOf(volume);
    if (move === undefined) throw heldError(volumeName, hold);
    if (localPathLocation(volume)?.nodeName === move.to)
      throw refusal(`volume "${volumeName}" is already on node "${move.to}": finish the move with "${hold.finish}"`);
    if (move.cancelled) return hold;
    const { cancel = hold.finish, ...rest } = hold;
    const reason = `its move to node ${move.to} is being cancelled`;
    return { ...rest, reason, finish: cancel, data: { ...hold.data, cancelled: "true" } };
  });
  const move = moveRecordOf(held);
  if (move === undefined) return false;
  await discard(cluster, volumeName, move.to, move.toPath, options);
  await releaseHold(cluster, volumeName, "move");
  return true;
}

/** A copy that stays behind only takes space, which is no reason to keep the pods stopped. */
async function discard(
  { caller }: VolumeCluster,
  volumeName: string,
  nodeName: string,
  path: string,
  { report }: MoveOptions,
): Promise<void> {
  await caller.call(nodeName, discardCopy, { volumeName }).catch((error: unknown) => {
    report(`Warning: an unused copy may remain at ${path} on ${nodeName}: ${describeError(error)}`);
  });
}
