/**
 * Moves a volume to another node, together with its "group": all the volumes that the same pods use. A local volume's
 * directory is copied. A replicated volume is switched over to its replica on the target node.
 *
 * During the final copy, each local volume has a "hold": an annotation that keeps pods from using the volume and
 * records the state of the move. DESIGN.md lists the steps, and what happens when each one fails.
 */

import type { Client } from "../../../client/client.ts";
import { nodeOfVolume } from "../../../cluster/inventory/volume_items.ts";
import { describeError } from "../../../env/log.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { ignoreNotFoundOrConflict } from "../../../kinds/meta/status_error.ts";
import { isReplicated } from "../../../kinds/storage/replicated.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import {
  composeServiceOf,
  imageVolumeOf,
  isSameService,
  lastPodAnnotation,
} from "../../../wherry_api/storage/image_volumes.ts";
import type { VolumeCluster } from "../cluster.ts";
import { releaseGroup, takeGroupHold } from "../hold/group_hold.ts";
import { checkStoppable, stopGroupPods, updateHold, volumeHeldError } from "../hold/hold.ts";
import { podsOfVolume } from "../hold/volume_pods.ts";
import { cancelSwitchover, prepareStandby, switchOver } from "../replication/switchover.ts";
import { flushBeforeMove } from "../wal/before_move.ts";
import { checkDirectories, checkGroupFits, readGroup, rejectionError, volumeArguments } from "./move_checks.ts";
import { locationOf, type MoveRecord, moveRecordOf } from "./move_record.ts";
import { copyLive, copyRemainder, discardCopy } from "./operations.ts";
import { relocate } from "./relocate.ts";

type Volume = Observed<PersistentVolume>;

export interface MoveOptions {
  /** Also stops running Job pods and pods with restartPolicy Never. */
  readonly force?: boolean | undefined;
  readonly report: (line: string) => void;
  /** Called during the first copy pass, while the pods still run. */
  readonly onProgress?: ((bytes: number, totalBytes: number) => void) | undefined;
}

/** A local volume that is being moved, with the details of the move from its hold annotation. */
interface MovingVolume extends MoveRecord {
  readonly volumeName: string;
}

/**
 * Moves the volume and its group to the node `to`, or finishes an interrupted move to that node. Returns false if the
 * group was already there.
 */
export async function moveVolume(
  cluster: VolumeCluster,
  volumeName: string,
  to: string,
  options: MoveOptions,
): Promise<boolean> {
  const { client, clock } = cluster;
  const { report, force } = options;
  const { volume, group, members } = await readMembers(client, volumeName);
  if (!isReplicated(volume) && locationOf(volume) === undefined)
    throw rejectionError(
      `volume "${volumeName}" is neither a local-path nor a replicated volume. If it is a local volume that you created, copy its directory yourself and run "wherry volume adopt"`,
    );
  for (const member of members) {
    const hold = holdOf(member);
    const move = moveRecordOf(member);
    // Skip replicated volumes here, because the switchover checks their holds itself.
    if (hold !== undefined && !isReplicated(member) && (move?.to !== to || move.cancelled))
      throw volumeHeldError(member.metadata.name, hold);
  }
  const alreadyHeld = movingVolumesIn(members);
  const notOnTarget = members.filter((member) => (nodeOfVolume(member) ?? to) !== to);
  const replicated = notOnTarget.filter(isReplicated);
  const unheldLocalVolumes = notOnTarget.filter(
    (member) => locationOf(member) !== undefined && holdOf(member) === undefined,
  );
  const switchOverReplicated = async () => {
    // One call is enough, because `switchOver` moves all replicated volumes of the group.
    const switchoverVolume = isReplicated(volume) ? volume : replicated[0];
    if (switchoverVolume !== undefined)
      await switchOver(cluster, switchoverVolume.metadata.name, to, { force, onProgress: report });
  };
  if (alreadyHeld.length === 0 && unheldLocalVolumes.length + replicated.length === 0)
    return isReplicated(volume) && switchOver(cluster, volumeName, to, { force, onProgress: report });
  const [interruptedMove] = alreadyHeld;
  if (interruptedMove === undefined) await checkGroupFits(cluster, group, to);
  else report(`continuing the interrupted move from ${interruptedMove.from} to ${to}`);
  const flushLogs = async () =>
    flushBeforeMove(cluster, (await Promise.all(members.map((member) => podsOfVolume(client, member)))).flat());
  if (alreadyHeld.length + unheldLocalVolumes.length === 0) {
    // A failure needs no warning, because the new holder sends the rest.
    await flushLogs();
    return switchOverReplicated().then(() => true);
  }

  for (const member of [...unheldLocalVolumes, ...replicated]) {
    const { name, deletionTimestamp } = member.metadata;
    if (deletionTimestamp !== undefined) throw rejectionError(`volume "${name}" is being deleted`);
    const hold = holdOf(member);
    if (hold !== undefined) throw volumeHeldError(name, hold);
    await checkStoppable(client, name, force);
  }
  const transfers = await checkDirectories(cluster, unheldLocalVolumes, to);
  const otherClaims = notOnTarget
    .filter((member) => member !== volume)
    .map(({ spec, metadata }) => spec.claimRef?.name ?? metadata.name);
  if (otherClaims.length > 0) report(`also moving ${otherClaims.join(", ")}, which the same pods use`);
  // Send the full copy of the replicated volumes now, while the pods still run.
  const [volumeNeedingStandby] = interruptedMove === undefined ? replicated : [];
  if (volumeNeedingStandby !== undefined)
    await prepareStandby(cluster, volumeNeedingStandby.metadata.name, to, { onProgress: report });
  const attemptId = `${volume.metadata.resourceVersion}-${clock.now()}`;
  for (const { volumeName, from, usedBytes } of transfers) {
    report(`copying ${formatBytes(usedBytes)} from ${from} to ${to} while the pods run`);
    const onProgress = ({ bytes }: { readonly bytes: number }) => options.onProgress?.(bytes, usedBytes);
    await cluster.nodeRpc.call(to, copyLive, { volumeName, id: attemptId }, { onProgress });
  }

  const sharedMoveFields = {
    to,
    volumes: members.map(({ metadata }) => metadata.name).join(","),
    id: interruptedMove?.id ?? attemptId,
  };
  const newlyHeld = transfers.map(({ usedBytes: _, ...transfer }) => ({ ...transfer, ...sharedMoveFields }));
  for (const problem of await flushLogs()) report(`Warning: ${problem}`);
  await holdForMove(cluster, newlyHeld, `wherry volume move ${volumeArguments(volume)}`);
  const moving = [...alreadyHeld, ...newlyHeld];
  try {
    const namesOnTarget = members
      .filter((member) => !notOnTarget.includes(member))
      .map(({ metadata }) => metadata.name);
    await switchDirectories(
      cluster,
      moving.filter((each) => !namesOnTarget.includes(each.volumeName)),
      attemptId,
      options,
    );
    await switchOverReplicated();
  } catch (error) {
    const outcome = await cancelMove(cluster, volumeName, options).then(
      () =>
        `The move was cancelled, and the volume stays on node "${nodeOfVolume(volume) === to ? to : (moving[0]?.from ?? "")}"`,
      () => "The volume may still be held: run this command again to finish the move, or use --cancel",
    );
    throw new Error(`cannot move volume "${volumeName}": ${describeError(error)}. ${outcome}`);
  }
  await finishMove(cluster, moving, options);
  return true;
}

/**
 * Reads the volumes that move together: the volume's group, plus the volumes listed in the holds of an interrupted
 * move. The holds are needed because the group is derived from the pods. If the interrupted move deleted a pod that has
 * no controller, that pod's other volumes may be missing from the group.
 */
async function readMembers(client: Client, volumeName: string) {
  const group = await readGroup(client, await client.get(persistentVolumeKind, { name: volumeName }));
  const names = new Set([volumeName, ...group.items.flatMap(({ volume }) => volume?.metadata.name ?? [])]);
  const { items } = await client.listAll(persistentVolumeKind);
  for (const other of items) {
    const namesInMove = moveRecordOf(other)?.volumes?.split(",") ?? [];
    if (namesInMove.some((name) => names.has(name))) for (const name of namesInMove) names.add(name);
  }
  const members = items.filter(({ metadata }) => names.has(metadata.name));
  const volume = members.find(({ metadata }) => metadata.name === volumeName);
  if (volume === undefined) throw rejectionError(`volume "${volumeName}" no longer exists`);
  return { volume, group, members };
}

const movingVolumesIn = (members: readonly Volume[]): MovingVolume[] =>
  members.flatMap((member) => {
    const move = moveRecordOf(member);
    return move === undefined ? [] : [{ ...move, volumeName: member.metadata.name }];
  });

const namesOf = (moving: readonly MovingVolume[]) => moving.map(({ volumeName }) => volumeName);

/** Puts a hold on each volume. The hold records the commands that finish or cancel the move if it is interrupted. */
async function holdForMove(
  cluster: VolumeCluster,
  moving: readonly Required<Omit<MovingVolume, "cancelled">>[],
  command: string,
) {
  const requests = moving.map(({ volumeName, ...data }) => {
    const reason = `it is moving from node ${data.from} to node ${data.to}`;
    const commands = { finish: `${command} --to ${data.to}`, cancel: `${command} --cancel` };
    return { volumeName, request: { operation: "move", reason, ...commands, data: data as Record<string, string> } };
  });
  await takeGroupHold(cluster, requests);
  for (const { volumeName, from, fromPath } of moving) {
    const currentLocation = locationOf(await cluster.client.get(persistentVolumeKind, { name: volumeName }));
    if (currentLocation?.nodeName === from && currentLocation.path === fromPath) continue;
    await releaseGroup(cluster, namesOf(moving), "move");
    throw rejectionError(`another command relocated volume "${volumeName}" during the copy; run this command again`);
  }
}

/**
 * Stops the pods, copies the remaining changes, and points each volume at the target node. The volumes must be held. No
 * volume is switched until the target has a verified copy of all of them.
 */
async function switchDirectories(
  cluster: VolumeCluster,
  moving: readonly MovingVolume[],
  attemptId: string,
  options: MoveOptions,
) {
  await stopGroupPods(
    cluster,
    moving.map(({ volumeName, from }) => ({ volumeName, nodeName: from })),
    options,
  );
  for (const { volumeName, to } of moving) {
    const { bytes } = await cluster.nodeRpc.call(to, copyRemainder, { volumeName, id: attemptId });
    options.report(`copied the remaining ${formatBytes(bytes)} and verified the copy`);
  }
  for (const { volumeName, to, toPath } of moving)
    await relocate(cluster.client, volumeName, { nodeName: to, path: toPath }, (volume) => {
      const current = moveRecordOf(volume);
      return current?.to === to && !current.cancelled;
    });
}

async function finishMove(
  cluster: VolumeCluster,
  moving: readonly MovingVolume[],
  options: MoveOptions,
): Promise<void> {
  await stopMisplacedPods(cluster, moving, options);
  for (const { volumeName, from, fromPath } of moving)
    await discardUnusedCopy(cluster, volumeName, from, fromPath, options);
  await releaseGroup(cluster, namesOf(moving), "move");
}

/**
 * Deletes the pods that were scheduled to the wrong node during the hold. Most such pods could never start there. A pod
 * whose data is in a Docker volume (from a VOLUME instruction) would start, but with a new, empty volume.
 */
async function stopMisplacedPods(cluster: VolumeCluster, moving: readonly MovingVolume[], options: MoveOptions) {
  const { client } = cluster;
  await stopGroupPods(
    cluster,
    moving.map(({ volumeName }) => ({ volumeName, nodeName: undefined })),
    options,
  );
  const { items: volumes } = await client.listAll(persistentVolumeKind);
  const lastPodUids = new Set(volumes.map(({ metadata }) => metadata.annotations?.[lastPodAnnotation]));
  for (const volume of volumes.filter(({ metadata }) => namesOf(moving).includes(metadata.name))) {
    const dockerVolumeRecord = imageVolumeOf(volume);
    if (dockerVolumeRecord === undefined) continue;
    for (const pod of (await client.listAll(podKind, { namespace: dockerVolumeRecord.namespace })).items) {
      const { metadata, spec } = pod;
      const isMisplaced = spec.nodeName && spec.nodeName !== dockerVolumeRecord.node && !lastPodUids.has(metadata.uid);
      if (!isMisplaced || !isSameService(composeServiceOf(pod), dockerVolumeRecord)) continue;
      await client.delete(podKind, metadata, { preconditions: { uid: metadata.uid } }).catch(ignoreNotFoundOrConflict);
    }
  }
}

/**
 * Cancels an interrupted move. Returns false if the group is not being moved. Throws if all of its volumes have already
 * switched to the target.
 */
export async function cancelMove(cluster: VolumeCluster, volumeName: string, options: MoveOptions): Promise<boolean> {
  const { client } = cluster;
  let hasCancelledSwitchover = false;
  for (const { metadata } of (await readMembers(client, volumeName)).members.filter(isReplicated))
    if (await cancelSwitchover(cluster, metadata.name)) hasCancelledSwitchover = true;
  const { volume, members } = await readMembers(client, volumeName);
  const moving = movingVolumesIn(members);
  const [first] = moving;
  if (first === undefined) {
    const otherHold = holdOf(volume);
    if (otherHold !== undefined && !hasCancelledSwitchover) throw volumeHeldError(volumeName, otherHold);
    return hasCancelledSwitchover;
  }
  const isSwitched = (name: string) =>
    members.some((member) => member.metadata.name === name && (nodeOfVolume(member) ?? first.to) === first.to);
  const alreadyMovedError = () =>
    rejectionError(
      `volume "${volumeName}" is already on node "${first.to}": finish the move with "${members.map(holdOf).find(Boolean)?.finish}"`,
    );
  const plannedVolumeNames = first.volumes?.split(",") ?? namesOf(moving);
  const hasUnswitchedVolume = members.some(
    ({ metadata: { name } }) => plannedVolumeNames.includes(name) && !isSwitched(name),
  );
  if (!hasUnswitchedVolume && !moving.some(({ cancelled }) => cancelled)) throw alreadyMovedError();

  // Mark the holds as cancelled, starting with the volumes that are still on the source node. A volume with a cancelled
  // hold cannot switch to the target, so a concurrent command can then no longer finish the move.
  const ordered = moving.toSorted((a, b) => Number(isSwitched(a.volumeName)) - Number(isSwitched(b.volumeName)));
  for (const { volumeName: name } of ordered)
    await updateHold(client, name, (hold, latest) => {
      const move = moveRecordOf(latest);
      if (hold === undefined || move === undefined)
        throw rejectionError(`another command changed the hold on volume "${name}"`);
      if (move.cancelled) return hold;
      if (name === ordered[0]?.volumeName && !isSwitched(name) && nodeOfVolume(latest) === move.to)
        throw alreadyMovedError();
      const { cancel = hold.finish, ...holdWithoutCancel } = hold;
      const reason = `its move to node ${move.to} is being cancelled`;
      return { ...holdWithoutCancel, reason, finish: cancel, data: { ...hold.data, cancelled: "true" } };
    });
  const switched: MovingVolume[] = [];
  for (const each of moving) {
    if (nodeOfVolume(await client.get(persistentVolumeKind, { name: each.volumeName })) !== each.to) continue;
    const source = { nodeName: each.from, path: each.fromPath };
    await relocate(client, each.volumeName, source, (latest) => moveRecordOf(latest)?.cancelled !== undefined);
    switched.push(each);
  }
  if (switched.length > 0) await stopMisplacedPods(cluster, switched, options);
  for (const { volumeName: name, to, toPath } of moving) await discardUnusedCopy(cluster, name, to, toPath, options);
  await releaseGroup(cluster, namesOf(moving), "move");
  return true;
}

/** Discards the unused copy on a node. A failure is only a warning, so that it does not keep the pods stopped. */
async function discardUnusedCopy(
  { nodeRpc }: VolumeCluster,
  volumeName: string,
  nodeName: string,
  path: string,
  { report }: MoveOptions,
): Promise<void> {
  await nodeRpc.call(nodeName, discardCopy, { volumeName }).catch((error: unknown) => {
    report(`Warning: an unused copy may remain at ${path} on ${nodeName}: ${describeError(error)}`);
  });
}
