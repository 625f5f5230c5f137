/**
 * Requests a switchover and waits for it to finish. A switchover moves replicated volumes to another server without
 * losing data. The cluster's leader and the two nodes involved perform the move.
 *
 * Terms:
 * - Group: the volumes that the same pods use. They move together.
 * - Holder: the node that serves the volumes.
 * - Standby: the node that stores a copy of the volumes.
 * - Epoch: a counter that increases when the holder changes.
 * - Record: a volume's replication state, stored in an annotation of its PersistentVolume.
 */

import type { Client } from "../../../client/client.ts";
import { keyOf } from "../../../client/object.ts";
import { type Clock, sleep } from "../../../env/clock.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { controlPlaneLabel } from "../../../kinds/core/node_labels.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { type ReplicaRecord, replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { describeHold, holdOf } from "../../../kinds/storage/volume_hold.ts";
import { isRuntimeDown } from "../../../wherry_api/node/runtime_down.ts";
import { needsRecreating, podsOfVolume, whyNotStoppable } from "../hold/volume_pods.ts";
import { changeRecord } from "./change_record.ts";
import { queryStandbyProblem, readCopyStatusByNode, type StatusReader } from "./copy_status.ts";
import { displayNameOf, type GroupMember, toGroupMember } from "./groups.ts";
import { withStandby } from "./plan.ts";
import { checkStartOn, readReplicaGroup } from "./read_group.ts";

export interface ClientAndClock {
  readonly client: Client;
  readonly clock: Clock;
}

export interface WaitOptions {
  readonly signal?: AbortSignal | undefined;
  /** Called with a progress message whenever the replication state changes. */
  readonly onProgress?: ((message: string) => void) | undefined;
  /** How long a volume may stay in one replication state (default: five minutes, or a day for the initial copy). */
  readonly timeoutMs?: number | undefined;
}

const pollMs = 200;
const firstCopyTimeoutMs = 86_400_000;

function describeProgress({ state, holder, standby, reason, requested }: ReplicaRecord): string | undefined {
  if ((state === "Copying" || state === "Behind") && requested?.action !== "promote")
    return `Copying the volume to ${standby}${reason ? ` (${reason})` : ""}`;
  if (state === "Switching") return `Stopping the pods on ${holder} and sending the last changes to ${standby}`;
  if (state === "Fencing") return `Waiting 30 s, until ${holder} has certainly stopped writing`;
  return state === "Promoting" ? `${holder} is taking over` : undefined;
}

/**
 * Waits until the volume's epoch exceeds `epoch` and the volume is usable again, and returns its record. Throws if
 * `failureReason` returns a reason, or if the volume stays in one state for too long. A timeout does not cancel the
 * requested move.
 */
export async function waitForNextEpoch(
  { client, clock }: ClientAndClock,
  name: string,
  epoch: number,
  failureReason: (record: ReplicaRecord) => string | undefined,
  { signal, onProgress, timeoutMs }: WaitOptions,
): Promise<ReplicaRecord> {
  let lastMessage: string | undefined;
  let sinceMs = clock.monotonicMs();
  for (;;) {
    signal?.throwIfAborted();
    const record = replicaRecordOf(await client.get(persistentVolumeKind, { name }));
    if (record === undefined) throw new Error(`volume ${name} no longer has a readable record`);
    if (record.epoch > epoch && record.state !== "Promoting") return record;
    const problem = record.epoch > epoch ? record.reason : failureReason(record);
    if (problem !== undefined)
      throw new Error(`volume ${name} is ${record.state} on node ${record.holder}: ${problem}`);
    const message = describeProgress(record);
    if (message !== lastMessage) {
      if (message !== undefined) onProgress?.(message);
      [lastMessage, sinceMs] = [message, clock.monotonicMs()];
    }
    const limitMs = timeoutMs ?? (record.state === "Copying" ? firstCopyTimeoutMs : 300_000);
    if (clock.monotonicMs() - sinceMs > limitMs)
      throw new Error(
        `volume ${name} is still ${record.state} after ${Math.round(limitMs / 1000)} s; follow it with "wherry volume list"`,
      );
    await sleep(clock, pollMs, signal);
  }
}

export interface MoveOptions extends WaitOptions {
  /** Also stop running Jobs, and delete pods that no controller re-creates. */
  readonly force?: boolean | undefined;
}

async function whyCannotMove(
  client: Client,
  volume: Observed<PersistentVolume>,
  { force = false }: MoveOptions,
): Promise<string | undefined> {
  // A hold reserves the volume for another operation, such as a restore. It is unrelated to the holder node.
  const hold = holdOf(volume);
  if (hold !== undefined) return describeHold(hold);
  for (const pod of await podsOfVolume(client, volume)) {
    const problem = whyNotStoppable(pod, volume.spec.claimRef?.name ?? "", force);
    if (problem !== undefined) return problem;
    if (needsRecreating(pod) && !force)
      return `pod "${keyOf(pod)}" has no controller to re-create it. Delete it first, and create it again afterwards`;
  }
  return undefined;
}

/**
 * Makes `toNode` the holder of the volume and of the other replicated volumes in its group. If `toNode` is not the
 * standby, it first becomes the standby and receives a full copy while the pods keep running. Then the pods are
 * deleted, and their controllers re-create them on `toNode`. Returns false if all volumes were already there.
 */
export async function switchOver(
  context: ClientAndClock & StatusReader,
  volumeName: string,
  toNode: string,
  options: MoveOptions = {},
): Promise<boolean> {
  const { client } = context;
  const group = await readReplicaGroup(client, await client.get(persistentVolumeKind, { name: volumeName }));
  if (group.members.length === 0) throw new Error(`volume ${volumeName} is not a replicated volume`);
  const membersToMove = group.members.filter(({ record }) => record.holder !== toNode || record.state === "Conflict");
  const [firstToMove] = membersToMove;
  if (firstToMove === undefined) return false;
  await checkNodeIsServer(client, volumeName, toNode);
  for (const { name, volume, record } of membersToMove) {
    checkMovable(name, record);
    const problem =
      (await whyCannotMove(client, volume, options)) ?? (await whyHolderCannotStop(context, name, record));
    if (problem !== undefined) throw new Error(`cannot move volume ${name}: ${problem}`);
  }
  const { problem } = await checkStartOn(context, firstToMove, toNode, {
    ignoreCordon: true,
    onProgress: options.onProgress,
  });
  if (problem !== undefined) throw new Error(`cannot move volume ${volumeName}: ${problem}`);
  const otherDisplayNames = membersToMove.filter(({ name }) => name !== volumeName).map(displayNameOf);
  if (otherDisplayNames.length > 0)
    options.onProgress?.(`Also moving ${otherDisplayNames.join(", ")}, which the same workload uses`);
  // A switchover request for one volume moves all volumes of the group that have the same holder. So the first
  // iteration normally starts the entire move, and the later iterations only wait for it.
  for (const member of membersToMove) await moveMember(context, member, toNode, options);
  return true;
}

export const unstoppableText = (holder: string): string =>
  `Docker is down on node ${holder}, and containers there still use the volume. Start Docker, or power ${holder} off and run "wherry volume promote"`;

async function whyHolderCannotStop(context: ClientAndClock & StatusReader, name: string, { holder }: ReplicaRecord) {
  const node = (await context.client.list(nodeKind)).items.find(({ metadata }) => metadata.name === holder);
  if (node === undefined || !isRuntimeDown(node)) return undefined;
  const status = (await readCopyStatusByNode(context, [holder], name)).get(holder);
  return status?.isMountedWithoutDocker === false ? undefined : unstoppableText(holder);
}

async function checkNodeIsServer(client: Client, volumeName: string, nodeName: string): Promise<void> {
  const { metadata } = await client.get(nodeKind, { name: nodeName });
  if (metadata.labels?.[controlPlaneLabel] === undefined)
    throw new Error(
      `cannot move volume ${volumeName}: node ${nodeName} is an agent, and only servers receive copies of replicated volumes. Choose a server`,
    );
}

function checkMovable(name: string, { state, reason, requested }: ReplicaRecord): void {
  if (state === "Fencing" || state === "Promoting" || state === "Conflict" || requested?.action === "promote")
    throw new Error(`cannot move volume ${name} while it is ${state}${reason ? `: ${reason}` : ""}`);
}

async function moveMember(
  context: ClientAndClock,
  member: GroupMember,
  toNode: string,
  options: WaitOptions,
): Promise<void> {
  const { name } = member;
  const updatedRecord = await changeRecord(context.client, name, context.clock.now(), (record) => {
    if (record.holder === toNode && record.state !== "Conflict") return record;
    checkMovable(name, record);
    return { ...record, requested: { node: toNode, action: "switchover" } };
  });
  if (updatedRecord === undefined) throw new Error(`volume ${name} no longer has a readable record`);
  const failureReason = (record: ReplicaRecord) =>
    record.requested?.node === toNode ? undefined : (record.reason ?? "the move was cancelled");
  // The volume may already have moved along with another volume of its group. In that case, pass the previous epoch, so
  // that `waitForNextEpoch` does not wait for a second move.
  const epochBeforeMove = updatedRecord.holder === toNode ? updatedRecord.epoch - 1 : updatedRecord.epoch;
  const { holder } = await waitForNextEpoch(context, name, epochBeforeMove, failureReason, options);
  if (holder !== toNode) throw new Error(`volume ${name} was taken over by node ${holder} during the move`);
}

/**
 * Makes `toNode` the group's standby, and waits until it has a full copy. A later `switchOver` then has little to send.
 */
export async function prepareStandby(
  context: ClientAndClock & StatusReader,
  volumeName: string,
  toNode: string,
  { signal, onProgress, timeoutMs = firstCopyTimeoutMs }: WaitOptions = {},
): Promise<void> {
  const { client, clock } = context;
  const group = await readReplicaGroup(client, await client.get(persistentVolumeKind, { name: volumeName }));
  const names = group.members.filter(({ record }) => record.holder !== toNode).map(({ name }) => name);
  if (names.length > 0) await checkNodeIsServer(client, volumeName, toNode);
  const problem = await queryStandbyProblem(context, toNode, names);
  if (problem !== undefined) throw new Error(`cannot copy volume ${volumeName}: ${problem}`);
  for (const name of names)
    await changeRecord(client, name, clock.now(), (record) => {
      checkMovable(name, record);
      return withStandby(record, toNode);
    });
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  for (const name of names) {
    onProgress?.(`Copying volume ${name} to ${toNode}`);
    for (;;) {
      signal?.throwIfAborted();
      const { state, standby, reason } = replicaRecordOf(await client.get(persistentVolumeKind, { name })) ?? {};
      if (standby === toNode && state === "Protected") break;
      if (standby !== toNode || state !== "Copying" || clock.monotonicMs() > deadlineMs)
        throw new Error(
          `cannot copy volume ${name} to node ${toNode}: ${reason ?? `it is ${state}, with the standby ${standby}`}`,
        );
      await sleep(clock, pollMs, signal);
    }
  }
}

/**
 * Cancels a requested switchover. Returns false if no switchover was requested. Pods that were stopped start again on
 * the current node.
 */
export async function cancelSwitchover({ client, clock }: ClientAndClock, volumeName: string): Promise<boolean> {
  const group = toGroupMember(await client.get(persistentVolumeKind, { name: volumeName }))?.record.group;
  let wasRequested = false;
  for (const name of group ?? [volumeName]) {
    const withdrawn = await changeRecord(client, name, clock.now(), (record) =>
      record.requested?.action === "switchover" ? { ...record, requested: undefined } : undefined,
    );
    wasRequested ||= withdrawn !== undefined;
  }
  return wasRequested;
}
