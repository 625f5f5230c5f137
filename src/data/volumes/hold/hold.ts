/**
 * Takes and releases holds on volumes, and stops the pods that use a held volume. A hold is an annotation on a
 * PersistentVolume. It prevents pods from using the volume during an operation such as a move or a restore. Every
 * function is safe to repeat after a crash.
 */

import type { Client } from "../../../client/client.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { markFormatInUse } from "../../../client/stored_formats.ts";
import { rfc3339 } from "../../../env/clock.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { describeHold, holdAnnotation, holdOf, type VolumeHold } from "../../../kinds/storage/volume_hold.ts";
import type { VolumeCluster } from "../cluster.ts";
import { deletePodsOf, recreateSavedPods, savePodManifests, withSavedPods } from "./stop_pods.ts";
import { podsOfVolume, whyNotStoppable } from "./volume_pods.ts";
import { volumeInUseOperation } from "./volume_use.ts";

type Volume = Observed<PersistentVolume>;
type Api = Pick<VolumeCluster, "client" | "clock">;

/** The hold to take. `finish` and `cancel` are the command lines that finish or cancel an interrupted operation. */
export type HoldRequest = Pick<VolumeHold, "operation" | "reason" | "finish" | "cancel" | "data">;

export interface StopOptions {
  /** The node that has the data, which must confirm that the volume is unused. Undefined if that node is gone. */
  readonly nodeName: string | undefined;
  /**
   * If true, also stops running pods that belong to a Job or have restartPolicy Never. These pods lose their progress.
   */
  readonly force?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Called with a line for the user, such as "stopping pod shop/db-0". */
  readonly report?: ((line: string) => void) | undefined;
}

/** One of several volumes that are held together, with the node that has its data. */
export interface GroupMember extends Pick<StopOptions, "nodeName"> {
  readonly volumeName: string;
}

export type GroupStopOptions = Omit<StopOptions, "nodeName">;

const maxUpdateAttempts = 20;

/** Returns the annotations for a new PersistentVolume that must be on hold as soon as it is created. */
export function holdAnnotations(request: HoldRequest, nowMs: number): Record<string, string> {
  return { [holdAnnotation]: JSON.stringify({ version: 1, ...request, since: rfc3339(nowMs) }) };
}

/**
 * Puts a hold on the volume, and then stops its pods. After this resolves, no container uses the volume until
 * `releaseHold` is called. If one of the pods cannot be stopped safely, this throws before changing anything. After any
 * other failure, the hold may remain.
 */
export async function holdVolumeAndStopPods(
  cluster: VolumeCluster,
  volumeName: string,
  request: HoldRequest,
  options: StopOptions,
): Promise<Volume> {
  await checkStoppable(cluster.client, volumeName, options.force);
  await takeHold(cluster, volumeName, request);
  await stopPods(cluster, volumeName, options);
  return cluster.client.get(persistentVolumeKind, { name: volumeName });
}

/** Throws 409 if `stopPods` would refuse to stop a pod. Use it to fail before a long preparation. */
export async function checkStoppable(client: Client, volumeName: string, force = false): Promise<void> {
  const volume = await client.get(persistentVolumeKind, { name: volumeName });
  throwIfNotStoppable(volume, await podsOfVolume(client, volume), force);
}

/**
 * Holds the volume, or resumes an existing hold with the same operation and data. Throws 409 if the volume has any
 * other hold.
 */
export async function takeHold({ client, clock }: Api, volumeName: string, request: HoldRequest): Promise<Volume> {
  // Record that the cluster now stores holds. This throws if a node's Wherry release is too old to support them.
  await markFormatInUse(client, "volume-holds");
  return updateHold(client, volumeName, (hold) => {
    if (hold === undefined) return { version: 1, ...request, since: rfc3339(clock.now()) };
    if (hold.operation === request.operation && canonicalJson(hold.data) === canonicalJson(request.data)) return hold;
    throw volumeHeldError(volumeName, hold);
  });
}

const canonicalJson = (data: VolumeHold["data"]) => JSON.stringify(Object.entries(data ?? {}).sort());

export const volumeHeldError = (volumeName: string, hold: VolumeHold): StatusError =>
  new StatusError(409, "VolumeHeld", `cannot change volume "${volumeName}": ${describeHold(hold)}`);

/** Stops the pods of a single held volume. See `stopGroupPods`. */
export function stopPods(cluster: VolumeCluster, volumeName: string, options: StopOptions): Promise<void> {
  return stopGroupPods(cluster, [{ volumeName, nodeName: options.nodeName }], options);
}

/**
 * Deletes the pods of held volumes and waits until they are gone. Their replacements cannot start until the hold is
 * released. A pod without a controller is saved first, so that it can be re-created. Throws 504
 * if the pods do not stop in time.
 */
export async function stopGroupPods(
  cluster: VolumeCluster,
  members: readonly GroupMember[],
  options: GroupStopOptions,
): Promise<void> {
  const { client, nodeRpc } = cluster;
  const { signal } = options;
  const seenPodUids = new Set<string>();
  const podsByMember: (GroupMember & { readonly pods: readonly Observed<Pod>[] })[] = [];
  for (const member of members) {
    // Listing the pods once is enough. A pod that is scheduled later cannot start, because the kubelet checks for a
    // hold when it sets up the volume.
    const volume = await client.get(persistentVolumeKind, { name: member.volumeName });
    const pods = await podsOfVolume(client, volume);
    throwIfNotStoppable(volume, pods, options.force ?? false);
    podsByMember.push({ ...member, pods: pods.filter(({ metadata }) => !seenPodUids.has(metadata.uid)) });
    for (const { metadata } of pods) seenPodUids.add(metadata.uid);
  }
  for (const { volumeName, pods } of podsByMember) await savePodsInHold(client, volumeName, pods);
  const heldVolumes = podsByMember.map(({ volumeName, nodeName, pods }) => ({
    subject: `volume "${volumeName}"`,
    pods,
    async whyInUse() {
      if (nodeName === undefined) return undefined;
      const { isInUse } = await nodeRpc.call(nodeName, volumeInUseOperation, { volumeName }, signal && { signal });
      return isInUse ? `a container on node "${nodeName}" still uses it` : undefined;
    },
  }));
  await deletePodsOf(cluster, heldVolumes, options);
}

/**
 * Re-creates the pods that `stopGroupPods` saved in the hold, and then removes the hold. Does nothing if the volume is
 * not held. Throws 409 if the hold belongs to another operation.
 */
export async function releaseHold({ client, clock }: Api, volumeName: string, operation: string): Promise<void> {
  const requireOwnHold = (hold: VolumeHold | undefined) => {
    if (hold !== undefined && hold.operation !== operation) throw volumeHeldError(volumeName, hold);
    return hold;
  };
  const hold = requireOwnHold(holdOf(await client.get(persistentVolumeKind, { name: volumeName })));
  await recreateSavedPods({ client, clock }, `volume "${volumeName}"`, hold);
  await updateHold(client, volumeName, (current) => void requireOwnHold(current));
}

function throwIfNotStoppable({ metadata, spec }: Volume, pods: readonly Observed<Pod>[], force: boolean): void {
  const [reason] = pods.flatMap((pod) => whyNotStoppable(pod, spec.claimRef?.name ?? "", force) ?? []);
  if (reason !== undefined)
    throw new StatusError(409, "VolumeInUse", `cannot stop the pods of volume "${metadata.name}": ${reason}`);
}

async function savePodsInHold(client: Client, volumeName: string, pods: readonly Observed<Pod>[]): Promise<void> {
  await savePodManifests(client, pods);
  await updateHold(client, volumeName, (hold) => {
    if (hold === undefined)
      throw new StatusError(409, "VolumeNotHeld", `the hold on volume "${volumeName}" was released by another command`);
    return withSavedPods(hold, pods);
  });
}

/** Changes the hold by compare-and-swap. Nothing is written if `change` returns its argument. */
export async function updateHold(
  client: Client,
  volumeName: string,
  change: (hold: VolumeHold | undefined, volume: Volume) => VolumeHold | undefined,
): Promise<Volume> {
  return retryOnConflict(async () => {
    const volume = await client.get(persistentVolumeKind, { name: volumeName });
    const before = holdOf(volume);
    const after = change(before, volume);
    if (after === before) return volume;
    const copy = mutableCopy(volume);
    const { [holdAnnotation]: _, ...otherAnnotations } = copy.metadata.annotations ?? {};
    copy.metadata.annotations =
      after === undefined ? otherAnnotations : { ...otherAnnotations, [holdAnnotation]: JSON.stringify(after) };
    return client.update(persistentVolumeKind, copy);
  }, maxUpdateAttempts);
}
